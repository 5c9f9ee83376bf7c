/**
 * Messages of one queue that were never delivered, first in, first out. A message is a reference: a log index and a
 * position in that entry. Messages with consecutive positions share one row in a block of typed arrays. So a frame of a
 * hundred messages is one row, and a backlog of millions costs the garbage collector nothing.
 *
 * A block is written from its first row to its last, and a capture shares it. Only a small block can be used again from
 * its first row, when all its messages are gone and no capture may still read it.
 *
 * Two invariants hold:
 *
 * 1. Order keys rise from head to tail.
 * 2. Two neighbouring runs that follow each other directly are stored as one run. So equal lists have equal runs.
 */
import { isSameButForTimes, isSameMetadata, type MessageMetadata, withTimes } from './message-metadata.ts'
import { needsOptionalColumns, OptionalColumns } from './optional-columns.ts'
import type { MessageRun } from './order-key.ts'

/**
 * Each new block has twice as many rows as the one before, up to the largest size. So a quiet queue costs little, and a
 * backlog has few blocks.
 */
const BLOCK_ROWS_MIN = 8
const BLOCK_ROWS_MAX = 4096
/** An empty queue keeps its block for the next frame if the block has at most this many rows. */
const BLOCK_ROWS_KEPT = 64
/** Numbers of a row in the column `times`. */
const TIMES = 3

interface Block {
  readonly indexes: Float64Array
  /** Position of each run's first message. */
  readonly positions: Uint32Array
  readonly counts: Uint32Array
  /** Undefined while each message of the block is an ordinary one. */
  optional: OptionalColumns | undefined
  /**
   * Three numbers for each row: `ttlMs`, `expiresMs` and `enqueuedMs`. Runs whose metadata differs only in these times
   * share one metadata object, which saves an object for each run. If the column is undefined, or `expiresMs` is 0, the
   * times are those in the metadata.
   */
  times: Float64Array | undefined
  /** The first row that is not written yet. */
  tail: number
  next: Block | undefined
  /** True if a capture may read the block. Then the block must not be used again from its first row. */
  captured: boolean
}

export class MessageFifo {
  #first: Block | undefined
  #last: Block | undefined
  /** The row of the first run that is left, in the first block. */
  #head = 0
  /** Number of messages of that run that are gone. */
  #taken = 0
  #length = 0

  get length(): number {
    return this.#length
  }

  /** The first run. Undefined if the list is empty. */
  get first(): MessageRun | undefined {
    return this.#length === 0 ? undefined : runAt(this.#first!, this.#head, this.#taken, Number.POSITIVE_INFINITY)
  }

  append(run: MessageRun): void {
    const { index, position, count } = run
    this.#length += count
    const last = this.#last
    if (last !== undefined && this.#length > count) {
      const row = last.tail - 1
      const isNext = last.indexes[row] === index && last.positions[row]! + last.counts[row]! === position
      if (isNext && isAlike(last, row, run)) {
        last.counts[row] = last.counts[row]! + count
        return
      }
    }
    const block = this.#writable()
    const row = block.tail++
    block.indexes[row] = index
    block.positions[row] = position
    block.counts[row] = count
    if (needsOptionalColumns(run)) block.optional ??= new OptionalColumns(block.indexes.length)
    if (block.optional !== undefined) setOptional(block, row, run)
  }

