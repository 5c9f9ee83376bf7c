/** The bugs of the journal that the comparison of timelines must detect. */
import { type Mutation, mutate } from '../../simulation/mutation.ts'
import { ADMITS_GAPS, NEVER_WRONG } from './coverage.ts'

export const timelineMutations: readonly Mutation[] = [
  mutate("conceal the journal's gap after an install", ADMITS_GAPS, [
    'node/journal/reader.ts',
    'previous.to !== span.after',
    'false',
  ]),
  mutate("give a message its neighbor's events in the journal", NEVER_WRONG, [
    'node/journal/tracer.ts',
    '(traced.position - first) / step',
    'traced.position - first',
  ]),
]
