/**
 * Messages of one queue that were never delivered, first in, first out. A message is a reference: a log index and a
 * position in that entry. Messages with consecutive positions share one row in a block of typed arrays. So a frame of a
 * hundred messages is one row, and a backlog of millions costs the garbage collector nothing.
 *
 * A block is written from its first row to its last, and a snapshot shares it. Only a small block can be used again
 * from its first row, when all its messages are gone and no snapshot may still read it. A block that loses a message in
 * its middle is replaced by copies in small blocks. All blocks but the last one are full.
 *
 * Two invariants hold:
 *
 * 1. Order keys rise from head to tail.
 * 2. Two neighbouring ranges that follow each other directly are stored as one range. So equal lists have equal ranges.
 */
import { partitionPoint } from '../base/binary-search.ts'
import { type EntrySearch, EntrySummary, isWanted, type RangeVisitor, SUMMARIZED_ROWS_MIN } from './entry-search.ts'
import { isSameButForTimes, isSameMetadata, type MessageMetadata, withTimes } from './message-metadata.ts'
import { needsOptionalColumns, OptionalColumns } from './optional-columns.ts'
import { isBehind, type MessageRange, partOf } from './order-key.ts'
import { type Found, messageIn, rangesAround } from './single-message.ts'

/**
 * The rows of a list's first block of typed arrays. Each further block has twice as many, up to `BLOCK_ROWS_MAX`. So a
 * quiet queue needs little memory, and a long backlog has few blocks.
 */
const BLOCK_ROWS_MIN = 8
const BLOCK_ROWS_MAX = 4096
/**
 * When a message is removed from the middle of the list, its block is split into blocks of this many rows. Later
 * removals then have less to copy.
 */
const COPY_ROWS = SUMMARIZED_ROWS_MIN
/**
 * When the list becomes empty, it keeps its block of typed arrays for reuse if the block has at most this many rows.
 */
const BLOCK_ROWS_KEPT = 64
const TIMES = 3

interface Block {
  readonly indexes: Float64Array
  /** For each range of messages, the position of its first message in the log entry. */
  readonly positions: Uint32Array
  readonly counts: Uint32Array
  /**
   * The columns for data that most messages lack, such as a priority, a TTL or an explicit order key. They are
   * allocated when the first message in this block needs them.
   */
  optional: OptionalColumns | undefined
  /**
   * The TTL, expiry time and enqueue time of each row. These differ for every publish, so storing them here lets rows
   * share one `MessageMetadata` object. If the array is absent or a value is 0, the value in that object applies.
   */
  times: Float64Array | undefined
  /** Lets a search skip the block. Small blocks have no summary, and are scanned. */
  readonly summary: EntrySummary | undefined
  /** The block's first unused row, where the next range of messages is appended. */
  tail: number
  /** The number of messages in the rows before `tail`, including those that were taken from the front. */
  messages: number
  next: Block | undefined
  /**
   * True if a snapshot may still read the block. The block must then not be reused, since that would
   * overwrite its rows.
   */
  snapshot: boolean
}

export class MessageFifo {
  #first: Block | undefined
  #last: Block | undefined
  /** The row of the first block that holds the next messages to deliver. */
  #head = 0
  /** How many messages of the list's first row have already been taken. */
  #taken = 0
  #length = 0

  get length(): number {
    return this.#length
  }

  get first(): MessageRange | undefined {
    return this.#length === 0 ? undefined : rangeAt(this.#first!, this.#head, this.#taken, Number.POSITIVE_INFINITY)
  }

