/**
 * Finds frames and messages by their numbers in an entry that the machine has accepted. The entry may be whole, or a
 * compacted copy (compact-entry.ts). Byte 1 of the entry names the format:
 *
 * - 0: the entry is whole.
 * - 1: a removed frame or message has length 0. This format is read, but no longer written.
 * - 2: the entry has only the frames that are left, and a publish frame has only the messages that are left. Their numbers
 *   follow each frame, in ascending order:
 *
 *       frame | u16[count] number of each message, unless these are 0, 1, 2, … | u16 number of the frame
 */

import { logHeader } from '../../../wire/frame.ts'
import { PublishFrame } from '../../../wire/frames/publish.ts'
import { partitionPoint } from '../base/binary-search.ts'
import { CompactFormat, cutFormatOf, frameCount, frameEnd, frameStart } from './entry.ts'

export const NUMBER_BYTES = 2

export class StoredFrame {
  /** The frame's number in the original entry, before compaction removed any frames. */
  readonly number: number
  /** The byte offset of the frame's header in the entry. */
  readonly at: number
  readonly #data: Uint8Array
  readonly #view: DataView
  /**
   * Where the compacted frame lists the original numbers of its remaining messages, as a byte offset. 0 if the list is
   * omitted because no message has changed its number.
   */
  readonly #numbersAt: number
  /**
   * The number of messages before the first one that compaction removed. These need no search to be found by number.
   */
  readonly #wholeRows: number
  #messages: PublishFrame | undefined

  /** Returns the frame with this number. Undefined if compaction removed it. */
  static find(data: Uint8Array, view: DataView, number: number): StoredFrame | undefined {
    const isNumbered = cutFormatOf(view) === CompactFormat.numbered
    const row = isNumbered ? search(frameCount(view), number, (each) => frameNumberAt(view, each)) : number
    return row === undefined || frameStart(view, row) === frameEnd(view, row)
      ? undefined
      : new StoredFrame(data, view, row)
  }

  /** Returns all frames of the entry that compaction has not removed. */
  static all(data: Uint8Array, view: DataView): StoredFrame[] {
    const frames: StoredFrame[] = []
    for (let row = 0; row < frameCount(view); row++) {
      if (frameStart(view, row) < frameEnd(view, row)) frames.push(new StoredFrame(data, view, row))
    }
    return frames
  }

  private constructor(data: Uint8Array, view: DataView, row: number) {
    const format = cutFormatOf(view)
    this.number = format === CompactFormat.numbered ? frameNumberAt(view, row) : row
    this.at = frameStart(view, row)
    this.#data = data
    this.#view = view
    const end = this.at + logHeader.length(view, this.at)
    this.#numbersAt = frameEnd(view, row) - end > NUMBER_BYTES ? end : 0
    this.#wholeRows = this.#numbersAt > 0 || format === CompactFormat.emptied ? 0 : logHeader.count(view, this.at)
  }

  /** A reader for the messages of this publish frame. Use `rowOf` to find a message, since compaction shifts them. */
  get messages(): PublishFrame {
    this.#messages ??= new PublishFrame(this.#data, this.#view, this.at)
    return this.#messages
  }

  /** One more than the highest original number among the messages that this publish frame still has. */
  get numbersEnd(): number {
    const count = logHeader.count(this.#view, this.at)
    return this.#numbersAt === 0 ? count : this.#numberAt(count - 1) + 1
  }

  /**
   * Converts a message's original number in its frame to its index after log compaction. The index refers to
   * `messages`, or to the records of a stored batch. Returns undefined if compaction removed the message.
   */
  rowOf(message: number): number | undefined {
    return message < this.#wholeRows ? message : this.#searchRow(message)
  }

  #searchRow(message: number): number | undefined {
    const { messages } = this
    if (this.#numbersAt > 0) return search(messages.count, message, (row) => this.#numberAt(row))
    return message < messages.count && messages.size(message) > 0 ? message : undefined
  }

  #numberAt(row: number): number {
    return this.#view.getUint16(this.#numbersAt + NUMBER_BYTES * row, true)
  }
}

function frameNumberAt(view: DataView, row: number): number {
  return view.getUint16(frameEnd(view, row) - NUMBER_BYTES, true)
}

function search(rows: number, number: number, numberAt: (row: number) => number): number | undefined {
  const row = partitionPoint(rows, (each) => numberAt(each) < number)
  return row < rows && numberAt(row) === number ? row : undefined
}
