/**
 * Puts the records of waiting appends into batches: chooses the records of the next batch, and lays the batch out as
 * buffers for one `writev`.
 *
 * Only small bodies are copied: one more buffer in a `writev` costs as much as copying a few KiB.
 *
 * This file does no I/O.
 */

import type { Entry } from '../../../raft/index.ts'
import { crc32 } from '../../base/checksum.ts'
import { BATCH_HEADER_BYTES, encodeBatchHeader } from './batch.ts'
import type { GroupState, PlainRecord } from './group-state.ts'
import type { PendingAppend } from './pending-append.ts'
import { encodeRecordHeader, RECORD_HEADER_BYTES, type RecordHeader } from './record.ts'
import { placeSeed } from './segment.ts'

/** A record body up to this size is copied into the batch's buffer. A larger one is passed to `writev` as it is. */
const COPIED_BODY_BYTES_MAX = 4096
/**
 * The most bodies in one batch that are written without a copy. Each needs two buffers, one for itself and one for the
 * headers before it. So a batch stays below IOV_MAX (1,024 buffers), and is written with one system call.
 */
const UNCOPIED_BODIES_MAX = 500

/**
 * The part of an append that fits into one disk write: the append's records `from` to `to` (exclusive). Record 0 is the
 * append's metadata record (`head`), such as a Raft hard state, if it has one.
 */
interface Part {
  readonly append: PendingAppend
  readonly from: number
  readonly to: number
  /** Whether this part has the last records of its append, so that the append is complete once the batch is synced. */
  readonly completes: boolean
}

export interface Batch {
  readonly parts: readonly Part[]
  readonly records: number
  readonly recordBytes: number
}

function recordsOf(append: PendingAppend): number {
  return append.entries.length + (append.head === undefined ? 0 : 1)
}

/**
 * Returns the log entry with this record number in the append. If the append has a metadata record, that is number 0
 * and must not be requested.
 */
function entryOf(append: PendingAppend, record: number): Entry {
  return append.entries[append.head === undefined ? record : record - 1] as Entry
}

function bodyOf(append: PendingAppend, record: number): Uint8Array {
  return append.head !== undefined && record === 0 ? append.head.body : entryOf(append, record).data
}

/**
 * Returns the batch with a state record for every Raft group in front. A segment's first batch must begin with these,
 * so that recovery does not depend on older segments.
 */
export function withOpening(batch: Batch, states: readonly GroupState[]): Batch {
  const opening = states.map((state) => ({
    append: plainAppend(state, state.toRecord()),
    from: 0,
    to: 1,
    completes: true,
  }))
  const bytes = states.reduce((sum, state) => sum + state.bytes, 0)
  return {
    parts: [...opening, ...batch.parts],
    records: batch.records + opening.length,
    recordBytes: batch.recordBytes + bytes,
  }
}

/** Wraps a metadata record, such as a group's state, as an append. The append has no entries, and nobody awaits it. */
function plainAppend(state: GroupState, head: PlainRecord): PendingAppend {
  return {
    state,
    sink: undefined,
    head,
    entries: [],
    isRetained: false,
    previousTerm: 0,
    voidsFrom: undefined,
    resolve() {},
    reject() {},
  }
}

/**
 * Called after a batch was written at `offset`. Updates the states of the groups, and reports the location of every
 * entry.
 */
export function placeBatch(batch: Batch, segment: number, offset: number): void {
  let location = offset + BATCH_HEADER_BYTES
  for (const { append, from, to } of batch.parts) {
    const { state, sink, head, isRetained } = append
    for (let record = from; record < to; record++) {
      if (head !== undefined && record === 0) state.applyRecord(head)
      else sink?.onPlaced(entryOf(append, record), segment, location)
      location += RECORD_HEADER_BYTES + bodyOf(append, record).length
    }
    const endsWithEntry = to > from && !(head !== undefined && to === 1)
    if (endsWithEntry && isRetained) state.isWritten = true
    else if (endsWithEntry) state.applyEntry(entryOf(append, to - 1))
  }
}

export class BatchBuilder {
  readonly #recordBytesMax: number
  readonly #waiting: PendingAppend[] = []
  /** How many records of the first waiting append are already in earlier batches. */
  #taken = 0
  /** Headers and copied bodies of the batch that is being written. The next batch reuses this memory. */
  #arena = Buffer.allocUnsafeSlow(64 * 1024)
  #arenaUsed = 0

  /** `recordBytesMax` limits the bytes of the records in one batch. A larger record gets a batch of its own. */
  constructor(recordBytesMax: number) {
    this.#recordBytesMax = recordBytesMax
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0
  }

  add(append: PendingAppend): void {
    this.#waiting.push(append)
  }

