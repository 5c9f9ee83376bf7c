/**
 * The messages of a queue that have a key. Each key has its own list, called a key queue (keys/key-table.ts). A busy
 * key delivers nothing, so its messages stay in order, and dispatch never has to scan past them.
 *
 * A key may have a second list for its moved-back messages. The list with the older first message is the key's *front*
 * list. Keys are sorted in round-robin order and by age, and in both orders the front list represents its key.
 *
 * The keys that one customer has brought into use share a turn (keys/turn-order.ts).
 *
 * SQS receives that ignore the order of keys use a separate round robin, and an index of all moved-back messages.
 */

import type { PerKeyRule } from '../../../wire/model/queue-settings.ts'
import { partitionPoint } from '../base/binary-search.ts'
import { UNORDERED_CONCURRENCY } from '../base/constants.ts'
import { Heap } from '../base/heap.ts'
import { InvariantError } from '../base/invariant-error.ts'
import { RateLimiter } from '../base/rate-limiter.ts'
import type { EntrySearch, RangeVisitor } from './entry-search.ts'
import { KeyOrder } from './keys/key-order.ts'
import { KeyedSnapshot, KeysSnapshot } from './keys/key-snapshots.ts'
import { KeyInteger, KeyNumber, type KeyQueue, KeyTable, positionsIn } from './keys/key-table.ts'
import { MessagePool } from './keys/message-pool.ts'
import { type Customer, TurnOrder } from './keys/turn-order.ts'
import type { MessageMetadata } from './message-metadata.ts'
import { byOrder, type MessageRange, partOf } from './order-key.ts'
import { type Found, messageIn, rangesAround } from './single-message.ts'
import { SortedMessages } from './sorted-messages.ts'

/**
 * To find a message in a key's long list, `#rowAt` first samples the message pool. It takes one sample per this many
 * rows.
 */
const SAMPLED_ROWS = 1024
/**
 * The sorted sets of keys for SQS receives and for moves are built on first use, since most queues never need them. A
 * queue that reaches this many keys builds them at once, since doing so later would block the event loop.
 */
const UNSORTED_KEYS_MAX = 2 ** 12

export interface KeyState {
  readonly key: string
  readonly ready: number
  /** The number of the key's messages that are in flight, wait for a retry, or are possible poison messages. */
  readonly busy: number
  readonly limiter: RateLimiter | undefined
}

/**
 * Returns a number that sorts moved-back messages by descending priority, and then by the log index of the move. Log
 * indexes are below 2^44.
 */
function movedBackRank({ priority, movedBackAt }: MessageMetadata): number {
  return movedBackAt - priority * 2 ** 44
}

function countBefore(ranges: readonly MessageRange[], range: MessageRange): number {
  return partitionPoint(ranges.length, (i) => byOrder(ranges[i]!, range) < 0)
}

export class KeyedMessages {
  readonly #keys = new KeyTable()
  readonly #rows = this.#keys.rows
  readonly #pool = new MessagePool()
  #rule: PerKeyRule = {}
  #length = 0
  /** The per-key rate limiters. A key has a limiter only if it had a delivery within the rate limit's time window. */
  readonly #limiters = new Map<KeyQueue, RateLimiter>()
  /**
   * For each key, the messages that are held by SQS receives with `batchesKeys`, in queue order. Such a receive takes
   * several messages of a key at once, as from a FIFO queue.
   */
  readonly #batched = new Map<KeyQueue, MessageRange[]>()
  /** The keys that have a deliverable message, in round-robin order. */
  readonly #turns = this.#turnOrder((isBefore) => new KeyOrder(this.#rows, KeyNumber.turnOrder, isBefore))
  /** The customers by their principals, and by the keys whose first message they have sent. */
  readonly #customers = new Map<string, Customer>()
  readonly #customersByKey = new Map<KeyQueue, Customer>()
  /** The keys that can give a message to an SQS receive that ignores the order of keys, in round-robin order. */
  #unordered: TurnOrder | undefined
  /** The keys that have ready messages and are not busy, by the age of their first messages. */
  #idleByAge: KeyOrder | undefined
  /**
   * An index of the messages that went to the back of the queue after repeated failures in SQS receives. It is sorted
   * by priority and then by the time of the move (`movedBackRank`, passed in place of a due time).
   */
  readonly #movedBack = new SortedMessages()
  /**
   * The keys that have a requeued message ready for redelivery, although SQS receives still hold later messages of the
   * key (see `#hasRetry`). The heap is in round-robin order. Most queues never need it.
   */
  #retries: TurnOrder | undefined
  /** The keys that have a rate limiter, ordered by the time at which the limiter must be checked next. */
  readonly #checks = new Heap(positionsIn(this.#rows, KeyNumber.checkSlot), (a, b) => {
    const [aMs, bMs] = [this.#limiters.get(a)!.checkMs, this.#limiters.get(b)!.checkMs]
    return aMs < bMs || (aMs === bMs && this.#keys.keyOf(a) < this.#keys.keyOf(b))
  })

