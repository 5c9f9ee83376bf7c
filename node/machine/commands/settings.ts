/** Parses changes of queue settings, and checks them against the other queues. */

import {
  type FixedSettings,
  type Overflow,
  type QueueSettingName,
  queueSettingProblem,
  queueSettings,
  type SettingChanges,
  type StoredQueueSettings,
} from '../../../wire/model/queue-settings.ts'
import { ttlMsMaxOf } from '../base/rules.ts'
import { deadLetterQueue } from '../delivery/dead-letters.ts'
import { changeSettings } from '../lifecycle/queues.ts'
import { namedGroupRejection } from '../routing/exchanges.ts'
import { onlyFromStream } from '../routing/streams.ts'
import type { Rejection } from '../state/outcomes.ts'
import { protocolExcess } from '../state/protocol-settings.ts'
import { isPermanent, type Queue, type State } from '../state/state.ts'
import { invalid, precondition } from './result.ts'

/** Returns why a queue setting cannot be changed to this value. The value null unsets the setting. */
export function changeProblem(state: State, name: QueueSettingName, value: unknown): string | undefined {
  if (value === null && !queueSettings[name].isFixed) return undefined
  return queueSettingProblem(name, value, ttlMsMaxOf(state.rules))
}

/** Returns a copy of the queue settings with the changes applied. A null in `changes` unsets the setting. */
export function changedSettings(
  settings: StoredQueueSettings,
  changes: FixedSettings & SettingChanges,
): StoredQueueSettings {
  const all = Object.entries({ ...settings, ...changes }).filter(([, value]) => value !== null && value !== undefined)
  return Object.fromEntries(all.map(([name, value]) => [name, typeof value === 'object' ? { ...value } : value]))
}

/**
 * Returns a rejection if the settings contradict each other or name an unusable dead-letter target. If the settings are
 * an override that lacks `overflow`, the application's own value (`declared`) is used.
 */
export function settingsRejection(
  state: State,
  settings: StoredQueueSettings,
  declared?: Overflow,
): Rejection | undefined {
  const { maxAttempts, deadLetter, overflow = declared } = settings
  const limit = (['maxLength', 'maxBytes'] as const).find((name) => settings[name] !== undefined)
  if (limit !== undefined && overflow === undefined) {
    return invalid(
      `${limit} needs overflow, which says what happens to messages above it: 'reject', 'drop-oldest' or 'reject-dead-letter'`,
    )
  }
  if (maxAttempts !== undefined && deadLetter === false) {
    return invalid('maxAttempts needs a queue for dead letters, so deadLetter cannot be false')
  }
  if (typeof deadLetter === 'object' && 'exchange' in deadLetter && deadLetter.key !== undefined) {
    return namedGroupRejection(state, deadLetter.exchange, [deadLetter.key])
  }
  if (typeof deadLetter !== 'string') return undefined
  const stream = state.rules.deadLettersReachStreams ? state.streams.get(deadLetter) : undefined
  if (stream !== undefined) {
    return stream.kind === 'store'
      ? precondition(`'${deadLetter}' is a store, whose values dead letters would overwrite`)
      : undefined
  }
  const target = state.queues.get(deadLetter)
  if (target === undefined) return precondition(`there is no queue '${deadLetter}' for dead letters; declare it first`)
  if (target.group !== undefined) return onlyFromStream(deadLetter)
  if (isPermanent(target)) return undefined
  return precondition(`the queue '${deadLetter}' cannot get dead letters, since it is exclusive or not durable`)
}

/** Says why the queue, which may not exist yet, cannot have these settings now. Leaves the queue unchanged. */
export function changeRejection(
  state: State,
  creator: string,
  queue: Queue | undefined,
  settings: StoredQueueSettings,
): Rejection | undefined {
  const rejection =
    settingsRejection(state, settings) ?? protocolExcess(state, creator, queue?.settings.protocol, settings.protocol)
  // A new queue needs no check for dead-letter cycles, since no other queue can name it as a target yet.
  if (rejection !== undefined || queue === undefined) return rejection
  const previous = queue.settings
  changeSettings(state, queue, settings)
  const cycle = cycleRejection(state, queue.name)
  changeSettings(state, queue, previous)
  return cycle
}

/** Returns a rejection if the dead letters of the queue `first` would enter a cycle with the current settings. */
export function cycleRejection(state: State, first: string): Rejection | undefined {
  const seen = new Set<Queue>()
  // Follow each `deadLetter` even if the user who set it has lost the permission. It may be granted again.
  for (
    let queue = state.queues.get(first);
    queue !== undefined;
    queue = deadLetterQueue(state, queue, 'failed', false)
  ) {
    if (seen.has(queue))
      return precondition(`dead letters would go in a circle, from '${queue.name}' back to '${queue.name}'`)
    seen.add(queue)
    state.workUnits++
  }
  return undefined
}
