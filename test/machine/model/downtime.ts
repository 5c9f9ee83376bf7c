/** TTLs that count an outage, in the reference model. It moves each expiry time, where the machine moves clocks. */
import type { NodeCommand } from '../../../node/machine/entry/node-command.ts'
import { DEAD_LETTERS, type ModelState } from './state.ts'

const HOUR_MS = 3_600_000

export function readClocks(model: ModelState, command: Extract<NodeCommand, { type: 'clocksRead' }>): void {
  if (model.machineVersion < 10 || command.latestMs < command.earliestMs) return
  const recent = model.formerOffsets.filter(
    ({ endedMs }) => model.timeMs < (Math.ceil(endedMs / HOUR_MS) + 24) * HOUR_MS,
  )
  const highestMs = Math.max(model.clockOffsetMs, ...recent.map(({ offsetMs }) => offsetMs))
  const outageMs = Math.floor(command.earliestMs - model.timeMs - highestMs)
  if (model.machineVersion >= 11 && Number.isFinite(model.clockOffsetMs))
    model.formerOffsets.push({ offsetMs: model.clockOffsetMs, endedMs: model.timeMs })
  model.clockOffsetMs = command.latestMs - model.timeMs
  if (!command.isNewLeader || outageMs <= 0) return
  for (const { messages } of model.streams.flatMap(({ partitions }) => partitions)) {
    for (const each of messages)
      if (each.expiresMs !== undefined) Object.assign(each, { expiresMs: each.expiresMs - outageMs })
  }
  for (const queue of model.queues) {
    if (queue.name === DEAD_LETTERS) continue
    const hasDeadLetter = model.messages.some((each) => each.queue === queue && each.deaths.length > 0)
    const queueMs = queue.settings.protocol?.name === 'sqs' || hasDeadLetter ? 0 : outageMs
    for (const each of model.messages.filter((message) => message.queue === queue))
      Object.assign(each, { expiresMs: each.expiresMs - outageMs, enqueuedMs: each.enqueuedMs - queueMs })
    if (queue.ttlSinceMs !== undefined) queue.ttlSinceMs -= queueMs
    queue.changedMs = model.timeMs
  }
}
