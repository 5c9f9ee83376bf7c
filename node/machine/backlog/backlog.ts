/**
 * The messages of one queue that are not in flight. New messages are appended, and messages are taken from the front. A
 * requeued message returns to its original position, at once or after its delay. Queues access their messages only
 * through this class, so a new kind of list is added here.
 *
 * `ReadyMessages` has those that consumers may get now. This class adds those that are delayed, blocked or possible
 * poison messages, and the expiry of all. A *possible poison message* is one that consumers held when they crashed.
 *
 * delivery/dispatch.ts chooses the consumer for a message, and delivery/end-delivery.ts handles settlements.
 */

import { defaults } from '../../../wire/limits.ts'
import type { MessageHandle } from '../../../wire/model/queued-message.ts'
import { SINGLE_MESSAGE_SCAN_MAX } from '../base/constants.ts'
import type { BacklogPart, BacklogSnapshot, DelayedSnapshot, UnkeyedSnapshot } from './backlog-snapshot.ts'
import type { EntrySearch, RangeVisitor } from './entry-search.ts'
import { hasKey, type KeyedMessages } from './keyed-messages.ts'
import { handleOf } from './message-handle.ts'
import { expiresMs, isPossiblePoison, type MessageMetadata, MOMENT_MS, wasDeadLettered } from './message-metadata.ts'
import { byArrival, byOrder, isAtFront, type MessageRange, partOf } from './order-key.ts'
import { PriorityLevel } from './priority-level.ts'
import { ReadyMessages } from './ready-messages.ts'
import { afterRemoval, type Found } from './single-message.ts'
import { SortedMessages } from './sorted-messages.ts'
import type { BacklogUsage } from './usage.ts'

/** The TTL setting of a queue. It counts from when a message was enqueued, or from `sinceMs` if that is later. */
export interface QueueTtl {
  readonly ttlMs: number
  /** The time, on the clock of the queue's TTL, since which the queue has had a TTL without a break. */
  readonly sinceMs: number
}

export class Backlog extends ReadyMessages {
  /**
   * The queue's TTL setting, or undefined if it has none. It is always undefined before machine version 5, because
   * those versions store the TTL in each message's metadata.
   */
  #ttl: QueueTtl | undefined
  /** How far the clock of the messages' own TTLs is ahead of machine time (state/downtime.ts). */
  ownDowntimeMs = 0
  /** Likewise for the queue's TTL, and so for the times at which messages were enqueued. */
  queueDowntimeMs = 0
  /** Possible poison messages: consumers have crashed while holding them, so each is delivered in isolation. */
  readonly #possiblePoison = new PriorityLevel(defaults.priority)
  /** Messages that were requeued with a delay, such as a retry backoff. A timer makes them ready when they are due. */
  readonly #delayed = new SortedMessages()
  /** Messages that were published with a delay. Each is appended to the queue when its delay ends. */
  readonly #pending = new SortedMessages()
  #unrouted = 0
  /** Messages that were published for a wall-clock time. Undefined if the queue never had one, as is usual. */
  #scheduled: SortedMessages | undefined
  /** The parent jobs of flows that wait for their children. Undefined until the queue gets such a job. */
  #blocked: SortedMessages | undefined

  get length(): number {
    return this.ready + this.#possiblePoison.length + this.delayed + this.blocked
  }

  get possiblePoison(): number {
    return this.#possiblePoison.length
  }

  get blocked(): number {
    return this.#blocked?.length ?? 0
  }

  get delayed(): number {
    return this.#delayed.length + this.#pending.length + (this.#scheduled?.length ?? 0)
  }

  /** Machine time at which the first message that was requeued with a delay is due, or infinity if there is none. */
  get returnsMs(): number {
    return this.#delayed.length === 0 ? Number.POSITIVE_INFINITY : this.#delayed.dueMs
  }

  /** Machine time at which the first delayed message is due, or infinity if there is none. */
  get dueMs(): number {
    return this.#pending.length === 0 ? this.returnsMs : Math.min(this.returnsMs, this.#pending.dueMs)
  }

  /** Wall-clock time at which the first scheduled message is due, or infinity if there is none. */
  get scheduledMs(): number {
    return this.#scheduled === undefined || this.#scheduled.length === 0
      ? Number.POSITIVE_INFINITY
      : this.#scheduled.dueMs
  }

  /** Machine time at which messages expire next, or infinity if none does. */
  get expiresMs(): number {
    return Math.max(
      0,
      this.#ttl === undefined ? this.#ownExpiresMs : Math.min(this.#ownExpiresMs, this.#oldestExpiresMs),
    )
  }

