/** The mutations of the check before a handler's start, which the paused workers must detect. */
import { type Mutation, mutate } from '../../simulation/mutation.ts'

const RULE = 'a handler starts only on a message that its client still holds (ADR 86)'

export const pauseMutations: readonly Mutation[] = [
  mutate('count a lease from when its frame is read', RULE, [
    'client/consume/lease-renewal.ts',
    'const ageMs = sinceMs < PAUSE_MS_MIN ? 0 : sinceMs',
    'const ageMs = 0',
  ]),
  mutate('start a batch that has waited without a check', RULE, [
    'client/subscribe/batcher.ts',
    'untilAllHeld(this.#complete.first!, this.#clock.now())',
    'undefined',
  ]),
]
