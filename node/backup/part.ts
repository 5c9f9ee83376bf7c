/** A part of a backup: records that are sent or written together. */
import type { PageRange } from '../streams/page.ts'
import { encodePagesBody, encodeRecordHead, RecordType } from './format.ts'

/**
 * A backup is sent in parts. A part is closed as soon as it exceeds this size. Even if its last record has the maximum
 * size, the part fits into one frame of the client protocol.
 */
const PART_BYTES = 1536 * 1024

export const RECORD_PAGES_MAX = 128

export class Part {
  /** The number of the next record within the whole backup. It seeds that record's checksum. */
  record: number
  readonly #parts: Uint8Array[] = []
  #size = 0

  constructor(record: number) {
    this.record = record
  }

  get capacity(): number {
    return PART_BYTES - this.#size
  }

  get hasCapacity(): boolean {
    return this.capacity > 0
  }

  get bytes(): Uint8Array {
    return Buffer.concat(this.#parts)
  }

  /** A range of lost pages has no bytes, and is left out. */
  addPages({ name, page, bytes }: PageRange): void {
    if (bytes !== undefined) this.add(RecordType.pages, encodePagesBody({ name, page, bytes }))
  }

  addFaultyObject(name: string): void {
    this.add(RecordType.faultyObject, [Buffer.from(name)])
  }

  add(type: RecordType, body: readonly Uint8Array[]): void {
    const parts = [encodeRecordHead(this.record++, type, body), ...body]
    this.#parts.push(...parts)
    this.#size += parts.reduce((sum, { length }) => sum + length, 0)
  }
}
