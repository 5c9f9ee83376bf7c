/**
 * Indexes the gaps in a partition after compaction was turned off (ADR 50). Gaps are the offsets in cleaned segments
 * that have no readable message: removed messages, aborted messages and transaction markers. There may be millions of
 * gaps, so they are run-length encoded, in blocks that are short enough for a linear search.
 */
import { partitionPoint } from '../base/binary-search.ts'
import type { Span } from './spans.ts'

/** The most run lengths (of gaps and of messages) in a block. It is even, so that each block begins with a gap. */
const BLOCK_LENGTHS_MAX = 256
/**
 * How many index blocks are kept after retention has removed their offsets. Without these blocks, a lagging group would
 * count gaps as missed messages.
 */
const PASSED_BLOCKS_KEPT = 8
const BASE = 32
const ZERO = '0'.charCodeAt(0)

export interface GapBlock {
  readonly first: number
  readonly end: number
  /** The number of offsets in all gaps below `first`. */
  readonly countBefore: number
  /**
   * Alternating run lengths: a gap, the messages after it, the next gap, and so on. Each length is a base-32 varint
   * with one character per digit, lowest digit first. Adding 32 to a digit marks that more digits follow.
   */
  readonly lengths: string
}

export class GapIndex {
  /** The blocks of the index in ascending order of offsets. Never empty after the first `append`. */
  readonly blocks: GapBlock[] = []

  get first(): number {
    return this.blocks[0]?.first ?? 0
  }

  get end(): number {
    return this.blocks.at(-1)?.end ?? 0
  }

  /** Appends run lengths to the index, starting at the offset `first`. They alternate between gaps and messages. */
  append(first: number, lengths: readonly number[]): void {
    for (let i = 0; i < lengths.length; i += BLOCK_LENGTHS_MAX) {
      const part = lengths.slice(i, i + BLOCK_LENGTHS_MAX)
      const end = part.reduce((sum, length) => sum + length, first)
      this.blocks.push({ first, end, countBefore: this.countBelow(first), lengths: encode(part) })
      first = end
    }
  }

  /**
   * Counts the offsets below `offset` that have no message. The result is an upper bound if the part of the index that
   * covered `offset` has been dropped.
   */
  countBelow(offset: number): number {
    const number = this.#numberAt(offset)
    if (number < 0) return 0
    const [block, following] = [this.blocks[number]!, this.blocks[number + 1]]
    const { count } = search(block, offset)
    return Math.min(following?.countBefore ?? count, count + Math.max(0, offset - block.end))
  }

  countFrom(offset: number): number {
    return offset >= this.end ? 0 : this.countBelow(this.end) - this.countBelow(offset)
  }

  /** Returns the gap or the run of messages that contains `offset`. Retention must not have removed that offset. */
  spanAround(offset: number): { readonly span: Span; readonly isGap: boolean } {
    if (offset >= this.end) return { span: [this.end, Number.POSITIVE_INFINITY], isGap: false }
    return search(this.blocks[this.#numberAt(offset)]!, offset)
  }

  /**
   * Drops old blocks of the index below the offset. The first block stays, so that the number of gaps in the dropped
   * blocks is still known.
   */
  forgetBelow(offset: number): void {
    this.blocks.splice(1, this.#numberAt(offset) - PASSED_BLOCKS_KEPT)
  }

  #numberAt(offset: number): number {
    return partitionPoint(this.blocks.length, (each) => this.blocks[each]!.first <= offset) - 1
  }
}

function encode(lengths: readonly number[]): string {
  const codes: number[] = []
  for (let length of lengths) {
    for (; length >= BASE; length = Math.floor(length / BASE)) codes.push(ZERO + BASE + (length % BASE))
    codes.push(ZERO + length)
  }
  return String.fromCharCode(...codes)
}

/** Finds the gap or the range of messages with `offset`. `count` is the number of offsets in gaps below `offset`. */
function search(
  { first, countBefore, lengths }: GapBlock,
  offset: number,
): { span: Span; isGap: boolean; count: number } {
  let count = countBefore
  for (let i = 0, isGap = true; i < lengths.length; isGap = !isGap) {
    let end = first
    for (let digit = BASE, factor = 1; digit >= BASE; factor *= BASE) {
      digit = lengths.charCodeAt(i++) - ZERO
      end += (digit % BASE) * factor
    }
    if (isGap) count += Math.min(end, offset) - first
    if (end > offset) return { span: [first, end], isGap, count }
    first = end
  }
  return { span: [first, Number.POSITIVE_INFINITY], isGap: false, count }
}
