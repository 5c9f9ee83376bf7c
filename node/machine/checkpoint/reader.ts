/**
 * Reads a checkpoint, chunk by chunk as they come from the disk or from another node. Holds the state in the checkpoint
 * until a machine takes it over.
 *
 * The reader finds chunks that are missing, repeated or changed: chunks have numbers and checksums, sections have an
 * order, and the last chunk has the total number of chunks.
 */

import { InvariantError } from '../base/invariant-error.ts'
import type { LiveEntrySet } from '../entry/live-messages.ts'
import { createState } from '../protocols.ts'
import type { State } from '../state/state.ts'
import type { BucketIdentity } from '../stream/bucket.ts'
import { ChunkReader } from './format/chunk-reader.ts'
import { CheckpointFormatError, present } from './format/errors.ts'
import { mayFollow, Section } from './format/section.ts'
import { Restoration } from './restore.ts'
import { finishRestoration, sections } from './sections.ts'

export class CheckpointReader {
  readonly #restoration = new Restoration(createState())
  #chunks = 0
  #rows = 0
  #section = 0
  readonly #sections = new Set<number>()
  #isWhole = false
  /** True while a chunk is being read. Stays true after a chunk that could not be read. */
  #isBroken = false

  /**
   * Reads the next chunk, and does not keep its bytes. Throws CheckpointFormatError if the chunk is invalid, and
   * rejects all further chunks from then on.
   */
  push(chunk: Uint8Array): void {
    if (this.#isBroken || this.#isWhole) throw new CheckpointFormatError('a chunk behind the last one that can be read')
    this.#isBroken = true
    const from = new ChunkReader(chunk, this.#chunks++)
    while (!from.isAtEnd) this.#readPiece(from)
    this.#isBroken = false
  }

  get sections(): ReadonlySet<number> {
    return this.#sections
  }

  finish(): RestoredState {
    if (!this.#isWhole || this.#isBroken) throw new CheckpointFormatError('the checkpoint is not whole')
    return new RestoredState(this.#restoration)
  }

  #readPiece(from: ChunkReader): void {
    const section = from.byte()
    const rows = from.rows()
    const isFirst = this.#section === 0
    const isInOrder = mayFollow(section, this.#section)
    if (isFirst !== (section === Section.machine) || !isInOrder || this.#isWhole || rows === 0) {
      throw new CheckpointFormatError(`section ${section} is not expected here`)
    }
    this.#section = section
    this.#sections.add(section)
    if (section === Section.end) {
      if (from.integer() !== this.#chunks || from.integer() !== this.#rows || rows !== 1) {
        throw new CheckpointFormatError('the checkpoint has more or fewer rows than it says')
      }
      finishRestoration(this.#restoration)
      this.#isWhole = true
      return
    }
    this.#rows += rows
    present(sections.get(section as Section), `section ${section}`).restore(from, rows, this.#restoration)
  }
}

/** A state that was read from a checkpoint. Only one machine may adopt it (`Machine.restore`). */
export class RestoredState {
  /** Index of the last entry that was applied to the state. */
  readonly index: number
  readonly group: number
  /** The bucket to which the state's streams offload segments. Its name is empty if the state has no bucket. */
  readonly bucket: BucketIdentity
  readonly #references: LiveEntrySet
  #state: State | undefined

  constructor({ state, group, references }: Restoration) {
    this.index = state.appliedIndex
    this.group = group
    const { name, path, claim } = state.bucket
    this.bucket = { name, path, claim }
    this.#state = state
    this.#references = references
  }

  /** The entries and the segments that hold the bodies of the state's messages. */
  references(): LiveEntrySet {
    return this.#references
  }

  /** Transfers ownership of the state. Works only once, since two machines must not share a state. */
  take(): State {
    const state = this.#state
    if (state === undefined) throw new InvariantError('a restored state was taken twice')
    this.#state = undefined
    return state
  }
}
