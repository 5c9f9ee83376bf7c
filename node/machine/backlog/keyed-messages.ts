/**
 * The messages of a queue that have a key. Each key has its own list. A busy key delivers nothing, so its messages stay
 * in order, and dispatch never has to scan past them.
 *
 * Most keys have one run of messages at a time, so the first run is stored in the `KeyQueue`. The other runs share a
 * pool. Heaps order the rate-limited keys by their next check, and the messages with a TTL by their expiry.
 *
 * The round robin and the heaps by age hold the `front` list of each key. Takes that ignore the order of keys have their
 * own round robin, and an index of the messages that were moved back.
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
import { afterFirst, byOrder, isBehind, type MessageRun, partOf, withMetadata } from './order-key.ts'
import { type Found, messageIn, runsAround } from './single-message.ts'
import { SortedMessages } from './sorted-messages.ts'

/** `find` samples one of this many rows of the pool. */
const SAMPLED_ROWS = 1024

/** A copy of the messages with keys, key by key. It can be read once. */
export class CapturedKeyed {
  readonly #pool: PoolView
  /** The first run of each key, and the row of the next one. */
  readonly #heads: readonly MessageRun[]
  readonly #firstRows: readonly number[]
  #key = 0
  /** 0: the next run is the first one of a key. */
  #row = 0
  left: number

  constructor(pool: PoolView, heads: readonly MessageRun[], firstRows: readonly number[], messages: number) {
    this.#pool = pool
    this.#heads = heads
    this.#firstRows = firstRows
    this.left = messages
  }

