/**
 * The ready messages of one queue, and the order in which consumers get them. `Backlog` adds the messages that wait for
 * something other than a consumer.
 *
 * Messages with a higher priority come first. Within one priority, keys are served round robin, and the messages
 * without a key share one turn. Most queues have neither keys nor priorities, and just one list.
 *
 * All methods work on ranges of consecutive messages, so a frame costs about as much as a single message.
 *
 * sqs-order.ts and plain-list.ts take messages in the orders of SQS and Redis. They take them from the lists directly,
 * and report that with `countTaken`.
 */

import type { DeathReason } from '../../../wire/frames/deliver.ts'
import { defaults } from '../../../wire/limits.ts'
import type { PerKeyRule } from '../../../wire/model/queue-settings.ts'
import type { MessageHandle } from '../../../wire/model/queued-message.ts'
import type { RateLimiter } from '../base/rate-limiter.ts'
import { DeadLetterLists } from './dead-letter-lists.ts'
import { hasKey, KeyedMessages, type KeyState } from './keyed-messages.ts'
import type { KeyedSnapshot, KeysSnapshot } from './keys/key-snapshots.ts'
import type { KeyQueue } from './keys/key-table.ts'
import { type MessageMetadata, wasDeadLettered } from './message-metadata.ts'
import { byOrder, type MessageRange } from './order-key.ts'
import { listKey, PriorityLevel } from './priority-level.ts'
import { PriorityLevelOrder } from './priority-level-order.ts'
import type { ListSnapshot } from './ready-list.ts'
import { afterRemoval, type Found } from './single-message.ts'
import { SqsDeadLetters } from './sqs-dead-letters.ts'
import { BacklogUsage } from './usage.ts'

export class ReadyMessages {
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
  /** The messages that have a key, in one list for each key. Undefined if no message ever had a key. */
  #keyed: KeyedMessages | undefined
  #sqsDeadLetters: SqsDeadLetters | undefined
  #rule: PerKeyRule = {}
  #waitingBytes = 0
  #waitingDeadLetters = 0
  /**
   * The counter that gives keys and priority levels their positions (turns) in the round robin of deliveries. It stays
   * 0 while all messages are in one level, since there is nothing to alternate between.
   */
  #turns = 0
  /**
   * The usage that the backlog's messages count toward the quota `diskBytes`. Undefined until a message counts toward
   * it, which is never in most queues.
   */
  #usage: BacklogUsage | undefined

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

  /** Whether the queue has never had a ready message with a key or with a priority other than the default one. */
  get isOneList(): boolean {
    return this.#turns === 0
  }

  /** The list of the messages without a key and with the default priority. */
  get defaultLevel(): PriorityLevel {
    return this.#defaultLevel
  }

  protected get levels(): readonly PriorityLevel[] {
    return this.#levels
  }

