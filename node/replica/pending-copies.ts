/**
 * Streams copy their messages from the log into segment files. This counts the disk space that those copies will need
 * for the publishes that the leader has admitted but not yet applied. Once an entry is applied, the machine counts that
 * space.
 */
import type { LogIndex } from '../../raft/index.ts'

export class PendingCopies {
  /**
   * For each frame that waits to be proposed, the bytes that streams need for their copies of its messages. Most frames
   * cause no copies, and are not listed.
   */
  readonly #frames = new Map<Uint8Array, number>()
  readonly #entries: { readonly index: LogIndex; readonly bytes: number }[] = []
  #bytes = 0

  /**
   * Returns the bytes that streams need for their copies of the messages in all waiting frames, and in the proposed
   * entries above `appliedIndex`.
   */
  bytesAbove(appliedIndex: LogIndex): number {
    while (this.#entries.length > 0 && this.#entries[0]!.index <= appliedIndex)
      this.#bytes -= this.#entries.shift()!.bytes
    return this.#bytes
  }

  add(frame: Uint8Array, bytes: number): void {
    // A frame that is already waiting is not counted again, because a resent frame is applied only once.
    if (bytes === 0 || this.#frames.has(frame)) return
    this.#frames.set(frame, bytes)
    this.#bytes += bytes
  }

  proposed(frames: readonly Uint8Array[], index: LogIndex): void {
    if (this.#frames.size === 0) return
    let bytes = 0
    for (const frame of frames) {
      bytes += this.#frames.get(frame) ?? 0
      this.#frames.delete(frame)
    }
    if (bytes > 0) this.#entries.push({ index, bytes })
  }
}
