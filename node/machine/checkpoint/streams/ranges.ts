/**
 * How a checkpoint stores the ranges of streams and of Kafka transactions. A range consists of adjacent messages in
 * one log entry. There may be millions of ranges, so they are not declared as tables.
 *
 *     log index, signed, as the difference to the previous row | envelope | position | count | bytes | further numbers
 *
 * A range with a quota owner has a count of 0, which is followed by the quota owner and the real count.
 */
import type { LiveMessages } from '../../entry/live-messages.ts'
import { type Envelope, isSameEnvelope } from '../../stream/envelope.ts'
import { isMarker, type LoggedRange, type StreamRange, type TimeField } from '../../stream/tail.ts'
import type { ChunkReader } from '../format/chunk-reader.ts'
import type { ChunkWriter } from '../format/chunk-writer.ts'
import { CheckpointFormatError } from '../format/errors.ts'
import type { Restoration } from '../restore.ts'
import { ListRows, type Rows, TABLE_WORK } from '../rows.ts'

/**
 * Flags that say which envelope fields are stored with a range: topic, exchange, key, priority, Redis id, and the
 * decoded size of a stored batch. If no flag is set, the range reuses the envelope of the previous row.
 */
const HAS_TOPIC = 1
const HAS_EXCHANGE = 2
const HAS_KEY = 4
const HAS_PRIORITY = 8
const HAS_ID = 16
const HAS_DECODED_BYTES = 32

/** Most timestamps equal the time of storage (`wallMs`). That case is encoded as infinity, which takes one byte. */
export function storedTimestamp({ timestampMs, wallMs }: Pick<StreamRange, TimeField>): number {
  return timestampMs === wallMs ? Number.POSITIVE_INFINITY : timestampMs
}

export function timestampOf(stored: number, wallMs: number): number {
  return Number.isFinite(stored) ? stored : wallMs
}

/**
 * Builds the checkpoint rows for a list of message ranges, and adds their messages to `references` as they are encoded.
 * `moreOf` returns the extra columns that the section stores for each range.
 */
export function rangeRows<Range extends LoggedRange>(
  head: readonly number[],
  length: number,
  rangeAt: (row: number) => Range,
  moreOf: (range: Range) => readonly number[],
  references: LiveMessages,
): Rows {
  return new ListRows(head, length, rangeAt, (out, range, previous) => {
    out.signed(range.index - (previous?.index ?? 0))
    writeEnvelope(out, range.envelope, previous?.envelope)
    out.number(range.position)
    if (range.quotaOwner !== undefined) {
      out.number(0)
      out.text(range.quotaOwner)
    }
    for (const value of [range.count, range.bytes, ...moreOf(range)]) out.number(value)
    out.count(TABLE_WORK)
    if (isMarker(range)) return
    references.add(range.index, range.position, range.count)
    references.ofStreams.add(range.index)
  })
}

/** Decodes the message ranges that `rangeRows` has written. After each range, the caller reads its extra columns. */
export function* readRanges(
  from: ChunkReader,
  rows: number,
  { state, references }: Restoration,
): Iterable<LoggedRange> {
  let envelope: Envelope | undefined
  for (let row = 0, index = 0; row < rows; row++) {
    index += from.signed()
    envelope = readEnvelope(from, envelope)
    const [position, count] = [from.integer(), from.integer()]
    const range =
      count > 0 || !state.rules.countsUsage
        ? { index, position, count, bytes: from.integer(), envelope }
        : { index, position, quotaOwner: from.text(), count: from.integer(), bytes: from.integer(), envelope }
    if (index < 0 || index > state.appliedIndex || range.count === 0 || (isMarker(range) && range.bytes > 0)) {
      throw new CheckpointFormatError('a range of a stream is not in the log')
    }
    if (!isMarker(range)) for (const set of [references, references.ofStreams]) set.add(index)
    yield range
  }
}

function writeEnvelope(out: ChunkWriter, envelope: Envelope, before: Envelope | undefined): void {
  if (before !== undefined && isSameEnvelope(envelope, before)) return out.number(0)
  const { topic, exchange, key, priority, idBase, decodedBytes } = envelope
  const bit = (value: unknown, has: number) => (value === undefined ? 0 : has)
  out.number(
    HAS_TOPIC +
      bit(exchange, HAS_EXCHANGE) +
      bit(key, HAS_KEY) +
      bit(priority, HAS_PRIORITY) +
      bit(idBase, HAS_ID) +
      bit(decodedBytes, HAS_DECODED_BYTES),
  )
  for (const text of [topic, exchange, key]) if (text !== undefined) out.text(text)
  if (priority !== undefined) out.number(priority)
  if (idBase !== undefined) out.text(String(idBase))
  if (decodedBytes !== undefined) out.number(decodedBytes)
}

function readEnvelope(from: ChunkReader, before: Envelope | undefined): Envelope {
  const bits = from.integer()
  if (bits === 0 && before !== undefined) return before
  if ((bits & HAS_TOPIC) === 0) throw new CheckpointFormatError('a range of a stream has no topic')
  const topic = from.text()
  return {
    // Reuse the previous messages' topic string if it is equal, to save memory.
    topic: topic === before?.topic ? before.topic : topic,
    exchange: bits & HAS_EXCHANGE ? from.text() : undefined,
    key: bits & HAS_KEY ? from.text() : undefined,
    priority: bits & HAS_PRIORITY ? from.integer() : undefined,
    ...(bits & HAS_ID && { idBase: readIdBase(from.text()) }),
    ...(bits & HAS_DECODED_BYTES && { decodedBytes: from.integer() }),
  }
}

function readIdBase(text: string): bigint {
  if (!/^-?\d{1,39}$/.test(text)) throw new CheckpointFormatError('a range of a stream has an invalid id')
  return BigInt(text)
}
