/**
 * Bounds the memory of messages that a node has read for stream consumers but cannot send yet. At the limit, the
 * consumer that has waited longest drops its buffered messages, and reads them again later. So idle consumers do not
 * block others.
 */

export const STREAM_BUFFERS_BYTES_MAX = 64 * 1024 * 1024

export interface BufferHolder {
  dropBuffer(): void
}

export class StreamBuffers {
  /** The bytes of unsent messages that each stream consumer buffers. The least recently used buffer comes first. */
  readonly #sizes = new Map<BufferHolder, number>()
  #bytes = 0

  /** Call this whenever a consumer has filled or used its buffer. It may evict the least recently used buffers. */
  keep(holder: BufferHolder, bytes: number): void {
    this.release(holder)
    for (const oldest of this.#sizes.keys()) {
      if (this.#bytes + bytes <= STREAM_BUFFERS_BYTES_MAX) break
      this.release(oldest)
      oldest.dropBuffer()
    }
    this.#sizes.set(holder, bytes)
    this.#bytes += bytes
  }

  release(holder: BufferHolder): void {
    this.#bytes -= this.#sizes.get(holder) ?? 0
    this.#sizes.delete(holder)
  }
}
