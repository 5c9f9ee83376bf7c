/**
 * The messages of one queue that are not in flight. New messages are appended, and messages are taken from the front. A
 * requeued message returns to its original position, at once or after its delay. Queues access their messages only
 * through this class, so a new kind of list is added here.
 *
 * Messages with a higher priority come first. Within one priority, keys are served round robin, and the messages
 * without a key share one turn. Most queues have neither keys nor priorities, and just one list.
 *
 * All methods work on runs of consecutive messages, so a frame costs about as much as a single message.
 *
 * delivery/dispatch.ts chooses the consumer for a message, and delivery/end-delivery.ts handles settlements.
 */

import type { DeathReason } from '../../../wire/frames/deliver.ts'
import { defaults } from '../../../wire/limits.ts'
import type { PerKeyRule } from '../../../wire/model/queue-settings.ts'
import type { MessageHandle } from '../../../wire/model/queued-message.ts'
import { SINGLE_MESSAGE_SCAN_MAX } from '../base/constants.ts'
import type { RateLimiter } from '../base/rate-limiter.ts'
import { SqsDeadLetters } from '../sqs/state/dead-letters.ts'
import { DeadLetterLists } from './dead-letter-lists.ts'
import type { KeyQueue } from './key-queue.ts'
import { isBefore } from './key-round-robin.ts'
import { type CapturedKeyed, hasKey, KeyedMessages } from './keyed-messages.ts'
import { expiresMs, isSuspect, type MessageMetadata, MOMENT_MS } from './message-metadata.ts'
import { byArrival, byOrder, enqueuedAt, isAtFront, type MessageRun, partOf } from './order-key.ts'
import { listKey, PriorityLevel } from './priority-level.ts'
import { PriorityLevelOrder } from './priority-level-order.ts'
import type { CapturedList } from './ready-list.ts'
import { afterRemoval, type Found } from './single-message.ts'
import { SortedMessages } from './sorted-messages.ts'

/** A copy of a backlog, made by `capture`. An undefined list has no messages. The lists can be read only once. */
export interface CapturedBacklog extends CapturedUnkeyed {
  readonly keyed: CapturedKeyed | undefined
}

/** A copy of a backlog without the lists of its keys. */
export interface CapturedUnkeyed extends CapturedDelayed {
  /** The list of ordinary messages, then the other lists. */
  readonly lists: readonly CapturedList[]
  /** Suspected poison messages (`isSuspect`), which are delivered in isolation. */
  readonly suspects: readonly SortedMessages[]
}

/** A copy of the delayed messages of a backlog. */
export interface CapturedDelayed {
  /** Messages that were requeued with a delay. */
  readonly delayed: SortedMessages | undefined
  /** Messages that were published with a delay and are not enqueued yet. */
  readonly pending: SortedMessages | undefined
  /** Messages that were published for a wall-clock time and are not enqueued yet. */
  readonly scheduled: SortedMessages | undefined
}

/** A queue's TTL counts from when a message was enqueued, or from `sinceMs` if that is later. */
export interface QueueTtl {
  readonly ttlMs: number
  /** The machine time since which the queue has had a TTL without a break. */
  readonly sinceMs: number
}

export class Backlog {
  /** Messages without a key and with the default priority. */
  readonly #defaultLevel = new PriorityLevel(defaults.priority)
  /** Messages without a key, by priority. The highest comes first. */
  readonly #levels: PriorityLevel[] = [this.#defaultLevel]
  /** The same levels, indexed by priority. Empty while only the default level exists. */
  readonly #byPriority: PriorityLevel[] = []
  /** Number of messages in all levels but the default one. */
  #inOtherLevels = 0
  /** Created on the first lookup of the oldest message or the next expiry among several levels. */
  #levelOrder: PriorityLevelOrder | undefined
  /** The TTL of the queue, unless it is stored in the messages' metadata. Undefined: there is none. */
  #ttl: QueueTtl | undefined
  /** Undefined if no message ever had a key. */
  #keyed: KeyedMessages | undefined
  #sqsDeadLetters: SqsDeadLetters | undefined
  #rule: PerKeyRule = {}
  #waitingBytes = 0
  /** The last round-robin turn that was assigned. 0 while all messages are in one level, and so need no turns. */
  #turns = 0
  /** Suspected poison messages: consumers have crashed while holding them, so each is delivered in isolation. */
  readonly #suspects = new PriorityLevel(defaults.priority)
  /**
   * Messages that were requeued with a delay. The delay is not over, or the timer has not yet processed the message.
   */
  readonly #delayed = new SortedMessages()
  /** Messages that were published with a delay. They are appended to the queue when it is over. */
  readonly #pending = new SortedMessages()
  #unrouted = 0
  /** Messages that were published for a wall-clock time. Undefined if the queue never had one, as is usual. */
  #scheduled: SortedMessages | undefined

