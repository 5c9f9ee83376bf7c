/**
 * After most control commands, the leader tells all followers of the commit at once (awaited-commits.ts). SQS's
 * receives and deletions are exempt, because they affect only messages.
 */
import type { Effect } from '../machine/index.ts'

/**
 * Returns the effects without the outcomes of SQS receives and deletions. The remaining effects of these commands still
 * make the leader announce the commit to the client's node.
 */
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
