/** The values of the limits that operators can set (wire/model/cluster-limits.ts), and the errors at these limits. */
import { clusterLimits, defaultOf, LIMIT_NAMES, type LimitName } from '../../../wire/model/cluster-limits.ts'
import type { Rules } from './rules.ts'

interface WithLimits {
  readonly rules: Rules
  readonly limits: ReadonlyMap<LimitName, number>
}

export function clusterLimit({ rules, limits }: WithLimits, name: LimitName): number {
  return rules.hasClusterLimits ? (limits.get(name) ?? defaultLimit(rules, name)) : clusterLimits[name].fixed()
}

export function defaultLimit(rules: Rules, name: LimitName): number {
  const wasLower = !rules.hasResidentKeys && (name === 'redisKeys' || name === 'redisBytes')
  return wasLower ? clusterLimits[name].fixed() : defaultOf(name)
}

export function limitNamesOf(rules: Rules): readonly LimitName[] {
  const isKnown: Partial<Record<LimitName, boolean>> = {
    redisMemory: rules.hasResidentKeys,
    redisScriptUnits: rules.hasLongAttempts,
  }
  return LIMIT_NAMES.filter((name) => isKnown[name] ?? true)
}

/** Rules that delete data use this value, so that lowering a limit below its default deletes nothing. */
export function raisedLimit(state: WithLimits, name: LimitName): number {
  return Math.max(clusterLimit(state, name), clusterLimits[name].fixed())
}

/** Builds the rejection for a call that exceeds a cluster limit. */
export function atLimit(
  { rules }: WithLimits,
  name: LimitName,
  message: string,
): { readonly code: 'LimitExceeded'; readonly message: string } {
  const advice = rules.hasClusterLimits ? `; an operator can raise this limit with 'meshmq limit set ${name}'` : ''
  return { code: 'LimitExceeded', message: message + advice }
}
