/** Delayed exchanges in the reference model: a message waits in a delay queue, and is routed when it is due. */
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import { destinedExchange } from './names.ts'
import { hostOf, namedQueues } from './namespaces.ts'
import type { ModelMessage, ModelQueue, ModelState } from './state.ts'

export function isDelayQueue(model: ModelState, { name }: ModelQueue): boolean {
  return model.machineVersion >= 10 && /^([^.]+\.)?meshmq\.delayed$/.test(name)
}

/** The name of the queue in which a published message waits, if it does. */
export function delayQueueName(model: ModelState, topic: string, { delayMs }: MessageAttributes): string | undefined {
  const way = destinedExchange(topic)
  if (model.machineVersion < 10 || delayMs === undefined || way?.keys.length !== 1) return undefined
  if (!model.exchanges.some(({ name, delayed }) => delayed && name === way.exchange)) return undefined
  return [hostOf(model, way.exchange), 'meshmq.delayed'].filter(Boolean).join('.')
}

/** The exchange and the key by which a message is routed when it is due. Undefined if it stays in its queue. */
export function wayAfterDelay(model: ModelState, { queue, sent }: ModelMessage) {
  const way = sent !== undefined && isDelayQueue(model, queue) ? destinedExchange(sent) : undefined
  if (way?.keys.length !== 1 || namedQueues(model, way.exchange, []) !== undefined) return undefined
  return model.exchanges.some(({ name, delayed }) => !delayed && name === way.exchange) ? undefined : way
}
