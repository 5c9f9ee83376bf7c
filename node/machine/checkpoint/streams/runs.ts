/**
 * How a checkpoint stores the runs of streams and of Kafka transactions. A run is a range of adjacent messages in one log
 * entry. There may be millions of runs, so they are not declared as tables.
 *
 *     log index, signed, as the difference to the previous row | envelope | position | count | bytes | further numbers
 */
import type { LiveMessages } from '../../entry/live-messages.ts'
import { type Envelope, isSameEnvelope } from '../../stream/envelope.ts'
import { isMarker, type LoggedRun, type StreamRun, type TimeField } from '../../stream/tail.ts'
import { CheckpointFormatError, type ChunkReader, type ChunkWriter } from '../format.ts'
import type { Restoration } from '../restore.ts'
import { ListRows, type Rows, TABLE_WORK } from '../rows.ts'

/** The bits of the number that precedes an envelope. The number 0 means that the previous row has the same envelope. */
const HAS_TOPIC = 1
const HAS_EXCHANGE = 2
const HAS_KEY = 4
const HAS_PRIORITY = 8
const HAS_ID = 16

/** Most timestamps equal the wall time. Such a timestamp is stored as infinity, which takes one byte. */
export function storedTimestamp({ timestampMs, wallMs }: Pick<StreamRun, TimeField>): number {
  return timestampMs === wallMs ? Number.POSITIVE_INFINITY : timestampMs
}

export function timestampOf(stored: number, wallMs: number): number {
  return Number.isFinite(stored) ? stored : wallMs
}

/** `moreOf` returns the further numbers of a row, which depend on the section. */
export function runRows<Run extends LoggedRun>(
  head: readonly number[],
  length: number,
  runAt: (row: number) => Run,
  moreOf: (run: Run) => readonly number[],
  references: LiveMessages,
): Rows {
  return new ListRows(head, length, runAt, (out, run, previous) => {
    out.signed(run.index - (previous?.index ?? 0))
    writeEnvelope(out, run.envelope, previous?.envelope)
    for (const value of [run.position, run.count, run.bytes, ...moreOf(run)]) out.number(value)
    out.count(TABLE_WORK)
    if (isMarker(run)) return
    references.add(run.index, run.position, run.count)
    references.ofStreams.add(run.index)
  })
}

/** Reads the rows that `runRows` has written. The caller reads the further numbers after each run. */
export function* readRuns(from: ChunkReader, rows: number, { state, references }: Restoration): Iterable<LoggedRun> {
  let envelope: Envelope | undefined
  for (let row = 0, index = 0; row < rows; row++) {
    index += from.signed()
    envelope = readEnvelope(from, envelope)
    const run = { index, position: from.integer(), count: from.integer(), bytes: from.integer(), envelope }
    if (index < 0 || index > state.appliedIndex || run.count === 0 || (isMarker(run) && run.bytes > 0)) {
      throw new CheckpointFormatError('a run of a stream is not in the log')
    }
    if (!isMarker(run)) for (const set of [references, references.ofStreams]) set.add(index)
    yield run
  }
}

function writeEnvelope(out: ChunkWriter, envelope: Envelope, before: Envelope | undefined): void {
  if (before !== undefined && isSameEnvelope(envelope, before)) return out.number(0)
  const { topic, exchange, key, priority, idBase } = envelope
  const bit = (value: unknown, has: number) => (value === undefined ? 0 : has)
  out.number(
    HAS_TOPIC + bit(exchange, HAS_EXCHANGE) + bit(key, HAS_KEY) + bit(priority, HAS_PRIORITY) + bit(idBase, HAS_ID),
  )
  for (const text of [topic, exchange, key]) if (text !== undefined) out.text(text)
  if (priority !== undefined) out.number(priority)
  if (idBase !== undefined) out.text(String(idBase))
}

function readEnvelope(from: ChunkReader, before: Envelope | undefined): Envelope {
  const bits = from.integer()
  if (bits === 0 && before !== undefined) return before
  if ((bits & HAS_TOPIC) === 0) throw new CheckpointFormatError('a run of a stream has no topic')
  const topic = from.text()
  return {
    // Runs that differ in their keys mostly have the same topic, and share its string.
    topic: topic === before?.topic ? before.topic : topic,
    exchange: bits & HAS_EXCHANGE ? from.text() : undefined,
    key: bits & HAS_KEY ? from.text() : undefined,
    priority: bits & HAS_PRIORITY ? from.integer() : undefined,
    ...(bits & HAS_ID && { idBase: readIdBase(from.text()) }),
  }
}

function readIdBase(text: string): bigint {
  if (!/^-?\d{1,39}$/.test(text)) throw new CheckpointFormatError('a run of a stream has an invalid id')
  return BigInt(text)
}
