/** The minimum coverage of the Raft simulator. Runs that stay below it prove too little. */
import type { RunCounts } from './run.ts'

/** Minimum counts per 1,000 seeds: about half of the usual values. */
export const minimumCoverage: Partial<Record<keyof RunCounts, number>> = {
  elections: 3_000,
  commits: 100_000,
  acknowledged: 90_000,
  reads: 25_000,
  crashes: 5_000,
  diskFailures: 600,
  bytesLost: 3_000_000,
  entriesLost: 1_000,
  messagesDropped: 150_000,
  partitions: 6_000,
  pauses: 2_000,
  checkpoints: 1_200,
  installs: 700,
  stalls: 1_000,
}
