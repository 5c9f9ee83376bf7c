/** Finds the messages of streams that a backup lacks, by their offsets. */
import { joinParts } from '../../wire/collections/byte-parts.ts'
import { type Machine, RECORD_HEADER_BYTES, type StreamSegment } from '../machine/index.ts'
import { pageBytes, readPage } from '../streams/page.ts'
import { RecordReader, readPrefix } from '../streams/record.ts'
import type { MissingMessages } from './reports.ts'

const PLANNED_MESSAGES_MAX = 65_536

type Span = [first: number, next: number]

/** Finds the offsets that a backup lacks in one segment, from its pages. The pages must be added in their order. */
export class SegmentScan {
  pages = 0
  /** The number of messages that the segment's records mark as already lost when the segment was written. */
  lostMessages = 0
  readonly #gaps: Span[] = []
  #nextPage = 0
  /** The stream offset up to which the scan has classified all messages as present or missing. */
  #offset = 0
  /** The first bytes of a record header that crosses a page boundary. */
  #header: Uint8Array | undefined
  /** The record that is being read: the offset after its messages, and the number of its bytes that are still to come. */
  #record: { readonly next: number; bytes: number } | undefined

  add(first: number, bytes: Uint8Array, isIntact: readonly boolean[]): void {
    for (const [i, isReadable] of isIntact.entries()) if (isReadable) this.#addPage(first + i, pageBytes(bytes, i))
  }

  /** Returns the ranges of the segment's offsets whose messages are missing from the scanned pages. */
  gapsOf({ first, next, pages }: StreamSegment): Span[] {
    const gaps: Span[] = this.#nextPage < pages ? [...this.#gaps, [this.#offset, next]] : this.#gaps
    return gaps.map(([from, to]) => [Math.max(first, from), to])
  }

  #addPage(number: number, bytes: Uint8Array): void {
    const { payload, start = payload.length, offset } = readPage(bytes)
    if (number !== this.#nextPage) {
      this.#addGap(offset)
      this.#record = undefined
    } else if (this.#header !== undefined) {
      this.#begin(joinParts([this.#header, payload]))
      this.#consume(this.#header.length)
    }
    this.#header = undefined
    this.#nextPage = number + 1
    this.pages++
    this.#consume(start)
    let at = start
    while (at + RECORD_HEADER_BYTES <= payload.length) {
      const length = this.#begin(payload.subarray(at))
      this.#consume(payload.length - at)
      at += length
    }
    if (at < payload.length) this.#header = new Uint8Array(payload.subarray(at))
  }

  /** Reads the header of a record, and returns the record's length. */
  #begin(bytes: Uint8Array): number {
    const [{ length, lost }, { next }] = [readPrefix(bytes), new RecordReader(bytes)]
    this.#record = { next, bytes: length }
    this.lostMessages += lost
    if (lost > 0) this.#addGap(next)
    return Math.max(RECORD_HEADER_BYTES, length)
  }

  #consume(bytes: number): void {
    if (this.#record === undefined) return
    this.#record.bytes -= bytes
    if (this.#record.bytes > 0) return
    this.#offset = this.#record.next
    this.#record = undefined
  }

  #addGap(next: number): void {
    const last = this.#gaps.at(-1)
    if (last?.[1] === this.#offset) last[1] = next
    else this.#gaps.push([this.#offset, next])
    this.#offset = next
  }
}

/** Collects the offsets of the stream messages that a backup lacks. Offsets that retention has removed do not count. */
export class MissingOffsets {
  /**
   * The number of missing messages. It is an estimate if some offsets had no message anyway, and the state no longer
   * records which.
   */
  count = 0
  readonly #ranges: MissingMessages[] = []
  readonly #streams: Machine['streams']
  readonly #namesById: ReadonlyMap<number, string>

  constructor({ streams }: Machine) {
    this.#streams = streams
    this.#namesById = new Map(streams.allMetadata().map(({ id, name }) => [id, name]))
  }

  get ranges(): MissingMessages[] {
    return this.#ranges.toSorted((a, b) =>
      a.stream === b.stream ? a.partition - b.partition || a.first - b.first : a.stream < b.stream ? -1 : 1,
    )
  }

  /** Records a segment's missing offset ranges. `object` is the bucket object that should have held them. */
  addGaps(
    { name, hasAcceptedLoss = false, messages = Number.POSITIVE_INFINITY }: StreamSegment,
    gaps: readonly Span[],
    object: StreamSegment['object'],
  ): void {
    if (gaps.length === 0) return
    const [id, partition] = name.split('-', 2).map(Number) as [number, number]
    const stream = this.#namesById.get(id)!
    const view = this.#streams.partition(stream, partition)!
    let count = 0
    for (const [from, next] of gaps) {
      const first = Math.max(from, view.offsets.first)
      if (first >= next) continue
      count += view.countBetween(first, next)
      this.#add({
        stream,
        partition,
        first,
        next,
        ...(object && { key: object.key }),
        isAccepted: object?.isLost ?? hasAcceptedLoss,
      })
    }
    this.count += Math.min(count, messages)
  }

  /**
   * Records the missing messages in the tails of all partitions. These messages are not in a segment yet, so they are
   * missing if the backup lacks their log entries.
   */
  addEntries(isMissing: (index: number) => boolean): void {
    for (const { name: stream, partitions } of this.#streams.allMetadata()) {
      for (let partition = 0; partition < partitions; partition++) {
        const view = this.#streams.partition(stream, partition)!
        for (let { first: from, next: end } = view.offsets; from < end;) {
          const { ranges, sealed } = view.plan(from, end, Number.POSITIVE_INFINITY, PLANNED_MESSAGES_MAX, false)
          for (const { offset: first, count, index } of ranges) {
            if (count === 0 || !isMissing(index)) continue
            this.count += count
            this.#add({ stream, partition, first, next: first + count, isAccepted: false })
          }
          const last = ranges.at(-1)
          from = Math.max(from + 1, sealed?.segment.next ?? (last === undefined ? end : last.offset + last.count))
        }
      }
    }
  }

  #add(range: MissingMessages): void {
    const last = this.#ranges.at(-1)
    const isAlike = last?.stream === range.stream && last.partition === range.partition && last.key === range.key
    if (isAlike && last.next === range.first) this.#ranges.splice(-1, 1, { ...last, next: range.next })
    else this.#ranges.push(range)
  }
}
