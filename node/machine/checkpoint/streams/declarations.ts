/** The arguments with which AMQP clients have created streams, in a checkpoint. */
import type { State } from '../../state/state.ts'
import { CheckpointFormatError, type ChunkReader, Section } from '../format.ts'
import { type Rows, TableRows } from '../rows.ts'
import { readSettings, settingsText } from '../settings.ts'

export function captureStreamDeclarations({ streams }: State): Rows {
  const rows = new TableRows(Section.streamDeclarations, 0, 0, 2)
  for (const { name, amqp } of streams.values()) {
    if (amqp === undefined) continue
    rows.row()
    rows.text(name)
    rows.text(settingsText({ amqp }))
  }
  return rows
}

export function restoreStreamDeclaration({ streams }: State, from: ChunkReader): void {
  const stream = streams.get(from.text())
  if (stream === undefined) throw new CheckpointFormatError('a declaration belongs to a stream that is not there')
  stream.amqp = readSettings(from.text()).amqp
}