  /** Number of ready messages of all keys, including busy keys. */
  get length(): number {
    return this.#length
  }

  /** The number of keys that have ready messages, are busy, or have a rate limiter. */
  get size(): number {
    return this.#keys.size
  }

  /** The key that is served next. Undefined if no key has a deliverable message. */
  get next(): KeyQueue | undefined {
    return this.#turns.first
  }

  /**
   * The key that is served next to an SQS receive that ignores the order of keys. Messages that were moved back do not
   * count.
   */
  get nextUnordered(): KeyQueue | undefined {
    if (this.#unordered === undefined) this.#sortKeys()
    return this.#unordered!.first
  }

  /** The moved-back message that is delivered next to SQS receives that ignore the order of keys. */
  get firstMovedBack(): MessageRange | undefined {
    return this.#movedBack.first
  }

  /** `change` is 1 when moved-back messages have become ready, and -1 when they have stopped being ready. */
  indexMovedBack(range: MessageRange, change: 1 | -1): void {
    const rank = movedBackRank(range.metadata!)
    if (change > 0) this.#movedBack.push(rank, range)
    else for (let i = 0; i < range.count; i++) this.#movedBack.find(partOf(range, i, 1), rank)!.remove()
  }

  /**
   * The next key that has a requeued message to redeliver while its later messages are still in flight. Only an SQS
   * receive with the option `retriesKeys` may get such a message.
   */
  get nextRetry(): KeyQueue | undefined {
    return this.#retries?.first
  }

  /** The key whose first message has waited for longest. */
  get oldest(): KeyQueue | undefined {
    const pool = this.#pool
    let oldest: number | undefined
    for (const { rows } of pool.levels) {
      const { first } = rows
      if (first !== undefined && (oldest === undefined || pool.compare(first, oldest) < 0)) oldest = first
    }
    if (oldest === undefined) return undefined
    return pool.keyQueueAt(pool.previous(oldest) === 0 ? oldest : this.#oldestHead())
  }

  /**
   * Returns the row of the oldest message among the first messages of all key queues. This is nearly always the oldest
   * message overall. The exception: a frame enqueues a message, such as a dead letter, and then publishes another with
   * the same key. The second message is behind the first, but has the lower order key.
   */
  #oldestHead(): number {
    const pool = this.#pool
    let oldest = 0
    for (const { rows } of pool.levels) {
      for (const row of rows.after(() => false)) {
        if (oldest !== 0 && pool.compare(oldest, row) < 0) break
        if (pool.previous(row) === 0) oldest = row
      }
    }
    return oldest
  }

  /** Among the keys that are not busy, the one whose first message has waited for longest. */
  get oldestIdle(): KeyQueue | undefined {
    if (this.#idleByAge === undefined) this.#sortKeys()
    return this.#idleByAge!.first
  }

  #sortKeys(): void {
    this.#unordered = this.#turnOrder((isBefore) => new KeyOrder(this.#rows, KeyNumber.unorderedOrder, isBefore))
    this.#idleByAge = new KeyOrder(this.#rows, KeyNumber.idleOrder, (a, b) => this.#compareHeads(a, b) < 0)
    for (let owner = this.#keys.oldest; owner !== 0; owner = this.#newer(owner)) this.#sort(owner, this.#frontOf(owner))
  }

  /** Machine time at which messages expire next, or infinity if none does. */
  get expiresMs(): number {
    const row = this.#pool.expiresFirst
    return row === undefined ? Number.POSITIVE_INFINITY : this.#pool.expiresMsAt(row)
  }

  /** Machine time at which the rate limiter of a key must be checked next. Infinity if there is none. */
  get checkMs(): number {
    const { first } = this.#checks
    return first === undefined ? Number.POSITIVE_INFINITY : this.#limiters.get(first)!.checkMs
  }

  get hasLimiters(): boolean {
    return this.#limiters.size > 0
  }

  /** Iterates over the keys in the order in which they were first used. They must not change meanwhile. */
  *keys(): Generator<KeyState> {
    for (let owner = this.#keys.oldest; owner !== 0; owner = this.#newer(owner)) {
      const movedBack = this.#movedBackOf(owner)
      const ready = this.#lengthOf(owner) + (movedBack === 0 ? 0 : this.#lengthOf(movedBack))
      yield { key: this.#keys.keyOf(owner), ready, busy: this.#busyOf(owner), limiter: this.#limiterOf(owner) }
    }
  }

  /** Peeks at the next ready messages of a key, which must have some. */
  headOf(keyQueue: KeyQueue): MessageRange {
    return this.#pool.rangeAt(this.#firstRowOf(keyQueue), this.#keys.keyOf(keyQueue))
  }

  /** The priority of the first message of a key queue, which must not be empty. */
  priorityOf(keyQueue: KeyQueue): number {
    return this.#pool.priorityAt(this.#firstRowOf(keyQueue))
  }

  /** The key's position in the round robin. That of a customer's key is not before the customer's. */
  turnOf(keyQueue: KeyQueue): number {
    const own = this.#ownTurnOf(keyQueue)
    const customer = own === 0 ? undefined : this.#customerOf(keyQueue)
    return customer === undefined ? own : Math.max(own, customer.turn)
  }

  #ownTurnOf(keyQueue: KeyQueue): number {
    return this.#rows.number(this.#ownerOf(keyQueue), KeyNumber.turn)
  }

  /** Two keys have the same turn only if both have turn 0. Then the key with the older message comes first. */
  isBefore(a: KeyQueue, b: KeyQueue): boolean {
    return (this.priorityOf(b) - this.priorityOf(a) || this.turnOf(a) - this.turnOf(b) || this.#compareHeads(a, b)) < 0
  }

  #turnOrder(createSet: (isBefore: (a: KeyQueue, b: KeyQueue) => boolean) => KeyOrder | Heap<KeyQueue>): TurnOrder {
    const byOwnTurn = (a: KeyQueue, b: KeyQueue) =>
      (this.priorityOf(b) - this.priorityOf(a) || this.#ownTurnOf(a) - this.#ownTurnOf(b) || this.#compareHeads(a, b)) <
      0
    return new TurnOrder(
      () => createSet(byOwnTurn),
      (a, b) => this.isBefore(a, b),
    )
  }

  #customerOf(keyQueue: KeyQueue): Customer | undefined {
    return this.#customersByKey.size === 0 ? undefined : this.#customersByKey.get(this.#ownerOf(keyQueue))
  }

  /** Lets the key share the turn of this customer, or of none. The key must have no ready messages. */
  #setCustomer(owner: KeyQueue, principal: string | undefined, turn = 0): void {
    const previous = this.#customerOf(owner)
    if (previous !== undefined) {
      this.#customersByKey.delete(owner)
      if (--previous.keys === 0) this.#customers.delete(previous.principal)
    }
    if (principal === undefined) return
    const customer = this.#customers.getOrInsert(principal, { principal, turn, keys: 0 })
    customer.keys++
    this.#customersByKey.set(owner, customer)
  }

  /** Iterates over the keys for a checkpoint, and yields undefined for those of no customer. */
  *customerKeys(): Generator<{ key: string; customer: string; turn: number } | undefined> {
    if (this.#customers.size === 0) return
    for (let owner = this.#keys.oldest; owner !== 0; owner = this.#newer(owner)) {
      const customer = this.#customerOf(owner)
      yield customer && { key: this.#keys.keyOf(owner), customer: customer.principal, turn: customer.turn }
    }
  }

  /** Call it before the key's messages are restored. Returns false if the key is not in use. */
  restoreCustomer(key: string, principal: string, turn: number): boolean {
    const owner = this.#keys.get(key)
    if (owner !== undefined) this.#setCustomer(owner, principal, turn)
    return owner !== undefined
  }

  /**
   * Adds messages behind those of the same key. If the key had neither ready nor busy messages, `turn` becomes its
   * position in the round robin.
   */
  append(range: MessageRange, turn: number): void {
    const { key, usage } = range.metadata!
    const owner = this.#keys.get(key!) ?? this.addKey(key!, turn)
    const isUnused = this.#lengthOf(owner) === 0 && this.#movedBackOf(owner) === 0 && this.#busyOf(owner) === 0
    if (isUnused) {
      this.#rows.setNumber(owner, KeyNumber.turn, turn)
      this.#setCustomer(owner, usage?.customer)
    }
    this.#insert(owner, range, this.#lastRowOf(owner))
    this.#changed(owner)
  }

  /**
   * Adds a message in front of all others with its key. Its order key must precede theirs. If the key had neither ready
   * nor busy messages, `turn` becomes its position in the round robin.
   */
  prepend(range: MessageRange, turn: number): void {
    const owner = this.#keys.get(range.metadata!.key!)
    if (owner !== undefined && this.#lengthOf(owner) > 0) this.requeue(range)
    else this.append(range, turn)
  }

  /** Adds messages from a checkpoint, in their order. */
  restore(range: MessageRange): void {
    const keyQueue = this.#listOf(range)
    this.#insert(keyQueue, range, this.#lastRowOf(keyQueue))
    this.#changed(this.#ownerOf(keyQueue))
  }

  /** Returns a delivered message to its original position. */
  requeue(range: MessageRange): void {
    const pool = this.#pool
    const keyQueue = this.#listOf(range)
    const owner = this.#ownerOf(keyQueue)
    let after = this.#firstRowOf(keyQueue)
    // The moved-back list may be very long, so search it by sampling and not from its start.
    if (keyQueue !== owner) after = this.#rowAt(keyQueue, range)
    else while (after !== 0 && pool.endsBefore(after, range)) after = pool.next(after)
    this.#insert(keyQueue, range, after === 0 ? this.#lastRowOf(keyQueue) : pool.previous(after))
    this.#changed(owner)
  }

  /**
   * Returns the key's list with the oldest ready message, even if the key is busy. Returns undefined if the key has no
   * ready message or its rate limit is reached.
   */
  readyKeyQueue(key: string): KeyQueue | undefined {
    const owner = this.#keys.get(key)
    if (owner === undefined || this.#limiterOf(owner)?.isThrottled === true) return undefined
    const front = this.#frontOf(owner)
    return this.#lengthOf(front) > 0 ? front : undefined
  }

  /**
   * Whether the key has an in-flight message between `range` and its first ready message. Only messages held by SQS
   * receives that take several messages of a key at once (`batchesKeys`) count.
   */
  hasBatchedAfter(keyQueue: KeyQueue, range: MessageRange): boolean {
    const batched = this.#batched.get(this.#ownerOf(keyQueue))
    return batched !== undefined && countBefore(batched, this.headOf(keyQueue)) > countBefore(batched, range)
  }

  /**
   * Marks or unmarks the message as held by an SQS receive with `batchesKeys`. Such a receive takes several messages of
   * a key at once.
   */
  setBatched(range: MessageRange, isBatched: boolean): void {
    const owner = this.#keys.get(range.metadata!.key!)
    if (owner === undefined) return
    const batched = this.#batched.get(owner) ?? []
    const slot = countBefore(batched, range)
    if (isBatched) batched.splice(slot, 0, range)
    else batched.splice(slot, 1)
    if (batched.length > 0) this.#batched.set(owner, batched)
    else this.#batched.delete(owner)
    this.#changed(owner)
  }

  hasReadyBefore(range: MessageRange): boolean {
    const front = this.#frontOf(this.#known(range.metadata))
    return this.#lengthOf(front) > 0 && byOrder(this.headOf(front), range) < 0
  }

  /** Takes the first message of the key queue for delivery. The key becomes busy, and its next turn is `turn`. */
  take(keyQueue: KeyQueue, turn: number, nowMs: number): MessageRange {
    this.#countTaken(this.#ownerOf(keyQueue), turn, nowMs)
    return this.drop(keyQueue, 1)
  }

  /** The message's key becomes busy, and `turn` becomes the key's next position in the round robin. */
  takeMovedBack(turn: number, nowMs: number): MessageRange {
    const range = this.firstMovedBack!
    const owner = this.#known(range.metadata)
    this.#countTaken(owner, turn, nowMs)
    this.#findIn(this.#movedBackOf(owner), range)!.remove()
    return range
  }

  #countTaken(owner: KeyQueue, turn: number, nowMs: number): void {
    const { rate } = this.#rule
    this.#setTurn(owner, turn)
    const customer = this.#customerOf(owner)
    if (customer !== undefined) {
      customer.turn = turn
      for (const order of [this.#turns, this.#retries, this.#unordered]) order?.reorder(customer)
    }
    this.#addBusy(owner, 1)
    if (rate === undefined) return
    const limiter = this.#limiterOf(owner) ?? new RateLimiter()
    limiter.use(1, rate, nowMs)
    this.#limiters.set(owner, limiter)
    this.#checks.put(owner)
  }

  /** Removes and returns the key's first ready messages, a range of at most `most`, without making the key busy. */
  drop(keyQueue: KeyQueue, most: number): MessageRange {
    return this.#takeFrom(this.#firstRowOf(keyQueue), most)
  }

  /** Removes and returns a range of at most `most` messages whose TTL ends next. Some message must have a TTL. */
  takeExpiring(most: number): MessageRange {
    return this.#takeFrom(this.#pool.expiresFirst!, most)
  }

  #takeFrom(row: number, most: number): MessageRange {
    const range = this.#rangeAt(row)
    if (most >= range.count) {
      this.#replace(row, range, [])
      return range
    }
    const keyQueue = this.#pool.keyQueueAt(row)
    this.#pool.shorten(row, most)
    this.#count(keyQueue, -most)
    this.#changed(this.#ownerOf(keyQueue))
    return partOf(range, 0, most)
  }

  find(key: string, wanted: MessageRange): Found | undefined {
    const owner = this.#keys.get(key)
    if (owner === undefined) return undefined
    return this.#findIn(owner, wanted) ?? this.#findIn(this.#movedBackOf(owner), wanted)
  }

  #findIn(keyQueue: KeyQueue, wanted: MessageRange): Found | undefined {
    const row = keyQueue === 0 ? 0 : this.#rowAt(keyQueue, wanted)
    if (row === 0) return undefined
    const whole = this.#rangeAt(row)
    const range = messageIn(whole, wanted)
    return range && { range, remove: () => this.#replace(row, whole, rangesAround(whole, range)) }
  }

  /**
   * Returns the row of the key's list that has `wanted`. If no row has it, returns the next later row, or 0 if there is
   * none.
   *
   * The linked list may have millions of messages. So the search samples the message pool for a row of this key shortly
   * before `wanted`, and follows the list from there. Replicas may sample different rows, but get the same result.
   */
  #rowAt(keyQueue: KeyQueue, wanted: MessageRange): number {
    const pool = this.#pool
    const isPassed = (row: number) => row !== 0 && pool.endsBefore(row, wanted)
    let row = this.#firstRowOf(keyQueue)
    const isFar = this.#lengthOf(keyQueue) > SAMPLED_ROWS && isPassed(row)
    for (let first = 0; isFar && first < pool.end; first += SAMPLED_ROWS) {
      // Sample at irregular intervals. If publishers cycle through their keys, a fixed interval could miss this key
      // every time.
      const sample = first + ((Math.imul(first, 0x9e3779b1) >>> 16) % SAMPLED_ROWS)
      if (pool.keyQueueAt(sample) === keyQueue && pool.compare(row, sample) < 0 && isPassed(sample)) row = sample
    }
    while (isPassed(row)) row = pool.next(row)
    return row
  }

  search(search: EntrySearch, visit: RangeVisitor): void {
    this.#pool.search(search, (row) => visit(this.#rangeAt(row), 0))
  }

  /**
   * Returns one iterable of ranges for each priority level, highest priority first. Each is in queue order, and skips
   * the leading ranges for which `isPassed` is true. The messages must not change while they are read.
   */
  rangesAfter(isPassed: (range: MessageRange) => boolean): Iterable<MessageRange>[] {
    return this.#pool.levels.map(({ rows }) => this.#rangesAt(rows.after((row) => isPassed(this.#rangeAt(row)))))
  }

  /** Like `rangesAfter`, but returns the leading ranges for which `isWanted` is true, from the last to the first. */
  rangesBackwards(isWanted: (range: MessageRange) => boolean): Iterable<MessageRange>[] {
    return this.#pool.levels.map(({ rows }) => this.#rangesAt(rows.backwards((row) => isWanted(this.#rangeAt(row)))))
  }

  *#rangesAt(rows: Iterable<number>): Generator<MessageRange> {
    for (const row of rows) yield this.#rangeAt(row)
  }

  /**
   * Marks the key of these messages as busy, so that its ready messages wait. The messages themselves are outside the
   * key's list, for example in flight.
   */
  hold({ metadata, count }: MessageRange): void {
    const owner = this.#known(metadata)
    this.#addBusy(owner, count)
    this.#changed(owner)
  }

  /**
   * Records that `count` messages no longer block their key, so that its next message may be delivered. If `isFirst`,
   * the key goes to the front of the round robin.
   */
  release(metadata: MessageMetadata, count: number, isFirst = false): void {
    const owner = this.#known(metadata)
    this.#addBusy(owner, -count)
    if (isFirst) this.#setTurn(owner, 0)
    this.#changed(owner)
  }

  /** Updates the per-key rate limiters whose check time has come, up to `most` of them. Returns the number updated. */
  check(nowMs: number, most: number): number {
    let checked = 0
    for (; checked < most && this.checkMs <= nowMs; checked++) this.#check(this.#checks.first!, nowMs)
    return checked
  }

  /** Without `nowMs`, the rate limiters of the keys are not updated. */
  setRule(rule: PerKeyRule, nowMs?: number): void {
    this.#rule = rule
    for (let owner = this.#keys.oldest, newer = 0; owner !== 0; owner = newer) {
      newer = this.#newer(owner)
      if (nowMs !== undefined && this.#limiterOf(owner) !== undefined) this.#check(owner, nowMs)
      else if (this.#busyOf(owner) > 0 || this.#lengthOf(owner) === 0) this.#changed(owner)
    }
  }

  /**
   * Purges the messages by returning a new `KeyedMessages` without ready messages. Keys that are busy or have a rate
   * limiter are carried over. The old object must not be used afterwards.
   */
  cleared(): KeyedMessages {
    const cleared = new KeyedMessages()
    cleared.#rule = this.#rule
    for (let owner = this.#keys.oldest; owner !== 0; owner = this.#newer(owner)) {
      const busy = this.#busyOf(owner)
      const limiter = this.#limiterOf(owner)
      if (busy === 0 && limiter === undefined) continue
      const kept = cleared.addKey(this.#keys.keyOf(owner), this.#ownTurnOf(owner), limiter)
      const customer = this.#customerOf(owner)
      cleared.#setCustomer(kept, customer?.principal, customer?.turn)
      cleared.#addBusy(kept, busy)
      if (this.#batched.has(owner)) cleared.#batched.set(kept, this.#batched.get(owner)!)
    }
    return cleared
  }

  /** Takes a snapshot of the ready messages of all keys. It copies neither keys nor messages. */
  snapshot(): KeyedSnapshot {
    return new KeyedSnapshot(this.#keys, this.#pool, this.#length)
  }

  snapshotKeys(): KeysSnapshot {
    return new KeysSnapshot(this.#keys)
  }

  addKey(key: string, turn: number, limiter?: RateLimiter): KeyQueue {
    if (this.#keys.size === UNSORTED_KEYS_MAX && this.#unordered === undefined) this.#sortKeys()
    const owner = this.#keys.add(key)
    this.#rows.setNumber(owner, KeyNumber.turn, turn)
    if (limiter === undefined) return owner
    this.#limiters.set(owner, limiter)
    this.#checks.put(owner)
    return owner
  }

  #lengthOf(keyQueue: KeyQueue): number {
    return this.#rows.integer(keyQueue, KeyInteger.length)
  }

  #firstRowOf(keyQueue: KeyQueue): number {
    return this.#rows.integer(keyQueue, KeyInteger.firstRow)
  }

  #lastRowOf(keyQueue: KeyQueue): number {
    return this.#rows.integer(keyQueue, KeyInteger.lastRow)
  }

  #busyOf(owner: KeyQueue): number {
    return this.#rows.integer(owner, KeyInteger.busy)
  }

  #addBusy(owner: KeyQueue, more: number): void {
    this.#rows.setInteger(owner, KeyInteger.busy, this.#busyOf(owner) + more)
  }

  #newer(owner: KeyQueue): KeyQueue {
    return this.#rows.integer(owner, KeyInteger.newer)
  }

  #limiterOf(owner: KeyQueue): RateLimiter | undefined {
    return this.#limiters.size === 0 ? undefined : this.#limiters.get(owner)
  }

  #ownerOf(keyQueue: KeyQueue): KeyQueue {
    return this.#rows.number(keyQueue, KeyNumber.owner) | 0 || keyQueue
  }

  #movedBackOf(owner: KeyQueue): KeyQueue {
    return this.#rows.number(owner, KeyNumber.movedBack) | 0
  }

  /** Returns the key's main list or its moved-back list, whichever has the key's oldest ready message. */
  #frontOf(owner: KeyQueue): KeyQueue {
    const movedBack = this.#movedBackOf(owner)
    return movedBack !== 0 && (this.#lengthOf(owner) === 0 || this.#compareHeads(movedBack, owner) < 0)
      ? movedBack
      : owner
  }

  #compareHeads(a: KeyQueue, b: KeyQueue): number {
    return this.#pool.compare(this.#firstRowOf(a), this.#firstRowOf(b))
  }

