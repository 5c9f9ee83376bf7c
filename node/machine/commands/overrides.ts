/** The command by which an operator sets or unsets overrides for the settings of queues. */

import { isObject } from '../../../wire/guards.ts'
import { limits } from '../../../wire/limits.ts'
import { patternProblem } from '../../../wire/model/names.ts'
import { isQueueSetting, queueSettings, type SettingChanges } from '../../../wire/model/queue-settings.ts'
import { SEPARATE_MESSAGE_WORK } from '../base/constants.ts'
import { markDirty } from '../delivery/dispatch.ts'
import { overflowOf } from '../delivery/enqueue.ts'
import type { Fields } from '../entry/msgpack-reader.ts'
import { applySettings } from '../lifecycle/apply-settings.ts'
import { countUse } from '../lifecycle/queue-expiry.ts'
import { releaseDeadLetterQueue } from '../lifecycle/queues.ts'
import { TopicTrie } from '../matchers/topic-trie.ts'
import { may } from '../routing/authorize.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { applyPolicy } from '../state/dispatch-policy.ts'
import { type Override, Overrides } from '../state/overrides.ts'
import type { Queue, Session, State } from '../state/state.ts'
import { limitsRejection } from './deletion/protected-messages.ts'
import { type CommandResult, invalid, limitExceeded } from './result.ts'
import { changedSettings, changeProblem, cycleRejection, settingsRejection } from './settings.ts'

export function overrideSettings(context: ApplyContext, session: Session, fields: Fields): CommandResult {
  const { state } = context
  const previous = typeof fields.queues === 'string' ? state.overrides.get(fields.queues) : undefined
  const before = state.rules.protectsStoredMessages && state.protectedPatterns.length > 0 && [...state.overrides]
  const result = changeOverrides(context, session, fields)
  if (result !== undefined) return result
  if (state.rules.appliesSettingsByMatch) {
    const queues = queuesMatching(state, fields.queues as string)
    const rejection = before && undoIfDeleting(state, queues, before)
    if (rejection) return rejection
    for (const queue of queues) applySettings(context, queue)
    releaseDeadLetterQueue(state, previous?.settings)
    return undefined
  }
  for (const queue of state.queues.values()) {
    applyPolicy(state, queue)
    countUse(state, queue)
    if (queue.policy !== undefined) markDirty(state, queue)
    if (overflowOf(state, queue) === 'drop-oldest') context.overLimit.set(queue, SEPARATE_MESSAGE_WORK)
  }
  return undefined
}

/** Returns to the overrides from `before` if the present ones would delete messages of a protected queue. */
function undoIfDeleting(state: State, queues: readonly Queue[], before: readonly Override[]): CommandResult {
  const overrides = new Overrides()
  overrides.replaceAll([...state.overrides])
  state.overrides.replaceAll(before)
  state.workUnits += 3 * before.length
  for (const queue of queues) {
    const rejection = limitsRejection(state, queue, () => ({ overrides }))
    if (rejection !== undefined) return rejection
  }
  state.overrides.replaceAll([...overrides])
  return undefined
}

/**
 * Call it when a client has deleted a queue. An override of its exact name would otherwise beat the settings of the
 * next queue of that name. It stays unless the user may remove it, and when the queue has only expired.
 */
export function endOverride(state: State, session: Session, { name }: Queue): void {
  const override = state.rules.endsOverridesWithQueues ? state.overrides.get(name) : undefined
  if (override === undefined || session === state.detached || !may(state, session, 'manage')) return
  state.overrides.delete(name)
  releaseDeadLetterQueue(state, override.settings)
}

function queuesMatching(state: State, pattern: string): Queue[] {
  if (!/[*#]/.test(pattern)) return [state.queues.get(pattern)].filter((queue) => queue !== undefined)
  const trie = new TopicTrie<true>()
  trie.add(pattern, true)
  const queues = [...state.queues.values()].filter(({ name }) => trie.match(name).size > 0)
  state.workUnits += trie.visits
  return queues
}

function changeOverrides(
  { state }: ApplyContext,
  session: Session,
  { queues: pattern, settings }: Fields,
): CommandResult {
  if (typeof pattern !== 'string') return invalid('the pattern is not a string')
  const problem = patternProblem(pattern)
  if (problem !== undefined) return invalid(problem)
  if (settings === null) {
    state.overrides.delete(pattern)
    return undefined
  }
  if (!isObject(settings)) return invalid('the settings are not a map')
  for (const [name, value] of Object.entries(settings)) {
    const problem = problemWith(state, name, value)
    if (problem !== undefined) return invalid(problem)
  }
  const previous = state.overrides.get(pattern)
  const changed = changedSettings(previous?.settings ?? {}, settings as SettingChanges)
  if (Object.keys(changed).length === 0) {
    state.overrides.delete(pattern)
    return undefined
  }
  if (previous === undefined && state.overrides.size >= limits.overridesMax) {
    return limitExceeded(`there are settings for ${limits.overridesMax} patterns of queues already`)
  }
  const rejection = settingsRejection(state, changed, state.queues.get(pattern)?.settings.overflow)
  if (rejection !== undefined) return rejection
  const all = [...state.overrides]
  state.workUnits += all.length
  const isNoAdmin = state.rules.protectsDeadLetterOrigins && !may(state, session, 'admin')
  const sparesExclusive = settings.deadLetter === undefined ? previous?.sparesExclusive === true : isNoAdmin
  state.overrides.set({ pattern, settings: changed, sparesExclusive })
  const cycle = typeof changed.deadLetter === 'string' ? cycleRejection(state, changed.deadLetter) : undefined
  if (cycle !== undefined) state.overrides.replaceAll(all)
  return cycle
}

/** Returns why an operator cannot override the setting with this value, or undefined. Null unsets the override. */
function problemWith(state: State, name: string, value: unknown): string | undefined {
  if (!isQueueSetting(name, state.machineVersion)) return 'a queue has no such setting'
  if (queueSettings[name].isFixed) return `${name} cannot change, so only a program can set it`
  // An adapter changes the setting `protocol` by compare-and-set. An override would make every comparison fail.
  if (name === 'protocol' && value !== null) return 'protocol belongs to an adapter, so only a program can set it'
  return changeProblem(state, name, value)
}
