/**
 * A set of message numbers. Contiguous numbers need almost no memory, so that a run may last for hours.
 */

/** The numbers from `from` up to, but not including, `to`. */
export type Range = readonly [from: number, to: number]

const CHUNK = 1 << 16

interface Chunk {
  /** One bit for each number. Undefined if all of them were seen. */
  bits: Uint32Array | undefined
  count: number
}

export class Tally {
  readonly #chunks: Chunk[] = []

  /** False if the number was seen before. */
  add(id: number): boolean {
    const index = Math.floor(id / CHUNK)
    while (this.#chunks.length <= index) this.#chunks.push({ bits: new Uint32Array(CHUNK / 32), count: 0 })
    const chunk = this.#chunks[index]!
    if (chunk.bits === undefined) return false
    const [word, mask] = [(id % CHUNK) >> 5, 1 << (id & 31)]
    if ((chunk.bits[word]! & mask) !== 0) return false
    chunk.bits[word]! |= mask
    chunk.count += 1
    if (chunk.count === CHUNK) chunk.bits = undefined
    return true
  }

  /** The numbers that were seen, in order. */
  ranges(): Range[] {
    const found: [number, number][] = []
    const include = (from: number, to: number) => {
      const last = found.at(-1)
      if (last?.[1] === from) last[1] = to
      else found.push([from, to])
    }
    for (const [index, { bits }] of this.#chunks.entries()) {
      const first = index * CHUNK
      if (bits === undefined) include(first, first + CHUNK)
      else
        for (let i = 0; i < CHUNK; i++) if ((bits[i >> 5]! & (1 << (i & 31))) !== 0) include(first + i, first + i + 1)
    }
    return found
  }
}

/** The numbers that are in `all`, but not in `without`. Both lists are in order. */
export function subtract(all: readonly Range[], without: readonly Range[]): Range[] {
  const left: Range[] = []
  let next = 0
  for (const [from, to] of all) {
    let at = from
    while (next < without.length && without[next]![1] <= at) next += 1
    for (let i = next; i < without.length && without[i]![0] < to; i++) {
      const [gapFrom, gapTo] = without[i]!
      if (gapFrom > at) left.push([at, gapFrom])
      at = Math.max(at, gapTo)
    }
    if (at < to) left.push([at, to])
  }
  return left
}

export function countOf(ranges: readonly Range[]): number {
  return ranges.reduce((sum, [from, to]) => sum + to - from, 0)
}
