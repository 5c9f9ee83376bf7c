/**
 * The frames that wait for the leader's log. Each session's frames keep their order. Large frames, which the log
 * accepts one or two at a time, wait in a separate list. This avoids head-of-line blocking of other sessions.
 */
import { FrameKind, logHeader, viewOf } from '../../wire/frame.ts'
import { limits } from '../../wire/limits.ts'

/** Once a large frame has been first in its list for this many milliseconds, it is proposed before any small frame. */
const LARGE_WAIT_MS_MAX = 1_000

export class WaitingFrames {
  #small: Uint8Array[] = []
  /**
   * The waiting large frames. If a session has a frame in this list, its later small frames go here too, to stay in
   * order.
   */
  #large: Uint8Array[] = []
  /** How many frames of each session are in the list of large frames. */
  readonly #behind = new Map<number, number>()
  /** When the oldest large frame became first in its list. */
  #largeSinceMs = 0
  #bytes = 0

  get bytes(): number {
    return this.#bytes
  }

  get isEmpty(): boolean {
    return this.#small.length + this.#large.length === 0
  }

  add(frame: Uint8Array, nowMs: number): void {
    this.#bytes += frame.length
    const isLarge = frame.length > limits.smallFrameBytesMax
    if (!isLarge && (this.#behind.size === 0 || !this.#behind.has(sessionOf(frame)))) {
      this.#small.push(frame)
      return
    }
    if (this.#large.length === 0) this.#largeSinceMs = nowMs
    const session = sessionOf(frame)
    this.#behind.set(session, (this.#behind.get(session) ?? 0) + 1)
    this.#large.push(frame)
  }

  clear(): void {
    this.#small = []
    this.#large = []
    this.#behind.clear()
    this.#bytes = 0
  }

  /**
   * Proposes the frames, an entry at a time, until the log accepts no more. `propose` returns whether it accepted them.
   */
  drain(propose: (frames: readonly Uint8Array[], bytes: number) => boolean, nowMs: number): void {
    const isLate = this.#large.length > 0 && nowMs - this.#largeSinceMs >= LARGE_WAIT_MS_MAX
    if (isLate && !this.#drainLarge(propose, nowMs)) return
    const taken = drainList(this.#small, propose)
    for (let i = 0; i < taken; i++) this.#bytes -= this.#small[i]!.length
    this.#small.splice(0, taken)
    if (!isLate) this.#drainLarge(propose, nowMs)
  }

  /** Proposes the waiting large frames. Returns whether the log accepted any of them. */
  #drainLarge(propose: (frames: readonly Uint8Array[], bytes: number) => boolean, nowMs: number): boolean {
    const taken = drainList(this.#large, propose)
    if (taken === 0) return false
    for (const frame of this.#large.splice(0, taken)) {
      this.#bytes -= frame.length
      const session = sessionOf(frame)
      const left = this.#behind.get(session)! - 1
      if (left === 0) this.#behind.delete(session)
      else this.#behind.set(session, left)
    }
    this.#largeSinceMs = nowMs
    return true
  }
}

/** Proposes the frames of a list, an entry at a time. Returns the number of frames that the log accepted. */
function drainList(
  list: readonly Uint8Array[],
  propose: (frames: readonly Uint8Array[], bytes: number) => boolean,
): number {
  let from = 0
  while (from < list.length) {
    let to = from
    let bytes = 0
    do bytes += list[to++]!.length
    while (to < list.length && to - from < limits.entryFramesMax && bytes + list[to]!.length <= limits.frameBytesTarget)
    if (!propose(list.slice(from, to), bytes)) break
    from = to
  }
  return from
}

/**
 * Returns the frame's session, since frames of the same session must stay in order. Node commands belong to no session.
 * All backfill frames share the pseudo-session -1.
 */
function sessionOf(frame: Uint8Array): number {
  return frame[0] === FrameKind.backfill ? -1 : logHeader.session(viewOf(frame), 0)
}
