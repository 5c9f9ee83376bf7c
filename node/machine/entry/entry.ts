/**
 * The data of one command entry: a header with the leader's time stamps, the ends of the frames, then the frames as
 * they came from their clients (docs/internals/ARCHITECTURE.md, idea 1).
 *
 *     0 u8 version   1 u8 cut     2 u16 frames   4 u32 bytes of clockMs   8 f64 timeMs   16 f64 wallMs
 *     24 u32[frames] end of each frame | f64 clockMs, or nothing if it is the same as wallMs | frames
 *
 * `cut` is 0 in every entry of the log. In a compacted copy, it names the format of the copy (entry-reader.ts).
 *
 * Ends count from the first byte of the entry. Frames are numbered from 0. The log index and the number of a frame
 * determine the ids of everything that the frame creates: sessions, consumers, epochs (`generateId`). Together with the
 * number of a message in its frame they identify the message.
 *
 * Reading never throws, whatever the bytes are.
 */
import { LOG_HEADER_BYTES, logHeader, viewOf } from '../../../wire/frame.ts'
import { limits } from '../../../wire/limits.ts'

const ENTRY_VERSION = 1
const HEADER_BYTES = 24
const CLOCK_BYTES = 8

export interface EntryStamp {
  /**
   * The machine time in milliseconds: that of the previous entry, plus the time that has passed since on the leader's
   * monotonic clock.
   */
  readonly timeMs: number
  /**
   * The cluster's wall-clock time, used for message timestamps. If the leader's clock falls slightly behind the
   * previous entry's time, this value stands still and does not go back. Before machine version 5, it stands still
   * however far the clock is behind (node/replica/proposer.ts).
   */
  readonly wallMs: number
  /** The unadjusted wall clock, which may go back. Scheduled messages use it. Defaults to `wallMs`. */
  readonly clockMs?: number
}

export function encodeEntry(stamp: EntryStamp, frames: readonly Uint8Array[]): Uint8Array {
  const { timeMs, wallMs, clockMs = wallMs } = stamp
  const clockAt = HEADER_BYTES + 4 * frames.length
  const clockBytes = clockMs === wallMs ? 0 : CLOCK_BYTES
  let end = clockAt + clockBytes
  let length = end
  for (const frame of frames) length += frame.length
  const entry = new Uint8Array(length)
  const view = viewOf(entry)
  view.setUint8(0, ENTRY_VERSION)
  view.setUint16(2, frames.length, true)
  view.setUint32(4, clockBytes, true)
  view.setFloat64(8, timeMs, true)
  view.setFloat64(16, wallMs, true)
  if (clockBytes > 0) view.setFloat64(clockAt, clockMs, true)
  for (let i = 0; i < frames.length; i++) {
    const frame = frames[i]!
    entry.set(frame, end)
    end += frame.length
    view.setUint32(HEADER_BYTES + 4 * i, end, true)
  }
  return entry
}

/** Whether the entry may have a frame of this kind. It validates and allocates nothing, unlike `readEntry`. */
export function mayHaveFrame(data: Uint8Array, kind: number): boolean {
  const ends = HEADER_BYTES + 4 * (data[2]! | (data[3]! << 8))
  for (let at = HEADER_BYTES, start = ends + data[4]!; at < ends && start < data.length; at += 4) {
    if (data[start] === kind) return true
    start = data[at]! | (data[at + 1]! << 8) | (data[at + 2]! << 16) | (data[at + 3]! << 24)
  }
  return false
}

/** A parsed log entry: its timestamps and the bounds of its frames. The contents of the frames are not validated. */
export interface EntryReader {
  readonly view: DataView
  readonly stamp: Required<EntryStamp>
  readonly frames: number
  /** Offset of the first byte of frame `i`. */
  start(i: number): number
  /** Offset behind the last byte of frame `i`. */
  end(i: number): number
}

