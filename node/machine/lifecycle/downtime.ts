/**
 * Makes the TTLs of keys, store values and messages count the time in which the cluster had no leader. Whatever deletes
 * data that nobody has given a TTL, or needs a client to renew it, still pauses: retention, dead letters, leases.
 *
 * The leader reports two bounds of the cluster's clock, each of which a majority vouches for. An outage lasts from the
 * upper bound before it to the lower bound after it, so one wrong clock cannot lengthen it.
 *
 * All clocks may also be behind for a while, as that of a sole node can after a boot. So an outage counts from the
 * highest clock of the last day. With the highest ever, a clock that was once far ahead would hide outages for years.
 */
import { DEAD_LETTERS } from '../../../wire/model/names.ts'
import { Protocol } from '../../../wire/model/protocol-defaults.ts'
import { watchExpiry } from '../delivery/dispatch.ts'
import type { Fields } from '../entry/msgpack-reader.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Downtime } from '../state/downtime.ts'
import type { Queue, State, Stream } from '../state/state.ts'

const HOUR_MS = 3_600_000
const HIGHER_OFFSET_HOURS = 24

export function clocksRead({ state, effects }: ApplyContext, { earliestMs, latestMs, isNewLeader }: Fields): void {
  if (!state.rules.countsDowntime || !isTime(earliestMs) || !isTime(latestMs) || latestMs < earliestMs) return
  const { downtime, timeMs } = state
  downtime.higherOffsets = downtime.higherOffsets.filter(({ untilMs }) => untilMs > timeMs)
  const highestMs = downtime.higherOffsets[0]?.offsetMs ?? downtime.clockOffsetMs
  // Under one leader, machine time does not pause. So a change of the offset means that the clocks were set.
  const outageMs = isNewLeader === true ? Math.floor(earliestMs - timeMs - highestMs) : 0
  if (outageMs > 0) {
    downtime.keysMs += outageMs
    for (const stream of state.streams.values()) passKeys(state, stream, outageMs)
    const withDeadLetters = queuesWithDeadLetters(state)
    for (const queue of state.queues.values()) {
      passKey(state, queue, outageMs)
      // Whoever restores a backup wants its messages back, however old it is.
      if (!downtime.isRestored) passMessages(state, queue, outageMs, withDeadLetters.has(queue))
    }
    state.workUnits += state.queues.size + state.streams.size
    if (state.rules.remembersHighestClock) effects.push({ type: 'outageCounted', ms: outageMs })
  }
  if (state.rules.remembersHighestClock) rememberHigherOffsets(downtime, latestMs - timeMs, timeMs)
  downtime.clockOffsetMs = latestMs - timeMs
  downtime.isRestored = false
}

/** Of each hour only the highest offset is kept, which bounds the list. */
function rememberHigherOffsets(downtime: Downtime, newOffsetMs: number, timeMs: number): void {
  const { clockOffsetMs: offsetMs, higherOffsets } = downtime
  const untilMs = (Math.ceil(timeMs / HOUR_MS) + HIGHER_OFFSET_HOURS) * HOUR_MS
  if (Number.isFinite(offsetMs) && higherOffsets.at(-1)?.untilMs !== untilMs) higherOffsets.push({ offsetMs, untilMs })
  downtime.higherOffsets = higherOffsets.filter((each) => each.offsetMs > newOffsetMs)
}

function isTime(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}

function passKeys(state: State, stream: Stream, outageMs: number): void {
  passKey(state, stream, outageMs)
  const expiresMs = state.downtime.expiryOf(stream.compacted?.expiring.first)
  if (expiresMs !== undefined) state.timers.setNoLater(stream.ageCheck, Math.max(state.timeMs, expiresMs))
}

/** The TTL of a Redis list or stream is the time of its timer. */
function passKey({ timers, timeMs }: State, { asKey }: Queue | Stream, outageMs: number): void {
  if (asKey !== undefined) timers.setNoLater(asKey.expiry, Math.max(timeMs, asKey.expiry.atMs - outageMs))
}

/** Returns the queues with a TTL that hold a dead letter, also in flight. */
function queuesWithDeadLetters({ queues, consumers }: State): Set<Queue> {
  const hasTtl = ({ ttlSinceMs }: Queue) => Number.isFinite(ttlSinceMs)
  // The deliveries of an ended consumer may wait to be requeued. They could be dead letters.
  const found = new Set(
    [...queues.values()].filter((each) => hasTtl(each) && (each.returning > 0 || each.backlog.hasDeadLetters)),
  )
  for (const { queue, open } of consumers.values()) if (hasTtl(queue) && open.hasDeadLetters) found.add(queue)
  return found
}

/**
 * A dead letter has no TTL of its own, except in the default dead-letter queue. A queue's TTL has one clock for all its
 * messages, which expire in their order. So it pauses for all of them if any is a dead letter.
 */
function passMessages(state: State, queue: Queue, outageMs: number, holdsDeadLetters: boolean): void {
  const { name, settings, backlog } = queue
  if (name === DEAD_LETTERS) return
  backlog.ownDowntimeMs += outageMs
  // The TTL of an SQS queue is its retention period.
  if (!holdsDeadLetters && settings.protocol?.name !== Protocol.sqs) backlog.queueDowntimeMs += outageMs
  watchExpiry(state, queue)
}
