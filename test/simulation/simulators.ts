/** The simulators, by their names in `npm run sim`. Their parts load on demand, since a whole node takes a second. */
import type { Mutation } from './mutation.ts'
import type { RunOptions, RunResult } from './result.ts'

export interface Simulator {
  loadRun(): Promise<(seed: number, options?: RunOptions) => Promise<RunResult<object>>>
  loadCoverage(): Promise<{ readonly minimumCoverage: object }>
  loadMutations(): Promise<{ readonly mutations: readonly Mutation[] }>
  /** The file that lists, for each mutation, a seed that has detected it once. */
  readonly witnesses: string
  /** The number of seeds that may pass before a mutation counts as undetected: several times what the rarest needs. */
  readonly selftestSeeds: number
}

export const simulators = {
  raft: {
    loadRun: async () => (await import('../sim/run.ts')).runSeed,
    loadCoverage: () => import('../sim/minimum-coverage.ts'),
    loadMutations: () => import('../sim/mutations.ts'),
    witnesses: 'test/sim/witnesses.json',
    selftestSeeds: 2_000,
  },
  system: {
    loadRun: async () => (await import('../system/run.ts')).runSeed,
    loadCoverage: () => import('../system/minimum-coverage.ts'),
    loadMutations: () => import('../system/mutations.ts'),
    witnesses: 'test/system/witnesses.json',
    selftestSeeds: 2_000,
  },
  protocols: {
    loadRun: async () => (await import('../system/protocols/run.ts')).runProtocolSeed,
    loadCoverage: () => import('../system/protocols/coverage.ts'),
    loadMutations: () => import('../system/protocols/mutations.ts'),
    witnesses: 'test/system/protocols/witnesses.json',
    selftestSeeds: 300,
  },
  operator: {
    loadRun: async () => (await import('../system/operator/run.ts')).runOperatorSeed,
    loadCoverage: () => import('../system/operator/coverage.ts'),
    loadMutations: () => import('../system/operator/mutations.ts'),
    witnesses: 'test/system/operator/witnesses.json',
    selftestSeeds: 6_000,
  },
} satisfies Record<string, Simulator>

export type SimulatorName = keyof typeof simulators
