/** Changes the level of the memory alarm, and adapts the consumers, queues and stores to it. */
import type { MemoryLevel } from '../../../wire/model/management/memory.ts'
import { CRITICAL_RESERVE } from '../base/memory-alarm.ts'
import { hasHistoryToFree } from '../delivery/compaction.ts'
import { grantCredit, hasCredit, markDirty } from '../delivery/dispatch.ts'
import { leaveRing } from '../state/consumer-ring.ts'
import { applyPolicy, growsByDeliveries } from '../state/dispatch-policy.ts'
import type { State } from '../state/state.ts'

export function setMemoryLevel(state: State, node: string, level: MemoryLevel): void {
  const { memory, consumers, sessions } = state
  const previous = memory.level
  memory.setNode(node, level)
  if (memory.level === previous) return
  memory.changedMs = memory.isRaised ? state.timeMs : 0
  const reserve = memory.level === 'critical' ? CRITICAL_RESERVE : Number.POSITIVE_INFINITY
  memory.sessionsMax = sessions.size + reserve
  memory.consumersMax = consumers.size + reserve
  state.walked += consumers.size
  for (const consumer of consumers.values()) {
    consumer.window = memory.windowFor(consumer.prefetch, consumer.open.size, consumers.size)
    if (hasCredit(consumer)) grantCredit(state, consumer)
    else leaveRing(consumer)
  }
  updateQueues(state)
  state.walked += state.streams.size
  for (const stream of state.streams.values()) {
    if (hasHistoryToFree(state, stream)) state.timers.setNoLater(stream.ageCheck, state.timeMs)
  }
}

/** Begins or ends the throttling of queues, and lets stream groups read further. */
function updateQueues(state: State): void {
  const { memory, queues } = state
  state.walked += queues.size
  for (const queue of queues.values()) {
    const hasFailed = !memory.isRaised && memory.failures.delete(queue.id)
    if (hasFailed || growsByDeliveries(state, queue)) applyPolicy(state, queue)
    else if (memory.isRaised || queue.group === undefined) continue
    markDirty(state, queue)
  }
}
