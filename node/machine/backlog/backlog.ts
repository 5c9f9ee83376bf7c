/**
 * The messages of one queue that are not in flight. New messages are appended, and messages are taken from the front. A
 * requeued message returns to its original position, at once or after its delay. Queues access their messages only
 * through this class, so a new kind of list is added here.
 *
 * Messages with a higher priority come first. Within one priority, keys are served round robin, and the messages
 * without a key share one turn. Most queues have neither keys nor priorities, and just one list.
 *
 * All methods work on ranges of consecutive messages, so a frame costs about as much as a single message.
 *
 * A *possible poison message* is one that consumers held when they crashed. A message that was *moved back*
 * has failed repeatedly in SQS receives, which now get other messages first (delivery/detached.ts).
 *
 * delivery/dispatch.ts chooses the consumer for a message, and delivery/end-delivery.ts handles settlements.
 */

import type { DeathReason } from '../../../wire/frames/deliver.ts'
import { defaults } from '../../../wire/limits.ts'
import type { PerKeyRule } from '../../../wire/model/queue-settings.ts'
import type { MessageHandle } from '../../../wire/model/queued-message.ts'
import { SINGLE_MESSAGE_SCAN_MAX } from '../base/constants.ts'
import type { RateLimiter } from '../base/rate-limiter.ts'
import { DeadLetterLists } from './dead-letter-lists.ts'
import type { EntrySearch, RangeVisitor } from './entry-search.ts'
import { hasKey, KeyedMessages, type KeyState } from './keyed-messages.ts'
import type { KeyedSnapshot, KeysSnapshot } from './keys/key-snapshots.ts'
import type { KeyQueue } from './keys/key-table.ts'
import { expiresMs, isPossiblePoison, type MessageMetadata, MOMENT_MS } from './message-metadata.ts'
import { byArrival, byOrder, enqueuedAt, isAtFront, levelOf, type MessageRange, partOf } from './order-key.ts'
import { listKey, PriorityLevel } from './priority-level.ts'
import { PriorityLevelOrder } from './priority-level-order.ts'
import type { ListSnapshot } from './ready-list.ts'
import { afterRemoval, type Found } from './single-message.ts'
import { SortedMessages } from './sorted-messages.ts'
import { SqsDeadLetters } from './sqs-dead-letters.ts'
import { BacklogUsage } from './usage.ts'

/** A snapshot of a queue's backlog, for a checkpoint. Its lists can be read only once, and are undefined if empty. */
export interface BacklogSnapshot extends UnkeyedSnapshot {
  readonly keyed: KeyedSnapshot | undefined
}

/** A snapshot of all messages of a backlog, except ready messages that have a key. */
export interface UnkeyedSnapshot extends DelayedSnapshot {
  /** The ready messages without a key. The list of ordinary messages with the default priority comes first. */
  readonly lists: readonly ListSnapshot[]
  /** Possible poison messages (`isPossiblePoison`), which are delivered in isolation. */
  readonly possiblePoison: readonly SortedMessages[]
  /** The parent jobs of flows that are blocked until their children have finished. */
  readonly blocked: SortedMessages | undefined
}

export interface DelayedSnapshot {
  /** Messages that were requeued with a delay. */
  readonly delayed: SortedMessages | undefined
  /** Messages that were published with a delay and are not enqueued yet. */
  readonly pending: SortedMessages | undefined
  /** Messages that were published for a wall-clock time and are not enqueued yet. */
  readonly scheduled: SortedMessages | undefined
}

/**
 * Names one of the lists of a backlog. `ready` includes possible poison messages. The other names mean the same as the
 * fields of `UnkeyedSnapshot`.
 */
export type BacklogPart = 'ready' | 'blocked' | keyof DelayedSnapshot

/** The TTL setting of a queue. It counts from when a message was enqueued, or from `sinceMs` if that is later. */
export interface QueueTtl {
  readonly ttlMs: number
  /** The machine time since which the queue has had a TTL without a break. */
  readonly sinceMs: number
}

