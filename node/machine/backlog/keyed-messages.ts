/**
 * The messages of a queue that have a key. Each key has its own list, a key queue. A busy key delivers nothing, so its
 * messages stay in order, and dispatch never has to scan past them.
 *
 * Most keys have one range of messages at a time, so the first range is stored in the `KeyQueue`. The other ranges
 * share a pool. Heaps order the rate-limited keys by their next check, and the messages with a TTL by their expiry.
 *
 * The round robin and the heaps by age hold the `front` list of each key. SQS receives that ignore the order of keys
 * have their own round robin, and an index of the messages that were moved back.
 */

import { firstSorted } from '../../../wire/collections/first-sorted.ts'
import type { PerKeyRule } from '../../../wire/model/queue-settings.ts'
import { partitionPoint } from '../base/binary-search.ts'
import { UNORDERED_CONCURRENCY } from '../base/constants.ts'
import { Heap } from '../base/heap.ts'
import { InvariantError } from '../base/invariant-error.ts'
import { RateLimiter } from '../base/rate-limiter.ts'
import { KeyQueue } from './key-queue.ts'
import { isBefore, KeyRoundRobin } from './key-round-robin.ts'
import { expiresMs, isSameMetadata, type MessageMetadata } from './message-metadata.ts'
import { MessagePool, type PoolView, type RowTest } from './message-pool.ts'
import { afterFirst, byOrder, isBehind, type MessageRange, partOf, withMetadata } from './order-key.ts'
import { type Found, messageIn, rangesAround } from './single-message.ts'
import { SortedMessages } from './sorted-messages.ts'

/**
 * To find a message in the long list of one key, `#rowAt` looks for a nearby starting point. It reads one of every this
 * many rows of the pool that stores the messages of all keys.
 */
const SAMPLED_ROWS = 1024

/** A snapshot of a queue's ready messages that have a key. `next` reads it once, key by key. */
export class CapturedKeyed {
  readonly #pool: PoolView
  /** The first range of each key. `#firstRows` has the pool row of each key's second range, or 0. */
  readonly #heads: readonly MessageRange[]
  readonly #firstRows: readonly number[]
  #key = 0
  /** The reader's position: the pool row of the next range of messages, or 0 if that is the first range of a key. */
  #row = 0
  left: number

  constructor(pool: PoolView, heads: readonly MessageRange[], firstRows: readonly number[], messages: number) {
    this.#pool = pool
    this.#heads = heads
    this.#firstRows = firstRows
    this.left = messages
  }

