/**
 * `--slices`: the clusters of all brokers run at the same time, and the load rotates among them in short time slices.
 * So a slow period of the machine affects all brokers equally. All `--reps` runs of a row share the clusters and one
 * warm-up, which has to be long in these workloads.
 */

import type { BenchOptions } from '../options.ts'
import { mediansOf } from '../stats/figures.ts'
import { SLICE_SECONDS } from '../workloads/slices.ts'
import type { Figures, Slices, Workload } from '../workloads/workload.ts'
import { addRun, type Entry } from './contender.ts'

/** A running broker, and the figures of its slices so far. */
interface Participant {
  readonly slices: Slices
  readonly figures: Figures[]
  /** The error of a failed slice. The broker then gets no more slices. */
  failure?: Error
}

/** Starts the brokers one after the other, runs the slices, and stops the brokers in reverse order. */
export async function runInterleaved(
  workload: Workload,
  [entry, ...others]: readonly Entry[],
  options: BenchOptions,
  participants: readonly Participant[] = [],
): Promise<void> {
  if (entry === undefined) return runSlices(participants, options)
  let remaining: Promise<void> | undefined
  try {
    await entry.contender.run(workload, entry.result, async (bench) => {
      const participant: Participant = { slices: await workload.inSlices!(bench), figures: [] }
      remaining = runInterleaved(workload, others, options, [...participants, participant])
      await remaining
      if (participant.failure !== undefined) throw participant.failure
      await participant.slices.check()
      while (participant.figures.length > 0) {
        addRun(workload, entry.result, mediansOf(participant.figures.splice(0, options.slices)))
      }
    })
  } finally {
    // If the benchmark is stopped, the process must not end before the other brokers have stopped too.
    await remaining
  }
  if (remaining === undefined) await runInterleaved(workload, others, options, participants)
}

async function runSlices(
  participants: readonly Participant[],
  { warmUpSeconds, slices, reps }: BenchOptions,
): Promise<void> {
  for (let slice = -warmUpSeconds / SLICE_SECONDS; slice < slices! * reps; slice++) {
    for (const participant of participants.filter(({ failure }) => failure === undefined)) {
      try {
        const figures = await participant.slices.take()
        if (slice >= 0) participant.figures.push(figures)
      } catch (error) {
        participant.failure = error as Error
      }
    }
  }
}