  /** Machine time of the next expiry if only the messages' own TTLs count. */
  get #ownExpiresMs(): number {
    const first = this.isOneList && this.#possiblePoison.length === 0 ? this.defaultLevel : this.#expiresFirst()
    return first.expiresMs - this.ownDowntimeMs
  }

  /**
   * Machine time of the next expiry if only the queue's TTL counts. That TTL is equal for all messages, so the oldest
   * one expires first.
   */
  get #oldestExpiresMs(): number {
    const first = this.#isPossiblePoisonOldest ? this.firstPossiblePoison : this.#longestWaiting
    return first === undefined ? Number.POSITIVE_INFINITY : this.#queueExpiresMs(first.metadata)
  }

  get #isPossiblePoisonOldest(): boolean {
    const { firstPossiblePoison } = this
    if (firstPossiblePoison === undefined) return false
    const oldest = this.#longestWaiting
    return oldest === undefined || this.#hasWaitedLonger(firstPossiblePoison, oldest)
  }

  /**
   * The range of ready messages that arrived first. It differs from `oldest` if a later message was pushed to the front
   * of the queue.
   */
  get #longestWaiting(): MessageRange | undefined {
    let longest = this.oldest
    if (longest === undefined || !isAtFront(longest)) return longest
    for (const range of [this.firstOf(this.keyed?.oldest), ...this.levels.flatMap((level) => level.earliest)]) {
      if (range !== undefined && this.#hasWaitedLonger(range, longest)) longest = range
    }
    return longest
  }

  #hasWaitedLonger(a: MessageRange, b: MessageRange): boolean {
    if (!isAtFront(a) && !isAtFront(b)) return byOrder(a, b) < 0
    const [aMs, bMs] = [this.#queueExpiresMs(a.metadata), this.#queueExpiresMs(b.metadata)]
    return aMs === bMs ? byArrival(a, b) < 0 : aMs < bMs
  }

  /** Machine time at which an enqueued message expires, by its own TTL or by that of the queue. */
  expiresMsOf(metadata: MessageMetadata | undefined): number {
    return Math.max(0, Math.min(expiresMs(metadata) - this.ownDowntimeMs, this.#queueExpiresMs(metadata)))
  }

  #queueExpiresMs(metadata: MessageMetadata | undefined): number {
    if (this.#ttl === undefined) return Number.POSITIVE_INFINITY
    return (
      Math.max(metadata?.enqueuedMs ?? 0, this.#ttl.sinceMs) + (this.#ttl.ttlMs || MOMENT_MS) - this.queueDowntimeMs
    )
  }

  /** Sets the queue's TTL, which also applies to the messages that are already in the backlog. */
  setTtl(ttl: QueueTtl | undefined): void {
    this.#ttl = ttl
  }

  /** Whether a message has been dead-lettered that is ready, waits for a retry, or is a possible poison message. */
  get hasDeadLetters(): boolean {
    if (this.waitingDeadLetters > 0) return true
    let isFound = false
    const all = { first: 0, last: Number.POSITIVE_INFINITY, needsOrderKey: false }
    const visit: RangeVisitor = ({ metadata }) => {
      isFound ||= wasDeadLettered(metadata)
    }
    for (const list of [this.#delayed, this.#possiblePoison]) list.search(all, visit)
    return isFound
  }

  /** Number of dead letters in `#pending`, where they wait to be routed to other queues (delivery/dead-letters.ts). */
  get unrouted(): number {
    return this.#unrouted
  }

  /** The destinations that the messages which were published with a delay have stored, in no fixed order. */
  pendingDestinations(): ReadonlySet<string | undefined> {
    const destinations = new Set<string | undefined>()
    for (const { range } of this.#pending.rows()) destinations.add(range.metadata?.sent)
    return destinations
  }

  get firstPossiblePoison(): MessageRange | undefined {
    return this.#possiblePoison.first
  }

  /**
   * Pushes one message to the front, ahead of the others with its priority or key. Its order key must come from
   * `frontKey`.
   */
  prepend(range: MessageRange): void {
    if (hasKey(range.metadata)) this.prependKeyed(range)
    else this.requeue(range)
  }

  block(range: MessageRange): void {
    this.#blocked ??= new SortedMessages()
    this.#blocked.push(0, this.countUsage('delayed', range, 1))
  }

  findBlocked(wanted: MessageRange): Found | undefined {
    const found = this.#blocked?.find(wanted, 0)
    return found && this.#releasing('delayed', found)
  }

  /** Holds messages that were published with a delay until they are due. */
  postpone(range: MessageRange, dueMs: number): void {
    this.#pending.push(dueMs, this.countUsage('delayed', range, 1))
    if (range.metadata?.isDead) this.#unrouted += range.count
  }

  /** Holds messages that were published for delivery at the wall-clock time `atMs`, until they are due. */
  schedule(range: MessageRange, atMs: number): void {
    this.#scheduled ??= new SortedMessages()
    this.#scheduled.push(atMs, this.countUsage('delayed', range, 1))
  }

  /**
   * Removes and returns up to `most` of the messages that wait for a wall-clock time, earliest first. One must exist.
   */
  takeScheduled(most: number): MessageRange {
    return this.countUsage('delayed', takeForEnqueue(this.#scheduled!, most), -1)
  }

  /**
   * Returns delivered messages to their original positions: now, or at `dueMs` if that is not 0. Message keys are
   * served round robin. If `isUndone` is true and the messages return now, their key moves to the front of that order,
   * so that the undone delivery does not cost the key its turn.
   */
  requeue(range: MessageRange, dueMs = 0, isUndone = false): void {
    // Messages that return after a delay keep blocking the later messages with their key until the delay is over.
    if (dueMs !== 0) this.#delayed.push(dueMs, this.countUsage('delayed', range, 1))
    else if (isPossiblePoison(range.metadata)) this.#possiblePoison.requeue(this.countUsage('ready', range, 1))
    else this.requeueReady(range, isUndone)
  }

  /** Takes a message whose requeue delay is over. There must be one. */
  takeReturned(): MessageRange {
    return this.countUsage('delayed', this.#delayed.take(), -1)
  }

  /** Takes messages whose publish delay is over, at most `most`. Undefined if there are none. */
  takePending(nowMs: number, most: number): MessageRange | undefined {
    if (this.#pending.length === 0 || this.#pending.dueMs > nowMs) return undefined
    const range = this.countUsage('delayed', takeForEnqueue(this.#pending, most), -1)
    if (range.metadata?.isDead) this.#unrouted -= range.count
    return range
  }

  /**
   * Takes a range of up to `most` ready messages, beginning with the message that arrived first. This differs from
   * `takeOldest` if a later message was pushed to the front of the queue.
   */
  takeLongestWaiting(most: number): MessageRange {
    if (!isAtFront(this.oldest!)) return this.takeOldest(most)
    const message = partOf(this.#longestWaiting!, 0, 1)
    this.findReady(message, handleOf(message))!.remove()
    return message
  }

  /** Removes and returns a range of at most `most` messages whose TTL ends next. Some message must have a TTL. */
  takeExpiring(most: number): MessageRange {
    if (this.#ttl !== undefined && this.#oldestExpiresMs <= this.#ownExpiresMs) {
      return this.#isPossiblePoisonOldest ? this.#released(this.takePossiblePoison()) : this.takeLongestWaiting(most)
    }
    const source = this.#expiresFirst()
    const range = source.takeExpiring(most)
    if (source === this.#possiblePoison) return this.#released(this.countUsage('ready', range, -1))
    return this.countTaken(range, source instanceof PriorityLevel ? source : undefined)
  }

  #released(range: MessageRange): MessageRange {
    this.release(range.metadata, range.count)
    return range
  }

  /** Takes one possible poison message. There must be one. */
  takePossiblePoison(): MessageRange {
    return this.countUsage('ready', this.#possiblePoison.take(1), -1)
  }

  /**
   * The work units that a call of `clear` or `setRule` costs. There is one unit for each key in use and for each quota
   * owner. Possible poison messages and messages that wait for a retry count too, since they may block a key.
   */
  get keyRows(): number {
    return this.#keyRows + (this.usage === undefined ? 0 : this.usage.ready.size + this.usage.delayed.size)
  }

  get #keyRows(): number {
    const keys = this.keyed?.size ?? 0
    return keys === 0 ? 0 : keys + this.#possiblePoison.length + this.#delayed.length
  }

  /** Removes all messages, except dead letters that wait to be routed to other queues. */
  clear(): void {
    if (this.#keyRows > 0) {
      while (this.#possiblePoison.length > 0) this.release(this.#possiblePoison.take(1).metadata, 1)
      for (const { range } of this.#delayed.rows()) this.release(range.metadata, range.count)
    }
    this.#delayed.clear()
    const unrouted = this.#unrouted === 0 ? [] : [...this.#pending.rows()].filter(({ range }) => range.metadata?.isDead)
    this.#pending.clear()
    this.usage?.delayed.clear()
    for (const { dueMs, range } of unrouted) this.#pending.push(dueMs, this.countUsage('delayed', range, 1))
    this.#scheduled = undefined
    this.#blocked = undefined
    this.clearReady()
  }

  /** Removes all messages that are not delayed. */
  clearReady(): void {
    if (this.#keyRows > 0) {
      while (this.#possiblePoison.length > 0) this.release(this.#possiblePoison.take(1).metadata, 1)
    }
    this.#possiblePoison.clear()
    this.clearLists()
  }

  /** Returns a snapshot of the backlog that later changes do not affect. It copies neither messages nor keys. */
  snapshot(): BacklogSnapshot {
    return { ...this.snapshotUnkeyed(), keyed: this.snapshotKeyed() }
  }

  snapshotUnkeyed(): UnkeyedSnapshot {
    return {
      lists: this.snapshotLevels(),
      // Every possible poison message has been delivered before, so these lists hold only requeued messages.
      possiblePoison: this.#possiblePoison.snapshot().flatMap(({ returned }) => returned ?? []),
      blocked: this.#blocked?.snapshot(),
      ...this.snapshotDelayed(),
    }
  }

  snapshotDelayed(): DelayedSnapshot {
    return {
      delayed: this.#delayed.snapshot(),
      pending: this.#pending.snapshot(),
      scheduled: this.#scheduled?.snapshot(),
    }
  }

  /**
   * Finds a message that is not in flight. `handle` names the list in which the message was last seen.
   *
   * A possible poison message and a message that waits for a retry keep their key busy. After removing such a message,
   * the caller must call `release` or `requeue` to unblock the key.
   */
  find(
    wanted: MessageRange,
    handle: MessageHandle,
  ): ({ readonly is: 'ready' | 'possiblePoison' | 'retrying' | 'pending' | 'blocked' } & Found) | undefined {
    const ready = this.findReady(wanted, handle)
    if (ready !== undefined) return { is: 'ready', ...ready }
    const possiblePoison = this.#possiblePoison.find(handle.list, wanted)
    if (possiblePoison !== undefined) return { is: 'possiblePoison', ...this.#releasing('ready', possiblePoison) }
    const blocked = this.findBlocked(wanted)
    if (blocked !== undefined) return { is: 'blocked', ...blocked }
    const { dueMs = 0 } = handle
    const retrying = this.findRetrying(wanted, this.#delayed.length <= SINGLE_MESSAGE_SCAN_MAX ? undefined : dueMs)
    return retrying ?? this.findPending(wanted, dueMs)
  }

  /** Finds a message that was requeued with a delay. Without `dueMs`, all such messages are scanned. */
  findRetrying(wanted: MessageRange, dueMs: number | undefined): ({ readonly is: 'retrying' } & Found) | undefined {
    const retrying = this.#delayed.find(wanted, dueMs)
    return retrying && { is: 'retrying', ...this.#releasing('delayed', retrying) }
  }

  /** Finds a message that was published for later, and is not enqueued yet. */
  findPending(wanted: MessageRange, dueMs: number): ({ readonly is: 'pending' } & Found) | undefined {
    const pending = this.#pending.find(wanted, dueMs) ?? this.#scheduled?.find(wanted, dueMs)
    // A dead letter in these lists is only waiting to be routed to other queues, so do not report it as found.
    if (pending === undefined || pending.range.metadata?.isDead) return undefined
    return { is: 'pending', ...this.#releasing('delayed', pending) }
  }

  #releasing(part: keyof BacklogUsage, found: Found): Found {
    return afterRemoval(found, (range) => this.countUsage(part, range, -1))!
  }

  /** Calls `visit` for each message range that matches the search. Skips the pages that cannot contain a match. */
  search(search: EntrySearch, visit: (range: MessageRange, part: BacklogPart, dueMs: number) => void): void {
    const visitorOf =
      (part: BacklogPart): RangeVisitor =>
      (range, dueMs) =>
        visit(range, part, dueMs)
    for (const list of [...this.levels, this.keyed, this.#possiblePoison]) list?.search(search, visitorOf('ready'))
    this.#blocked?.search(search, visitorOf('blocked'))
    this.#delayed.search(search, visitorOf('delayed'))
    this.#pending.search(search, visitorOf('pending'))
    this.#scheduled?.search(search, visitorOf('scheduled'))
  }

  #expiresFirst(): PriorityLevel | KeyedMessages {
    const first = this.readyExpiresFirst
    return this.#possiblePoison.expiresMs < first.expiresMs ? this.#possiblePoison : first
  }
}

/**
 * Takes delayed messages that are due, so that the caller can enqueue them. Keyed messages and dead letters are taken
 * one at a time. Each range of them advances the round robin or uses routing budget. Range sizes can differ between
 * replicas, so taking whole ranges would make the replicas diverge.
 */
function takeForEnqueue(messages: SortedMessages, most: number): MessageRange {
  const { metadata } = messages.first!
  return messages.take(hasKey(metadata) || metadata?.isDead ? 1 : most)
}
