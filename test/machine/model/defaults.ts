/** The defaults of protocols in the reference model: which settings nobody chose, and when they yield. */

import { isDeepStrictEqual } from 'node:util'
import type { ProtocolDefaults } from '../../../wire/model/protocol-defaults.ts'
import type { StoredQueueSettings } from '../../../wire/model/queue-settings.ts'
import type { RetentionLimits } from '../../../wire/model/stream.ts'
import { has } from './permissions.ts'
import { forgetUnlimited } from './round-robin.ts'
import type { ModelQueue, ModelSession, ModelState, ModelStream } from './state.ts'

export const LIMITS = ['ageMs', 'bytes', 'count'] as const

export function callerOf(model: ModelState, given: ProtocolDefaults | undefined): ProtocolDefaults {
  return (model.machineVersion >= 6 && given) || { protocol: 'sdk', names: [] }
}

export function isForeign({ origin }: ModelQueue | ModelStream, protocol: string): boolean {
  return origin !== undefined && origin.protocol !== protocol
}

export function noteDefaults(queue: ModelQueue, { protocol, names }: ProtocolDefaults): void {
  const unchosen = new Set<string>(names.filter((name) => name in queue.settings))
  if (!isDeepStrictEqual(queue.settings.deadLetter, { drop: true })) unchosen.delete('deadLetter')
  if (queue.settings.maxPriority !== 0) unchosen.delete('maxPriority')
  if (unchosen.size > 0 && queue.owner === undefined) queue.origin = { protocol, unchosen }
}

export function withoutDefaults({ settings, origin }: ModelQueue): StoredQueueSettings {
  return Object.fromEntries(Object.entries(settings).filter(([name]) => !origin?.unchosen.has(name)))
}

export function shareQueue(model: ModelState, queue: ModelQueue, protocol: string): void {
  if (!isForeign(queue, protocol)) return
  const used = { usedMs: model.timeMs, isSpared: false, mayBeFull: true }
  Object.assign(queue, { settings: withoutDefaults(queue), origin: undefined, ...used })
  forgetUnlimited(model, queue)
  model.noteChange(queue)
}

/** The SDK leads messages to a queue without declaring it. */
export function shareOnUse(model: ModelState, session: ModelSession, name: unknown): void {
  const queue = model.queues.find((each) => each.name === name)
  if (queue === undefined || model.machineVersion < 10 || session.protocol !== 'sdk') return
  if (has(model, session, 'configure', queue.name)) shareQueue(model, queue, 'sdk')
}

/** The SDK declares a queue of AMQP, and does not say that it is temporary. */
export function outlastAmqp(
  model: ModelState,
  { protocol }: ModelSession,
  queue: ModelQueue,
  setsExpiry = false,
): void {
  const { expiresMs, ...others } = queue.settings
  if (model.machineVersion < 10 || protocol !== 'sdk' || !others.amqp || queue.owner !== undefined) return
  queue.durable = true
  if (setsExpiry || expiresMs === undefined || expiresMs !== others.amqp['x-expires']) return
  Object.assign(queue, { settings: others, mayBeFull: true })
  model.noteChange(queue)
}

/** Of the two values of each limit, the chosen ones compete, or else both. */
export function shareRetention(
  model: ModelState,
  stream: ModelStream,
  wanted: RetentionLimits,
  unchosen: readonly string[],
  mayExtend: boolean,
): void {
  const limits = LIMITS.map((limit) => {
    const values = [stream.retention[limit] ?? Infinity, wanted[limit] ?? Infinity]
    const areChosen = [!stream.origin?.unchosen.has(limit), !unchosen.includes(limit)]
    const chosen = values.filter((_, i) => areChosen[i]).slice(0, mayExtend ? 2 : 1)
    if (chosen.length > 0) stream.origin?.unchosen.delete(limit)
    const value = Math.max(...(chosen.length > 0 ? chosen : values))
    const isExceeded =
      value < values[0]! &&
      stream.partitions.some(({ messages, first }) => {
        if (limit === 'count') return messages.length > values[1]!
        const ageMs = Math.max(model.wallMs - stream.createdMs, model.timeMs - (messages[first] ?? model).timeMs)
        if (limit === 'ageMs') return messages.length > 0 && ageMs >= values[1]!
        return messages.slice(first).reduce((sum, { bytes }) => sum + bytes, 0) > values[1]!
      })
    for (const partition of isExceeded ? stream.partitions : []) {
      const grace = limit === 'ageMs' ? { sinceMs: model.timeMs } : { end: partition.messages.length }
      partition.grace = { ...partition.grace, ...grace }
    }
    return [limit, value]
  })
  stream.retention = Object.fromEntries(limits.filter(([, value]) => value !== Infinity))
}
