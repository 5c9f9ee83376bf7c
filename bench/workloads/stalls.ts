/** Tells what the samples know about each stall of a run: which process stood still, and what else happened then. */
import type { NodeSample, Sample } from '../sampling.ts'

export const STALL_MS = 100
const STALLS_NAMED = 20
/** Something that took a smaller share of the stall did not cause it. */
const CAUSE_SHARE = 0.3

/** One sentence for each sample in which a stall ended, the longest stalls first. */
export function explainStalls(samples: readonly Sample[]): string[] {
  const stalls = samples.flatMap((sample, i) => {
    const before = samples[i - 1]
    const { stallMs } = sample.publisher
    if (before === undefined || stallMs <= STALL_MS || goesOn(sample, samples[i + 1])) return []
    return [{ stallMs, text: explain(sample, before) }]
  })
  return stalls
    .sort((a, b) => b.stallMs - a.stallMs)
    .slice(0, STALLS_NAMED)
    .map(({ text }) => text)
}

/** The stall of a sample goes on if the next sample reports a stall that is longer than its own interval. */
function goesOn(sample: Sample, next: Sample | undefined): boolean {
  return next !== undefined && next.publisher.stallMs > 1_000 * (next.atSeconds - sample.atSeconds)
}

function explain(sample: Sample, before: Sample): string {
  const { stallMs } = sample.publisher
  const facts: string[] = []
  const stoodStill = (name: string, now: Standstill, former: Standstill) => {
    if (now.loopStallMs < CAUSE_SHARE * stallMs) return
    const waitedMs = now.waitedForCoreMs - former.waitedForCoreMs
    const waited = waitedMs < CAUSE_SHARE * stallMs ? '' : `, and waited ${waitedMs.toFixed(0)} ms for a core`
    facts.push(`${name} stood still for ${now.loopStallMs.toFixed(0)} ms${waited}`)
  }
  for (const node of sample.nodes) {
    const former = before.nodes.find((other) => other.node === node.node)
    if (former?.startedSeconds !== node.startedSeconds) continue
    stoodStill(node.isLeader ? `${node.node} (leader)` : node.node, node, former)
    facts.push(...eventsOf(node, former))
  }
  stoodStill('the publisher', sample.publisher, before.publisher)
  const when = `${before.atSeconds.toFixed(0)}–${sample.atSeconds.toFixed(0)} s`
  return `${when}: nothing was confirmed for ${stallMs.toFixed(0)} ms: ${facts.length === 0 ? 'no cause is known' : facts.join('; ')}`
}

interface Standstill {
  readonly loopStallMs: number
  readonly waitedForCoreMs: number
}

function eventsOf(now: NodeSample, before: NodeSample): string[] {
  const events: string[] = []
  const slow = now.slowSyncs - before.slowSyncs
  if (slow > 0) events.push(`${now.node} had ${slow} slow ${slow === 1 ? 'sync' : 'syncs'}`)
  if (now.elections > before.elections) events.push(`${now.node} started an election`)
  if (now.checkpoints > before.checkpoints) events.push(`${now.node} made a checkpoint`)
  if (now.firstIndex > before.firstIndex) events.push(`${now.node} shortened its log`)
  return events
}