  /** Takes at least one and at most `most` messages of the first run. The list must not be empty. */
  take(most: number): MessageRun {
    const block = this.#first!
    const run = runAt(block, this.#head, this.#taken, most)
    this.#length -= run.count
    this.#taken += run.count
    if (this.#taken === block.counts[this.#head]) this.#nextRow(block)
    return run
  }

  clear(): void {
    this.#first = undefined
    this.#last = undefined
    this.#head = 0
    this.#taken = 0
    this.#length = 0
  }

  /**
   * Returns the messages that are in the list now. The copy can be read later, whatever happens to the list. A long
   * list takes no more time than a short one.
   */
  capture(): CapturedMessages | undefined {
    if (this.#length === 0) return undefined
    // Only the last block can be reused for the next frame, so only that one needs the flag.
    this.#last!.captured = true
    return new CapturedMessages(this.#first!, this.#head, this.#taken, this.#length)
  }

  /** Goes on to the next run, because all messages of the first one are gone. */
  #nextRow(block: Block): void {
    this.#taken = 0
    if (++this.#head < block.tail) return
    this.#head = 0
    if (this.#length > 0) {
      this.#first = block.next
    } else if (block.indexes.length <= BLOCK_ROWS_KEPT && !block.captured) {
      block.tail = 0
    } else {
      this.clear()
    }
  }

  #writable(): Block {
    const last = this.#last
    if (last !== undefined && last.tail < last.indexes.length) return last
    const rows = last === undefined ? BLOCK_ROWS_MIN : Math.min(2 * last.indexes.length, BLOCK_ROWS_MAX)
    const block: Block = {
      indexes: new Float64Array(rows),
      positions: new Uint32Array(rows),
      counts: new Uint32Array(rows),
      optional: undefined,
      times: undefined,
      tail: 0,
      next: undefined,
      captured: false,
    }
    if (last === undefined) this.#first = block
    else last.next = block
    this.#last = block
    return block
  }
}

function setOptional(block: Block, row: number, run: MessageRun): void {
  const { metadata } = run
  const optional = block.optional!
  const former = row === 0 ? undefined : optional.metadataAt(row - 1)
  optional.set(row, run, 0)
  if (block.times !== undefined) block.times[TIMES * row + 1] = 0
  if (metadata === undefined || former === undefined) return
  if (metadata.expiresMs === former.expiresMs && metadata.enqueuedMs === former.enqueuedMs) return
  if (!isSameButForTimes(metadata, former)) return
  block.times ??= new Float64Array(TIMES * block.indexes.length)
  block.times[TIMES * row] = metadata.ttlMs
  block.times[TIMES * row + 1] = metadata.expiresMs
  block.times[TIMES * row + 2] = metadata.enqueuedMs
  optional.setMetadata(row, former)
}

function metadataAt({ optional, times }: Block, row: number): MessageMetadata | undefined {
  const metadata = optional?.metadataAt(row)
  if (times === undefined || times[TIMES * row + 1] === 0) return metadata
  return withTimes(metadata!, times[TIMES * row]!, times[TIMES * row + 1]!, times[TIMES * row + 2]!)
}

/** Whether the messages have the same metadata as the run in `row`, and directly follow it in the queue. */
function isAlike(block: Block, row: number, run: MessageRun): boolean {
  const { optional, counts } = block
  if (optional === undefined) return !needsOptionalColumns(run)
  const { orderIndex, orderNumber, metadata } = run
  if (optional.indexAt(row) !== orderIndex || !isSameMetadata(metadataAt(block, row), metadata)) return false
  return orderIndex === 0 || optional.numberAt(row) + counts[row]! === orderNumber
}

/** Returns up to `most` messages of the run in `row`, without the first `taken` ones, which are gone. */
function runAt(block: Block, row: number, taken: number, most: number): MessageRun {
  const { indexes, positions, counts, optional } = block
  const orderIndex = optional === undefined ? 0 : optional.indexAt(row)
  return {
    index: indexes[row]!,
    position: positions[row]! + taken,
    count: Math.min(counts[row]! - taken, most),
    attempts: 0,
    orderIndex,
    orderNumber: orderIndex === 0 ? 0 : optional!.numberAt(row) + taken,
    metadata: optional === undefined ? undefined : metadataAt(block, row),
  }
}

/** A captured list. It can be read once, from its first run to its last. */
export class CapturedMessages {
  #block: Block | undefined
  #row: number
  #taken: number
  /**
   * Number of captured messages that are left. The last run may have grown since the capture, and this number shows
   * where the captured part ends.
   */
  #left: number

  constructor(first: Block, head: number, taken: number, length: number) {
    this.#block = first
    this.#row = head
    this.#taken = taken
    this.#left = length
  }

  get left(): number {
    return this.#left
  }

  /** Returns the next run. There must be one. */
  next(): MessageRun {
    const block = this.#block!
    const run = runAt(block, this.#row, this.#taken, this.#left)
    this.#left -= run.count
    this.#taken = 0
    if (++this.#row === block.indexes.length) {
      this.#block = block.next
      this.#row = 0
    }
    return run
  }
}
