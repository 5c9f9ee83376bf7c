/** The background work of the nodes during a run, and how long they waited for a core. */
import type { NodeSample, Sample } from './sampling.ts'

export interface BackgroundWork {
  /** Of all nodes. */
  readonly checkpoints: number
  /** The number of samples in which a log's first index had advanced. */
  readonly compactions: number
  /** The largest share of the time that a node's main thread waited for a core. */
  readonly waitedShare: number
}

/** Between the first sample and the last one. */
export function backgroundWorkOf(samples: readonly Sample[]): BackgroundWork {
  const former = new Map<string, NodeSample>()
  const waitedMs = new Map<string, number>()
  let [checkpoints, compactions] = [0, 0]
  for (const now of samples.flatMap(({ nodes }) => nodes)) {
    const before = former.get(now.node)
    former.set(now.node, now)
    // A restart resets the counters.
    if (before?.startedSeconds !== now.startedSeconds) continue
    checkpoints += now.checkpoints - before.checkpoints
    compactions += Number(now.firstIndex > before.firstIndex)
    waitedMs.set(now.node, (waitedMs.get(now.node) ?? 0) + now.waitedForCoreMs - before.waitedForCoreMs)
  }
  const seconds = (samples.at(-1)?.atSeconds ?? 0) - (samples[0]?.atSeconds ?? 0)
  return { checkpoints, compactions, waitedShare: Math.max(0, ...waitedMs.values()) / (seconds * 1000) }
}
