/**
 * Ends the sessions of customers whose stalled private queues fill the quota of a publisher (ADR 88). Such queues may
 * together hold half of what all else leaves of the quota. A private queue lasts only as long as its session, and the
 * clients of all protocols notice the end of that.
 *
 * The check runs at the start of an entry and not in a publish, so it covers every way to send a message.
 */

import { hasClaims, userNameOf } from '../../../wire/model/permissions/principal.ts'
import { countsAsQueued } from '../backlog/usage.ts'
import { SILENT_NODE_EXCUSE_MS, STALLED_QUEUE_CHECK_MS, STALLED_QUEUE_MS } from '../base/constants.ts'
import { isReceived } from '../base/received.ts'
import { Tally } from '../base/tally.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { roomInQuota } from '../state/quotas.ts'
import { currentAttachment, type Queue, type Session, type State } from '../state/state.ts'
import { closeSession } from './sessions.ts'

const QUOTAS = ['diskBytes', 'queuedMessages'] as const

type MessageQuota = (typeof QUOTAS)[number]

/** `previousMs` is the time of the previous entry, since which no queue has changed. */
export function endSlowConsumers(context: ApplyContext, previousMs: number): void {
  const { state } = context
  if (Math.floor(previousMs / STALLED_QUEUE_CHECK_MS) === Math.floor(state.timeMs / STALLED_QUEUE_CHECK_MS)) return
  if (!state.rules.widensShares) return
  const stalled = stalledSessions(state, previousMs)
  if (stalled.length === 0) return
  for (const quota of QUOTAS) {
    const rooms = scarceRooms(state, quota)
    if (rooms.size === 0) continue
    const holdings = holdingsOf(stalled, quota, rooms)
    for (const publisher of [...holdings.keys()].sort())
      relieve(context, publisher, rooms.get(publisher)!, holdings.get(publisher)!)
  }
}

/** Returns the sessions of customers that have a stalled private queue. */
function stalledSessions(state: State, previousMs: number): Session[] {
  const stalled: Session[] = []
  for (const session of state.sessions.values()) {
    if (session.exclusiveQueues.size === 0 || !hasClaims(session.user)) continue
    let oldestMs = Number.POSITIVE_INFINITY
    for (const queue of session.exclusiveQueues) oldestMs = Math.min(oldestMs, noteBacklog(queue, previousMs))
    if (state.timeMs - oldestMs >= STALLED_QUEUE_MS) stalled.push(session)
  }
  return stalled
}

/** Returns the time of the backlog that the queue has not yet worked off, or infinity if it has none. */
function noteBacklog(queue: Queue, timeMs: number): number {
  const { published, settled, length } = queue
  // Messages that their sender has delayed do not count as published yet. The consumer cannot be late with those.
  const due = Math.min(length, published - settled)
  if (due <= 0) queue.backlogMs = Number.POSITIVE_INFINITY
  else if (queue.backlogMs === Number.POSITIVE_INFINITY || settled >= queue.backlogEnd) {
    // An excuse lasts while the queue catches up.
    queue.backlogMs = Number.isFinite(queue.backlogMs) ? Math.max(queue.backlogMs, timeMs) : timeMs
    queue.backlogEnd = settled + due
  }
  return queue.backlogMs
}

/** Yields the private queues of the node's customers that had a backlog at the last check. */
export function* watchedQueues(state: State, node: string): Generator<Queue> {
  for (const session of state.boots.get(node)?.sessions ?? []) {
    if (currentAttachment(session) === undefined) continue
    for (const queue of session.exclusiveQueues) if (Number.isFinite(queue.backlogMs)) yield queue
  }
}

/** Gives the customers of a silent node the time to notice that, to move, and to work off what has piled up. */
export function excuseBacklogs(state: State, node: string): void {
  for (const queue of watchedQueues(state, node)) queue.backlogMs = state.timeMs + SILENT_NODE_EXCUSE_MS
}

/** Returns the room of each user and customer that has used more of the quota than it has left. */
function scarceRooms(state: State, quota: MessageQuota): Map<string, number> {
  const rooms = new Map<string, number>()
  for (const tally of [state.usage[quota], state.usage[quota].byPrincipal]) {
    for (const [publisher, used] of tally) {
      const room = roomInQuota(state, publisher, quota)
      if (used > room) rooms.set(publisher, room)
    }
  }
  return rooms
}

type Holding = readonly [session: Session, amount: number]

/** Returns how much of the quota each session's private queues hold, for each of the publishers in `rooms`. */
function holdingsOf(
  sessions: readonly Session[],
  quota: MessageQuota,
  rooms: ReadonlyMap<string, number>,
): Map<string, Holding[]> {
  const holdings = new Map<string, Holding[]>()
  for (const session of sessions) {
    const held = new Tally()
    for (const queue of session.exclusiveQueues) {
      for (const [owner, amount] of amountsIn(queue, quota)) {
        // What counts toward the customer's own share stops nobody else.
        if (owner === session.user || isReceived(owner)) continue
        held.add(owner, amount)
        if (hasClaims(owner)) held.add(userNameOf(owner), amount)
      }
    }
    for (const [publisher, amount] of held) {
      if (rooms.has(publisher)) holdings.getOrInsert(publisher, []).push([session, amount])
    }
  }
  return holdings
}

function* amountsIn({ backlog, consumers }: Queue, quota: MessageQuota): Generator<[owner: string, amount: number]> {
  if (backlog.usage !== undefined) {
    yield* backlog.usage.ready.amounts(quota)
    yield* backlog.usage.delayed.amounts(quota)
  }
  for (const { open } of consumers.values()) {
    for (const metadata of open.withUsage()) {
      const { quotaOwner, bytes } = metadata.usage!
      yield [quotaOwner, quota === 'diskBytes' ? bytes : Number(countsAsQueued(metadata))]
    }
  }
}

/** Ends sessions, those that hold most first, until the others hold no more than the publisher has room for. */
function relieve(context: ApplyContext, publisher: string, room: number, holdings: readonly Holding[]): void {
  // A session that has ended for another publisher or quota frees its part later in this entry.
  const isOpen = ([session]: Holding) => context.state.sessions.has(session.id)
  let excess = holdings.reduce((sum, each) => sum + (isOpen(each) ? each[1] : -each[1]), -room)
  for (const [session, amount] of holdings.filter(isOpen).sort(([a, ofA], [b, ofB]) => ofB - ofA || a.id - b.id)) {
    if (excess <= 0 || context.work <= 0) return
    context.effects.push({ type: 'slowConsumerEnded', customer: session.user, publisher })
    context.work -= closeSession(context, session, 'slowConsumer')
    // The amount is no longer held, and adds to the room.
    excess -= 2 * amount
  }
}
