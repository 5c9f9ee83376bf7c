/** The state that a generator of operations keeps for each client slot. */
import type { Random } from '../random.ts'
import type { GeneratorContext } from '../workload.ts'

export interface GeneratorSlot {
  readonly rng: Random
  /** A message id that no slot has drawn before. */
  readonly nextId: () => number
}

export function slotsOf({ random, concurrency }: GeneratorContext): GeneratorSlot[] {
  return Array.from({ length: concurrency }, (_, slot) => {
    let drawn = 0
    return { rng: random.fork(`slot ${slot}`), nextId: () => slot + concurrency * drawn++ }
  })
}
