/**
 * The messages of a queue that have a key. Each key has its own list. A busy key delivers nothing, so its messages stay
 * in order, and dispatch never has to scan past them.
 *
 * Most keys have one run of messages at a time, so the first run is stored in the `KeyGroup`. The other runs share a
 * pool. Heaps order the rate-limited keys by their next check, and the messages with a TTL by their expiry.
 */
import type { PerKeyRule } from '../../../wire/model/queue-settings.ts'
import { Heap } from '../base/heap.ts'
import { InvariantError } from '../base/invariant-error.ts'
import { RateLimiter } from '../base/rate-limiter.ts'
import { KeyGroup } from './key-group.ts'
import { KeyTurns } from './key-round-robin.ts'
import { expiresMs, type History, isSameHistory } from './message-metadata.ts'
import { MessagePool, type PoolView } from './message-pool.ts'
import { afterFirst, byOrder, isBehind, type MessageRun, partOf, withHistory } from './order-key.ts'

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
}

/** Whether one run expires before another one. */
function expiresBefore(a: MessageRun, b: MessageRun): boolean {
  return (expiresMs(a.history) - expiresMs(b.history) || byOrder(a, b)) < 0
}

/** Whether the key has messages, and all of them are ready. */
function isIdle({ length, busy }: KeyGroup): boolean {
  return length > 0 && busy === 0
}

