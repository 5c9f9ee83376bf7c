/** The leader's part in migrating a compacted stream of machine version 5 (node/machine/lifecycle/migration.ts). */
import { MeshError } from '../../../wire/errors.ts'
import {
  type CleanerStep,
  type CleaningView,
  envelopeOf,
  isPlaceholder,
  MIGRATED_ROWS_MAX,
  type RowDetails,
} from '../../machine/index.ts'
import { LogWindow, type SealSource } from '../seal-pages.ts'

/** The limits of one migration command: the bytes of its messages, and the characters of their topics. */
const STEP_BYTES_MAX = 16 * 1024 * 1024
const STEP_CHARS_MAX = 256 * 1024

/**
 * Yields the commands that move a partition's old-format messages into segment files. Each command must be applied
 * before the next is requested. Rejects with Overloaded at a message that this node's log lacks.
 */
export async function* migrationSteps(
  view: CleaningView,
  entries: SealSource['entries'],
  rowsMax = MIGRATED_ROWS_MAX,
): AsyncGenerator<CleanerStep> {
  const { partition } = view
  const log = new LogWindow(entries)
  while (partition.unmigrated !== undefined) {
    const placeholder = partition.segments.find(isPlaceholder)!
    const first = Math.max(partition.first, placeholder.first)
    const rows: RowDetails[] = []
    let [bytes, characters] = [0, 0]
    for (const { offset, index, position, timeMs } of partition.unmigrated.from(first)) {
      // Stop when the new segment is full. Retention removes whole segments, so one segment must cover only a small
      // part of the stream's size limit or retention time.
      if (rows.length > 0 && !view.fits({ ...placeholder, bytes, lastMs: timeMs })) break
      if (!log.covers(index)) await log.moveTo(index)
      const logged = log.find({ index, position, count: 1 })
      if (logged === undefined) throw new MeshError('Overloaded', `the log of this node lacks the offset ${offset}`)
      const { key, topic, exchange = null, priority = null } = envelopeOf(logged.frame, logged.row)
      const size = logged.frame.size(logged.row)
      rows.push([size, key !== undefined, topic, exchange, priority])
      bytes += size
      characters += topic.length + (exchange?.length ?? 0)
      if (rows.length === rowsMax || bytes >= STEP_BYTES_MAX || characters >= STEP_CHARS_MAX) break
    }
    yield { type: 'migrateRows', first, rows }
  }
}