  append(range: MessageRange): void {
    const { index, position, count } = range
    this.#length += count
    const last = this.#last
    if (last !== undefined && this.#length > count) {
      const row = last.tail - 1
      const isNext = last.indexes[row] === index && last.positions[row]! + last.counts[row]! === position
      if (isNext && isAlike(last, row, range)) {
        last.counts[row] = last.counts[row]! + count
        last.messages += count
        return
      }
    }
    writeRow(this.#writable(), range)
  }

  /** Dequeues up to `most` messages, all from the same log entry. The list must not be empty. */
  take(most: number): MessageRange {
    const block = this.#first!
    const range = rangeAt(block, this.#head, this.#taken, most)
    this.#length -= range.count
    this.#taken += range.count
    if (this.#taken === block.counts[this.#head]) this.#nextRow(block)
    return range
  }

  /** Takes the last message. The list must not be empty. */
  takeLast(): MessageRange {
    const block = this.#last!
    const row = block.tail - 1
    const range = this.#rangeAt(block, row)
    const message = partOf(range, range.count - 1, 1)
    const emptiesBlock = range.count === 1 && row === (block === this.#first ? this.#head : 0)
    if (block.snapshot || emptiesBlock) {
      this.#remove(this.#blocks().at(-2), block, row, message)
      return message
    }
    if (range.count === 1) block.tail--
    else block.counts[row] = block.counts[row]! - 1
    block.messages--
    this.#length--
    return message
  }

  /** Iterates over the ranges of messages, newest first. The list must not change meanwhile. */
  *fromBack(): Generator<MessageRange> {
    if (this.#length === 0) return
    for (const block of this.#blocks().reverse()) {
      const head = block === this.#first ? this.#head : 0
      for (let row = block.tail - 1; row >= head; row--) yield this.#rangeAt(block, row)
    }
  }

  /**
   * Iterates over the ranges after the first `skipped` messages, oldest first. Whole blocks are skipped without reading
   * their rows. The list must not change meanwhile.
   */
  *after(skipped: number): Generator<MessageRange> {
    if (skipped >= this.#length) return
    let block = this.#first
    let left = skipped + this.#taken
    for (let row = 0; row < this.#head; row++) left += block!.counts[row]!
    for (; left >= block!.messages; block = block!.next) left -= block!.messages
    for (; block !== undefined; block = block.next) {
      for (let row = 0; row < block.tail; row++) {
        const count = block.counts[row]!
        if (left < count) yield rangeAt(block, row, left, Number.POSITIVE_INFINITY)
        left = Math.max(0, left - count)
      }
    }
  }

  find(wanted: MessageRange): Found | undefined {
    if (this.#length === 0) return undefined
    const blocks = this.#blocks()
    const [slot, row] = seek(blocks, this.#head, (range) => isBehind(wanted, range))
    const block = blocks[slot]
    const range = block && messageIn(this.#rangeAt(block, row), wanted)
    return range && { range, remove: () => this.#remove(blocks[slot - 1], block!, row, range) }
  }

  search(search: EntrySearch, visit: RangeVisitor): void {
    for (let block = this.#first; block !== undefined; block = block.next) {
      const { indexes, optional, summary, tail } = block
      if (summary?.mayMatch(search) === false) continue
      for (let row = block === this.#first ? this.#head : 0; row < tail; row++) {
        if (isWanted(search, indexes[row]!, optional?.indexAt(row) ?? 0)) visit(this.#rangeAt(block, row), 0)
      }
    }
  }

  #rangeAt(block: Block, row: number): MessageRange {
    const taken = block === this.#first && row === this.#head ? this.#taken : 0
    return rangeAt(block, row, taken, Number.POSITIVE_INFINITY)
  }

  #remove(before: Block | undefined, block: Block, row: number, message: MessageRange): void {
    if (before === undefined && row === this.#head && message.position === block.positions[row]! + this.#taken) {
      this.take(1)
      return
    }
    const ranges: MessageRange[] = []
    for (let each = before === undefined ? this.#head : 0; each < block.tail; each++) {
      if (each === row) ranges.push(...rangesAround(this.#rangeAt(block, each), message))
      else ranges.push(this.#rangeAt(block, each))
    }
    const pieces = Math.min(ranges.length, Math.max(1, Math.floor(ranges.length / COPY_ROWS)))
    const startOf = (piece: number) => Math.floor((piece * ranges.length) / pieces)
    const copies = Array.from({ length: pieces }, (_, i) => blockOf(ranges.slice(startOf(i), startOf(i + 1))))
    for (const [i, copy] of copies.entries()) copy.next = copies[i + 1] ?? block.next
    if (block === this.#last) this.#last = copies.at(-1) ?? before
    if (before === undefined) {
      this.#first = copies[0] ?? block.next
      this.#head = 0
      this.#taken = 0
    } else before.next = copies[0] ?? block.next
    this.#length--
  }

  #blocks(): Block[] {
    const blocks: Block[] = []
    for (let block = this.#first; block !== undefined; block = block.next) blocks.push(block)
    return blocks
  }

  clear(): void {
    this.#first = undefined
    this.#last = undefined
    this.#head = 0
    this.#taken = 0
    this.#length = 0
  }

  /**
   * Returns a snapshot of the list that later changes do not affect, or undefined if it is empty. Copies no message.
   */
  snapshot(): MessagesSnapshot | undefined {
    if (this.#length === 0) return undefined
    const blocks = this.#blocks()
    for (const block of blocks) block.snapshot = true
    return new MessagesSnapshot(blocks, this.#head, this.#taken, this.#length)
  }

  /** Advances to the block's next row. After the last row, the block is freed or kept for reuse. */
  #nextRow(block: Block): void {
    this.#taken = 0
    if (++this.#head < block.tail) return
    this.#head = 0
    if (this.#length > 0) {
      this.#first = block.next
    } else if (block.indexes.length <= BLOCK_ROWS_KEPT && !block.snapshot) {
      block.tail = 0
      block.messages = 0
    } else {
      this.clear()
    }
  }

  #writable(): Block {
    const last = this.#last
    if (last !== undefined && last.tail < last.indexes.length) return last
    const rows = last === undefined ? BLOCK_ROWS_MIN : Math.min(2 * last.indexes.length, BLOCK_ROWS_MAX)
    const block = emptyBlock(rows)
    if (last === undefined) this.#first = block
    else last.next = block
    this.#last = block
    return block
  }
}

function emptyBlock(rows: number): Block {
  return {
    indexes: new Float64Array(rows),
    positions: new Uint32Array(rows),
    counts: new Uint32Array(rows),
    optional: undefined,
    times: undefined,
    summary: rows < SUMMARIZED_ROWS_MIN ? undefined : new EntrySummary(rows),
    tail: 0,
    messages: 0,
    next: undefined,
    snapshot: false,
  }
}

function blockOf(ranges: readonly MessageRange[]): Block {
  const block = emptyBlock(ranges.length)
  for (const range of ranges) writeRow(block, range)
  return block
}

function writeRow(block: Block, range: MessageRange): void {
  const row = block.tail++
  block.indexes[row] = range.index
  block.positions[row] = range.position
  block.counts[row] = range.count
  block.messages += range.count
  block.summary?.add(range.index, range.orderIndex)
  if (needsOptionalColumns(range)) block.optional ??= new OptionalColumns(block.indexes.length)
  if (block.optional !== undefined) setOptional(block, row, range)
}

/**
 * Finds the first range of messages for which `isPassed` is false by binary search, and returns the index of its block
 * and its row. The search begins at row `head` of the first block. If there is no such range, the index is
 * `blocks.length`.
 */
function seek(blocks: readonly Block[], head: number, isPassed: (range: MessageRange) => boolean): [number, number] {
  const isRowPassed = (block: Block, row: number) => isPassed(rangeAt(block, row, 0, Number.POSITIVE_INFINITY))
  const slot = partitionPoint(blocks.length, (i) => isRowPassed(blocks[i]!, blocks[i]!.tail - 1))
  const block = blocks[slot]
  const first = slot === 0 ? head : 0
  return [
    slot,
    block === undefined ? 0 : first + partitionPoint(block.tail - first, (i) => isRowPassed(block, first + i)),
  ]
}

function setOptional(block: Block, row: number, range: MessageRange): void {
  const { metadata } = range
  const optional = block.optional!
  const previous = row === 0 ? undefined : optional.metadataAt(row - 1)
  optional.set(row, range, 0)
  if (block.times !== undefined) block.times[TIMES * row + 1] = 0
  if (metadata === undefined || previous === undefined) return
  if (metadata.expiresMs === previous.expiresMs && metadata.enqueuedMs === previous.enqueuedMs) return
  if (!isSameButForTimes(metadata, previous)) return
  block.times ??= new Float64Array(TIMES * block.indexes.length)
  block.times[TIMES * row] = metadata.ttlMs
  block.times[TIMES * row + 1] = metadata.expiresMs
  block.times[TIMES * row + 2] = metadata.enqueuedMs
  optional.setMetadata(row, previous)
}

function metadataAt({ optional, times }: Block, row: number): MessageMetadata | undefined {
  const metadata = optional?.metadataAt(row)
  if (times === undefined || times[TIMES * row + 1] === 0) return metadata
  return withTimes(metadata!, times[TIMES * row]!, times[TIMES * row + 1]!, times[TIMES * row + 2]!)
}

/** Whether the messages have the same metadata as the range in `row`, and directly follow it in the queue. */
function isAlike(block: Block, row: number, range: MessageRange): boolean {
  const { optional, counts } = block
  if (optional === undefined) return !needsOptionalColumns(range)
  const { orderIndex, orderNumber, metadata } = range
  if (optional.indexAt(row) !== orderIndex || !isSameMetadata(metadataAt(block, row), metadata)) return false
  return orderIndex === 0 || optional.numberAt(row) + counts[row]! === orderNumber
}

function rangeAt(block: Block, row: number, taken: number, most: number): MessageRange {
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

/** A snapshot of a `MessageFifo`, which shares its blocks. It can be read once, from the first message to the last. */
export class MessagesSnapshot {
  readonly #blocks: readonly Block[]
  #slot = 0
  #row: number
  #taken: number
  /**
   * The number of messages left to read. The snapshot shares its arrays with the live list, so this count keeps it from
   * reading messages that were appended later.
   */
  #left: number

  constructor(blocks: readonly Block[], head: number, taken: number, length: number) {
    this.#blocks = blocks
    this.#row = head
    this.#taken = taken
    this.#left = length
  }

  get left(): number {
    return this.#left
  }

  /** Skips the ranges at the front for which `isPassed` is true. Call it before `next`. */
  skipWhile(isPassed: (range: MessageRange) => boolean): void {
    const [slot, row] = seek(this.#blocks, this.#row, isPassed)
    if (slot === 0 && row === this.#row) return
    this.#left += this.#taken
    for (const [i, { counts, tail }] of this.#blocks.slice(0, slot + 1).entries()) {
      const end = i === slot ? row : tail
      for (let each = i === 0 ? this.#row : 0; each < end; each++) this.#left -= counts[each]!
    }
    // Clamp at 0, since the skipped messages may include some that were enqueued after the snapshot was taken.
    this.#left = Math.max(0, this.#left)
    this.#slot = slot
    this.#row = row
    this.#taken = 0
  }

  /**
   * Yields the leading ranges for which `isWanted` is true, in reverse order. Do not use it together with `next`. The
   * ranges may include messages that were appended after the snapshot was taken.
   */
  *backwards(isWanted: (range: MessageRange) => boolean): Generator<MessageRange> {
    const [endSlot, endRow] = seek(this.#blocks, this.#row, isWanted)
    for (let slot = Math.min(endSlot, this.#blocks.length - 1); slot >= 0; slot--) {
      const block = this.#blocks[slot]!
      for (let row = (slot === endSlot ? endRow : block.tail) - 1; row >= (slot === 0 ? this.#row : 0); row--) {
        yield rangeAt(block, row, slot === 0 && row === this.#row ? this.#taken : 0, Number.POSITIVE_INFINITY)
      }
    }
  }

  /** Returns the snapshot's next range of messages, and advances past it. `left` must be above 0. */
  next(): MessageRange {
    const block = this.#blocks[this.#slot]!
    const range = rangeAt(block, this.#row, this.#taken, this.#left)
    this.#left -= range.count
    this.#taken = 0
    if (++this.#row === block.indexes.length) {
      this.#slot++
      this.#row = 0
    }
    return range
  }
}