  /** Returns the next run. There must be one. */
  next(): MessageRun {
    const row = this.#row
    const run = row === 0 ? this.#heads[this.#key]! : this.#pool.runAt(row)
    this.#row = row === 0 ? this.#firstRows[this.#key]! : this.#pool.next(row)
    if (this.#row === 0) this.#key++
    this.left -= run.count
    return run
  }

  /** Visits the runs that pass the test, in the order of their storage. Yields after each `slice` rows. */
  *visitAll(test: RowTest, visit: (run: MessageRun) => void, slice: number): Generator<undefined> {
    const [heads, pool] = [this.#heads, this.#pool]
    for (let first = 0; first < Math.max(heads.length, pool.end); first += slice) {
      for (let i = first; i < Math.min(first + slice, heads.length); i++) {
        const head = heads[i]!
        if (test(head.index, head.orderIndex, head.metadata!.priority)) visit(head)
      }
      for (let row = Math.max(first, 1); row < Math.min(first + slice, pool.end); row++) {
        if (pool.passes(row, test)) visit(pool.runAt(row))
      }
      yield
    }
  }
}

/** Whether one run expires before another one. */
function expiresBefore(a: MessageRun, b: MessageRun): boolean {
  return (expiresMs(a.metadata) - expiresMs(b.metadata) || byOrder(a, b)) < 0
}

/** Whether the key has messages, and all of them are ready. */
function isIdle({ length, owner }: KeyQueue): boolean {
  return length > 0 && owner.busy === 0
}

/** Whether a take that ignores the order of keys may get the first message of the key that was not moved back. */
function hasUnordered({ length, busy }: KeyQueue): boolean {
  return length > 0 && busy < UNORDERED_CONCURRENCY
}

/** Sorts messages that were moved back by priority, and then by the time of the move. Log indexes are below 2^44. */
function movedBackRank({ priority, movedBackAt }: MessageMetadata): number {
  return movedBackAt - priority * 2 ** 44
}

/** Whether the first ready message of a busy key was requeued from a batch, of which only later ones are in flight. */
function hasRetry({ owner: { batched, busy }, head }: KeyQueue): boolean {
  return batched?.length === busy && byOrder(head, batched[0]!) < 0
}

/** The number of messages in the sorted list that come before this one. */
function countBefore(runs: readonly MessageRun[], run: MessageRun): number {
  return partitionPoint(runs.length, (i) => byOrder(runs[i]!, run) < 0)
}

export class KeyedMessages {
  /** In the order in which the keys were first used. */
  readonly #keys = new Map<string, KeyQueue>()
  readonly #pool = new MessagePool()
  #rule: PerKeyRule = {}
  #length = 0
  readonly #turns = new KeyRoundRobin()
  /** The keys for which `hasUnordered` holds, in round-robin order. Created when a take first needs it. */
  #unordered: Heap<KeyQueue> | undefined
  /** An index of the messages that were moved back, with `movedBackRank` as their due time. */
  readonly #movedBack = new SortedMessages()
  /** The busy keys for which `hasRetry` holds, in round-robin order. */
  readonly #retries = new Heap<KeyQueue>(
    {
      of: ({ retrySlot }) => retrySlot,
      set(group, slot) {
        group.retrySlot = slot
      },
    },
    isBefore,
  )
  readonly #checks = new Heap<KeyQueue>(
    {
      of: ({ checkSlot }) => checkSlot,
      set(group, slot) {
        group.checkSlot = slot
      },
    },
    (a, b) => a.limiter!.checkMs < b.limiter!.checkMs || (a.limiter!.checkMs === b.limiter!.checkMs && a.key < b.key),
  )
  /** The keys by the age of their first messages. Created on the first lookup of the oldest message. */
  #byAge: Heap<KeyQueue> | undefined
  /** The same for keys that are not busy. Created when a move first needs it. */
  #idleByAge: Heap<KeyQueue> | undefined
  /** Keys whose first messages expire. */
  readonly #expiringHeads = new Heap<KeyQueue>(
    {
      of: ({ expirySlot }) => expirySlot,
      set(group, slot) {
        group.expirySlot = slot
      },
    },
    (a, b) => expiresBefore(a.head, b.head),
  )
  readonly #expirySlots: number[] = []
  /** Rows of messages that expire. */
  readonly #expiringRows = new Heap<number>(
    {
      of: (row) => this.#expirySlots[row] ?? -1,
      set: (row, slot) => {
        this.#expirySlots[row] = slot
      },
    },
    (a, b) => expiresBefore(this.#pool.runAt(a), this.#pool.runAt(b)),
  )

  /** Messages of all keys, busy ones too. */
  get length(): number {
    return this.#length
  }

  /** The key that is served next. Undefined if no key has a deliverable message. */
  get next(): KeyQueue | undefined {
    return this.#turns.first
  }

  /** The same for a take that ignores the order of keys, among the messages that were not moved back. */
  get nextUnordered(): KeyQueue | undefined {
    this.#unordered ??= this.#sorted('unorderedSlot', this.#keys.values(), hasUnordered, isBefore)
    return this.#unordered.first
  }

  /** Of the messages that were moved back, the one that such a take gets first. */
  get firstMovedBack(): MessageRun | undefined {
    return this.#movedBack.first
  }

  /** Call it after messages that were moved back have become ready, or have stopped being ready. */
  indexMovedBack(run: MessageRun, change: 1 | -1): void {
    const rank = movedBackRank(run.metadata!)
    if (change > 0) this.#movedBack.push(rank, run)
    else for (let i = 0; i < run.count; i++) this.#movedBack.find(partOf(run, i, 1), rank)!.remove()
  }

  /** The busy key that a take with `retriesKeys` may be served from next. */
  get nextRetry(): KeyQueue | undefined {
    return this.#retries.first
  }

  /** Number of keys in use. */
  get size(): number {
    return this.#keys.size
  }

  /** The key whose first message has waited for longest. */
  get oldest(): KeyQueue | undefined {
    this.#byAge ??= this.#sortedByAge('ageSlot', ({ length }) => length > 0)
    return this.#byAge.first
  }

  /** The same among the keys that are not busy. */
  get oldestIdle(): KeyQueue | undefined {
    this.#idleByAge ??= this.#sortedByAge('idleSlot', isIdle)
    return this.#idleByAge.first
  }

  #sortedByAge(field: 'ageSlot' | 'idleSlot', isIn: (group: KeyQueue) => boolean): Heap<KeyQueue> {
    const fronts = Array.from(this.#keys.values(), ({ front }) => front)
    return this.#sorted(field, fronts, isIn, (a, b) => byOrder(a.head, b.head) < 0)
  }

  #sorted(
    field: 'ageSlot' | 'idleSlot' | 'unorderedSlot',
    groups: Iterable<KeyQueue>,
    isIn: (group: KeyQueue) => boolean,
    isFirst: (a: KeyQueue, b: KeyQueue) => boolean,
  ): Heap<KeyQueue> {
    const positions = {
      of: (group: KeyQueue) => group[field],
      set(group: KeyQueue, slot: number) {
        group[field] = slot
      },
    }
    const heap = new Heap(positions, isFirst)
    for (const group of groups) if (isIn(group)) heap.put(group)
    return heap
  }

  /** Machine time at which messages expire next, or infinity if none does. */
  get expiresMs(): number {
    const row = this.#expiringRows.first
    const headMs = expiresMs(this.#expiringHeads.first?.head.metadata)
    return row === undefined ? headMs : Math.min(headMs, expiresMs(this.#pool.runAt(row).metadata))
  }

  /** Machine time at which the rate limiter of a key must be checked next. Infinity if there is none. */
  get checkMs(): number {
    return this.#checks.first?.limiter?.checkMs ?? Number.POSITIVE_INFINITY
  }

  /** In the order in which the keys were first used. */
  get keys(): Iterable<KeyQueue> {
    return this.#keys.values()
  }

  /** Adds messages behind those of the same key. A key that was not in use gets this turn. */
  append(run: MessageRun, turn: number): void {
    const { key } = run.metadata!
    const known = this.#keys.get(key!)
    if (known !== undefined && known.front.length === 0 && known.busy === 0) known.turn = turn
    this.#append(known ?? this.addKey(key!, turn), run)
  }

  /** Like `append`, for a message whose order key precedes all others. */
  prepend(run: MessageRun, turn: number): void {
    if ((this.#keys.get(run.metadata!.key!)?.length ?? 0) > 0) this.requeue(run)
    else this.append(run, turn)
  }

  /** Adds messages from a checkpoint, in their order. */
  restore(run: MessageRun): void {
    this.#append(this.#listOf(run), run)
  }

  /** Returns a delivered message to its original position. */
  requeue(run: MessageRun): void {
    const group = this.#listOf(run)
    if (group.length === 0) return this.#append(group, run)
    const { head } = group
    if (!isBehind(run, head)) {
      this.#insert(group, head, 0)
      this.#begin(group, run)
    } else if (group !== group.owner) {
      // Any number of messages may have been moved back.
      const after = this.#rowAt(group, run)
      this.#insert(group, run, after === 0 ? group.lastRow : this.#pool.previous(after))
    } else {
      let before = 0
      for (let row = group.firstRow; row !== 0 && isBehind(run, this.#pool.runAt(row)); row = this.#pool.next(row)) {
        before = row
      }
      this.#insert(group, run, before)
    }
    this.#count(group, run.count)
  }

  /** The key, if it has a ready message that its rate limit allows. It may be busy. */
  readyGroup(key: string): KeyQueue | undefined {
    const group = this.#keys.get(key)?.front
    return group !== undefined && group.length > 0 && group.owner.limiter?.isThrottled !== true ? group : undefined
  }

  /** Whether a batch holds a message between this one and the first ready one of the key. */
  hasBatchedAfter({ owner: { batched }, head }: KeyQueue, run: MessageRun): boolean {
    return batched !== undefined && countBefore(batched, head) > countBefore(batched, run)
  }

  /** Records that a take with `batchesKeys` holds the message, or no longer does. */
  setBatched(run: MessageRun, isBatched: boolean): void {
    const group = this.#keys.get(run.metadata!.key!)
    if (group === undefined) return
    group.batched ??= []
    const slot = countBefore(group.batched, run)
    if (isBatched) group.batched.splice(slot, 0, run)
    else group.batched.splice(slot, 1)
    this.#changed(group)
  }

  hasReadyBefore(run: MessageRun): boolean {
    const group = this.#known(run.metadata).front
    return group.length > 0 && byOrder(group.head, run) < 0
  }

  /** Takes the first message of the key, which is busy from then on and has its next turn at `turn`. */
  take(group: KeyQueue, turn: number, nowMs: number): MessageRun {
    const { head } = group
    this.#countTaken(group.owner, turn, nowMs)
    this.#removeHead(group, 1)
    return head.count === 1 ? head : partOf(head, 0, 1)
  }

  /** The same for `firstMovedBack`. */
  takeMovedBack(turn: number, nowMs: number): MessageRun {
    const run = this.firstMovedBack!
    const group = this.#known(run.metadata)
    this.#countTaken(group, turn, nowMs)
    this.#findIn(group.movedBack, run)!.remove()
    return run
  }

  #countTaken(group: KeyQueue, turn: number, nowMs: number): void {
    const { rate } = this.#rule
    this.#turns.remove(group)
    group.turn = turn
    group.busy++
    if (rate !== undefined) {
      group.limiter ??= new RateLimiter()
      group.limiter.use(1, rate, nowMs)
      this.#checks.put(group)
    }
  }

  /** Removes the first message of the key, and those that follow it directly, at most `most`. */
  drop(group: KeyQueue, most: number): MessageRun {
    const { head } = group
    const count = Math.min(head.count, most)
    this.#removeHead(group, count)
    return partOf(head, 0, count)
  }

  /** Takes messages that expire next, at most `most`. There must be some. */
  takeExpiring(most: number): MessageRun {
    const group = this.#expiringHeads.first
    const row = this.#expiringRows.first
    const run = row === undefined ? undefined : this.#pool.runAt(row)
    if (group !== undefined && (run === undefined || expiresBefore(group.head, run))) return this.drop(group, most)
    const count = Math.min(run!.count, most)
    this.#removeRow(this.#listOf(run!), row!, run!, count)
    return partOf(run!, 0, count)
  }

  /** Finds a ready message of the key. */
  find(key: string, wanted: MessageRun): Found | undefined {
    const group = this.#keys.get(key)
    return this.#findIn(group, wanted) ?? this.#findIn(group?.movedBack, wanted)
  }

  #findIn(group: KeyQueue | undefined, wanted: MessageRun): Found | undefined {
    if (group === undefined || group.length === 0) return undefined
    const row = isBehind(wanted, group.head) ? this.#rowAt(group, wanted) : 0
    const whole = row === 0 ? group.head : this.#pool.runAt(row)
    const run = messageIn(whole, wanted)
    return run && { run, remove: () => this.#removeInside(group, row, whole, run) }
  }

  /**
   * Returns the first row of the key that the message is not behind, or 0. A key may have millions of rows and has no
   * index. So the walk begins at the nearest of its rows in a sample of the pool, and passes about `SAMPLED_ROWS` rows.
   * Replicas sample different rows, and get the same result.
   */
  #rowAt(group: KeyQueue, wanted: MessageRun): number {
    const pool = this.#pool
    let row = group.firstRow
    for (let first = 1; group.length > SAMPLED_ROWS && first + SAMPLED_ROWS <= pool.end; first += SAMPLED_ROWS) {
      // The offset varies, so that keys which take turns are all sampled.
      const sample = first + ((Math.imul(first, 0x9e3779b1) >>> 16) % SAMPLED_ROWS)
      const run = pool.runAt(sample)
      const isInList = run.metadata?.key === group.key && run.metadata.movedBackAt > 0 === (group !== group.owner)
      if (isInList && isBehind(wanted, run) && isBehind(run, pool.runAt(row))) row = sample
    }
    while (row !== 0 && isBehind(wanted, pool.runAt(row))) row = pool.next(row)
    return row
  }

  /** Removes a message of the run `whole`, which is in the row, or is the first run if `row` is 0. */
  #removeInside(group: KeyQueue, row: number, whole: MessageRun, message: MessageRun): void {
    const rest = runsAround(whole, message)
    // The parts go behind the run, which is then removed as a whole.
    for (const part of rest.toReversed()) this.#insert(group, part, row)
    this.#count(group, whole.count - 1)
    if (row === 0) this.#removeHead(group, whole.count)
    else this.#removeRow(group, row, whole, whole.count)
  }

  /** Counts messages that are outside the key's list, such as those in flight, as keeping the key busy. */
  hold({ metadata, count }: MessageRun): void {
    const group = this.#known(metadata)
    group.busy += count
    this.#changed(group)
  }

  /** Stops counting messages as keeping their key busy. If `isFirst`, the key is served next. */
  release(metadata: MessageMetadata, count: number, isFirst = false): void {
    const group = this.#known(metadata)
    group.busy -= count
    if (isFirst) {
      this.#turns.remove(group)
      group.turn = 0
    }
    this.#changed(group)
  }

  /** Updates the rate limiters of the keys that are due, at most `most`. Returns their number. */
  check(nowMs: number, most: number): number {
    let checked = 0
    for (; checked < most && this.checkMs <= nowMs; checked++) this.#check(this.#checks.first!, nowMs)
    return checked
  }

  /** Sets the rule for all keys. Without `nowMs`, the rate limiters are not updated. */
  setRule(rule: PerKeyRule, nowMs?: number): void {
    this.#rule = rule
    for (const group of this.#keys.values()) {
      if (group.limiter !== undefined && nowMs !== undefined) this.#check(group, nowMs)
      else if (group.busy > 0 || group.length === 0 || nowMs === undefined) this.#changed(group)
    }
  }

  /** Returns a copy with the busy and rate-limited keys, and no messages. This object must not be used afterwards. */
  cleared(): KeyedMessages {
    const cleared = new KeyedMessages()
    cleared.#rule = this.#rule
    for (const { key, turn, limiter, busy, batched } of this.#keys.values()) {
      if (busy > 0 || limiter !== undefined) Object.assign(cleared.addKey(key, turn, limiter), { busy, batched })
    }
    return cleared
  }

  /** Returns messages without taking them. The result includes the `most` oldest ones. */
  longestWaiting(most: number): MessageRun[] {
    // Each of these messages belongs to one of the keys whose first messages have waited for longest.
    const groups = firstSorted(
      this.#lists(),
      most,
      (a, b) => byOrder(a.head, b.head),
      ({ length }) => length > 0,
    )
    const runs: MessageRun[] = []
    for (const { head, firstRow } of groups) {
      runs.push(head)
      let left = most - head.count
      for (let row = firstRow; row !== 0 && left > 0; row = this.#pool.next(row)) {
        const run = this.#pool.runAt(row)
        runs.push(run)
        left -= run.count
      }
    }
    return runs
  }

  capture(): CapturedKeyed {
    const steps = this.captureInSteps()
    for (;;) {
      const step = steps.next()
      if (step.done) return step.value
    }
  }

  /** Yields after the list of each key. The messages must not change in between. */
  *captureInSteps(): Generator<undefined, CapturedKeyed> {
    const heads: MessageRun[] = []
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
    const group = new KeyQueue(key, turn)
    group.limiter = limiter
    this.#keys.set(key, group)
    if (limiter !== undefined) this.#checks.put(group)
    return group
  }

  /** Both lists of all keys. */
  *#lists(): Iterable<KeyQueue> {
    for (const group of this.#keys.values()) {
      yield group
      if (group.movedBack !== undefined) yield group.movedBack
    }
  }

  /** The list that the messages belong to. If it is new, the caller must add them. */
  #listOf({ metadata }: MessageRun): KeyQueue {
    const group = this.#known(metadata)
    if (metadata!.movedBackAt === 0) return group
    group.movedBack ??= new KeyQueue(group.key, group.turn, group)
    return group.movedBack
  }

  #known(metadata: MessageMetadata | undefined): KeyQueue {
    const group = this.#keys.get(metadata!.key!)
    if (group === undefined) throw new InvariantError(`the key '${metadata!.key}' is not in use`)
    return group
  }

  #check(group: KeyQueue, nowMs: number): void {
    const { rate } = this.#rule
    if (rate !== undefined) group.limiter!.check(rate, nowMs)
    if (rate === undefined || group.limiter!.bursts.length === 0) {
      this.#checks.remove(group)
      group.limiter = undefined
    } else this.#checks.put(group)
    this.#changed(group)
  }

  #append(group: KeyQueue, run: MessageRun): void {
    if (group.length === 0) this.#begin(group, run)
    else this.#insert(group, run, group.lastRow)
    this.#count(group, run.count)
  }

  /** Makes the run the first one of the key. */
  #begin(group: KeyQueue, head: MessageRun): void {
    // The order among the keys depends on the first message.
    this.#turns.remove(group)
    group.head = head
    group.priority = head.metadata!.priority
    if (expiresMs(head.metadata) !== Number.POSITIVE_INFINITY) this.#expiringHeads.put(group)
    else if (group.expirySlot >= 0) this.#expiringHeads.remove(group)
  }

  /** Puts the messages into the pool, behind the row `before`, or behind the first run if `before` is 0. */
  #insert(group: KeyQueue, run: MessageRun, before: number): void {
    const after = before === 0 ? group.firstRow : this.#pool.next(before)
    // Messages of one key mostly share one metadata object.
    const { metadata } = group.head
    const isCopy = metadata !== run.metadata && isSameMetadata(metadata, run.metadata)
    const row = this.#pool.add(isCopy ? withMetadata(run, metadata) : run)
    this.#pool.link(before, row)
    this.#pool.link(row, after)
    if (before === 0) group.firstRow = row
    if (after === 0) group.lastRow = row
    if (expiresMs(run.metadata) !== Number.POSITIVE_INFINITY) this.#expiringRows.put(row)
  }

  /** Removes the first messages of the key, at most its first run. */
  #removeHead(group: KeyQueue, count: number): void {
    const { head, firstRow } = group
    if (count < head.count) this.#begin(group, afterFirst(head, count))
    else if (firstRow !== 0) {
      this.#begin(group, this.#pool.runAt(firstRow))
      this.#freeRow(group, firstRow)
    } else if (group.expirySlot >= 0) this.#expiringHeads.remove(group)
    this.#count(group, -count)
  }

  /** Removes the first messages of the row. */
  #removeRow(group: KeyQueue, row: number, run: MessageRun, count: number): void {
    if (count < run.count) this.#pool.write(row, afterFirst(run, count))
    else this.#freeRow(group, row)
    this.#count(group, -count)
  }

  #freeRow(group: KeyQueue, row: number): void {
    const before = this.#pool.previous(row)
    const after = this.#pool.next(row)
    this.#expiringRows.remove(row)
    this.#pool.link(before, after)
    if (before === 0) group.firstRow = after
    if (after === 0) group.lastRow = before
    this.#pool.free(row)
  }

  /** Changes the key's message count by `more`, which may be negative. */
  #count(group: KeyQueue, more: number): void {
    group.length += more
    this.#length += more
    this.#changed(group.owner)
  }

  /** Updates the key's membership in the round robin and the heaps. Deletes the key if it is unused. */
  #changed(group: KeyQueue): void {
    const { concurrency = 1 } = this.#rule
    if (group.movedBack !== undefined) this.#leaveHeaps(group, group.movedBack)
    const { front } = group
    if (front.length > 0) this.#byAge?.put(front)
    else this.#byAge?.remove(front)
    if (isIdle(front)) this.#idleByAge?.put(front)
    else this.#idleByAge?.remove(front)
    const isReady = front.length > 0 && group.limiter?.isThrottled !== true
    const isFree = group.busy < concurrency && isReady
    if (isReady && !isFree && hasRetry(front)) this.#retries.put(front)
    else if (front.retrySlot >= 0) this.#retries.remove(front)
    if (isFree) this.#turns.put(front)
    else this.#turns.remove(front)
    if (this.#unordered !== undefined) {
      if (hasUnordered(group)) this.#unordered.put(group)
      else this.#unordered.remove(group)
    }
    if (front.length === 0 && group.busy === 0 && group.limiter === undefined) this.#keys.delete(group.key)
  }

  /** Removes both lists of a key from the heaps, since the other one may be in front now. Drops an empty second list. */
  #leaveHeaps(group: KeyQueue, movedBack: KeyQueue): void {
    for (const list of [group, movedBack]) {
      for (const heap of [this.#turns, this.#retries, this.#byAge, this.#idleByAge]) heap?.remove(list)
    }
    movedBack.turn = group.turn
    if (movedBack.length === 0) group.movedBack = undefined
  }
}

/** Whether messages with this metadata belong to a key. Most dead letters are delivered by age alone. */
export function hasKey(metadata: MessageMetadata | undefined): boolean {
  if (metadata === undefined || metadata.key === undefined) return false
  return !metadata.isDead || metadata.source?.keepsKey === true
}
