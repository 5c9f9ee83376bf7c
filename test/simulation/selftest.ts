/**
 * Mutation testing for a simulator: each mutation is applied to a bundle of its worker, and seeds run until one fails.
 * The mutation's *witness*, the seed that detected it last, runs first. That one run is enough unless the random draws
 * have changed; then the search continues from seed 1.
 *
 * The sources themselves are never changed. A mutation whose text is missing is an error.
 */

import { bundle } from './bundle.ts'
import type { Mutation } from './mutation.ts'
import { runPool } from './pool.ts'
import type { Failure, RunResult } from './result.ts'

export interface MutationResult {
  readonly mutation: Mutation
  /** The first seed that failed, and its failure. Undefined: the mutation went undetected. */
  readonly found: { readonly seed: number; readonly failure: Failure } | undefined
  readonly seconds: number
}

export interface MutationTestOptions {
  /** The number of seeds that may pass before the mutation counts as undetected. */
  readonly seeds: number
  /** The entry point of the simulator's worker processes. */
  readonly worker: string
  /** The seed that runs first. */
  readonly witness?: number | undefined
}

/** Runs seeds against the mutation until one fails. */
export async function testMutation(
  mutation: Mutation,
  { seeds, worker, witness }: MutationTestOptions,
): Promise<MutationResult> {
  const began = performance.now()
  const { file, remove } = await bundle(worker, mutation.edits).catch((error: unknown) => {
    throw new Error(`mutation '${mutation.name}' cannot be applied`, { cause: error })
  })
  let found: MutationResult['found']
  try {
    await runPool<Pick<RunResult<object>, 'seed' | 'failure'>>({
      seeds: seedsToTry(seeds, witness),
      workers: 1,
      file,
      onResult: ({ seed, failure }) => {
        // A TypeError may come from a broken simulator, which would then seem to detect every mutation.
        if (failure !== undefined && failure.invariant !== 'TypeError') found = { seed, failure }
        return found === undefined
      },
    })
  } finally {
    remove()
  }
  return { mutation, found, seconds: (performance.now() - began) / 1000 }
}

function* seedsToTry(seeds: number, witness: number | undefined): IterableIterator<number> {
  if (witness !== undefined) yield witness
  for (let seed = 1; seed <= seeds; seed++) if (seed !== witness) yield seed
}
