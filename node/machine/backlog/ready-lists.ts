/**
 * Several ready lists of one queue, each named by a list key, which is unrelated to the keys of messages. They hold
 * messages that must be found without a scan: dead letters by source queue, and expiring messages by TTL. Across all
 * lists, messages are delivered in the order of enqueuing.
 *
 * Heaps order the lists by the age of their first messages, and by the expiry of those messages. Messages that were
 * moved back have lists of their own. So SQS receives can skip them, while they keep their position for all other
 * consumers.
 */
import { partitionPoint } from '../base/binary-search.ts'
import { Heap, type Slots, slotsAt } from '../base/heap.ts'
import type { EntrySearch, RangeVisitor } from './entry-search.ts'
import { expiresMs } from './message-metadata.ts'
import { byOrder, type MessageRange } from './order-key.ts'
import { type ListSnapshot, ReadyList } from './ready-list.ts'
import { afterRemoval, type Found } from './single-message.ts'

/** A ready list with the key that identifies it among the lists of its queue. It is never empty. */
class KeyedList extends ReadyList implements Slots {
  readonly key: string
  readonly slots = [-1, -1, -1]
  head!: MessageRange

  constructor(key: string) {
    super()
    this.key = key
  }
}

export class ReadyLists {
  readonly #byKey = new Map<string, KeyedList>()
  /** The names of the ready lists in sorted order, so that the dead-letter lists of one source queue are adjacent. */
  readonly #keys: string[] = []
  readonly #byAge = new Heap<KeyedList>(slotsAt(0), (a, b) => byOrder(a.head, b.head) < 0)
  readonly #unmovedByAge = new Heap<KeyedList>(slotsAt(2), (a, b) => byOrder(a.head, b.head) < 0)
  readonly #byExpiry = new Heap<KeyedList>(slotsAt(1), (a, b) => {
    const difference = expiresMs(a.head.metadata) - expiresMs(b.head.metadata)
    // If neither message expires, the difference is NaN (infinity minus infinity), which counts as a tie.
    return difference < 0 || (!(difference > 0) && byOrder(a.head, b.head) < 0)
  })
  #length = 0

  get length(): number {
    return this.#length
  }

  get first(): MessageRange | undefined {
    return this.#byAge.first?.head
  }

  get firstUnmoved(): MessageRange | undefined {
    return this.#unmovedByAge.first?.head
  }

  firstOf(key: string): MessageRange | undefined {
    return this.#byKey.get(key)?.head
  }

  lengthOf(key: string): number {
    return this.#byKey.get(key)?.length ?? 0
  }

  get expiresFirst(): MessageRange | undefined {
    return this.#byExpiry.first?.head
  }

  append(key: string, range: MessageRange): void {
    const list = this.#list(key)
    list.append(range)
    this.#changed(list, range.count)
  }

  requeue(key: string, range: MessageRange): void {
    const list = this.#list(key)
    list.requeue(range)
    this.#changed(list, range.count)
  }

  /** Takes the oldest messages of all lists. At least one list must have a message. */
  take(most: number): MessageRange {
    return this.#takeFrom(this.#byAge.first!, most)
  }

  /** The list named `key` must exist. */
  takeOf(key: string, most: number): MessageRange {
    return this.#takeFrom(this.#byKey.get(key)!, most)
  }

  /** Takes the message that expires first. The returned range may include the messages directly after it. */
  takeExpiring(most: number): MessageRange {
    return this.#takeFrom(this.#byExpiry.first!, most)
  }

  find(key: string, wanted: MessageRange): Found | undefined {
    const list = this.#byKey.get(key)
    return afterRemoval(list?.find(wanted), () => this.#changed(list!, -1))
  }

  search(search: EntrySearch, visit: RangeVisitor): void {
    for (const key of this.#keys) this.#byKey.get(key)!.search(search, visit)
  }

  keyAfter(key: string): string | undefined {
    const slot = this.#indexOf(key)
    return this.#keys[slot] === key ? this.#keys[slot + 1] : this.#keys[slot]
  }

  /** Returns a snapshot of each list, sorted by list key (see `listKey`), which is not the key of a message. */
  snapshot(): ListSnapshot[] {
    return this.#keys.map((key) => this.#byKey.get(key)!.snapshot())
  }

  #indexOf(key: string): number {
    return partitionPoint(this.#keys.length, (i) => this.#keys[i]! < key)
  }

  #list(key: string): KeyedList {
    const known = this.#byKey.get(key)
    if (known !== undefined) return known
    const list = new KeyedList(key)
    this.#byKey.set(key, list)
    this.#keys.splice(this.#indexOf(key), 0, key)
    return list
  }

  #takeFrom(list: KeyedList, most: number): MessageRange {
    const range = list.take(most)
    this.#changed(list, -range.count)
    return range
  }

  /** Updates the heaps after the list's length has changed by `more`. Deletes the list if it is empty. */
  #changed(list: KeyedList, more: number): void {
    this.#length += more
    const { first } = list
    if (first !== undefined) {
      list.head = first
      this.#byAge.put(list)
      if (!first.metadata?.movedBackAt) this.#unmovedByAge.put(list)
      this.#byExpiry.put(list)
      return
    }
    this.#byAge.remove(list)
    this.#unmovedByAge.remove(list)
    this.#byExpiry.remove(list)
    this.#byKey.delete(list.key)
    this.#keys.splice(this.#indexOf(list.key), 1)
  }
}
