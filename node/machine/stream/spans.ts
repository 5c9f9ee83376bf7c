/** A span is a range of offsets. These functions work on sorted lists of spans that do not overlap. */
import { partitionPoint } from '../base/binary-search.ts'

/** The offsets from `first` (inclusive) to `end` (exclusive). */
export type Span = readonly [first: number, end: number]

export function spanAfter(spans: readonly Span[], offset: number): number {
  return partitionPoint(spans.length, (each) => spans[each]![1] <= offset)
}

export function isInSpans(spans: readonly Span[], offset: number): boolean {
  const span = spans[spanAfter(spans, offset)]
  return span !== undefined && span[0] <= offset
}

/** Returns the span that contains `offset`. If no span does, returns the gap between spans that contains it. */
export function spanAround(spans: readonly Span[], offset: number): Span {
  const number = spanAfter(spans, offset)
  const span = spans[number]
  if (span !== undefined && span[0] <= offset) return span
  return [spans[number - 1]?.[1] ?? 0, span?.[0] ?? Number.POSITIVE_INFINITY]
}

/** A set of offsets, stored as spans. Adjacent spans are merged. */
export class OffsetSet {
  readonly spans: Span[] = []
  count = 0
  /** For each span, the number of offsets in all earlier spans. Computed on demand, and truncated when spans change. */
  readonly #countsBefore = [0]

  /** Adds the offsets from `first` to `end`, none of which may be in the set yet. */
  add(first: number, end: number): void {
    const { spans } = this
    const number = spanAfter(spans, first)
    const [before, after] = [spans[number - 1], spans[number]]
    const [joinsBefore, joinsAfter] = [before?.[1] === first, after?.[0] === end]
    const joined: Span = [joinsBefore ? before![0] : first, joinsAfter ? after![1] : end]
    spans.splice(number - Number(joinsBefore), Number(joinsBefore) + Number(joinsAfter), joined)
    this.count += end - first
    this.#countsBefore.splice(Math.max(1, number))
  }

  /**
   * Removes the spans that begin at or before `offset`. Returns the first offset at or after `offset` that none of
   * these spans covered.
   */
  pass(offset: number): number {
    const { spans } = this
    const passed = spans.splice(
      0,
      partitionPoint(spans.length, (each) => spans[each]![0] <= offset),
    )
    for (const [first, end] of passed) this.count -= end - first
    if (passed.length > 0) this.#countsBefore.length = 1
    return Math.max(offset, passed.at(-1)?.[1] ?? 0)
  }

  countBelow(offset: number): number {
    const [spans, counts] = [this.spans, this.#countsBefore]
    const number = spanAfter(spans, offset)
    if (number === spans.length) return this.count
    for (let i = counts.length - 1; i < number; i++) counts.push(counts[i]! + spans[i]![1] - spans[i]![0])
    return counts[number]! + Math.max(0, offset - spans[number]![0])
  }

  countFrom(offset: number): number {
    return this.count - this.countBelow(offset)
  }
}