export function readEntry(data: Uint8Array): EntryReader | undefined {
  if (data.length < HEADER_BYTES) return undefined
  const view = viewOf(data)
  const frames = view.getUint16(2, true)
  const clockBytes = view.getUint32(4, true)
  if (clockBytes !== 0 && clockBytes !== CLOCK_BYTES) return undefined
  const first = HEADER_BYTES + 4 * frames + clockBytes
  if (view.getUint8(0) !== ENTRY_VERSION || frames > limits.entryFramesMax || first > data.length) return undefined
  const end = (i: number) => view.getUint32(HEADER_BYTES + 4 * i, true)
  const start = (i: number) => (i === 0 ? first : end(i - 1))
  for (let i = 0; i < frames; i++) {
    if (end(i) < start(i) + LOG_HEADER_BYTES || end(i) > data.length) return undefined
    if (logHeader.length(view, start(i)) !== end(i) - start(i)) return undefined
  }
  if (frames > 0 && end(frames - 1) !== data.length) return undefined
  const stamp = readStamp(view)
  if (![stamp.timeMs, stamp.wallMs, stamp.clockMs].every(Number.isFinite)) return undefined
  return { view, stamp, frames, start, end }
}

/**
 * Returns the byte offset of a frame in a log entry that `readEntry` has validated. It does not parse the whole entry,
 * because it is called for each message body that is read.
 */
export function frameStart(view: DataView, frame: number): number {
  if (frame > 0) return view.getUint32(HEADER_BYTES + 4 * (frame - 1), true)
  return HEADER_BYTES + 4 * view.getUint16(2, true) + view.getUint32(4, true)
}

/** The byte offset just after a frame, in an entry that `readEntry` has accepted. */
export function frameEnd(view: DataView, frame: number): number {
  return view.getUint32(HEADER_BYTES + 4 * frame, true)
}

export function frameCount(view: DataView): number {
  return view.getUint16(2, true)
}

/** The formats of compacted entries. Never renumber them: compacted entries are stored on disk. */
export const CompactFormat = { whole: 0, emptied: 1, numbered: 2 } as const

export function cutFormatOf(view: DataView): number {
  return view.getUint8(1)
}

export function markAsCut(view: DataView): void {
  view.setUint8(1, CompactFormat.numbered)
}

export function readStamp(view: DataView): Required<EntryStamp> {
  const wallMs = view.getFloat64(16, true)
  const hasClock = view.getUint32(4, true) > 0
  const clockMs = hasClock ? view.getFloat64(HEADER_BYTES + 4 * view.getUint16(2, true), true) : wallMs
  return { timeMs: view.getFloat64(8, true), wallMs, clockMs }
}

/** Reads the wall-clock time from a log entry's header. `readEntry` must have validated the entry. */
export function entryWallMs(view: DataView): number {
  return view.getFloat64(16, true)
}

/** Reads the machine time from a log entry's header. `readEntry` must have validated the entry. */
export function entryTimeMs(view: DataView): number {
  return view.getFloat64(8, true)
}

/**
 * The id of an object created by frame `frame` of the entry at `index`. Ids are unique, increase with the log, and are
 * exact below index 2^41.
 */
export function generateId(index: number, frame: number): number {
  return index * limits.entryFramesMax + frame
}

export function entryIndexOf(id: number): number {
  return Math.floor(id / limits.entryFramesMax)
}

/** The number of message positions that are reserved for each frame. Every frame must have fewer messages than this. */
export const POSITIONS_PER_FRAME = 2 ** 20

/**
 * The error texts in a transaction frame are addressed like messages: error n has the message number
 * `TRANSACTION_ERRORS_AT` + n, which is above those of the frame's messages.
 */
export const TRANSACTION_ERRORS_AT = limits.frameMessagesMax
/**
 * The error texts in a transaction frame are numbered, and this is the highest number that has a log position. The
 * state cannot refer to later texts, so they are not kept.
 */
export const TRANSACTION_ERRORS_MAX = POSITIONS_PER_FRAME - 1 - TRANSACTION_ERRORS_AT

/**
 * The job reports in a settle frame are addressed like messages: the report of item n has the message number
 * `REPORTS_AT` + n. The frame's error texts have lower numbers.
 */
export const REPORTS_AT = POSITIONS_PER_FRAME / 2

/** The position of a message in its entry, as one u32: the frame's number, and the message's number in the frame. */
export function messagePosition(frame: number, message: number): number {
  return frame * POSITIONS_PER_FRAME + message
}

export function positionFrame(position: number): number {
  return Math.floor(position / POSITIONS_PER_FRAME)
}

export function positionMessage(position: number): number {
  return position % POSITIONS_PER_FRAME
}
