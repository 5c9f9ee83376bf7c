/** Changes the level of the memory alarm, and adapts the consumers, queues and stores to it. */
import type { MemoryLevel } from '../../../wire/model/management/memory.ts'
import { CRITICAL_RESERVE, REDIS_KEYS_RESERVE } from '../base/memory-alarm.ts'
import { exceedsHistoryUnderAlarm } from '../delivery/compaction.ts'
import { grantCredit, hasCredit, markDirty } from '../delivery/dispatch.ts'
import { leaveRing } from '../state/consumer-ring.ts'
import { applyPolicy, keepsStateAfterAck } from '../state/dispatch-policy.ts'
import { redisKeyCount, type State } from '../state/state.ts'

export function setMemoryLevel(state: State, node: string, level: MemoryLevel): void {
  const { memory, consumers, sessions } = state
  const previous = memory.level
  memory.setNode(node, level)
  if (memory.level === previous) return
  memory.changedMs = memory.isRaised ? state.timeMs : 0
  const limitAt = (count: number) => (memory.level === 'critical' ? count : Number.POSITIVE_INFINITY)
  memory.sessionsMax = limitAt(sessions.size + CRITICAL_RESERVE)
  memory.consumersMax = limitAt(consumers.size + CRITICAL_RESERVE)
  memory.redisKeysMax = limitAt(redisKeyCount(state) + REDIS_KEYS_RESERVE)
  memory.residentGrowth = 0
  state.workUnits += consumers.size
  for (const consumer of consumers.values()) {
    consumer.window = memory.windowFor(consumer.prefetch, consumer.open.size, consumers.size)
    if (hasCredit(consumer)) grantCredit(state, consumer)
    else leaveRing(consumer)
  }
  updateQueues(state)
  state.workUnits += state.streams.size
  for (const stream of state.streams.values()) {
    if (exceedsHistoryUnderAlarm(state, stream)) state.timers.setNoLater(stream.ageCheck, state.timeMs)
  }
}

/** Starts or stops throttling queues when the memory alarm changes. After the alarm, stream groups fetch again. */
function updateQueues(state: State): void {
  const { memory, queues } = state
  state.workUnits += queues.size
  for (const queue of queues.values()) {
    const hasFailed = !memory.isRaised && memory.failures.delete(queue.id)
    const hasNewRate = hasFailed || keepsStateAfterAck(state, queue)
    const mayRefill = !memory.isRaised && queue.group !== undefined
    if (hasNewRate) applyPolicy(state, queue)
    if (hasNewRate || mayRefill) markDirty(state, queue)
  }
}
