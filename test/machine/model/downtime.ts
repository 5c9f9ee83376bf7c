/** TTLs that count an outage, in the reference model. It moves each expiry time, where the machine moves clocks. */
import type { NodeCommand } from '../../../node/machine/entry/node-command.ts'
import { exchangeNamed, needsHeaders, queuesReached } from './exchanges.ts'
import { alternateWithPolicies } from './policies.ts'
import { DEAD_LETTERS, type ModelQueue, type ModelState } from './state.ts'

export function readClocks(model: ModelState, command: Extract<NodeCommand, { type: 'clocksRead' }>): void {
  if (model.machineVersion < 10 || command.latestMs < command.earliestMs) return
  const outageMs = Math.floor(command.earliestMs - model.timeMs - model.clockOffsetMs)
  model.clockOffsetMs = command.latestMs - model.timeMs
  if (!command.isNewLeader || outageMs <= 0) return
  for (const { messages } of model.streams.flatMap(({ partitions }) => partitions)) {
    for (const each of messages)
      if (each.expiresMs !== undefined) Object.assign(each, { expiresMs: each.expiresMs - outageMs })
  }
  const holders = [...model.queues, ...model.overrides].map(({ settings }) => settings.deadLetter)
  const routedTo = model.queues.flatMap((queue) => routedDeadLetterQueues(model, queue))
  for (const queue of model.queues) {
    if (queue.name === DEAD_LETTERS || holders.includes(queue.name) || routedTo.includes(queue)) continue
    const queueMs = queue.settings.protocol?.name === 'sqs' ? 0 : outageMs
    for (const each of model.messages.filter((message) => message.queue === queue))
      Object.assign(each, { expiresMs: each.expiresMs - outageMs, enqueuedMs: each.enqueuedMs - queueMs })
    if (queue.ttlSinceMs !== undefined) queue.ttlSinceMs -= queueMs
    queue.changedMs = model.timeMs
  }
}

function routedDeadLetterQueues(model: ModelState, queue: ModelQueue): readonly ModelQueue[] {
  const route = model.settingOf(queue, 'deadLetter')
  if (typeof route !== 'object' || 'drop' in route) return []
  const { exchange, key } = 'topic' in route ? { exchange: 'amq.topic', key: route.topic } : route
  if (key !== undefined && !(exchangeNamed(model, exchange) && needsHeaders(model, exchange, [key])))
    return queuesReached(model, { exchange, keys: [key] })
  const reached = new Set([`*${exchange}`])
  for (const each of reached) {
    const known = each.startsWith('*') ? exchangeNamed(model, each.slice(1)) : undefined
    if (known === undefined) continue
    reached.add(`*${alternateWithPolicies(model, known)}`)
    for (const { from, to } of model.bindings) if (from === known.name) reached.add(to)
  }
  return model.queues.filter(
    ({ name, patterns }) => reached.has(`#${name}`) || (reached.has('*amq.topic') && patterns.size > 0),
  )
}
