/**
 * SQS's receives and deletions are control commands, but they concern only messages. So unlike the outcomes of other
 * commands, theirs need not make the leader tell all followers of the commit at once (awaited-commits.ts).
 */
import type { Effect } from '../machine/index.ts'

/** Removes the outcomes of SQS receives and deletions from the effects. Other effects still notify their clients. */
export function withoutSqsOutcomes(effects: readonly Effect[]): readonly Effect[] {
  if (!effects.some(({ type }) => type === 'outcome')) return effects
  const receives = new Set<unknown>()
  for (const effect of effects)
    if (effect.type === 'received' && effect.taken !== undefined) receives.add(effect.consumer)
  return effects.filter((effect, i) => {
    if (effect.type !== 'outcome') return true
    const isDeletion = i > 0 && effects[i - 1]!.type === 'acknowledged'
    return !isDeletion && !receives.has(effect.outcome.result?.consumer)
  })
}
