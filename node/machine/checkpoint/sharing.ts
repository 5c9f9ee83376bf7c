/** What protocols need to share queues and streams, in a checkpoint: their defaults, and the readers of streams. */
import type { DefaultName } from '../../../wire/model/protocol-defaults.ts'
import type { State } from '../state/state.ts'
import type { CaptureSteps, Capturing } from './capture-steps.ts'
import { CheckpointFormatError, type ChunkReader, Section } from './format.ts'
import { type Rows, TableRows } from './rows.ts'

export function* captureSharing({ queues, streams, sessions }: State, steps: CaptureSteps): Capturing<Rows[]> {
  const rows = new TableRows(Section.protocolDefaults, 0, 0, 3)
  yield* steps.each([...queues.values(), ...streams.values()], ({ name, defaults }) => {
    if (defaults === undefined) return
    rows.row()
    for (const text of [name, defaults.protocol, defaults.names.join()]) rows.text(text)
  })
  const readers = new TableRows(Section.streamReaders, 3, 0, 1)
  yield* steps.each(sessions.values(), ({ id, streamReaders = [] }) => {
    for (const [number, { stream, name }] of streamReaders) {
      readers.row()
      readers.text(name)
      for (const value of [id, number, stream]) readers.put(value)
    }
  })
  return [rows, readers, captureRetentionGrace(streams)]
}

function captureRetentionGrace(streams: State['streams']): Rows {
  const rows = new TableRows(Section.retentionGrace, 3, 0, 1)
  for (const { name, partitions } of streams.values()) {
    for (const [number, { grace }] of partitions.entries()) {
      if (grace !== undefined) rows.add([name], [number, grace.sinceMs, grace.end])
    }
  }
  return rows
}

export function restoreRetentionGrace({ streams }: State, from: ChunkReader): void {
  const partition = streams.get(from.text())?.partitions[from.integer()]
  if (partition === undefined)
    throw new CheckpointFormatError('a grace period belongs to a partition that is not there')
  partition.grace = { sinceMs: from.number(), end: from.integer() }
}

export function restoreDefaults({ queues, streams }: State, from: ChunkReader): void {
  const [name, protocol, names] = [from.text(), from.text(), from.text()]
  const subject = queues.get(name) ?? streams.get(name)
  if (subject === undefined) throw new CheckpointFormatError('defaults belong to a queue or stream that is not there')
  subject.defaults = { protocol, names: names === '' ? [] : (names.split(',') as DefaultName[]) }
}

export function restoreStreamReader({ sessions }: State, from: ChunkReader): void {
  const [name, session] = [from.text(), sessions.get(from.integer())]
  if (session === undefined) throw new CheckpointFormatError('a reader belongs to a session that is not there')
  session.streamReaders ??= new Map()
  session.streamReaders.set(from.integer(), { stream: from.integer(), name })
}
