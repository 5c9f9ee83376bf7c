/**
 * Compacts an entry by removing the messages that are no longer referenced, so that one long-lived message does not
 * keep its neighbours on disk. A removed message leaves no body, topic or attribute behind. The remaining messages keep
 * their numbers and sequences. entry-reader.ts describes and reads the layout. A stored batch stays whole, and
 * so does a Kafka batch while it has a needed message whose number does not fit into that layout.
 *
 * A compacted entry must never be applied: its commands are missing, and it is not part of the log.
 */

import { FrameKind, logHeader, readFrameStamp, viewOf } from '../../../wire/frame.ts'
import { PublishFrameBuilder } from '../../../wire/frames/publish.ts'
import { isPublishKind } from '../../../wire/frames/publish-header.ts'
import { settleReports, withReports } from '../../../wire/frames/settle.ts'
import { holdsRange, type Range, type Ranges } from '../base/ranges.ts'
import {
  encodeEntry,
  markAsCut,
  positionFrame,
  positionMessage,
  REPORTS_AT,
  readStamp,
  TRANSACTION_ERRORS_AT,
} from './entry.ts'
import { NUMBER_BYTES, StoredFrame } from './entry-reader.ts'

/**
 * Returns a copy of the entry with only the messages, errors and reports at the `needed` positions, which are
 * normalized ranges. The entry may be compacted already. Returns the input if the copy would be no smaller.
 */
export function compactEntry(data: Uint8Array, needed: Ranges): Uint8Array {
  const view = viewOf(data)
  const frames: Uint8Array[] = []
  for (const [number, ranges] of rangesByFrame(needed)) {
    const frame = StoredFrame.find(data, view, number)
    if (frame === undefined) continue
    const { at } = frame
    const bytes = data.subarray(at, at + logHeader.length(view, at))
    if (logHeader.kind(view, at) === FrameKind.settle) {
      frames.push(withNumbers(withNeededReports(bytes, ranges), [number]))
      continue
    }
    if (!isPublishKind(logHeader.kind(view, at)) || frame.messages.isStoredBatch || needsErrors(frame, ranges)) {
      frames.push(withNumbers(bytes, [number]))
      continue
    }
    const messages = numbersIn(ranges).filter((message) => frame.rowOf(message) !== undefined)
    if (messages.length === frame.numbersEnd || (messages.at(-1) ?? 0) >= 256 ** NUMBER_BYTES) {
      frames.push(withNumbers(bytes, [number]))
    } else if (messages.length > 0) {
      frames.push(withNumbers(copyOf(frame, view, messages), [...messages, number]))
    }
  }
  const cut = encodeEntry(readStamp(view), frames)
  markAsCut(viewOf(cut))
  return cut.length < data.length ? cut : data
}

/**
 * Whether the state still refers to an error text in this transaction frame. Such a frame must stay whole, because a
 * compacted copy has no error texts. The positions alone do not tell, since a long Kafka batch has messages at the same
 * positions. So the frame must also contain rejections.
 */
function needsErrors({ messages }: StoredFrame, needed: Ranges): boolean {
  return messages.hasRejects && needed.some(([first, count]) => first + count > TRANSACTION_ERRORS_AT + 1)
}

/** Groups ranges of positions by their frame, and converts them to ranges of message numbers within that frame. */
function rangesByFrame(needed: Ranges): Map<number, Range[]> {
  const found = new Map<number, Range[]>()
  for (const [position, count] of needed) {
    const frame = positionFrame(position)
    const range: Range = [positionMessage(position), count]
    const ranges = found.get(frame)
    if (ranges === undefined) found.set(frame, [range])
    else ranges.push(range)
  }
  return found
}

/**
 * Returns a copy of a settle frame with only the job reports that the state still refers to. The frame's settlements
 * and error texts stay only if one of these texts is still needed.
 */
function withNeededReports(frame: Uint8Array, needed: Ranges): Uint8Array {
  const reports = settleReports(viewOf(frame), 0)
  if (reports === undefined || reports.size === 0) return frame
  const kept = [...reports].filter(([item]) => holdsRange(needed, REPORTS_AT + item))
  return withReports(frame, new Map(kept), needed[0]![0] >= REPORTS_AT)
}

function numbersIn(ranges: Ranges): number[] {
  const numbers: number[] = []
  for (const [first, count] of ranges) for (let number = first; number < first + count; number++) numbers.push(number)
  return numbers
}

/** The copy keeps the first sequence number of the original frame. */
function copyOf(frame: StoredFrame, view: DataView, numbers: readonly number[]): Uint8Array {
  const { at, messages } = frame
  const builder = new PublishFrameBuilder()
  for (const number of numbers) {
    const row = frame.rowOf(number)!
    builder.add(messages.topic(messages.topicNumber(row)), messages.message(row), messages.attributesOf(row))
  }
  return builder.finish(readFrameStamp(view, at))
}

function withNumbers(frame: Uint8Array, numbers: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(frame.length + NUMBER_BYTES * numbers.length)
  const view = viewOf(bytes)
  bytes.set(frame)
  for (const [i, number] of numbers.entries()) view.setUint16(frame.length + NUMBER_BYTES * i, number, true)
  return bytes
}