  /** The priority level whose messages without a key are delivered next. */
  get firstLevel(): PriorityLevel | undefined {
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

  /** How many of the ready messages have been dead-lettered. */
  get waitingDeadLetters(): number {
    return this.#waitingDeadLetters
  }

  get usage(): BacklogUsage | undefined {
    return this.#usage
  }

  /** Machine time at which `check` must be called to update the rate limiter of a key, or infinity. */
  get checkMs(): number {
    return this.#keyed?.checkMs ?? Number.POSITIVE_INFINITY
  }

  /** The range that begins with the oldest ready message, whatever its priority or key. */
  get oldest(): MessageRange | undefined {
    return this.firstOf(this.#oldestIn(this.#keyed?.oldest))
  }

  /**
   * The range with the oldest ready message that may be moved to another queue, or undefined. A message may not be
   * moved while another message of its key is in flight or waits for a retry.
   */
  get oldestMovable(): MessageRange | undefined {
    return this.firstOf(this.#oldestIn(this.#keyed?.oldestIdle))
  }

  protected firstOf(source: PriorityLevel | KeyQueue | undefined): MessageRange | undefined {
    return typeof source === 'number' ? this.#keyed!.headOf(source) : source?.first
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

  protected prependKeyed(range: MessageRange): void {
    this.#countBytes(range, 1)
    this.#keys().prepend(range, ++this.#turns)
  }

  /** Peeks at the messages that `take` would deliver next. Undefined unless `hasNext` is true. */
  get next(): MessageRange | undefined {
    const [keyQueue, level] = [this.#keyed?.next, this.firstLevel]
    return this.firstOf(keyQueue !== undefined && this.precedes(keyQueue, level) ? keyQueue : level)
  }

  /** Makes delivered messages ready at their original positions. `Backlog.requeue` describes `isUndone`. */
  protected requeueReady(range: MessageRange, isUndone: boolean): void {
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

  /** Whether the queue has had messages with keys. If not, callers may skip `release`. */
  get hasKeys(): boolean {
    return this.#keyed !== undefined
  }

  /**
   * Removes and returns the next messages to deliver, by priority and round robin of keys: a range of at most `most`.
   * `hasNext` must be true.
   */
  take(most: number, nowMs: number): MessageRange {
    return this.#countBytes(this.#takeNext(most, nowMs), -1)
  }

  /**
   * Takes the oldest ready message, whatever its priority or key. The returned range may include the messages directly
   * after it, up to `most` in total. There must be a ready message.
   */
  takeOldest(most: number): MessageRange {
    return this.#takeFrom(this.#oldestIn(this.#keyed?.oldest)!, most)
  }

  /**
   * Takes up to `most` of the oldest ready messages for a move to another queue. Skips keys that have a message in
   * flight or waiting for a retry, since the moved messages would overtake that one.
   */
  takeMovable(most: number): MessageRange {
    return this.#takeFrom(this.#oldestIn(this.#keyed?.oldestIdle)!, most)
  }

  #takeFrom(source: PriorityLevel | KeyQueue, most: number): MessageRange {
    return source instanceof PriorityLevel
      ? this.countTaken(source.take(most), source)
      : this.countTaken(this.#keyed!.drop(source, most))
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
    return this.countTaken(level.lists!.takeOf(listKey(first)!, most), level)
  }

  /** Returns whichever has the oldest message: `keyQueue`, or a priority level of the messages without a key. */
  #oldestIn(keyQueue: KeyQueue | undefined): PriorityLevel | KeyQueue | undefined {
    const level = this.#levels.length === 1 ? this.firstLevel : this.#sortedLevels.oldest
    return keyQueue !== undefined && (level === undefined || byOrder(this.#keyed!.headOf(keyQueue), level.first!) < 0)
      ? keyQueue
      : level
  }

  /**
   * Whether `keyQueue` is served before `level`, which holds messages without a key. The higher priority wins, and then
   * the earlier turn in the round robin. If given, `first` is the level's next message.
   */
  precedes(keyQueue: KeyQueue, level: PriorityLevel | undefined, first?: MessageRange): boolean {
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

  /** Whether `keyQueue` shares the round robin with the level, which may then give only one message in its turn. */
  hasPriorityOf(keyQueue: KeyQueue | undefined, { priority }: PriorityLevel): boolean {
    return keyQueue !== undefined && this.#keyed!.priorityOf(keyQueue) === priority
  }

  #takeNext(most: number, nowMs: number): MessageRange {
    if (this.#turns === 0) return this.#defaultLevel.take(most)
    const keyQueue = this.#keyed?.next
    const level = this.firstLevel
    this.#turns++
    if (keyQueue !== undefined && this.precedes(keyQueue, level)) return this.#keyed!.take(keyQueue, this.#turns, nowMs)
    level!.turn = this.#turns
    return this.#count(level!, level!.take(this.hasPriorityOf(keyQueue, level!) ? 1 : most), -1)
  }

  /** Returns the next position in the round robin, for the key or priority level that is being served. */
  nextTurn(): number {
    return ++this.#turns
  }

  /** Updates the counts for messages that the caller has taken from `level`, or from `keyed` if no level is given. */
  countTaken(range: MessageRange, level?: PriorityLevel): MessageRange {
    return this.#countBytes(level === undefined ? range : this.#count(level, range, -1), -1)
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

  protected clearLists(): void {
    for (const level of this.#levels) level.clear()
    this.#inOtherLevels = 0
    this.#levelOrder = undefined
    this.#keyed = this.#keyed?.cleared()
    this.#sqsDeadLetters = undefined
    this.#waitingBytes = 0
    this.#waitingDeadLetters = 0
    this.#usage?.ready.clear()
  }

  snapshotKeyed(): KeyedSnapshot | undefined {
    return this.#keyed?.snapshot()
  }

  snapshotKeys(): KeysSnapshot | undefined {
    return this.#keyed?.size ? this.#keyed.snapshotKeys() : undefined
  }

  /** The ready messages without a key. The list of the default priority comes first. */
  protected snapshotLevels(): ListSnapshot[] {
    const others = this.#levels.filter((level) => level !== this.#defaultLevel)
    return [this.#defaultLevel, ...others].flatMap((level) => level.snapshot())
  }

  protected countUsage(part: keyof BacklogUsage, range: MessageRange, change: 1 | -1): MessageRange {
    const usage = range.metadata?.usage
    if (usage === undefined) return range
    this.#usage ??= new BacklogUsage(usage)
    this.#usage[part].add(range.metadata!, change * range.count)
    return range
  }

  protected findReady(
    wanted: MessageRange,
    { key, level: priority = defaults.priority, list }: MessageHandle,
  ): Found | undefined {
    if (key !== undefined) return afterRemoval(this.#keyed?.find(key, wanted), (range) => this.countTaken(range))
    const level = priority === defaults.priority ? this.#defaultLevel : this.#byPriority[priority]
    return afterRemoval(level?.find(list, wanted), (range) => this.countTaken(range, level))
  }

  /** The ready messages that have a key. Undefined if no message ever had a key. */
  get keyed(): KeyedMessages | undefined {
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
    if (wasDeadLettered(metadata)) this.#waitingDeadLetters += change * range.count
    if (metadata.usage !== undefined) this.countUsage('ready', range, change)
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

  /** The list of ready messages whose own TTL ends first. */
  protected get readyExpiresFirst(): PriorityLevel | KeyedMessages {
    const level = (this.#levels.length === 1 ? undefined : this.#sortedLevels.expiresFirst) ?? this.#defaultLevel
    return this.#keyed !== undefined && this.#keyed.expiresMs < level.expiresMs ? this.#keyed : level
  }
}