  #rangeAt(row: number): MessageRange {
    return this.#pool.rangeAt(row, this.#keys.keyOf(this.#pool.keyQueueAt(row)))
  }

  /**
   * Returns the main list or the moved-back list of the range's key. A moved-back list is created if it is missing, and
   * the caller must then add the range to it.
   */
  #listOf({ metadata }: MessageRange): KeyQueue {
    const owner = this.#known(metadata)
    if (metadata!.movedBackAt === 0) return owner
    if (this.#movedBackOf(owner) === 0) {
      const movedBack = this.#rows.add(this.#keys.keyOf(owner))
      this.#rows.setNumber(movedBack, KeyNumber.owner, owner)
      this.#rows.setNumber(owner, KeyNumber.movedBack, movedBack)
    }
    return this.#movedBackOf(owner)
  }

  #known(metadata: MessageMetadata | undefined): KeyQueue {
    const owner = this.#keys.get(metadata!.key!)
    if (owner === undefined) throw new InvariantError(`the key '${metadata!.key}' is not in use`)
    return owner
  }

  #check(owner: KeyQueue, nowMs: number): void {
    const { rate } = this.#rule
    const limiter = this.#limiters.get(owner)!
    if (rate !== undefined) limiter.check(rate, nowMs)
    if (rate === undefined || limiter.bursts.length === 0) {
      this.#checks.remove(owner)
      this.#limiters.delete(owner)
    } else this.#checks.put(owner)
    this.#changed(owner)
  }

  /**
   * Inserts a range into a key's list after the row `before`, or at the front if `before` is 0. Returns the new row.
   */
  #insert(keyQueue: KeyQueue, range: MessageRange, before: number): number {
    const after = before === 0 ? this.#firstRowOf(keyQueue) : this.#pool.next(before)
    const row = this.#pool.add(range, keyQueue, before, after)
    if (before === 0) this.#setFirstRow(keyQueue, row)
    if (after === 0) this.#rows.setInteger(keyQueue, KeyInteger.lastRow, row)
    this.#count(keyQueue, range.count)
    return row
  }

  /**
   * Removes some messages from a row of a key's list. `whole` is the row's range, and `parts` are the ranges that
   * remain of it.
   */
  #replace(row: number, whole: MessageRange, parts: readonly MessageRange[]): void {
    const pool = this.#pool
    const keyQueue = pool.keyQueueAt(row)
    const after = pool.next(row)
    let before = pool.previous(row)
    if (before === 0) this.#setFirstRow(keyQueue, after)
    if (after === 0) this.#rows.setInteger(keyQueue, KeyInteger.lastRow, before)
    pool.remove(row)
    this.#count(keyQueue, -whole.count)
    for (const part of parts) before = this.#insert(keyQueue, part, before)
    this.#changed(this.#ownerOf(keyQueue))
  }

  #count(keyQueue: KeyQueue, more: number): void {
    this.#rows.setInteger(keyQueue, KeyInteger.length, this.#lengthOf(keyQueue) + more)
    this.#length += more
  }

  #setFirstRow(keyQueue: KeyQueue, row: number): void {
    this.#unsort(this.#ownerOf(keyQueue))
    this.#rows.setInteger(keyQueue, KeyInteger.firstRow, row)
  }

  #setTurn(owner: KeyQueue, turn: number): void {
    this.#unsort(owner)
    this.#rows.setNumber(owner, KeyNumber.turn, turn)
  }

  /** Removes a key's lists from the sorted sets before its turn or first message changes. `#changed` adds them back. */
  #unsort(owner: KeyQueue): void {
    const customer = this.#customerOf(owner)
    for (let list = owner; list !== 0; list = this.#movedBackOf(list)) {
      this.#turns.set(list, customer, false)
      this.#retries?.set(list, customer, false)
      this.#idleByAge?.remove(list)
    }
    this.#unordered?.set(owner, customer, false)
  }

  /** Call this after a key has changed. Updates the sorted sets of keys, and deletes the key if it is unused. */
  #changed(owner: KeyQueue): void {
    const { concurrency = 1 } = this.#rule
    const movedBack = this.#movedBackOf(owner)
    if (movedBack !== 0 && this.#lengthOf(movedBack) === 0) {
      this.#rows.remove(movedBack)
      this.#rows.setNumber(owner, KeyNumber.movedBack, 0)
    }
    const front = this.#frontOf(owner)
    const busy = this.#busyOf(owner)
    const limiter = this.#limiterOf(owner)
    const isReady = this.#lengthOf(front) > 0 && limiter?.isThrottled !== true
    const isFree = busy < concurrency && isReady
    const customer = this.#customerOf(owner)
    if (isReady && !isFree && this.#hasRetry(owner, front)) this.#addRetry(front, customer)
    else this.#retries?.set(front, customer, false)
    this.#turns.set(front, customer, isFree)
    if (this.#unordered !== undefined) this.#sort(owner, front)
    if (this.#lengthOf(front) > 0 || busy > 0 || limiter !== undefined) return
    if (this.#batched.size > 0) this.#batched.delete(owner)
    if (customer !== undefined) this.#setCustomer(owner, undefined)
    this.#keys.delete(owner)
  }

  #addRetry(front: KeyQueue, customer: Customer | undefined): void {
    this.#retries ??= this.#turnOrder((isBefore) => new Heap(positionsIn(this.#rows, KeyNumber.retrySlot), isBefore))
    this.#retries.set(front, customer, true)
  }

  #sort(owner: KeyQueue, front: KeyQueue): void {
    const busy = this.#busyOf(owner)
    this.#idleByAge!.set(front, this.#lengthOf(front) > 0 && busy === 0)
    this.#unordered!.set(owner, this.#customerOf(owner), this.#lengthOf(owner) > 0 && busy < UNORDERED_CONCURRENCY)
  }

  /**
   * Whether the key's first ready message may be redelivered although the key has messages in flight. Each in-flight
   * message must come later in the queue, and must be held by an SQS receive that takes several messages of a key at
   * once.
   */
  #hasRetry(owner: KeyQueue, front: KeyQueue): boolean {
    const batched = this.#batched.size === 0 ? undefined : this.#batched.get(owner)
    return batched?.length === this.#busyOf(owner) && byOrder(this.headOf(front), batched[0]!) < 0
  }
}

/** Most dead letters are in no key queue, even if they have a key, since they are delivered by age alone. */
export function hasKey(metadata: MessageMetadata | undefined): boolean {
  if (metadata === undefined || metadata.key === undefined) return false
  return !metadata.isDead || metadata.source?.keepsKey === true
}
