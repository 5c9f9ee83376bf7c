/** Explains each stall of a run from its samples: which event loop was blocked, and which events coincided. */
import type { NodeSample, Sample } from './sampling.ts'

export const STALL_MS = 100
const STALLS_NAMED = 20
/** A delay shorter than this share of the stall is not named as a cause. */
const CAUSE_SHARE = 0.3

/** One sentence for each sample in which a stall ended, the longest stalls first. */
export function explainStalls(samples: readonly Sample[]): string[] {
  const stalls = samples.flatMap((sample, i) => {
    const before = samples[i - 1]
    const { stallMs } = sample.publisher
    if (before === undefined || stallMs <= STALL_MS || continues(sample, samples[i + 1])) return []
    return [{ stallMs, text: explain(sample, before) }]
  })
  return stalls
    .sort((a, b) => b.stallMs - a.stallMs)
    .slice(0, STALLS_NAMED)
    .map(({ text }) => text)
}

/** A stall continues into the next sample if that one reports a stall longer than its own interval. */
function continues(sample: Sample, next: Sample | undefined): boolean {
  return next !== undefined && next.publisher.stallMs > 1_000 * (next.atSeconds - sample.atSeconds)
}

function explain(sample: Sample, before: Sample): string {
  const { stallMs } = sample.publisher
  const causes: string[] = []
  const noteBlocking = (name: string, now: Blocking, former: Blocking) => {
    if (now.loopStallMs < CAUSE_SHARE * stallMs) return
    const waitedMs = now.waitedForCoreMs - former.waitedForCoreMs
    const waited = waitedMs < CAUSE_SHARE * stallMs ? '' : `, and waited ${waitedMs.toFixed(0)} ms for a core`
    causes.push(`${name} was blocked for ${now.loopStallMs.toFixed(0)} ms${waited}`)
  }
  for (const node of sample.nodes) {
    const former = before.nodes.find((other) => other.node === node.node)
    if (former?.startedSeconds !== node.startedSeconds) continue
    noteBlocking(node.isLeader ? `${node.node} (leader)` : node.node, node, former)
    causes.push(...eventsOf(node, former))
  }
  noteBlocking('the publisher', sample.publisher, before.publisher)
  const when = `${before.atSeconds.toFixed(0)}–${sample.atSeconds.toFixed(0)} s`
  return `${when}: nothing was confirmed for ${stallMs.toFixed(0)} ms: ${causes.length === 0 ? 'no cause is known' : causes.join('; ')}`
}

interface Blocking {
  readonly loopStallMs: number
  readonly waitedForCoreMs: number
}

function eventsOf(now: NodeSample, before: NodeSample): string[] {
  const events: string[] = []
  const slow = now.slowSyncs - before.slowSyncs
  if (slow > 0) events.push(`${now.node} had ${slow} slow ${slow === 1 ? 'sync' : 'syncs'}`)
  if (now.elections > before.elections) events.push(`${now.node} started an election`)
  if (now.checkpoints > before.checkpoints) events.push(`${now.node} made a checkpoint`)
  if (now.firstIndex > before.firstIndex) events.push(`${now.node} compacted its log`)
  return events
}
