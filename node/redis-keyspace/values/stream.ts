/** The value of a stream in memory, with its consumer groups. */

import { idText, readId } from '../../../wire/redis/entry-id.ts'
import { type CollectionValue, detached, type Item, STRING_HEAP_BYTES } from './collection.ts'
import { ascending, RankedTree } from './ranked-tree.ts'
import { GROUP_RECORD_LENGTHS, StreamGroup } from './stream-group.ts'
import { NO_GROUPS, type StreamGroups } from './stream-groups.ts'

export interface StreamEntry {
  readonly id: bigint
  /** The fields of the stream entry, as alternating names and values. */
  readonly fields: readonly string[]
  readonly bytes: number
}

const ID_BYTES = 16
const EMPTY_HEAP_BYTES = 560
const ENTRY_HEAP_BYTES = 144
const FIELD_HEAP_BYTES = STRING_HEAP_BYTES + 8

export class StreamValue implements CollectionValue {
  /** The id that a new entry must exceed. */
  lastId = 0n
  /** The number of entries that were ever added. */
  added = 0
  maxDeletedId = 0n
  readonly #entries: RankedTree<bigint, StreamEntry>
  /** Private, since the public fields are part of the hashes of the machine's effects in earlier versions. */
  #groups = NO_GROUPS
  #bytes = 0
  #fieldCount = 0
  /** The group whose records `restore` is reading. */
  #restoredGroup: StreamGroup | undefined

  constructor(entries: RankedTree<bigint, StreamEntry> = RankedTree.orderedBy<bigint, StreamEntry>(ascending)) {
    this.#entries = entries
  }

  get type(): 'stream' {
    return 'stream'
  }

  get groups(): StreamGroups {
    return this.#groups
  }

  set groups(groups: StreamGroups) {
    this.#groups = groups
  }

  get size(): number {
    return this.#entries.size
  }

  get bytes(): number {
    return this.#bytes
  }

  get heapBytes(): number {
    const entryBytes = ENTRY_HEAP_BYTES * this.size + FIELD_HEAP_BYTES * this.#fieldCount + this.#bytes
    return EMPTY_HEAP_BYTES + entryBytes + this.groups.heapBytes
  }

  get lastEntryId(): bigint {
    return this.#entries.lastKey ?? 0n
  }

  clone(): StreamValue {
    const copy = new StreamValue(this.#entries.clone())
    copy.lastId = this.lastId
    copy.added = this.added
    copy.maxDeletedId = this.maxDeletedId
    copy.groups = this.groups
    copy.#bytes = this.#bytes
    copy.#fieldCount = this.#fieldCount
    return copy
  }

  has(id: bigint): boolean {
    return this.#entries.has(id)
  }

  get(id: bigint): StreamEntry | undefined {
    return this.#entries.get(id)
  }

  /** Appends an entry, whose id must be above that of every stored entry. Updates `lastId` and the count `added`. */
  append(id: bigint, fields: readonly string[]): void {
    const bytes = fields.reduce((sum, field) => sum + field.length, ID_BYTES)
    this.#entries.set(id, { id, fields: fields.map(detached), bytes })
    this.#bytes += bytes
    this.#fieldCount += fields.length
    if (id > this.lastId) this.lastId = id
    this.added++
  }

  countBefore(id: bigint): number {
    return this.#entries.countBefore((each) => each < id)
  }

  countAfter(id: bigint): number {
    return this.size - this.countBefore(id + 1n)
  }

  slice(start: number, end: number): StreamEntry[] {
    return this.#entries.slice(start, end, (_, entry) => entry)
  }

  /** Deletes one entry, and returns whether it existed. Unlike trimming, this updates `maxDeletedId`. */
  delete(id: bigint): boolean {
    if (!this.has(id)) return false
    const rank = this.countBefore(id)
    this.removeRange(rank, rank + 1)
    if (id > this.maxDeletedId) this.maxDeletedId = id
    return true
  }

  removeRange(start: number, end: number): void {
    for (const { fields, bytes } of this.#entries.removeRange(start, end)) {
      this.#bytes -= bytes
      this.#fieldCount -= fields.length
    }
  }

  /**
   * Serializes the stream: each entry's string count, id and strings, then `lastId`, `maxDeletedId` and `added`, and
   * then the groups.
   */
  *items(): Iterable<Item> {
    for (const [id, { fields }] of this.#entries.entries()) {
      yield fields.length
      yield idText(id)
      yield* fields
    }
    yield* [idText(this.lastId), idText(this.maxDeletedId), this.added]
    for (const group of this.groups.all()) yield* group.items()
  }

  restore(record: readonly Item[]): boolean {
    const first = record[0]!
    if (record.length < (typeof first === 'number' ? 2 + first : (GROUP_RECORD_LENGTHS.get(first) ?? 3))) return false
    if (typeof first === 'number') this.append(readId(record[1] as string), record.slice(2) as string[])
    else if (GROUP_RECORD_LENGTHS.has(first)) this.#restoreGroup(record)
    else {
      this.lastId = readId(first)
      this.maxDeletedId = readId(record[1] as string)
      this.added = record[2] as number
    }
    return true
  }

  #restoreGroup(record: readonly Item[]): void {
    if (record[0] === 'group') this.#restoredGroup = StreamGroup.restored(record)
    else this.#restoredGroup!.restore(record)
    if (record[0] !== 'end') return
    this.groups = this.groups.with(this.#restoredGroup!)
    this.#restoredGroup = undefined
  }
}