  /** Empties the queue of waiting appends, and returns them, including one that is only partly in a batch. */
  clear(): PendingAppend[] {
    this.#taken = 0
    return this.#waiting.splice(0)
  }

  /**
   * Removes the records of the next batch from the waiting appends, in order, and returns the batch. It has no records
   * if no append waits, or if all waiting appends are empty.
   */
  take(): Batch {
    const parts: Part[] = []
    const fill = { records: 0, recordBytes: 0, uncopied: 0 }
    let whole = 0
    for (const append of this.#waiting) {
      const from = this.#taken
      const to = this.#fillFrom(append, from, fill)
      const completes = to === recordsOf(append)
      if (completes || to > from) parts.push({ append, from, to, completes })
      this.#taken = completes ? 0 : to
      if (!completes) break
      whole++
    }
    this.#waiting.splice(0, whole)
    return { parts, records: fill.records, recordBytes: fill.recordBytes }
  }

  /** Adds records of one append while the batch has capacity. Returns the first record that did not fit. */
  #fillFrom(
    append: PendingAppend,
    from: number,
    fill: { records: number; recordBytes: number; uncopied: number },
  ): number {
    const count = recordsOf(append)
    for (let record = from; record < count; record++) {
      const bodyBytes = bodyOf(append, record).length
      const recordBytes = fill.recordBytes + RECORD_HEADER_BYTES + bodyBytes
      const full = recordBytes > this.#recordBytesMax || fill.uncopied === UNCOPIED_BODIES_MAX
      if (full && fill.records > 0) return record
      fill.records++
      fill.recordBytes = recordBytes
      if (bodyBytes > COPIED_BODY_BYTES_MAX) fill.uncopied++
    }
    return count
  }

  /**
   * Encodes the batch for writing at `offset`, with checksums that start from the segment's `seed`. `groups` is the
   * number of Raft groups with a record before this batch. The buffers are valid until the next call.
   */
  encode(batch: Batch, number: number, groups: number, seed: number, offset: number): Uint8Array[] {
    const buffers: Uint8Array[] = []
    const { records, recordBytes } = batch
    const header = { number, syncedThrough: number - 1, recordBytes, records, groups }
    this.#arenaUsed = 0
    this.#reserve(BATCH_HEADER_BYTES)
    encodeBatchHeader(this.#arena, header, placeSeed(seed, offset))
    let location = offset + BATCH_HEADER_BYTES
    let runAt = 0
    for (const { append, from, to } of batch.parts) {
      for (let record = from; record < to; record++) {
        const body = bodyOf(append, record)
        const copied = body.length <= COPIED_BODY_BYTES_MAX
        const headerAt = this.#reserve(RECORD_HEADER_BYTES + (copied ? body.length : 0))
        this.#encodeHeader(append, record, body, headerAt, placeSeed(seed, location))
        if (copied) this.#arena.set(body, headerAt + RECORD_HEADER_BYTES)
        else {
          buffers.push(this.#arena.subarray(runAt, this.#arenaUsed), body)
          runAt = this.#arenaUsed
        }
        location += RECORD_HEADER_BYTES + body.length
      }
    }
    if (runAt < this.#arenaUsed) buffers.push(this.#arena.subarray(runAt, this.#arenaUsed))
    return buffers
  }

  #encodeHeader(append: PendingAppend, record: number, body: Uint8Array, at: number, seed: number): void {
    encodeRecordHeader(this.#arena, at, headerOf(append, record, body), seed)
  }

  /**
   * Reserves `bytes` in the reusable encoding buffer (`#arena`), and returns their offset. If the buffer must grow,
   * views that were handed out earlier stay valid, because they keep the old buffer.
   */
  #reserve(bytes: number): number {
    const at = this.#arenaUsed
    this.#arenaUsed += bytes
    if (this.#arenaUsed > this.#arena.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(this.#arena.length * 2, this.#arenaUsed))
      this.#arena.copy(larger, 0, 0, at)
      this.#arena = larger
    }
    return at
  }
}

function headerOf(append: PendingAppend, record: number, body: Uint8Array): RecordHeader {
  const { head, isRetained } = append
  const { group } = append.state
  const bodyBytes = body.length
  const bodyChecksum = crc32(body)
  if (head !== undefined && record === 0) {
    const { type, term, index } = head
    return { group, type, isRetained: false, term, index, previousTerm: 0, bodyBytes, bodyChecksum }
  }
  const { type, term, index } = entryOf(append, record)
  const previousTerm = isRetained ? 0 : previousTermOf(append, record)
  return { group, type, isRetained, term, index, previousTerm, bodyBytes, bodyChecksum }
}

function previousTermOf(append: PendingAppend, record: number): number {
  const isFirst = record === (append.head === undefined ? 0 : 1)
  return isFirst ? append.previousTerm : entryOf(append, record - 1).term
}