  /** Returns the snapshot's next range of messages, and advances past it. `left` must be above 0. */
  next(): MessageRange {
    const row = this.#row
    const range = row === 0 ? this.#heads[this.#key]! : this.#pool.rangeAt(row)
    this.#row = row === 0 ? this.#firstRows[this.#key]! : this.#pool.next(row)
    if (this.#row === 0) this.#key++
    this.left -= range.count
    return range
  }

  /**
   * Calls `visit` for each range of messages that passes `test`, in storage order and not in queue order. Yields after
   * each `slice` rows, so that the caller can pause.
   */
  *visitAll(test: RowTest, visit: (range: MessageRange) => void, slice: number): Generator<undefined> {
    const [heads, pool] = [this.#heads, this.#pool]
    for (let first = 0; first < Math.max(heads.length, pool.end); first += slice) {
      for (let i = first; i < Math.min(first + slice, heads.length); i++) {
        const head = heads[i]!
        if (test(head.index, head.orderIndex, head.metadata!.priority)) visit(head)
      }
      for (let row = Math.max(first, 1); row < Math.min(first + slice, pool.end); row++) {
        if (pool.passes(row, test)) visit(pool.rangeAt(row))
      }
      yield
    }
  }
}

/** Whether the range `a` expires before the range `b`. On a tie, the queue order decides. */
function expiresBefore(a: MessageRange, b: MessageRange): boolean {
  return (expiresMs(a.metadata) - expiresMs(b.metadata) || byOrder(a, b)) < 0
}

/**
 * Whether the key has ready messages in this list, and none in flight, waiting for a retry or held as a possible poison
 * message.
 */
function isIdle({ length, owner }: KeyQueue): boolean {
  return length > 0 && owner.busy === 0
}

/**
 * Whether an SQS receive that ignores the order of keys may get the first message of this key queue. Messages that were
 * moved back do not count.
 */
function hasUnordered({ length, busy }: KeyQueue): boolean {
  return length > 0 && busy < UNORDERED_CONCURRENCY
}

/**
 * Returns a number that sorts moved-back messages by descending priority, and then by the log index of the move. Log
 * indexes are below 2^44.
 */
function movedBackRank({ priority, movedBackAt }: MessageMetadata): number {
  return movedBackAt - priority * 2 ** 44
}

/**
 * Whether the key's first ready message may be redelivered although the key has messages in flight. It may if all of
 * those are later in the queue, and are held by SQS receives that get several messages of a key at once.
 */
function hasRetry({ owner: { batched, busy }, head }: KeyQueue): boolean {
  return batched?.length === busy && byOrder(head, batched[0]!) < 0
}

/** Returns how many of the sorted `ranges` come before `range`. */
function countBefore(ranges: readonly MessageRange[], range: MessageRange): number {
  return partitionPoint(ranges.length, (i) => byOrder(ranges[i]!, range) < 0)
}

export class KeyedMessages {
  /** The key queues, in the order in which their keys were first used. */
  readonly #keys = new Map<string, KeyQueue>()
  readonly #pool = new MessagePool()
  #rule: PerKeyRule = {}
  #length = 0
  readonly #turns = new KeyRoundRobin()
  /**
   * The keys that can give a message to an SQS receive that ignores the order of keys, in round-robin order. Created
   * when such a receive first needs it.
   */
  #unordered: Heap<KeyQueue> | undefined
  /**
   * The messages that were moved back for SQS receives, by descending priority and then in the order of their moves.
   * The list's due times hold that sort key (`movedBackRank`), and are no times.
   */
  readonly #movedBack = new SortedMessages()
  /**
   * The keys whose requeued first message may be redelivered while SQS receives hold later messages of the key
   * (`hasRetry`), in round-robin order.
   */
  readonly #retries = new Heap<KeyQueue>(
    {
      of: ({ retrySlot }) => retrySlot,
      set(keyQueue, slot) {
        keyQueue.retrySlot = slot
      },
    },
    isBefore,
  )
  readonly #checks = new Heap<KeyQueue>(
    {
      of: ({ checkSlot }) => checkSlot,
      set(keyQueue, slot) {
        keyQueue.checkSlot = slot
      },
    },
    (a, b) => a.limiter!.checkMs < b.limiter!.checkMs || (a.limiter!.checkMs === b.limiter!.checkMs && a.key < b.key),
  )
  /**
   * A heap of the keys, by the age of their first ready messages. Created on the first lookup of the oldest message.
   */
  #byAge: Heap<KeyQueue> | undefined
  /**
   * A heap of the keys without blocking messages (in flight, retrying or possible poison), by the age of their first
   * ready messages. Created when messages are first moved to another queue.
   */
  #idleByAge: Heap<KeyQueue> | undefined
  /** A heap of the keys whose first range of messages has a TTL, ordered by when that range expires. */
  readonly #expiringHeads = new Heap<KeyQueue>(
    {
      of: ({ expirySlot }) => expirySlot,
      set(keyQueue, slot) {
        keyQueue.expirySlot = slot
      },
    },
    (a, b) => expiresBefore(a.head, b.head),
  )
  readonly #expirySlots: number[] = []
  /** A heap of the pool rows (each key's ranges after its first) whose messages have a TTL, ordered by expiry. */
  readonly #expiringRows = new Heap<number>(
    {
      of: (row) => this.#expirySlots[row] ?? -1,
      set: (row, slot) => {
        this.#expirySlots[row] = slot
      },
    },
    (a, b) => expiresBefore(this.#pool.rangeAt(a), this.#pool.rangeAt(b)),
  )

  /** Number of ready messages of all keys, including busy keys. */
  get length(): number {
    return this.#length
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
    this.#unordered ??= this.#sorted('unorderedSlot', this.#keys.values(), hasUnordered, isBefore)
    return this.#unordered.first
  }

  /** The first moved-back message for an SQS receive that ignores the order of keys. */
  get firstMovedBack(): MessageRange | undefined {
    return this.#movedBack.first
  }

  /**
   * Updates the index of moved-back messages. Call it with `change` 1 when such messages have become ready, and with -1
   * when they have stopped being ready.
   */
  indexMovedBack(range: MessageRange, change: 1 | -1): void {
    const rank = movedBackRank(range.metadata!)
    if (change > 0) this.#movedBack.push(rank, range)
    else for (let i = 0; i < range.count; i++) this.#movedBack.find(partOf(range, i, 1), rank)!.remove()
  }

  /**
   * The next key whose requeued message an SQS receive with `retriesKeys` may get, although later messages of that key
   * are in flight.
   */
  get nextRetry(): KeyQueue | undefined {
    return this.#retries.first
  }

  /** The number of keys that have ready messages, are busy, or have a rate limiter. */
  get size(): number {
    return this.#keys.size
  }

  /** The key whose first message has waited for longest. */
  get oldest(): KeyQueue | undefined {
    this.#byAge ??= this.#sortedByAge('ageSlot', ({ length }) => length > 0)
    return this.#byAge.first
  }

  /** Among the keys that are not busy, the one whose first message has waited for longest. */
  get oldestIdle(): KeyQueue | undefined {
    this.#idleByAge ??= this.#sortedByAge('idleSlot', isIdle)
    return this.#idleByAge.first
  }

  #sortedByAge(field: 'ageSlot' | 'idleSlot', isIn: (keyQueue: KeyQueue) => boolean): Heap<KeyQueue> {
    const fronts = Array.from(this.#keys.values(), ({ front }) => front)
    return this.#sorted(field, fronts, isIn, (a, b) => byOrder(a.head, b.head) < 0)
  }

  #sorted(
    field: 'ageSlot' | 'idleSlot' | 'unorderedSlot',
    keyQueues: Iterable<KeyQueue>,
    isIn: (keyQueue: KeyQueue) => boolean,
    isFirst: (a: KeyQueue, b: KeyQueue) => boolean,
  ): Heap<KeyQueue> {
    const positions = {
      of: (keyQueue: KeyQueue) => keyQueue[field],
      set(keyQueue: KeyQueue, slot: number) {
        keyQueue[field] = slot
      },
    }
    const heap = new Heap(positions, isFirst)
    for (const keyQueue of keyQueues) if (isIn(keyQueue)) heap.put(keyQueue)
    return heap
  }

  /** Machine time at which messages expire next, or infinity if none does. */
  get expiresMs(): number {
    const row = this.#expiringRows.first
    const headMs = expiresMs(this.#expiringHeads.first?.head.metadata)
    return row === undefined ? headMs : Math.min(headMs, expiresMs(this.#pool.rangeAt(row).metadata))
  }

  /** Machine time at which the rate limiter of a key must be checked next. Infinity if there is none. */
  get checkMs(): number {
    return this.#checks.first?.limiter?.checkMs ?? Number.POSITIVE_INFINITY
  }

  /** The key queues, in the order in which their keys were first used. */
  get keys(): Iterable<KeyQueue> {
    return this.#keys.values()
  }

  /**
   * Adds messages behind those of the same key. If the key had neither ready nor busy messages, `turn` becomes its
   * position in the round robin.
   */
  append(range: MessageRange, turn: number): void {
    const { key } = range.metadata!
    const known = this.#keys.get(key!)
    if (known !== undefined && known.front.length === 0 && known.busy === 0) known.turn = turn
    this.#append(known ?? this.addKey(key!, turn), range)
  }

  /**
   * Adds a message in front of all others with its key. Its order key must precede theirs. If the key had neither ready
   * nor busy messages, `turn` becomes its position in the round robin.
   */
  prepend(range: MessageRange, turn: number): void {
    if ((this.#keys.get(range.metadata!.key!)?.length ?? 0) > 0) this.requeue(range)
    else this.append(range, turn)
  }

  /** Adds messages from a checkpoint, in their order. */
  restore(range: MessageRange): void {
    this.#append(this.#listOf(range), range)
  }

  /** Returns a delivered message to its original position. */
  requeue(range: MessageRange): void {
    const keyQueue = this.#listOf(range)
    if (keyQueue.length === 0) return this.#append(keyQueue, range)
    const { head } = keyQueue
    if (!isBehind(range, head)) {
      this.#insert(keyQueue, head, 0)
      this.#begin(keyQueue, range)
    } else if (keyQueue !== keyQueue.owner) {
      // The moved-back list may be very long, so search it by sampling and not from its start.
      const after = this.#rowAt(keyQueue, range)
      this.#insert(keyQueue, range, after === 0 ? keyQueue.lastRow : this.#pool.previous(after))
    } else {
      let before = 0
      for (
        let row = keyQueue.firstRow;
        row !== 0 && isBehind(range, this.#pool.rangeAt(row));
        row = this.#pool.next(row)
      ) {
        before = row
      }
      this.#insert(keyQueue, range, before)
    }
    this.#count(keyQueue, range.count)
  }

  /**
   * Returns the key's list with the oldest ready message, even if the key is busy. Returns undefined if the key has no
   * ready message or its rate limit is reached.
   */
  readyKeyQueue(key: string): KeyQueue | undefined {
    const keyQueue = this.#keys.get(key)?.front
    return keyQueue !== undefined && keyQueue.length > 0 && keyQueue.owner.limiter?.isThrottled !== true
      ? keyQueue
      : undefined
  }

  /**
   * Whether an SQS receive with `batchesKeys` holds a message of the key that lies between `range` and the key's first
   * ready message.
   */
  hasBatchedAfter({ owner: { batched }, head }: KeyQueue, range: MessageRange): boolean {
    return batched !== undefined && countBefore(batched, head) > countBefore(batched, range)
  }

  /**
   * Records that an SQS receive that takes several messages of a key at once (`batchesKeys`) holds the message, or no
   * longer does.
   */
  setBatched(range: MessageRange, isBatched: boolean): void {
    const keyQueue = this.#keys.get(range.metadata!.key!)
    if (keyQueue === undefined) return
    keyQueue.batched ??= []
    const slot = countBefore(keyQueue.batched, range)
    if (isBatched) keyQueue.batched.splice(slot, 0, range)
    else keyQueue.batched.splice(slot, 1)
    this.#changed(keyQueue)
  }

  hasReadyBefore(range: MessageRange): boolean {
    const keyQueue = this.#known(range.metadata).front
    return keyQueue.length > 0 && byOrder(keyQueue.head, range) < 0
  }

  /** Takes the first message of the key queue for delivery. The key becomes busy, and its next turn is `turn`. */
  take(keyQueue: KeyQueue, turn: number, nowMs: number): MessageRange {
    const { head } = keyQueue
    this.#countTaken(keyQueue.owner, turn, nowMs)
    this.#removeHead(keyQueue, 1)
    return head.count === 1 ? head : partOf(head, 0, 1)
  }

  /**
   * Takes the first moved-back message for delivery. Its key becomes busy, and `turn` becomes the key's next position
   * in the round robin.
   */
  takeMovedBack(turn: number, nowMs: number): MessageRange {
    const range = this.firstMovedBack!
    const keyQueue = this.#known(range.metadata)
    this.#countTaken(keyQueue, turn, nowMs)
    this.#findIn(keyQueue.movedBack, range)!.remove()
    return range
  }

  #countTaken(keyQueue: KeyQueue, turn: number, nowMs: number): void {
    const { rate } = this.#rule
    this.#turns.remove(keyQueue)
    keyQueue.turn = turn
    keyQueue.busy++
    if (rate !== undefined) {
      keyQueue.limiter ??= new RateLimiter()
      keyQueue.limiter.use(1, rate, nowMs)
      this.#checks.put(keyQueue)
    }
  }

  /** Removes and returns the key's first ready messages, a range of at most `most`, without making the key busy. */
  drop(keyQueue: KeyQueue, most: number): MessageRange {
    const { head } = keyQueue
    const count = Math.min(head.count, most)
    this.#removeHead(keyQueue, count)
    return partOf(head, 0, count)
  }

  /** Removes and returns a range of at most `most` messages whose TTL ends next. Some message must have a TTL. */
  takeExpiring(most: number): MessageRange {
    const keyQueue = this.#expiringHeads.first
    const row = this.#expiringRows.first
    const range = row === undefined ? undefined : this.#pool.rangeAt(row)
    if (keyQueue !== undefined && (range === undefined || expiresBefore(keyQueue.head, range)))
      return this.drop(keyQueue, most)
    const count = Math.min(range!.count, most)
    this.#removeRow(this.#listOf(range!), row!, range!, count)
    return partOf(range!, 0, count)
  }

  /** Finds a ready message of the key. */
  find(key: string, wanted: MessageRange): Found | undefined {
    const keyQueue = this.#keys.get(key)
    return this.#findIn(keyQueue, wanted) ?? this.#findIn(keyQueue?.movedBack, wanted)
  }

  #findIn(keyQueue: KeyQueue | undefined, wanted: MessageRange): Found | undefined {
    if (keyQueue === undefined || keyQueue.length === 0) return undefined
    const row = isBehind(wanted, keyQueue.head) ? this.#rowAt(keyQueue, wanted) : 0
    const whole = row === 0 ? keyQueue.head : this.#pool.rangeAt(row)
    const range = messageIn(whole, wanted)
    return range && { range, remove: () => this.#removeInside(keyQueue, row, whole, range) }
  }

  /**
   * Returns the pool row of this key that holds `wanted`, or else the key's first row after it, or 0 if there is none.
   * A key may have millions of rows and has no index. So the search samples the pool, begins at the nearest sampled row
   * of this key, and then passes about `SAMPLED_ROWS` rows. Replicas may sample different rows, but get the same
   * result.
   */
  #rowAt(keyQueue: KeyQueue, wanted: MessageRange): number {
    const pool = this.#pool
    let row = keyQueue.firstRow
    for (let first = 1; keyQueue.length > SAMPLED_ROWS && first + SAMPLED_ROWS <= pool.end; first += SAMPLED_ROWS) {
      // Sample a different row of each block of `SAMPLED_ROWS` rows. Always sampling the same row could miss a key
      // whose rows alternate regularly with those of other keys.
      const sample = first + ((Math.imul(first, 0x9e3779b1) >>> 16) % SAMPLED_ROWS)
      const range = pool.rangeAt(sample)
      const isInList =
        range.metadata?.key === keyQueue.key && range.metadata.movedBackAt > 0 === (keyQueue !== keyQueue.owner)
      if (isInList && isBehind(wanted, range) && isBehind(range, pool.rangeAt(row))) row = sample
    }
    while (row !== 0 && isBehind(wanted, pool.rangeAt(row))) row = pool.next(row)
    return row
  }

  /**
   * Removes `message` from the range `whole`, which is in the pool row `row`, or is the key's first range if `row` is
   * 0.
   */
  #removeInside(keyQueue: KeyQueue, row: number, whole: MessageRange, message: MessageRange): void {
    const rest = rangesAround(whole, message)
    // To cut one message out of a range, insert the parts around it behind the range, and then remove the whole range.
    for (const part of rest.toReversed()) this.#insert(keyQueue, part, row)
    this.#count(keyQueue, whole.count - 1)
    if (row === 0) this.#removeHead(keyQueue, whole.count)
    else this.#removeRow(keyQueue, row, whole, whole.count)
  }

  /**
   * Marks the key of these messages as busy, so that its ready messages wait. The messages themselves are outside the
   * key's list, for example in flight.
   */
  hold({ metadata, count }: MessageRange): void {
    const keyQueue = this.#known(metadata)
    keyQueue.busy += count
    this.#changed(keyQueue)
  }

  /**
   * Records that `count` messages no longer block their key, so that its next message may be delivered. If `isFirst`,
   * the key goes to the front of the round robin.
   */
  release(metadata: MessageMetadata, count: number, isFirst = false): void {
    const keyQueue = this.#known(metadata)
    keyQueue.busy -= count
    if (isFirst) {
      this.#turns.remove(keyQueue)
      keyQueue.turn = 0
    }
    this.#changed(keyQueue)
  }

  /** Updates at most `most` rate limiters of keys that are due for a check. Returns how many it has updated. */
  check(nowMs: number, most: number): number {
    let checked = 0
    for (; checked < most && this.checkMs <= nowMs; checked++) this.#check(this.#checks.first!, nowMs)
    return checked
  }

  /**
   * Sets the queue's `perKey` limits (concurrency and rate) for all keys. Without `nowMs`, the rate limiters are not
   * updated.
   */
  setRule(rule: PerKeyRule, nowMs?: number): void {
    this.#rule = rule
    for (const keyQueue of this.#keys.values()) {
      if (keyQueue.limiter !== undefined && nowMs !== undefined) this.#check(keyQueue, nowMs)
      else if (keyQueue.busy > 0 || keyQueue.length === 0 || nowMs === undefined) this.#changed(keyQueue)
    }
  }

  /**
   * For a purge: returns a replacement without ready messages, which keeps only the keys that are busy or have a rate
   * limiter. This object must not be used afterwards.
   */
  cleared(): KeyedMessages {
    const cleared = new KeyedMessages()
    cleared.#rule = this.#rule
    for (const { key, turn, limiter, busy, batched } of this.#keys.values()) {
      if (busy > 0 || limiter !== undefined) Object.assign(cleared.addKey(key, turn, limiter), { busy, batched })
    }
    return cleared
  }

  /** Returns the `most` oldest ready messages, possibly with further ones, without removing them. */
  longestWaiting(most: number): MessageRange[] {
    // The `most` oldest messages all belong to the `most` keys with the oldest first messages.
    const keyQueues = firstSorted(
      this.#lists(),
      most,
      (a, b) => byOrder(a.head, b.head),
      ({ length }) => length > 0,
    )
    const ranges: MessageRange[] = []
    for (const { head, firstRow } of keyQueues) {
      ranges.push(head)
      let left = most - head.count
      for (let row = firstRow; row !== 0 && left > 0; row = this.#pool.next(row)) {
        const range = this.#pool.rangeAt(row)
        ranges.push(range)
        left -= range.count
      }
    }
    return ranges
  }

  capture(): CapturedKeyed {
    const steps = this.captureInSteps()
    for (;;) {
      const step = steps.next()
      if (step.done) return step.value
    }
  }

  /**
   * Takes a snapshot of the ready messages of all keys, and yields after each key so that the caller can pause. The
   * messages must not change until it has finished.
   */
  *captureInSteps(): Generator<undefined, CapturedKeyed> {
    const heads: MessageRange[] = []
    const firstRows: number[] = []
    for (const { length, head, firstRow } of this.#lists()) {
      yield
      if (length === 0) continue
      heads.push(head)
      firstRows.push(firstRow)
    }
    return new CapturedKeyed(this.#pool.capture(), heads, firstRows, this.#length)
  }

  /** Adds a key without messages. */
  addKey(key: string, turn: number, limiter?: RateLimiter): KeyQueue {
    const keyQueue = new KeyQueue(key, turn)
    keyQueue.limiter = limiter
    this.#keys.set(key, keyQueue)
    if (limiter !== undefined) this.#checks.put(keyQueue)
    return keyQueue
  }

  /** Iterates over the main list and the moved-back list of each key. */
  *#lists(): Iterable<KeyQueue> {
    for (const keyQueue of this.#keys.values()) {
      yield keyQueue
      if (keyQueue.movedBack !== undefined) yield keyQueue.movedBack
    }
  }

  /**
   * Returns the main list or the moved-back list of the range's key. A moved-back list is created if it is missing, and
   * the caller must then add the range to it.
   */
  #listOf({ metadata }: MessageRange): KeyQueue {
    const keyQueue = this.#known(metadata)
    if (metadata!.movedBackAt === 0) return keyQueue
    keyQueue.movedBack ??= new KeyQueue(keyQueue.key, keyQueue.turn, keyQueue)
    return keyQueue.movedBack
  }

  #known(metadata: MessageMetadata | undefined): KeyQueue {
    const keyQueue = this.#keys.get(metadata!.key!)
    if (keyQueue === undefined) throw new InvariantError(`the key '${metadata!.key}' is not in use`)
    return keyQueue
  }

  #check(keyQueue: KeyQueue, nowMs: number): void {
    const { rate } = this.#rule
    if (rate !== undefined) keyQueue.limiter!.check(rate, nowMs)
    if (rate === undefined || keyQueue.limiter!.bursts.length === 0) {
      this.#checks.remove(keyQueue)
      keyQueue.limiter = undefined
    } else this.#checks.put(keyQueue)
    this.#changed(keyQueue)
  }

  #append(keyQueue: KeyQueue, range: MessageRange): void {
    if (keyQueue.length === 0) this.#begin(keyQueue, range)
    else this.#insert(keyQueue, range, keyQueue.lastRow)
    this.#count(keyQueue, range.count)
  }

  /**
   * Makes `head` the key's first range of messages, and updates the key's priority and its place in the expiry heap.
   */
  #begin(keyQueue: KeyQueue, head: MessageRange): void {
    // Remove the key from the round robin first, because its place there depends on its first message.
    this.#turns.remove(keyQueue)
    keyQueue.head = head
    keyQueue.priority = head.metadata!.priority
    if (expiresMs(head.metadata) !== Number.POSITIVE_INFINITY) this.#expiringHeads.put(keyQueue)
    else if (keyQueue.expirySlot >= 0) this.#expiringHeads.remove(keyQueue)
  }

  /**
   * Inserts messages into the key's list, behind the pool row `before`, or directly behind the key's first range if
   * `before` is 0. Does not update the message counts.
   */
  #insert(keyQueue: KeyQueue, range: MessageRange, before: number): void {
    const after = before === 0 ? keyQueue.firstRow : this.#pool.next(before)
    // To save memory, reuse the metadata object of the key's first range if it is equal, as it mostly is.
    const { metadata } = keyQueue.head
    const isCopy = metadata !== range.metadata && isSameMetadata(metadata, range.metadata)
    const row = this.#pool.add(isCopy ? withMetadata(range, metadata) : range)
    this.#pool.link(before, row)
    this.#pool.link(row, after)
    if (before === 0) keyQueue.firstRow = row
    if (after === 0) keyQueue.lastRow = row
    if (expiresMs(range.metadata) !== Number.POSITIVE_INFINITY) this.#expiringRows.put(row)
  }

  /** Removes the first `count` messages of the key queue. They must all be in its first range. */
  #removeHead(keyQueue: KeyQueue, count: number): void {
    const { head, firstRow } = keyQueue
    if (count < head.count) this.#begin(keyQueue, afterFirst(head, count))
    else if (firstRow !== 0) {
      this.#begin(keyQueue, this.#pool.rangeAt(firstRow))
      this.#freeRow(keyQueue, firstRow)
    } else if (keyQueue.expirySlot >= 0) this.#expiringHeads.remove(keyQueue)
    this.#count(keyQueue, -count)
  }

  /** Removes the first `count` messages of `range`, which is in this pool row, and frees the row if none is left. */
  #removeRow(keyQueue: KeyQueue, row: number, range: MessageRange, count: number): void {
    if (count < range.count) this.#pool.write(row, afterFirst(range, count))
    else this.#freeRow(keyQueue, row)
    this.#count(keyQueue, -count)
  }

  #freeRow(keyQueue: KeyQueue, row: number): void {
    const before = this.#pool.previous(row)
    const after = this.#pool.next(row)
    this.#expiringRows.remove(row)
    this.#pool.link(before, after)
    if (before === 0) keyQueue.firstRow = after
    if (after === 0) keyQueue.lastRow = before
    this.#pool.free(row)
  }

  /** Changes the key's message count by `more`, which may be negative. */
  #count(keyQueue: KeyQueue, more: number): void {
    keyQueue.length += more
    this.#length += more
    this.#changed(keyQueue.owner)
  }

  /** Updates the key's membership in the round robin and the heaps. Deletes the key if it is unused. */
  #changed(keyQueue: KeyQueue): void {
    const { concurrency = 1 } = this.#rule
    if (keyQueue.movedBack !== undefined) this.#leaveHeaps(keyQueue, keyQueue.movedBack)
    const { front } = keyQueue
    if (front.length > 0) this.#byAge?.put(front)
    else this.#byAge?.remove(front)
    if (isIdle(front)) this.#idleByAge?.put(front)
    else this.#idleByAge?.remove(front)
    const isReady = front.length > 0 && keyQueue.limiter?.isThrottled !== true
    const isFree = keyQueue.busy < concurrency && isReady
    if (isReady && !isFree && hasRetry(front)) this.#retries.put(front)
    else if (front.retrySlot >= 0) this.#retries.remove(front)
    if (isFree) this.#turns.put(front)
    else this.#turns.remove(front)
    if (this.#unordered !== undefined) {
      if (hasUnordered(keyQueue)) this.#unordered.put(keyQueue)
      else this.#unordered.remove(keyQueue)
    }
    if (front.length === 0 && keyQueue.busy === 0 && keyQueue.limiter === undefined) this.#keys.delete(keyQueue.key)
  }

  /**
   * Removes a key's main list and its moved-back list from the round robin and the heaps. Only the list with the older
   * first message belongs there, and that may have changed. Drops the moved-back list if it is empty.
   */
  #leaveHeaps(keyQueue: KeyQueue, movedBack: KeyQueue): void {
    for (const list of [keyQueue, movedBack]) {
      for (const heap of [this.#turns, this.#retries, this.#byAge, this.#idleByAge]) heap?.remove(list)
    }
    movedBack.turn = keyQueue.turn
    if (movedBack.length === 0) keyQueue.movedBack = undefined
  }
}

/**
 * Whether messages with this metadata belong in a key queue. Most dead letters do not, even if they have a key, since
 * they are delivered by age alone.
 */
export function hasKey(metadata: MessageMetadata | undefined): boolean {
  if (metadata === undefined || metadata.key === undefined) return false
  return !metadata.isDead || metadata.source?.keepsKey === true
}