export class Backlog {
  /** Messages without a key and with the default priority. */
  readonly #defaultLevel = new PriorityLevel(defaults.priority)
  /** The lists of messages without a key, one for each priority, the highest priority first. */
  readonly #levels: PriorityLevel[] = [this.#defaultLevel]
  /** The priority levels other than the default one, indexed by priority. */
  readonly #byPriority: PriorityLevel[] = []
  /** The number of ready messages without a key whose priority is not the default one. */
  #inOtherLevels = 0
  /** Orders the priority levels by their oldest message and by their next expiry. Created when first needed. */
  #levelOrder: PriorityLevelOrder | undefined
  /**
   * The queue's TTL setting, or undefined if it has none. It is always undefined before machine version 5, because
   * those versions store the TTL in each message's metadata.
   */
  #ttl: QueueTtl | undefined
  /** The messages that have a key, in one list for each key. Undefined if no message ever had a key. */
  #keyed: KeyedMessages | undefined
  #sqsDeadLetters: SqsDeadLetters | undefined
  #rule: PerKeyRule = {}
  #waitingBytes = 0
  /**
   * The counter that gives keys and priority levels their positions (turns) in the round robin of deliveries. It stays
   * 0 while all messages are in one level, since there is nothing to alternate between.
   */
  #turns = 0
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
  /**
   * The usage that the backlog's messages count toward the quota `diskBytes`. Undefined until a message counts toward
   * it, which is never in most queues.
   */
  #usage: BacklogUsage | undefined

  get length(): number {
    return this.ready + this.#possiblePoison.length + this.delayed + this.blocked
  }

