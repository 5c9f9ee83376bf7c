/**
 * A checkpoint of the machine: its state at one log index. A snapshot is taken while no entry is applied
 * (snapshot.ts). The snapshot is encoded later, in steps, while the machine already applies further entries.
 */

import { InvariantError } from '../base/invariant-error.ts'
import type { LiveMessages } from '../entry/live-messages.ts'
import type { State } from '../state/state.ts'
import { ChunkWriter } from './format/chunk-writer.ts'
import { Section } from './format/section.ts'
import type { Rows } from './rows.ts'
import { sections } from './sections.ts'
import { Snapshot } from './snapshot.ts'
import type { Snapshotting } from './snapshot-steps.ts'

/** The number of rows that one step writes, which takes a fraction of a millisecond. */
const STEP_ROWS = 256

type RowsSnapshot = readonly [section: Section, rows: Rows]

export class MachineCheckpoint {
  /** Index of the last entry that was applied to the state. */
  readonly index: number
  readonly #references: LiveMessages
  readonly #steps: IterableIterator<Uint8Array | undefined>
  #isWritten = false

  private constructor(index: number, rows: readonly RowsSnapshot[], references: LiveMessages) {
    this.index = index
    this.#references = references
    this.#steps = this.#encode(rows)
  }

  static *snapshot(state: State, group: number): Snapshotting<MachineCheckpoint> {
    const [index, snapshot] = [state.appliedIndex, new Snapshot(state, group)]
    const rows = yield* snapshotSections(snapshot)
    if (state.appliedIndex !== index) throw new InvariantError('an entry was applied during a snapshot of the state')
    return new MachineCheckpoint(index, rows, snapshot.references)
  }

  /**
   * Encodes the checkpoint in short steps, so that the caller controls the length of its time slices. A step that
   * completes a chunk returns this chunk, of at most 256 KiB. All calls return the same iterator, so a second caller
   * gets only the remaining steps.
   */
  steps(): IterableIterator<Uint8Array | undefined> {
    return this.#steps
  }

  /** Encodes the rest of the checkpoint and yields only its chunks, for callers that need no pauses within a chunk. */
  *chunks(): IterableIterator<Uint8Array> {
    // `for … of` would close the shared iterator when a caller stops early.
    for (let step = this.#steps.next(); !step.done; step = this.#steps.next()) {
      if (step.value !== undefined) yield step.value
    }
  }

  /**
   * The entries and messages that the state refers to, including messages that are delivered and not settled. Known
   * only after the last chunk.
   */
  references(): LiveMessages {
    if (!this.#isWritten) throw new InvariantError('the references were asked for before the last chunk')
    return this.#references
  }

  *#encode(sectionRows: readonly RowsSnapshot[]): IterableIterator<Uint8Array | undefined> {
    const out = new ChunkWriter()
    for (const [section, rows] of sectionRows) {
      while (!rows.isDone) {
        out.begin(section)
        rows.begin(out)
        let written = writeStep(out, rows)
        while (!rows.isDone && !out.isFull) {
          yield
          written += writeStep(out, rows)
        }
        out.end(written)
        yield out.isFull ? out.take() : undefined
      }
    }
    const { rows } = out
    out.begin(Section.end)
    out.number(out.chunks + 1)
    out.number(rows)
    out.end(1)
    this.#isWritten = true
    yield out.take()
  }
}

function* snapshotSections(snapshot: Snapshot): Snapshotting<RowsSnapshot[]> {
  yield* snapshot.snapshotBacklogs()
  const sectionRows: RowsSnapshot[] = []
  for (const [section, codec] of sections) {
    for (const rows of codec.snapshot(snapshot)) {
      if (rows !== undefined) sectionRows.push([section, rows])
      if (snapshot.steps.count()) yield* snapshot.steps.pause()
    }
  }
  return sectionRows
}

function writeStep(out: ChunkWriter, rows: Rows): number {
  let written = 0
  do {
    rows.write(out)
    written++
  } while (written < STEP_ROWS && !rows.isDone && !out.isFull)
  return written
}
