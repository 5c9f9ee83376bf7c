/**
 * Counts the messages of a segment whose records have the flag "lost". A single-node cluster writes such a record if
 * the messages were already damaged in its log at the time of the seal. The pages of these records are intact.
 */
import { joinParts } from '../../wire/collections/byte-parts.ts'
import { pageBytes, readPage } from './page.ts'
import { RECORD_PREFIX_BYTES, readPrefix } from './record.ts'

export class LostMessages {
  count = 0
  /**
   * Set if a record's length, count and flags are split across two pages: the bytes from the first page, and the number
   * of the second page.
   */
  #begun: { readonly page: number; readonly bytes: Uint8Array } | undefined

  /** Counts the lost messages in consecutive pages from page number `first` on. Pass a segment's pages in order. */
  add(first: number, bytes: Uint8Array, isIntact: readonly boolean[]): void {
    for (const [i, isReadable] of isIntact.entries()) if (isReadable) this.#addPage(first + i, pageBytes(bytes, i))
  }

  #addPage(page: number, bytes: Uint8Array): void {
    const { start, payload } = readPage(bytes)
    if (this.#begun?.page === page) this.count += readPrefix(joinParts([this.#begun.bytes, payload])).lost
    let at = start ?? payload.length
    while (at + RECORD_PREFIX_BYTES <= payload.length) {
      const { length, lost } = readPrefix(payload.subarray(at))
      this.count += lost
      at += Math.max(RECORD_PREFIX_BYTES, length)
    }
    this.#begun = at < payload.length ? { page: page + 1, bytes: new Uint8Array(payload.subarray(at)) } : undefined
  }
}