  /**
   * The number of messages that wait for a consumer, or for earlier messages with the same key. Possible poison
   * messages are not counted.
   */
  get ready(): number {
    if (this.#turns === 0) return this.#defaultLevel.length
    return this.#defaultLevel.length + this.#inOtherLevels + (this.#keyed?.length ?? 0)
  }

  /** Whether a message other than a possible poison message can be delivered now. */
  get hasNext(): boolean {
    if (this.#defaultLevel.length > 0) return true
    return this.#turns > 0 && (this.#inOtherLevels > 0 || this.#keyed?.next !== undefined)
  }

  /** Whether a message with a key is available to an SQS receive that does not keep each key's messages in order. */
  get hasUnordered(): boolean {
    return (this.#keyed?.nextUnordered ?? this.#keyed?.firstMovedBack) !== undefined
  }

  /**
   * Whether a requeued message can be redelivered to an SQS receive that allows this (`retriesKeys`) while later
   * messages with the same key are still in flight.
   */
  get hasRetry(): boolean {
    return this.#keyed?.nextRetry !== undefined
  }

  /**
   * Whether the round robin of keys would next serve a requeued message whose key has later messages in flight. Only an
   * SQS receive with `retriesKeys` may get such a message.
   */
  get isRetryNext(): boolean {
    const [retry, free] = [this.#keyed?.nextRetry, this.#keyed?.next]
    if (retry === undefined || (free !== undefined && !this.#keyed!.isBefore(retry, free))) return false
    return this.#precedes(retry, this.#firstLevel)
  }

  get #firstLevel(): PriorityLevel | undefined {
    if (this.#inOtherLevels === 0) return this.#defaultLevel.length > 0 ? this.#defaultLevel : undefined
    for (const level of this.#levels) if (level.length > 0) return level
    return undefined
  }

  /** Number of messages that count for `maxLength`. */
  get waiting(): number {
    return this.ready
  }

  /** The total size of the messages that count for `maxLength`. A message of unknown size counts as 0 bytes. */
  get waitingBytes(): number {
    return this.#waitingBytes
  }

  get usage(): BacklogUsage | undefined {
    return this.#usage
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
    return this.#ttl === undefined ? this.#ownExpiresMs : Math.min(this.#ownExpiresMs, this.#oldestExpiresMs)
  }

  /** Machine time of the next expiry if only the messages' own TTLs count. */
  get #ownExpiresMs(): number {
    return this.#turns === 0 && this.#possiblePoison.length === 0
      ? this.#defaultLevel.expiresMs
      : this.#expiresFirst().expiresMs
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
    for (const range of [this.#firstOf(this.#keyed?.oldest), ...this.#levels.flatMap((level) => level.earliest)]) {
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
    return Math.min(expiresMs(metadata), this.#queueExpiresMs(metadata))
  }

  #queueExpiresMs(metadata: MessageMetadata | undefined): number {
    if (this.#ttl === undefined) return Number.POSITIVE_INFINITY
    return Math.max(metadata?.enqueuedMs ?? 0, this.#ttl.sinceMs) + (this.#ttl.ttlMs || MOMENT_MS)
  }

  /** Sets the queue's TTL, which also applies to the messages that are already in the backlog. */
  setTtl(ttl: QueueTtl | undefined): void {
    this.#ttl = ttl
  }

  /** Machine time at which `check` must be called to update the rate limiter of a key, or infinity. */
  get checkMs(): number {
    return this.#keyed?.checkMs ?? Number.POSITIVE_INFINITY
  }

  /** The range that begins with the oldest ready message, whatever its priority or key. */
  get oldest(): MessageRange | undefined {
    return this.#firstOf(this.#oldestIn(this.#keyed?.oldest))
  }

  /**
   * The range with the oldest ready message that may be moved to another queue, or undefined. A message may not be
   * moved while another message of its key is in flight or waits for a retry.
   */
  get oldestMovable(): MessageRange | undefined {
    return this.#firstOf(this.#oldestIn(this.#keyed?.oldestIdle))
  }

  #firstOf(source: PriorityLevel | KeyQueue | undefined): MessageRange | undefined {
    return typeof source === 'number' ? this.#keyed!.headOf(source) : source?.first
  }

  /** Number of dead letters in `#pending`, where they wait to be routed to other queues (delivery/dead-letters.ts). */
  get unrouted(): number {
    return this.#unrouted
  }

  get firstPossiblePoison(): MessageRange | undefined {
    return this.#possiblePoison.first
  }

  /** The dead letters, grouped by source queue. Undefined if there are none. */
  get deadLetters(): DeadLetterLists | undefined {
    const [unkeyed, keyed] = [this.#defaultLevel.lists, this.#sqsDeadLetters?.keyed]
    return (unkeyed ?? keyed) && new DeadLetterLists([unkeyed, keyed].filter((lists) => lists !== undefined))
  }

  /**
   * Indexes of the dead letters from SQS receives, by their id in the source queue and by source queue. Undefined until
   * the first such dead letter arrives.
   */
  get sqsDeadLetters(): SqsDeadLetters | undefined {
    return this.#sqsDeadLetters
  }

  /**
   * Adds ready messages at the back of the queue. Messages that are not published directly into this queue, such as
   * moved ones, must have an order key from `ApplyContext.nextOrderKey`.
   */
  append(range: MessageRange): void {
    this.#countBytes(range, 1)
    if (hasKey(range.metadata)) {
      this.#keys().append(range, ++this.#turns)
      return
    }
    const level = this.#levelOf(range)
    if (this.#turns > 0 && level.length === 0) level.turn = ++this.#turns
    level.append(range)
    if (this.#turns > 0) this.#count(level, range, 1)
  }

  /**
   * Pushes one message to the front, ahead of the others with its priority or key. Its order key must come from
   * `frontKey`.
   */
  prepend(range: MessageRange): void {
    if (!hasKey(range.metadata)) return this.requeue(range)
    this.#countBytes(range, 1)
    this.#keys().prepend(range, ++this.#turns)
  }

  /**
   * Whether all ready messages are in one simple list, so that a Redis pop can take the last one. False if any ready
   * message has a key, a priority or a TTL, was moved back, or is a dead letter or a possible poison message.
   */
  get isPlainList(): boolean {
    return this.#defaultLevel.plainLength === this.ready + this.possiblePoison
  }

  /** Takes the last ready message. There must be one, and `isPlainList` must be true. */
  takeLast(): MessageRange {
    const level = this.#defaultLevel
    return this.#countBytes(this.#count(level, level.takeLast(), -1), -1)
  }

  /** Iterates over the ranges in the order in which `takeLast` would take their messages. */
  fromBack(): Iterable<MessageRange> {
    return this.#defaultLevel.fromBack()
  }

  /** Iterates over the ready messages from the front, without the first `skipped`. `isPlainList` must be true. */
  after(skipped: number): Iterable<MessageRange> {
    return this.#defaultLevel.after(skipped)
  }

  /** Peeks at the messages that `take` would deliver next. Undefined unless `hasNext` is true. */
  get next(): MessageRange | undefined {
    const [keyQueue, level] = [this.#keyed?.next, this.#firstLevel]
    return this.#firstOf(keyQueue !== undefined && this.#precedes(keyQueue, level) ? keyQueue : level)
  }

  block(range: MessageRange): void {
    this.#blocked ??= new SortedMessages()
    this.#blocked.push(0, this.#countUsage('delayed', range, 1))
  }

  findBlocked(wanted: MessageRange): Found | undefined {
    const found = this.#blocked?.find(wanted, 0)
    return found && this.#releasing('delayed', found)
  }

  /** Holds messages that were published with a delay until they are due. */
  postpone(range: MessageRange, dueMs: number): void {
    this.#pending.push(dueMs, this.#countUsage('delayed', range, 1))
    if (range.metadata?.isDead) this.#unrouted += range.count
  }

  /** Holds messages that were published for delivery at the wall-clock time `atMs`, until they are due. */
  schedule(range: MessageRange, atMs: number): void {
    this.#scheduled ??= new SortedMessages()
    this.#scheduled.push(atMs, this.#countUsage('delayed', range, 1))
  }

  /**
   * Removes and returns up to `most` of the messages that wait for a wall-clock time, earliest first. One must exist.
   */
  takeScheduled(most: number): MessageRange {
    return this.#countUsage('delayed', takeForEnqueue(this.#scheduled!, most), -1)
  }

  /**
   * Returns delivered messages to their original positions: now, or at `dueMs` if that is not 0. Message keys are
   * served round robin. If `isUndone` is true and the messages return now, their key moves to the front of that order,
   * so that the undone delivery does not cost the key its turn.
   */
  requeue(range: MessageRange, dueMs = 0, isUndone = false): void {
    // Messages that return after a delay keep blocking the later messages with their key until the delay is over.
    if (dueMs !== 0) this.#delayed.push(dueMs, this.#countUsage('delayed', range, 1))
    else if (isPossiblePoison(range.metadata)) this.#possiblePoison.requeue(this.#countUsage('ready', range, 1))
    else {
      this.#countBytes(range, 1)
      if (hasKey(range.metadata)) {
        this.#keyed!.requeue(range)
        this.#keyed!.release(range.metadata!, range.count, isUndone)
      } else {
        const level = this.#levelOf(range)
        level.requeue(range)
        this.#count(level, range, 1)
      }
    }
  }

  /**
   * Unblocks the later messages with this key. Call it when `count` delivered messages have left the queue for good.
   */
  release(metadata: MessageMetadata | undefined, count: number): void {
    if (hasKey(metadata)) this.#keyed!.release(metadata!, count)
  }

  /** Whether a ready message with the same key is earlier in the queue than `range`, which must be in flight. */
  hasReadyBefore(range: MessageRange): boolean {
    return this.#keyed!.hasReadyBefore(range)
  }

  /**
   * Marks or unmarks the message as held by an SQS receive with `batchesKeys`. Such a receive takes several messages of
   * a key at once.
   */
  setBatched(range: MessageRange, isBatched: boolean): void {
    if (hasKey(range.metadata)) this.#keyed!.setBatched(range, isBatched)
  }

  /** Whether the queue has had messages with keys. If not, callers may skip `release`. */
  get hasKeys(): boolean {
    return this.#keyed !== undefined
  }

  /** Takes a message whose requeue delay is over. There must be one. */
  takeReturned(): MessageRange {
    return this.#countUsage('delayed', this.#delayed.take(), -1)
  }

  /** Takes messages whose publish delay is over, at most `most`. Undefined if there are none. */
  takePending(nowMs: number, most: number): MessageRange | undefined {
    if (this.#pending.length === 0 || this.#pending.dueMs > nowMs) return undefined
    const range = this.#countUsage('delayed', takeForEnqueue(this.#pending, most), -1)
    if (range.metadata?.isDead) this.#unrouted -= range.count
    return range
  }

  /**
   * Removes and returns the next messages to deliver, by priority and round robin of keys: a range of at most `most`.
   * `hasNext` must be true.
   */
  take(most: number, nowMs: number): MessageRange {
    return this.#countBytes(this.#takeNext(most, nowMs), -1)
  }

  /**
   * Removes and returns the next messages for an SQS receive. Moved-back messages come after the others. With
   * `ignoresKeyOrder`, a message is returned even if other messages of its key are in flight. Call it only if `hasNext`
   * is true, or if `ignoresKeyOrder` and `hasUnordered` both are.
   */
  takeForSqsReceive(most: number, nowMs: number, ignoresKeyOrder: boolean): MessageRange {
    return this.#countBytes(this.#takeForSqsReceive(most, nowMs, ignoresKeyOrder), -1)
  }

  /**
   * Takes a requeued message for redelivery to an SQS receive, although later messages with its key are in flight.
   * `hasRetry` must be true.
   */
  takeRetry(nowMs: number): MessageRange {
    return this.#countBytes(this.#keyed!.take(this.#keyed!.nextRetry!, ++this.#turns, nowMs), -1)
  }

  /**
   * Takes the next ready message with the same key as `first`, the message that was just taken. This serves SQS
   * receives that get several messages of a key at once. Returns undefined if the key has no ready message or has
   * reached its rate limit. With `isRetry`, also returns undefined if the message would overtake an in-flight message
   * of the key.
   */
  takeFollowing(first: MessageRange, nowMs: number, isRetry: boolean): MessageRange | undefined {
    const keyQueue = hasKey(first.metadata) ? this.#keyed!.readyKeyQueue(first.metadata!.key!) : undefined
    if (keyQueue === undefined || (isRetry && this.#keyed!.hasBatchedAfter(keyQueue, first))) return undefined
    return this.#countBytes(this.#keyed!.take(keyQueue, ++this.#turns, nowMs), -1)
  }

  /**
   * Takes the oldest ready message, whatever its priority or key. The returned range may include the messages directly
   * after it, up to `most` in total. There must be a ready message.
   */
  takeOldest(most: number): MessageRange {
    return this.#takeFrom(this.#oldestIn(this.#keyed?.oldest)!, most)
  }

  /**
   * Takes a range of up to `most` ready messages, beginning with the message that arrived first. This differs from
   * `takeOldest` if a later message was pushed to the front of the queue.
   */
  takeLongestWaiting(most: number): MessageRange {
    if (!isAtFront(this.oldest!)) return this.takeOldest(most)
    const message = partOf(this.#longestWaiting!, 0, 1)
    this.#findReady(message, handleOf(message))!.remove()
    return this.#countBytes(message, -1)
  }

  /**
   * Takes up to `most` of the oldest ready messages for a move to another queue. Skips keys that have a message in
   * flight or waiting for a retry, since the moved messages would overtake that one.
   */
  takeMovable(most: number): MessageRange {
    return this.#takeFrom(this.#oldestIn(this.#keyed?.oldestIdle)!, most)
  }

  #takeFrom(source: PriorityLevel | KeyQueue, most: number): MessageRange {
    const range =
      source instanceof PriorityLevel ? this.#count(source, source.take(most), -1) : this.#keyed!.drop(source, most)
    return this.#countBytes(range, -1)
  }

  /**
   * Takes the oldest dead letter from the source queue `origin`. The returned range may include the dead letters
   * directly after it, up to `most` in total. The backlog must have such a dead letter.
   */
  takeDeadLetters(origin: string, reason: DeathReason | undefined, most: number): MessageRange {
    const first = this.deadLetters!.firstOf(origin, reason)!
    if (hasKey(first.metadata)) {
      this.#keyed!.find(first.metadata!.key!, first)!.remove()
      return this.#countBytes(first, -1)
    }
    const level = this.#defaultLevel
    return this.#countBytes(this.#count(level, level.lists!.takeOf(listKey(first)!, most), -1), -1)
  }

  /** Returns whichever has the oldest message: `keyQueue`, or a priority level of the messages without a key. */
  #oldestIn(keyQueue: KeyQueue | undefined): PriorityLevel | KeyQueue | undefined {
    const level = this.#levels.length === 1 ? this.#firstLevel : this.#sortedLevels.oldest
    return keyQueue !== undefined && (level === undefined || byOrder(this.#keyed!.headOf(keyQueue), level.first!) < 0)
      ? keyQueue
      : level
  }

  /**
   * Whether `keyQueue` is served before `level`, which holds messages without a key. The higher priority wins, and then
   * the earlier turn in the round robin. If given, `first` is the level's next message.
   */
  #precedes(keyQueue: KeyQueue, level: PriorityLevel | undefined, first?: MessageRange): boolean {
    if (level === undefined) return true
    const keyed = this.#keyed!
    const priority = keyed.priorityOf(keyQueue)
    if (priority !== level.priority) return priority > level.priority
    // Dead letters from SQS FIFO receives are in their key's list, and other dead letters are in the priority level. So
    // dead letters with the same key can be in both places. To keep them in order, deliver the older dead letter first,
    // regardless of the round robin.
    const head = keyed.headOf(keyQueue)
    const other = head.metadata!.isDead ? (first ?? level.first) : undefined
    return other?.metadata?.isDead ? byOrder(head, other) < 0 : keyed.turnOf(keyQueue) <= level.turn
  }

  #hasPriorityOf(keyQueue: KeyQueue | undefined, { priority }: PriorityLevel): boolean {
    return keyQueue !== undefined && this.#keyed!.priorityOf(keyQueue) === priority
  }

  #takeNext(most: number, nowMs: number): MessageRange {
    if (this.#turns === 0) return this.#defaultLevel.take(most)
    const keyQueue = this.#keyed?.next
    const level = this.#firstLevel
    this.#turns++
    if (keyQueue !== undefined && this.#precedes(keyQueue, level))
      return this.#keyed!.take(keyQueue, this.#turns, nowMs)
    level!.turn = this.#turns
    return this.#count(level!, level!.take(this.#hasPriorityOf(keyQueue, level!) ? 1 : most), -1)
  }

  #takeForSqsReceive(most: number, nowMs: number, ignoresKeyOrder: boolean): MessageRange {
    const [keyed, level] = [this.#keyed, this.#firstLevel]
    const keyQueue = ignoresKeyOrder ? keyed?.nextUnordered : keyed?.next
    const unmoved = level?.firstUnmoved
    const isKeyNext = keyQueue !== undefined && (unmoved === undefined || this.#precedes(keyQueue, level, unmoved))
    const moved = earlierMovedBack(level?.firstMovedBack, ignoresKeyOrder ? keyed?.firstMovedBack : undefined)
    const isMovedNext = moved !== undefined && goesBefore(moved, isKeyNext ? keyed!.headOf(keyQueue) : unmoved)
    if (this.#turns > 0) this.#turns++
    if (isMovedNext && hasKey(moved.metadata)) return keyed!.takeMovedBack(this.#turns, nowMs)
    if (!isMovedNext && isKeyNext) return keyed!.take(keyQueue, this.#turns, nowMs)
    level!.turn = this.#turns
    const count = this.#hasPriorityOf(keyQueue, level!) ? 1 : most
    return this.#count(level!, isMovedNext ? level!.takeMovedBack() : level!.takeUnmoved(count), -1)
  }

  /** Removes and returns a range of at most `most` messages whose TTL ends next. Some message must have a TTL. */
  takeExpiring(most: number): MessageRange {
    if (this.#ttl !== undefined && this.#oldestExpiresMs <= this.#ownExpiresMs) {
      return this.#isPossiblePoisonOldest ? this.#released(this.takePossiblePoison()) : this.takeLongestWaiting(most)
    }
    const source = this.#expiresFirst()
    const range = source.takeExpiring(most)
    if (source === this.#possiblePoison) return this.#released(this.#countUsage('ready', range, -1))
    return this.#countBytes(source instanceof PriorityLevel ? this.#count(source, range, -1) : range, -1)
  }

  #released(range: MessageRange): MessageRange {
    this.release(range.metadata, range.count)
    return range
  }

  /** Takes one possible poison message. There must be one. */
  takePossiblePoison(): MessageRange {
    return this.#countUsage('ready', this.#possiblePoison.take(1), -1)
  }

  /** Updates the per-key rate limiters whose check time has come, up to `most` of them. Returns the number updated. */
  check(nowMs: number, most: number): number {
    return this.#keyed?.check(nowMs, most) ?? 0
  }

  /** Without `nowMs`, the rate limiters of the keys are not updated. */
  setRule(rule: PerKeyRule, nowMs?: number): void {
    this.#rule = rule
    this.#keyed?.setRule(rule, nowMs)
  }

  /**
   * The work units that a call of `clear` or `setRule` costs. There is one unit for each key in use and for each quota
   * owner. Possible poison messages and messages that wait for a retry count too, since they may block a key.
   */
  get keyRows(): number {
    return this.#keyRows + (this.#usage === undefined ? 0 : this.#usage.ready.size + this.#usage.delayed.size)
  }

  get #keyRows(): number {
    const keys = this.#keyed?.size ?? 0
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
    this.#usage?.delayed.clear()
    for (const { dueMs, range } of unrouted) this.#pending.push(dueMs, this.#countUsage('delayed', range, 1))
    this.#scheduled = undefined
    this.#blocked = undefined
    this.clearReady()
  }

  /** Removes all messages that are not delayed. */
  clearReady(): void {
    for (const level of this.#levels) level.clear()
    this.#inOtherLevels = 0
    this.#levelOrder = undefined
    if (this.#keyRows > 0) {
      while (this.#possiblePoison.length > 0) this.release(this.#possiblePoison.take(1).metadata, 1)
    }
    this.#possiblePoison.clear()
    this.#keyed = this.#keyed?.cleared()
    this.#sqsDeadLetters = undefined
    this.#waitingBytes = 0
    this.#usage?.ready.clear()
  }

  /** Returns a snapshot of the backlog that later changes do not affect. It copies neither messages nor keys. */
  snapshot(): BacklogSnapshot {
    return { ...this.snapshotUnkeyed(), keyed: this.snapshotKeyed() }
  }

  snapshotKeyed(): KeyedSnapshot | undefined {
    return this.#keyed?.snapshot()
  }

  snapshotKeys(): KeysSnapshot | undefined {
    return this.#keyed?.size ? this.#keyed.snapshotKeys() : undefined
  }

  snapshotUnkeyed(): UnkeyedSnapshot {
    return {
      lists: [this.#defaultLevel, ...this.#levels.filter((level) => level !== this.#defaultLevel)].flatMap((level) =>
        level.snapshot(),
      ),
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
    const ready = afterRemoval(this.#findReady(wanted, handle), (range) => this.#countBytes(range, -1))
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
    return afterRemoval(found, (range) => this.#countUsage(part, range, -1))!
  }

  #countUsage(part: keyof BacklogUsage, range: MessageRange, change: 1 | -1): MessageRange {
    const usage = range.metadata?.usage
    if (usage === undefined) return range
    this.#usage ??= new BacklogUsage(usage)
    this.#usage[part].add(usage, change * range.count)
    return range
  }

  #findReady(
    wanted: MessageRange,
    { key, level: priority = defaults.priority, list }: MessageHandle,
  ): Found | undefined {
    if (key !== undefined) return this.#keyed?.find(key, wanted)
    const level = priority === defaults.priority ? this.#defaultLevel : this.#byPriority[priority]
    return afterRemoval(level?.find(list, wanted), (range) => this.#count(level!, range, -1))
  }

  /** Calls `visit` for each message range that matches the search. Skips the pages that cannot contain a match. */
  search(search: EntrySearch, visit: (range: MessageRange, part: BacklogPart, dueMs: number) => void): void {
    const visitorOf =
      (part: BacklogPart): RangeVisitor =>
      (range, dueMs) =>
        visit(range, part, dueMs)
    for (const list of [...this.#levels, this.#keyed, this.#possiblePoison]) list?.search(search, visitorOf('ready'))
    this.#blocked?.search(search, visitorOf('blocked'))
    this.#delayed.search(search, visitorOf('delayed'))
    this.#pending.search(search, visitorOf('pending'))
    this.#scheduled?.search(search, visitorOf('scheduled'))
  }

  /** Read-only access to the ready messages that have a key, in the order of the queue. Undefined if no message ever had a key. */
  get keyed(): Pick<KeyedMessages, 'rangesAfter' | 'rangesBackwards' | 'hasLimiters'> | undefined {
    return this.#keyed
  }

  /**
   * The state of the round robin among message keys and priority levels, for checkpoints. It consists of the last turn
   * number that was assigned, and of the priority levels with their turn numbers.
   */
  get turns(): { readonly last: number; readonly levels: readonly PriorityLevel[] } {
    return { last: this.#turns, levels: this.#turns === 0 ? [] : this.#levels }
  }

  /** The keys that are in use, in the order in which they were first used. */
  get keys(): Iterable<KeyState> {
    return this.#keyed?.keys() ?? []
  }

  /** Restores a message key's turn and rate limiter from a checkpoint. `restoreKeyed` adds its messages later. */
  restoreKey(key: string, turn: number, limiter: RateLimiter | undefined): void {
    this.#keys().addKey(key, turn, limiter)
  }

  restoreKeyed(range: MessageRange): void {
    this.#countBytes(range, 1)
    this.#keys().restore(range)
  }

  /** Restores a priority level's turn in the round robin from a checkpoint. Call it after all messages are restored. */
  restoreTurn(priority: number, turn: number, last: number): void {
    this.#levelOfPriority(priority).turn = turn
    this.#turns = last
  }

  /**
   * Marks the key of these messages as busy, so that the key's later messages wait. A normal delivery does this by
   * itself. Call this method when in-flight, delayed or possible poison messages are added in another way, as when a
   * checkpoint is restored.
   */
  hold(range: MessageRange): void {
    if (hasKey(range.metadata)) this.#keys().hold(range)
  }

  /** `change` is 1 when the messages have become ready, and -1 when they have stopped being ready. */
  #countBytes(range: MessageRange, change: 1 | -1): MessageRange {
    const { metadata } = range
    if (metadata === undefined) return range
    this.#waitingBytes += change * range.count * metadata.bytes
    if (metadata.usage !== undefined) this.#countUsage('ready', range, change)
    if (metadata.movedBackAt > 0) (hasKey(metadata) ? this.#keys() : this.#levelOf(range)).indexMovedBack(range, change)
    if (metadata.source !== undefined) {
      this.#sqsDeadLetters ??= new SqsDeadLetters()
      this.#sqsDeadLetters.update(range, change)
    }
    return range
  }

  #count(level: PriorityLevel, range: MessageRange, change: 1 | -1): MessageRange {
    if (level !== this.#defaultLevel) this.#inOtherLevels += change * range.count
    this.#levelOrder?.changed(level)
    return range
  }

  get #sortedLevels(): PriorityLevelOrder {
    this.#levelOrder ??= new PriorityLevelOrder(this.#levels)
    return this.#levelOrder
  }

  #keys(): KeyedMessages {
    if (this.#keyed === undefined) {
      this.#keyed = new KeyedMessages()
      this.#keyed.setRule(this.#rule)
    }
    return this.#keyed
  }

  #levelOf({ metadata }: MessageRange): PriorityLevel {
    // Dead letters are delivered by age alone, whatever their priority.
    if (metadata === undefined || metadata.isDead || metadata.priority === defaults.priority) return this.#defaultLevel
    return this.#levelOfPriority(metadata.priority)
  }

  #levelOfPriority(priority: number): PriorityLevel {
    const known = priority === defaults.priority ? this.#defaultLevel : this.#byPriority[priority]
    if (known !== undefined) return known
    const level = new PriorityLevel(priority)
    this.#byPriority[priority] = level
    this.#levels.push(level)
    this.#levels.sort((a, b) => b.priority - a.priority)
    this.#turns ||= 1
    return level
  }

  #expiresFirst(): PriorityLevel | KeyedMessages {
    const level = (this.#levels.length === 1 ? undefined : this.#sortedLevels.expiresFirst) ?? this.#defaultLevel
    const first = this.#keyed !== undefined && this.#keyed.expiresMs < level.expiresMs ? this.#keyed : level
    return this.#possiblePoison.expiresMs < first.expiresMs ? this.#possiblePoison : first
  }
}

/** Of two messages that were moved to the back of the queue, returns the one that an SQS receive gets first. */
function earlierMovedBack(a: MessageRange | undefined, b: MessageRange | undefined): MessageRange | undefined {
  if (a === undefined || b === undefined) return a ?? b
  const lead = levelOf(a.metadata) - levelOf(b.metadata)
  return (-lead || a.metadata!.movedBackAt - b.metadata!.movedBackAt || byOrder(a, b)) < 0 ? a : b
}

/**
 * Whether an SQS receive gets the moved-back message before the ordinary message `next`. The higher priority comes
 * first. At equal priority, the moved-back message comes first if it was moved before `next` was enqueued.
 */
function goesBefore(moved: MessageRange, next: MessageRange | undefined): boolean {
  if (next === undefined) return true
  const lead = levelOf(moved.metadata) - levelOf(next.metadata)
  return lead === 0 ? enqueuedAt(next) > moved.metadata!.movedBackAt : lead > 0
}

/**
 * Returns a handle for the range's first message. `Backlog.find` can look the message up by this handle as long as the
 * message is ready.
 */
export function handleOf(range: MessageRange): MessageHandle {
  const { index, position, orderIndex, orderNumber, metadata } = range
  const [level, list] = [levelOf(metadata), listKey(range)]
  return {
    index,
    position,
    ...(orderIndex !== 0 && { orderIndex, orderNumber }),
    ...(hasKey(metadata) ? { key: metadata!.key! } : level !== defaults.priority && { level }),
    ...(list !== undefined && { list }),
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
