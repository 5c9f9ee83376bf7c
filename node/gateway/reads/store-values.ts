/**
 * Reads single values of stores without their log entries, which may be a thousand times larger.
 *
 * The log has a checksum only for a whole entry. So the first read of a value loads and verifies its entry. The node then
 * notes the *extents* of the values near it: where each one lies in its entry, and its checksum. Later reads fetch only
 * those bytes. If the entry has been compacted since, or the bytes fail the checksum, it is read whole again.
 *
 * Everything here is on the heap, and so counts toward the memory alarm.
 */
import { crc32 } from '../../base/checksum.ts'
import type { CompactedRow, StoreView } from '../../machine/index.ts'
import { type BodyReader, type EntryPart, MessageReader } from '../../replica/body-reader.ts'

/** A larger value is always read with its entry, of which it is a large part. */
export const SMALL_VALUE_BYTES_MAX = 64 * 1024
/** The extents of this many consecutive offsets share an array. A whole read notes as many on each side of its value. */
const PAGE_OFFSETS = 256
/** An extent is stored as the value's offset, followed by its four fields. */
const EXTENT_NUMBERS = 5
/** The size of each of the two generations of recently read values, bytes. */
const GENERATION_BYTES = 1024 * 1024
/** The memory that a recently read value takes beyond its bytes. */
const RECENT_ROW_BYTES = 64

interface Extent extends EntryPart {
  readonly checksum: number
}

export class StoreValues {
  readonly #bodies: BodyReader
  /** By the rows of a store, so that the extents are freed with the store. */
  readonly #extents = new WeakMap<StoreView['rows'], Extents>()
  /** Values that were read recently, as Latin-1 strings. When the young generation is full, it replaces the old one. */
  #young = new Map<CompactedRow, string>()
  #old = new Map<CompactedRow, string>()
  #youngBytes = 0

  constructor(bodies: BodyReader) {
    this.#bodies = bodies
  }

  /** Resolves with the row's message, or with undefined if the caller must read its entry, and then call `noteAround`. */
  async read(store: StoreView, row: CompactedRow): Promise<Uint8Array | undefined> {
    if (!isSmall(row)) return undefined
    const entry = this.#bodies.get(row.index)
    if (entry !== undefined) {
      // The entry may have come with the read of another. A newly written value is not noted, as it is often replaced.
      if (this.#bodies.wasRead(row.index)) this.noteAround(store, row)
      const message = new MessageReader().read(entry, row.position, 1)?.message
      // The message is copied, since a view would keep the whole entry in memory.
      return message && Buffer.from(message)
    }
    const recent = this.#young.get(row) ?? this.#old.get(row)
    if (recent !== undefined) return Buffer.from(recent, 'latin1')
    const extent = this.#extents.get(store.rows)?.get(row.offset)
    const message = extent && (await this.#bodies.readPart(row.index, extent))
    if (message === undefined || checksumOf(message) !== extent!.checksum) return undefined
    this.#remember(row, message)
    return message
  }

  /** Notes the extents of the row's value, and of those near it whose entries are in memory. */
  noteAround({ rows }: StoreView, wanted: CompactedRow): void {
    if (!isSmall(wanted)) return
    const extents = this.#extents.get(rows) ?? new Extents()
    this.#extents.set(rows, extents)
    const reader = new MessageReader()
    /** Returns whether the extent is new, or has changed. */
    const note = (row: CompactedRow) => {
      const entry = this.#bodies.get(row.index)
      if (entry === undefined || entry.data.length === extents.get(row.offset)?.entryBytes) return false
      // The record of a Kafka batch has no extent, since its message is not stored as such.
      const message = reader.readStoredBatch(entry, row.position)
        ? undefined
        : reader.read(entry, row.position, 1)?.message
      if (message === undefined) return false
      const [start, entryBytes] = [message.byteOffset - entry.data.byteOffset, entry.data.length]
      extents.set(row.offset, { entryBytes, start, bytes: message.length, checksum: checksumOf(message) })
      return true
    }
    // An earlier or concurrent read may have done the work.
    if (!note(wanted)) return
    for (const row of rows.from(wanted.offset - PAGE_OFFSETS)) {
      if (row.offset > wanted.offset + PAGE_OFFSETS) break
      if (isSmall(row) && row.replacedBy === Number.POSITIVE_INFINITY) note(row)
    }
    // The extents of replaced and deleted values are not removed one by one.
    extents.trim(2 * rows.size)
  }

  #remember(row: CompactedRow, message: Buffer): void {
    if (this.#youngBytes >= GENERATION_BYTES) [this.#old, this.#young, this.#youngBytes] = [this.#young, new Map(), 0]
    this.#young.set(row, message.toString('latin1'))
    this.#youngBytes += message.length + row.key.length + RECENT_ROW_BYTES
  }
}

/** Whether the row has a small value in the log. */
function isSmall({ index, isTombstone, value, bytes }: CompactedRow): boolean {
  return index > 0 && !isTombstone && value === undefined && bytes <= SMALL_VALUE_BYTES_MAX
}

/** The result is signed, so that V8 stores it as a small integer. */
function checksumOf(message: Uint8Array): number {
  return crc32(message) | 0
}

/** The extents of one store's values, by offset. */
class Extents {
  /** The least recently changed page comes first. */
  readonly #pages = new Map<number, number[]>()
  #size = 0

  get(offset: number): Extent | undefined {
    const page = this.#pages.get(Math.floor(offset / PAGE_OFFSETS)) ?? []
    const at = placeOf(page, offset)
    if (at === page.length) return undefined
    return { entryBytes: page[at + 1]!, start: page[at + 2]!, bytes: page[at + 3]!, checksum: page[at + 4]! }
  }

  set(offset: number, { entryBytes, start, bytes, checksum }: Extent): void {
    const number = Math.floor(offset / PAGE_OFFSETS)
    const page = this.#pages.get(number) ?? []
    const at = placeOf(page, offset)
    if (at === page.length) this.#size++
    page.splice(at, EXTENT_NUMBERS, offset, entryBytes, start, bytes, checksum)
    this.#pages.delete(number)
    this.#pages.set(number, page)
  }

  trim(most: number): void {
    for (const [number, page] of this.#pages) {
      if (this.#size <= most) return
      this.#pages.delete(number)
      this.#size -= page.length / EXTENT_NUMBERS
    }
  }
}

/** Returns where in the page the offset's extent is, or the page's length if it has none. */
function placeOf(page: readonly number[], offset: number): number {
  let at = 0
  while (at < page.length && page[at] !== offset) at += EXTENT_NUMBERS
  return at
}