export class KeyedMessages {
  /** In the order in which the keys were first used. */
  readonly #keys = new Map<string, KeyGroup>()
  readonly #pool = new MessagePool()
  #rule: PerKeyRule = {}
  #length = 0
  readonly #turns = new KeyTurns()
  readonly #looks = new Heap<KeyGroup>(
    {
      of: ({ lookPlace }) => lookPlace,
      set(group, place) {
        group.lookPlace = place
      },
    },
    (a, b) => a.pace!.lookMs < b.pace!.lookMs || (a.pace!.lookMs === b.pace!.lookMs && a.key < b.key),
  )
  /** The keys by the age of their first messages. Created on the first lookup of the oldest message. */
  #byAge: Heap<KeyGroup> | undefined
  /** The same for keys that are not busy. Created when a move first needs it. */
  #idleByAge: Heap<KeyGroup> | undefined
  /** Keys whose first messages expire. */
  readonly #expiringHeads = new Heap<KeyGroup>(
    {
      of: ({ expiryPlace }) => expiryPlace,
      set(group, place) {
        group.expiryPlace = place
      },
    },
    (a, b) => expiresBefore(a.head, b.head),
  )
  readonly #expiryPlaces: number[] = []
  /** Rows of messages that expire. */
  readonly #expiringRows = new Heap<number>(
    {
      of: (row) => this.#expiryPlaces[row] ?? -1,
      set: (row, place) => {
        this.#expiryPlaces[row] = place
      },
    },
    (a, b) => expiresBefore(this.#pool.runAt(a), this.#pool.runAt(b)),
  )

  /** Messages of all keys, busy ones too. */
  get length(): number {
    return this.#length
  }

  /** The key that is served next. Undefined if no key has a deliverable message. */
  get next(): KeyGroup | undefined {
    return this.#turns.first
  }

  /** Number of keys in use. */
  get size(): number {
    return this.#keys.size
  }

  /** The key whose first message has waited for longest. */
  get oldest(): KeyGroup | undefined {
    this.#byAge ??= this.#sortedByAge('agePlace', ({ length }) => length > 0)
    return this.#byAge.first
  }

  /** The same among the keys that are not busy. */
  get oldestIdle(): KeyGroup | undefined {
    this.#idleByAge ??= this.#sortedByAge('idlePlace', isIdle)
    return this.#idleByAge.first
  }

  #sortedByAge(field: 'agePlace' | 'idlePlace', isIn: (group: KeyGroup) => boolean): Heap<KeyGroup> {
    const places = {
      of: (group: KeyGroup) => group[field],
      set(group: KeyGroup, place: number) {
        group[field] = place
      },
    }
    const heap = new Heap(places, (a, b) => byOrder(a.head, b.head) < 0)
    for (const group of this.#keys.values()) if (isIn(group)) heap.put(group)
    return heap
  }

  /** Machine time at which messages expire next, or infinity if none does. */
  get expiresMs(): number {
    const row = this.#expiringRows.first
    const headMs = expiresMs(this.#expiringHeads.first?.head.history)
    return row === undefined ? headMs : Math.min(headMs, expiresMs(this.#pool.runAt(row).history))
  }

  /** Machine time at which the rate limiter of a key must be checked next. Infinity if there is none. */
  get lookMs(): number {
    return this.#looks.first?.pace?.lookMs ?? Number.POSITIVE_INFINITY
  }

  /** In the order in which the keys were first used. */
  get keys(): Iterable<KeyGroup> {
    return this.#keys.values()
  }

  /** Adds messages behind those of the same key. A key that was not in use gets this turn. */
  append(run: MessageRun, turn: number): void {
    const { key } = run.history!
    const known = this.#keys.get(key!)
    if (known !== undefined && known.length === 0 && known.busy === 0) known.turn = turn
    this.#append(known ?? this.addKey(key!, turn), run)
  }

  /** Adds messages from a checkpoint, in their order. */
  restore(run: MessageRun): void {
    this.#append(this.#known(run.history), run)
  }

  /** Returns a delivered message to its original position. */
  giveBack(run: MessageRun): void {
    const group = this.#known(run.history)
    if (group.length === 0) return this.#append(group, run)
    const { head } = group
    if (!isBehind(run, head)) {
      this.#insert(group, head, 0)
      this.#begin(group, run)
    } else {
      let before = 0
      for (let row = group.firstRow; row !== 0 && isBehind(run, this.#pool.runAt(row)); row = this.#pool.next(row)) {
        before = row
      }
      this.#insert(group, run, before)
    }
    this.#count(group, run.count)
  }

  /** Takes the first message of the key, which is busy from then on and has its next turn at `turn`. */
  take(group: KeyGroup, turn: number, nowMs: number): MessageRun {
    const { head } = group
    const { rate } = this.#rule
    this.#turns.remove(group)
    group.turn = turn
    group.busy++
    if (rate !== undefined) {
      group.pace ??= new RateLimiter()
      group.pace.use(1, rate, nowMs)
      this.#looks.put(group)
    }
    this.#removeHead(group, 1)
    return head.count === 1 ? head : partOf(head, 0, 1)
  }

  /** Removes the first message of the key, and those that follow it directly, at most `most`. */
  drop(group: KeyGroup, most: number): MessageRun {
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
    this.#removeRow(this.#known(run!.history), row!, run!, count)
    return partOf(run!, 0, count)
  }

  /** Counts messages that are outside the key's list, such as those in flight, as keeping the key busy. */
  hold({ history, count }: MessageRun): void {
    const group = this.#known(history)
    group.busy += count
    this.#changed(group)
  }

  /** Stops counting messages as keeping their key busy. If `isFirst`, the key is served next. */
  release(history: History, count: number, isFirst = false): void {
    const group = this.#known(history)
    group.busy -= count
    if (isFirst) {
      this.#turns.remove(group)
      group.turn = 0
    }
    this.#changed(group)
  }

  /** Updates the rate limiters of the keys that are due, at most `most`. Returns their number. */
  look(nowMs: number, most: number): number {
    let looked = 0
    for (; looked < most && this.lookMs <= nowMs; looked++) this.#look(this.#looks.first!, nowMs)
    return looked
  }

  /** Sets the rule for all keys. Without `nowMs`, the rate limiters are not updated. */
  setRule(rule: PerKeyRule, nowMs?: number): void {
    this.#rule = rule
    for (const group of this.#keys.values()) {
      if (group.pace !== undefined && nowMs !== undefined) this.#look(group, nowMs)
      else if (group.busy > 0 || group.length === 0 || nowMs === undefined) this.#changed(group)
    }
  }

  /** Returns a copy with the busy and rate-limited keys, and no messages. This object must not be used afterwards. */
  cleared(): KeyedMessages {
    const cleared = new KeyedMessages()
    cleared.#rule = this.#rule
    for (const { key, turn, pace, busy } of this.#keys.values()) {
      if (busy > 0 || pace !== undefined) cleared.addKey(key, turn, pace).busy = busy
    }
    return cleared
  }

  /** Returns messages without taking them. The result includes the `most` oldest ones. */
  longestWaiting(most: number): MessageRun[] {
    let groups: KeyGroup[] = []
    // Each of these messages belongs to one of the keys whose first messages have waited for longest.
    const cut = () => {
      groups = groups.sort((a, b) => byOrder(a.head, b.head)).slice(0, most)
    }
    for (const group of this.#keys.values()) {
      if (group.length > 0 && groups.push(group) >= 2 * most) cut()
    }
    cut()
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
    const heads: MessageRun[] = []
    const firstRows: number[] = []
    for (const { length, head, firstRow } of this.#keys.values()) {
      if (length === 0) continue
      heads.push(head)
      firstRows.push(firstRow)
    }
    return new CapturedKeyed(this.#pool.capture(), heads, firstRows, this.#length)
  }

  /** Adds a key without messages. */
  addKey(key: string, turn: number, pace?: RateLimiter): KeyGroup {
    const group = new KeyGroup(key, turn)
    group.pace = pace
    this.#keys.set(key, group)
    if (pace !== undefined) this.#looks.put(group)
    return group
  }

  #known(history: History | undefined): KeyGroup {
    const group = this.#keys.get(history!.key!)
    if (group === undefined) throw new InvariantError(`the key '${history!.key}' is not in use`)
    return group
  }

  #look(group: KeyGroup, nowMs: number): void {
    const { rate } = this.#rule
    if (rate !== undefined) group.pace!.look(rate, nowMs)
    if (rate === undefined || group.pace!.bursts.length === 0) {
      this.#looks.remove(group)
      group.pace = undefined
    } else this.#looks.put(group)
    this.#changed(group)
  }

  #append(group: KeyGroup, run: MessageRun): void {
    if (group.length === 0) this.#begin(group, run)
    else this.#insert(group, run, group.lastRow)
    this.#count(group, run.count)
  }

  /** Makes the run the first one of the key. */
  #begin(group: KeyGroup, head: MessageRun): void {
    // The order among the keys depends on the first message.
    this.#turns.remove(group)
    group.head = head
    group.priority = head.history!.priority
    if (expiresMs(head.history) !== Number.POSITIVE_INFINITY) this.#expiringHeads.put(group)
    else if (group.expiryPlace >= 0) this.#expiringHeads.remove(group)
  }

  /** Puts the messages into the pool, behind the row `before`, or behind the first run if `before` is 0. */
  #insert(group: KeyGroup, run: MessageRun, before: number): void {
    const after = before === 0 ? group.firstRow : this.#pool.next(before)
    // Messages of one key mostly share one metadata object.
    const { history } = group.head
    const isCopy = history !== run.history && isSameHistory(history, run.history)
    const row = this.#pool.add(isCopy ? withHistory(run, history) : run)
    this.#pool.link(before, row)
    this.#pool.link(row, after)
    if (before === 0) group.firstRow = row
    if (after === 0) group.lastRow = row
    if (expiresMs(run.history) !== Number.POSITIVE_INFINITY) this.#expiringRows.put(row)
  }

  /** Removes the first messages of the key, at most its first run. */
  #removeHead(group: KeyGroup, count: number): void {
    const { head, firstRow } = group
    if (count < head.count) this.#begin(group, afterFirst(head, count))
    else if (firstRow !== 0) {
      this.#begin(group, this.#pool.runAt(firstRow))
      this.#freeRow(group, firstRow)
    } else if (group.expiryPlace >= 0) this.#expiringHeads.remove(group)
    this.#count(group, -count)
  }

  /** Removes the first messages of the row. */
  #removeRow(group: KeyGroup, row: number, run: MessageRun, count: number): void {
    if (count < run.count) this.#pool.write(row, afterFirst(run, count))
    else this.#freeRow(group, row)
    this.#count(group, -count)
  }

  #freeRow(group: KeyGroup, row: number): void {
    const before = this.#pool.previous(row)
    const after = this.#pool.next(row)
    this.#expiringRows.remove(row)
    this.#pool.link(before, after)
    if (before === 0) group.firstRow = after
    if (after === 0) group.lastRow = before
    this.#pool.free(row)
  }

  /** Changes the key's message count by `more`, which may be negative. */
  #count(group: KeyGroup, more: number): void {
    group.length += more
    this.#length += more
    this.#changed(group)
  }

  /** Updates the key's membership in the round robin and the heaps. Deletes the key if it is unused. */
  #changed(group: KeyGroup): void {
    const { concurrency = 1 } = this.#rule
    if (group.length > 0) this.#byAge?.put(group)
    else this.#byAge?.remove(group)
    if (isIdle(group)) this.#idleByAge?.put(group)
    else this.#idleByAge?.remove(group)
    const isFree = group.length > 0 && group.busy < concurrency && group.pace?.isResting !== true
    if (isFree) this.#turns.put(group)
    else this.#turns.remove(group)
    if (group.length === 0 && group.busy === 0 && group.pace === undefined) this.#keys.delete(group.key)
  }
}

/** Whether messages with this metadata belong to a key. Dead letters are delivered by age alone. */
export function hasKey(history: History | undefined): boolean {
  return history !== undefined && history.key !== undefined && !history.isDead
}
