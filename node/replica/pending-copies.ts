/**
 * Counts the disk space that streams will need for publishes that the leader has accepted but not yet applied. Streams
 * need this space to copy their messages from the log into segment files. Once a publish is applied, the state machine
 * counts its space instead.
 */
import type { LogIndex } from '../../raft/index.ts'

export class PendingCopies {
  /**
   * Maps each frame that waits to be proposed to the bytes that its messages will take in stream segments. Most frames
   * need no such space, and are not listed.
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
