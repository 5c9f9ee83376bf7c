/** The command by which an operator sets or unsets overrides for the settings of queues. */
import { limits } from '../../../wire/limits.ts'
import { patternProblem } from '../../../wire/model/names.ts'
import { isQueueSetting, queueSettings, type SettingChanges } from '../../../wire/model/queue-settings.ts'
import { mark } from '../delivery/dispatch.ts'
import { overflowOf } from '../delivery/enqueue.ts'
import { type Fields, isFields } from '../entry/msgpack-reader.ts'
import { applySettings } from '../lifecycle/apply-settings.ts'
import { countUse } from '../lifecycle/queue-expiry.ts'
import { releaseDeadLetterQueue } from '../lifecycle/queues.ts'
import { lack } from '../routing/authorize.ts'
import type { Step } from '../state/apply-context.ts'
import { applyShares } from '../state/dispatch-policy.ts'
import type { Queue, Session, State } from '../state/state.ts'
import { TopicTrie } from '../state/topic-trie.ts'
import { invalid, limitExceeded, type Verdict } from './result.ts'
import { changedSettings, changeProblem, circleRefusal, settingsRefusal } from './settings.ts'

export function overrideSettings(step: Step, session: Session, fields: Fields): Verdict {
  const { state } = step
  const former = typeof fields.queues === 'string' ? state.overrides.get(fields.queues) : undefined
  const verdict = changeOverrides(step, session, fields)
  if (verdict !== undefined) return verdict
  if (state.rules.appliesSettingsByMatch) {
    for (const queue of queuesMatching(state, fields.queues as string)) applySettings(step, queue)
    releaseDeadLetterQueue(state, former?.settings)
    return undefined
  }
  for (const queue of state.queues.values()) {
    applyShares(state, queue)
    countUse(state, queue)
    if (queue.shares !== undefined) mark(state, queue)
    if (overflowOf(state, queue) === 'drop-oldest') step.crowded.add(queue)
  }
  return undefined
}

function queuesMatching(state: State, pattern: string): Queue[] {
  if (!/[*#]/.test(pattern)) return [state.queues.get(pattern)].filter((queue) => queue !== undefined)
  const trie = new TopicTrie<true>()
  trie.add(pattern, true)
  const queues = [...state.queues.values()].filter(({ name }) => trie.match(name).size > 0)
  state.walked += trie.visits
  return queues
}

function changeOverrides({ state }: Step, session: Session, { queues: pattern, settings }: Fields): Verdict {
  if (typeof pattern !== 'string') return invalid('the pattern is not a string')
  const problem = patternProblem(pattern)
  if (problem !== undefined) return invalid(problem)
  if (settings === null) {
    state.overrides.delete(pattern)
    return undefined
  }
  if (!isFields(settings)) return invalid('the settings are not a map')
  for (const [name, value] of Object.entries(settings)) {
    const problem = problemWith(state, name, value)
    if (problem !== undefined) return invalid(problem)
  }
  const former = state.overrides.get(pattern)
  const changed = changedSettings(former?.settings ?? {}, settings as SettingChanges)
  if (Object.keys(changed).length === 0) {
    state.overrides.delete(pattern)
    return undefined
  }
  if (former === undefined && state.overrides.size >= limits.overridesMax) {
    return limitExceeded(`there are settings for ${limits.overridesMax} patterns of queues already`)
  }
  const refusal = settingsRefusal(state, changed, state.queues.get(pattern)?.settings.overflow)
  if (refusal !== undefined) return refusal
  const all = [...state.overrides]
  state.walked += all.length
  const isNoAdmin = state.rules.protectsDeadLetterOrigins && lack(state, session, 'admin') !== undefined
  const sparesExclusive = settings.deadLetter === undefined ? former?.sparesExclusive === true : isNoAdmin
  state.overrides.set({ pattern, settings: changed, sparesExclusive })
  const circle = typeof changed.deadLetter === 'string' ? circleRefusal(state, changed.deadLetter) : undefined
  if (circle !== undefined) state.overrides.replaceAll(all)
  return circle
}

/** A value of null unsets the setting. */
function problemWith(state: State, name: string, value: unknown): string | undefined {
  if (!isQueueSetting(name, state.machineVersion)) return 'a queue has no such setting'
  if (queueSettings[name].isFixed) return `${name} cannot change, so only a program can set it`
  return changeProblem(state, name, value)
}