  get length(): number {
    return this.ready + this.#suspects.length + this.delayed
  }

  /** Number of messages that wait for a consumer, or for others with the same key. */
  get ready(): number {
    if (this.#turns === 0) return this.#defaultLevel.length
    return this.#defaultLevel.length + this.#inOtherLevels + (this.#keyed?.length ?? 0)
  }

  /** Whether a message other than a suspect can be delivered now. */
  get hasNext(): boolean {
    if (this.#defaultLevel.length > 0) return true
    return this.#turns > 0 && (this.#inOtherLevels > 0 || this.#keyed?.next !== undefined)
  }

  /** Whether a take that ignores the order of keys could get a message with a key now. */
  get hasUnordered(): boolean {
    return (this.#keyed?.nextUnordered ?? this.#keyed?.firstMovedBack) !== undefined
  }

  /** Whether a take with `retriesKeys` could get a message of a busy key now. */
  get hasRetry(): boolean {
    return this.#keyed?.nextRetry !== undefined
  }

  /** Whether it is the turn of that key. */
  get isRetryNext(): boolean {
    const [retry, free] = [this.#keyed?.nextRetry, this.#keyed?.next]
    return retry !== undefined && (free === undefined || isBefore(retry, free)) && precedes(retry, this.#firstLevel)
  }

  /** The non-empty level with the highest priority. */
  get #firstLevel(): PriorityLevel | undefined {
    if (this.#inOtherLevels === 0) return this.#defaultLevel.length > 0 ? this.#defaultLevel : undefined
    for (const level of this.#levels) if (level.length > 0) return level
    return undefined
  }

  /** Number of messages that count for `maxLength`. */
  get waiting(): number {
    return this.ready
  }

  /** The bytes of these messages, as far as their sizes are known. */
  get waitingBytes(): number {
    return this.#waitingBytes
  }

  /** Number of ready messages that must be delivered in isolation. */
  get suspects(): number {
    return this.#suspects.length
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

  /** The next expiry by the per-message TTLs alone. */
  get #ownExpiresMs(): number {
    return this.#turns === 0 && this.#suspects.length === 0
      ? this.#defaultLevel.expiresMs
      : this.#expiresFirst().expiresMs
  }

  /** The next expiry by the queue's TTL alone. That TTL is equal for all messages, so the oldest one expires first. */
  get #oldestExpiresMs(): number {
    const first = this.#isSuspectOldest ? this.firstSuspect : this.#longestWaiting
    return first === undefined ? Number.POSITIVE_INFINITY : this.#queueExpiresMs(first.metadata)
  }

  get #isSuspectOldest(): boolean {
    const { firstSuspect } = this
    if (firstSuspect === undefined) return false
    const oldest = this.#longestWaiting
    return oldest === undefined || this.#hasWaitedLonger(firstSuspect, oldest)
  }

  /** The same as `oldest`, unless that message was pushed to the front, ahead of earlier ones. */
  get #longestWaiting(): MessageRun | undefined {
    let longest = this.oldest
    if (longest === undefined || !isAtFront(longest)) return longest
    for (const run of [this.#keyed?.oldest?.head, ...this.#levels.flatMap((level) => level.earliest)]) {
      if (run !== undefined && this.#hasWaitedLonger(run, longest)) longest = run
    }
    return longest
  }

  #hasWaitedLonger(a: MessageRun, b: MessageRun): boolean {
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

  /** Machine time at which `check` must be called for the rate limit of a key, or infinity. */
  get checkMs(): number {
    return this.#keyed?.checkMs ?? Number.POSITIVE_INFINITY
  }

  /** The message that `takeOldest` takes first. Undefined if none is ready. */
  get oldest(): MessageRun | undefined {
    const source = this.#oldestIn(this.#keyed?.oldest)
    return source instanceof PriorityLevel ? source.first : source?.head
  }

  /** The message that `takeMovable` takes first. Undefined if there is none. */
  get oldestMovable(): MessageRun | undefined {
    const source = this.#oldestIn(this.#keyed?.oldestIdle)
    return source instanceof PriorityLevel ? source.first : source?.head
  }

  /** Number of dead letters among the pending messages. They wait to be routed (delivery/dead-letters.ts). */
  get unrouted(): number {
    return this.#unrouted
  }

  /** The message that `takeSuspect` takes. Undefined if there is none. */
  get firstSuspect(): MessageRun | undefined {
    return this.#suspects.first
  }

  /** The dead letters, grouped by source queue. Undefined if there are none. */
  get deadLetters(): DeadLetterLists | undefined {
    const [unkeyed, keyed] = [this.#defaultLevel.lists, this.#sqsDeadLetters?.keyed]
    return (unkeyed ?? keyed) && new DeadLetterLists([unkeyed, keyed].filter((lists) => lists !== undefined))
  }

  /** Undefined if the queue never had a dead letter whose last failure was in a take. */
  get sqsDeadLetters(): SqsDeadLetters | undefined {
    return this.#sqsDeadLetters
  }

  /**
   * Appends messages. Unless they are being published into this queue, their order key comes from
   * `ApplyContext.nextOrderKey`.
   */
  append(run: MessageRun): void {
    this.#countBytes(run, 1)
    if (hasKey(run.metadata)) {
      this.#keys().append(run, ++this.#turns)
      return
    }
    const level = this.#levelOf(run)
    if (this.#turns > 0 && level.length === 0) level.turn = ++this.#turns
    level.append(run)
    if (this.#turns > 0) this.#count(level, run, 1)
  }

  /** Adds one message whose order key is from `frontKey`. It precedes the others of its priority or key. */
  prepend(run: MessageRun): void {
    if (!hasKey(run.metadata)) return this.requeue(run)
    this.#countBytes(run, 1)
    this.#keys().prepend(run, ++this.#turns)
  }

  /** False if any ready message has a key, a priority or a TTL, was moved back, or is a dead letter or a suspect. */
  get isPlainList(): boolean {
    return this.#defaultLevel.plainLength === this.ready + this.suspects
  }

  /** Takes the last ready message. There must be one, and `isPlainList` must be true. */
  takeLast(): MessageRun {
    const level = this.#defaultLevel
    return this.#countBytes(this.#count(level, level.takeLast(), -1), -1)
  }

  /** Holds messages that were published with a delay until they are due. */
  postpone(run: MessageRun, dueMs: number): void {
    this.#pending.push(dueMs, run)
    if (run.metadata?.isDead) this.#unrouted += run.count
  }

  /** Holds messages that were published for a wall-clock time until they are due. */
  schedule(run: MessageRun, atMs: number): void {
    this.#scheduled ??= new SortedMessages()
    this.#scheduled.push(atMs, run)
  }

  /** Takes the first scheduled messages, at most `most`. There must be one. */
  takeScheduled(most: number): MessageRun {
    return takeForEnqueue(this.#scheduled!, most)
  }

  /**
   * Returns delivered messages to their original positions: now, or at `dueMs` if that is not 0. `isUndone`: the
   * delivery does not count, so the keys of the messages are served next.
   */
  requeue(run: MessageRun, dueMs = 0, isUndone = false): void {
    // Their key stays busy until the delay is over.
    if (dueMs !== 0) this.#delayed.push(dueMs, run)
    else if (isSuspect(run.metadata)) this.#suspects.requeue(run)
    else {
      this.#countBytes(run, 1)
      if (hasKey(run.metadata)) {
        this.#keyed!.requeue(run)
        this.#keyed!.release(run.metadata!, run.count, isUndone)
      } else {
        const level = this.#levelOf(run)
        level.requeue(run)
        this.#count(level, run, 1)
      }
    }
  }

  /** Frees the key, if any, of messages that were taken and have now left the queue. */
  release(metadata: MessageMetadata | undefined, count: number): void {
    if (hasKey(metadata)) this.#keyed!.release(metadata!, count)
  }

  /** Whether an earlier message with the key of this one, which is in flight, is ready. */
  hasReadyBefore(run: MessageRun): boolean {
    return this.#keyed!.hasReadyBefore(run)
  }

  /** Records that a take with `batchesKeys` holds the message, or no longer does. */
  setBatched(run: MessageRun, isBatched: boolean): void {
    if (hasKey(run.metadata)) this.#keyed!.setBatched(run, isBatched)
  }

  /** Whether `release` must be called for each message. */
  get hasKeys(): boolean {
    return this.#keyed !== undefined
  }

  /** Takes a message whose requeue delay is over. There must be one. */
  takeReturned(): MessageRun {
    return this.#delayed.take()
  }

  /** Takes messages whose publish delay is over, at most `most`. Undefined if there are none. */
  takePending(nowMs: number, most: number): MessageRun | undefined {
    if (this.#pending.length === 0 || this.#pending.dueMs > nowMs) return undefined
    const run = takeForEnqueue(this.#pending, most)
    if (run.metadata?.isDead) this.#unrouted -= run.count
    return run
  }

  /** Takes the next message, and those that follow it directly, at most `most` in all. `hasNext` must be true. */
  take(most: number, nowMs: number): MessageRun {
    return this.#countBytes(this.#takeNext(most, nowMs), -1)
  }

  /**
   * The same for a take, which passes messages that were moved back. With `ignoresKeyOrder` it also gets the messages of
   * busy keys, and it is enough that `hasUnordered` is true.
   */
  takeDetached(most: number, nowMs: number, ignoresKeyOrder: boolean): MessageRun {
    return this.#countBytes(this.#takeDetached(most, nowMs, ignoresKeyOrder), -1)
  }

  /** Takes the message for which `hasRetry` is true. */
  takeRetry(nowMs: number): MessageRun {
    return this.#countBytes(this.#keyed!.take(this.#keyed!.nextRetry!, ++this.#turns, nowMs), -1)
  }

  /**
   * Takes the next message with the key of one that was just taken. Undefined: there is none, its rate limit is reached,
   * or `isRetry` is set and it would overtake a message in flight.
   */
  takeFollowing(first: MessageRun, nowMs: number, isRetry: boolean): MessageRun | undefined {
    const group = hasKey(first.metadata) ? this.#keyed!.readyGroup(first.metadata!.key!) : undefined
    if (group === undefined || (isRetry && this.#keyed!.hasBatchedAfter(group, first))) return undefined
    return this.#countBytes(this.#keyed!.take(group, ++this.#turns, nowMs), -1)
  }

  /**
   * Takes the message that has waited for longest, and those that follow it directly, at most `most`. There must be
   * one.
   */
  takeOldest(most: number): MessageRun {
    return this.#takeFrom(this.#oldestIn(this.#keyed?.oldest)!, most)
  }

  /** Like `takeOldest`, but a message that was pushed to the front counts from its arrival. */
  takeLongestWaiting(most: number): MessageRun {
    if (!isAtFront(this.oldest!)) return this.takeOldest(most)
    const message = partOf(this.#longestWaiting!, 0, 1)
    this.#findReady(message, handleOf(message))!.remove()
    return this.#countBytes(message, -1)
  }

  /** Like `takeOldest`, but skips busy keys: in another queue their messages would overtake the one in flight. */
  takeMovable(most: number): MessageRun {
    return this.#takeFrom(this.#oldestIn(this.#keyed?.oldestIdle)!, most)
  }

  #takeFrom(source: PriorityLevel | KeyQueue, most: number): MessageRun {
    const run =
      source instanceof PriorityLevel ? this.#count(source, source.take(most), -1) : this.#keyed!.drop(source, most)
    return this.#countBytes(run, -1)
  }

  /**
   * Takes the oldest dead letter from this queue, and those that follow it directly, at most `most`. There must be one.
   */
  takeDeadLetters(origin: string, reason: DeathReason | undefined, most: number): MessageRun {
    const first = this.deadLetters!.firstOf(origin, reason)!
    if (hasKey(first.metadata)) {
      this.#keyed!.find(first.metadata!.key!, first)!.remove()
      return this.#countBytes(first, -1)
    }
    const level = this.#defaultLevel
    return this.#countBytes(this.#count(level, level.lists!.takeOf(listKey(first)!, most), -1), -1)
  }

  /** Returns the priority level with the oldest message without a key, or `group` if its first message is older. */
  #oldestIn(group: KeyQueue | undefined): PriorityLevel | KeyQueue | undefined {
    const level = this.#levels.length === 1 ? this.#firstLevel : this.#sortedLevels.oldest
    return group !== undefined && (level === undefined || byOrder(group.head, level.first!) < 0) ? group : level
  }

  #takeNext(most: number, nowMs: number): MessageRun {
    if (this.#turns === 0) return this.#defaultLevel.take(most)
    const group = this.#keyed?.next
    const level = this.#firstLevel
    this.#turns++
    if (group !== undefined && precedes(group, level)) return this.#keyed!.take(group, this.#turns, nowMs)
    level!.turn = this.#turns
    return this.#count(level!, level!.take(group?.priority === level!.priority ? 1 : most), -1)
  }

  #takeDetached(most: number, nowMs: number, ignoresKeyOrder: boolean): MessageRun {
    const [keyed, level] = [this.#keyed, this.#firstLevel]
    const group = ignoresKeyOrder ? keyed?.nextUnordered : keyed?.next
    const unmoved = level?.firstUnmoved
    const isKeyNext = group !== undefined && (unmoved === undefined || precedes(group, level, unmoved))
    const moved = earlierMovedBack(level?.firstMovedBack, ignoresKeyOrder ? keyed?.firstMovedBack : undefined)
    const isMovedNext = moved !== undefined && goesBefore(moved, isKeyNext ? group.head : unmoved)
    if (this.#turns > 0) this.#turns++
    if (isMovedNext && hasKey(moved.metadata)) return keyed!.takeMovedBack(this.#turns, nowMs)
    if (!isMovedNext && isKeyNext) return keyed!.take(group, this.#turns, nowMs)
    level!.turn = this.#turns
    const count = group?.priority === level!.priority ? 1 : most
    return this.#count(level!, isMovedNext ? level!.takeMovedBack() : level!.takeUnmoved(count), -1)
  }

  /** Takes messages that expire next. There must be some. */
  takeExpiring(most: number): MessageRun {
    if (this.#ttl !== undefined && this.#oldestExpiresMs <= this.#ownExpiresMs) {
      return this.#isSuspectOldest ? this.#released(this.takeSuspect()) : this.takeLongestWaiting(most)
    }
    const source = this.#expiresFirst()
    const run = source.takeExpiring(most)
    if (source === this.#suspects) return this.#released(run)
    return this.#countBytes(source instanceof PriorityLevel ? this.#count(source, run, -1) : run, -1)
  }

  #released(run: MessageRun): MessageRun {
    this.release(run.metadata, run.count)
    return run
  }

  /** Takes one suspect. There must be one. */
  takeSuspect(): MessageRun {
    return this.#suspects.take(1)
  }

  /** Updates the rate limiters of the keys that are due, at most `most`. Returns their number. */
  check(nowMs: number, most: number): number {
    return this.#keyed?.check(nowMs, most) ?? 0
  }

  /** Sets the `perKey` limits (concurrency and rate). Without `nowMs`, the rate limiters of the keys are not updated. */
  setRule(rule: PerKeyRule, nowMs?: number): void {
    this.#rule = rule
    this.#keyed?.setRule(rule, nowMs)
  }

  /** The work of `clear` and `setRule`: the number of keys, and of messages that keep their keys busy. */
  get keyRows(): number {
    const keys = this.#keyed?.size ?? 0
    return keys === 0 ? 0 : keys + this.#suspects.length + this.#delayed.length
  }

  /** Removes all messages, except dead letters that wait to be routed to other queues. */
  clear(): void {
    if (this.keyRows > 0) {
      while (this.#suspects.length > 0) this.release(this.#suspects.take(1).metadata, 1)
      for (const { run } of this.#delayed.rows()) this.release(run.metadata, run.count)
    }
    this.#delayed.clear()
    const unrouted = this.#unrouted === 0 ? [] : [...this.#pending.rows()].filter(({ run }) => run.metadata?.isDead)
    this.#pending.clear()
    for (const { dueMs, run } of unrouted) this.#pending.push(dueMs, run)
    this.#scheduled = undefined
    this.clearReady()
  }

  /** Removes all messages that are not delayed. */
  clearReady(): void {
    for (const level of this.#levels) level.clear()
    this.#inOtherLevels = 0
    this.#levelOrder = undefined
    if (this.keyRows > 0) {
      while (this.#suspects.length > 0) this.release(this.#suspects.take(1).metadata, 1)
    }
    this.#suspects.clear()
    this.#keyed = this.#keyed?.cleared()
    this.#sqsDeadLetters = undefined
    this.#waitingBytes = 0
  }

  /**
   * Returns the messages that are in the backlog now. The copy can be read later, whatever happens to the backlog. A
   * long backlog takes no more time than a short one, but each key is visited.
   */
  capture(): CapturedBacklog {
    return { ...this.captureUnkeyed(), keyed: this.#keyed?.capture() }
  }

  /** Copies the lists of the keys, and yields after each key. The backlog must not change in between. */
  *captureKeyed(): Generator<undefined, CapturedKeyed | undefined> {
    return this.#keyed && (yield* this.#keyed.captureInSteps())
  }

  captureUnkeyed(): CapturedUnkeyed {
    return {
      lists: [this.#defaultLevel, ...this.#levels.filter((level) => level !== this.#defaultLevel)].flatMap((level) =>
        level.capture(),
      ),
      // All of them were delivered before.
      suspects: this.#suspects.capture().flatMap(({ returned }) => returned ?? []),
      ...this.captureDelayed(),
    }
  }

  captureDelayed(): CapturedDelayed {
    return { delayed: this.#delayed.capture(), pending: this.#pending.capture(), scheduled: this.#scheduled?.capture() }
  }

  /**
   * Finds a message in the lists that its handle names. A suspect or a message that waits for a retry keeps its key busy
   * after its removal, until `release` or `requeue`.
   */
  find(
    wanted: MessageRun,
    handle: MessageHandle,
  ): ({ readonly is: 'ready' | 'suspect' | 'retrying' | 'pending' } & Found) | undefined {
    const ready = afterRemoval(this.#findReady(wanted, handle), (run) => this.#countBytes(run, -1))
    if (ready !== undefined) return { is: 'ready', ...ready }
    const suspect = this.#suspects.find(handle.list, wanted)
    if (suspect !== undefined) return { is: 'suspect', ...suspect }
    const { dueMs = 0 } = handle
    const retrying = this.#delayed.find(wanted, this.#delayed.length <= SINGLE_MESSAGE_SCAN_MAX ? undefined : dueMs)
    if (retrying !== undefined) return { is: 'retrying', ...retrying }
    const pending = this.#pending.find(wanted, dueMs) ?? this.#scheduled?.find(wanted, dueMs)
    // Dead letters that wait to be routed only pass through.
    return pending === undefined || pending.run.metadata?.isDead ? undefined : { is: 'pending', ...pending }
  }

  #findReady(wanted: MessageRun, { key, level: priority = defaults.priority, list }: MessageHandle): Found | undefined {
    if (key !== undefined) return this.#keyed?.find(key, wanted)
    const level = priority === defaults.priority ? this.#defaultLevel : this.#byPriority[priority]
    return afterRemoval(level?.find(list, wanted), (run) => this.#count(level!, run, -1))
  }

  /** Returns ready messages with a key. The result includes the `most` oldest ones. */
  longestKeyed(most: number): readonly MessageRun[] {
    return this.#keyed?.longestWaiting(most) ?? []
  }

  /** The last round-robin turn that was assigned, and the priority levels. */
  get turns(): { readonly last: number; readonly levels: readonly PriorityLevel[] } {
    return { last: this.#turns, levels: this.#turns === 0 ? [] : this.#levels }
  }

  /** The keys in use, in the order in which they were first used. */
  get keys(): Iterable<KeyQueue> {
    return this.#keyed?.keys ?? []
  }

  /** Restores a key from a checkpoint. Its messages are restored later. */
  restoreKey(key: string, turn: number, limiter: RateLimiter | undefined): void {
    this.#keys().addKey(key, turn, limiter)
  }

  /** Restores messages with keys from a checkpoint, in their order. */
  restoreKeyed(run: MessageRun): void {
    this.#countBytes(run, 1)
    this.#keys().restore(run)
  }

  /** Restores the turn of a priority level from a checkpoint, after all messages. */
  restoreTurn(priority: number, turn: number, last: number): void {
    this.#levelOfPriority(priority).turn = turn
    this.#turns = last
  }

  /** Marks the key of messages as busy that are in flight, delayed or suspects without having been taken. */
  hold(run: MessageRun): void {
    if (hasKey(run.metadata)) this.#keys().hold(run)
  }

  /** Updates the size in bytes of the ready messages, and their indexes. */
  #countBytes(run: MessageRun, change: 1 | -1): MessageRun {
    const { metadata } = run
    if (metadata === undefined) return run
    this.#waitingBytes += change * run.count * metadata.bytes
    if (metadata.movedBackAt > 0) (hasKey(metadata) ? this.#keys() : this.#levelOf(run)).indexMovedBack(run, change)
    if (metadata.source !== undefined) {
      this.#sqsDeadLetters ??= new SqsDeadLetters()
      this.#sqsDeadLetters.update(run, change)
    }
    return run
  }

  /** Updates the counts after messages were added to or removed from the level. */
  #count(level: PriorityLevel, run: MessageRun, change: 1 | -1): MessageRun {
    if (level !== this.#defaultLevel) this.#inOtherLevels += change * run.count
    this.#levelOrder?.changed(level)
    return run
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

  #levelOf({ metadata }: MessageRun): PriorityLevel {
    // Dead letters are delivered by age alone.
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
    return this.#suspects.expiresMs < first.expiresMs ? this.#suspects : first
  }
}

/** Of two messages that were moved back, the one that a take gets first. */
function earlierMovedBack(a: MessageRun | undefined, b: MessageRun | undefined): MessageRun | undefined {
  if (a === undefined || b === undefined) return a ?? b
  const lead = levelOf(a.metadata) - levelOf(b.metadata)
  return (-lead || a.metadata!.movedBackAt - b.metadata!.movedBackAt || byOrder(a, b)) < 0 ? a : b
}

/** Whether a message that was moved back goes before `next`: it has a higher priority, or `next` came after the move. */
function goesBefore(moved: MessageRun, next: MessageRun | undefined): boolean {
  if (next === undefined) return true
  const lead = levelOf(moved.metadata) - levelOf(next.metadata)
  return lead === 0 ? enqueuedAt(next) > moved.metadata!.movedBackAt : lead > 0
}

/** Whether the key is served before the messages without a key. `first` replaces the first of these. */
function precedes(group: KeyQueue, level: PriorityLevel | undefined, first?: MessageRun): boolean {
  if (level === undefined) return true
  if (group.priority !== level.priority) return group.priority > level.priority
  // Dead letters that do not keep their keys may have this key too, so the older one comes first.
  const other = group.head.metadata!.isDead ? (first ?? level.first) : undefined
  return other?.metadata?.isDead ? byOrder(group.head, other) < 0 : group.turn <= level.turn
}

/** The priority level by which a ready message is delivered. */
export function levelOf(metadata: MessageMetadata | undefined): number {
  return metadata === undefined || metadata.isDead ? defaults.priority : metadata.priority
}

/** Returns what `Backlog.find` needs to find the first message of the run while it is ready. */
export function handleOf(run: MessageRun): MessageHandle {
  const { index, position, orderIndex, orderNumber, metadata } = run
  const [level, list] = [levelOf(metadata), listKey(run)]
  return {
    index,
    position,
    ...(orderIndex !== 0 && { orderIndex, orderNumber }),
    ...(hasKey(metadata) ? { key: metadata!.key! } : level !== defaults.priority && { level }),
    ...(list !== undefined && { list }),
  }
}

/**
 * Takes keyed messages and dead letters one at a time. Each run with a key uses a turn when it is enqueued, each run of
 * dead letters is routed once, and a checkpoint splits runs. Taking single messages makes all replicas count the same
 * turns and the same work.
 */
function takeForEnqueue(messages: SortedMessages, most: number): MessageRun {
  const { metadata } = messages.first!
  return messages.take(hasKey(metadata) || metadata?.isDead ? 1 : most)
}
