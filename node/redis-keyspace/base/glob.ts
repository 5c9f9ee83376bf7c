/** Matches bytes against the patterns of Redis: `*`, `?`, classes such as `[a-c]` and `[^a]`, and `\` before a special byte. */
import { type Argument, byteAt } from './arguments.ts'
import type { Meter } from './meter.ts'

const [STAR, ANY, OPEN, CLOSE, NOT, RANGE, ESCAPE] = Buffer.from('*?[]^-\\')
/** The cost of comparing one byte of the pattern. */
const BYTE_UNITS = 2

/** Backtracks only to the last `*`, so the time is bounded by the pattern's length times the number of bytes. */
export function matchesGlob(pattern: Argument, bytes: Argument, meter?: Meter): boolean {
  let at = 0
  let i = 0
  let starAt = -1
  let starI = 0
  while (i < bytes.length) {
    meter?.charge(BYTE_UNITS)
    if (at < pattern.length && byteAt(pattern, at) === STAR) {
      starAt = ++at
      starI = i
      if (at === pattern.length) return true
      continue
    }
    at = at < pattern.length ? afterMatch(pattern, at, byteAt(bytes, i++), meter) : -1
    if (at >= 0) continue
    if (starAt < 0) return false
    at = starAt
    i = ++starI
  }
  for (; at < pattern.length && byteAt(pattern, at) === STAR; at++) meter?.charge(BYTE_UNITS)
  return at === pattern.length
}

/**
 * Matches the pattern's item at `at` against the byte. Returns the position of the next item, or -1 if the byte does
 * not match.
 */
function afterMatch(pattern: Argument, at: number, byte: number, meter: Meter | undefined): number {
  if (byteAt(pattern, at) === ANY) return at + 1
  if (byteAt(pattern, at) !== OPEN) {
    const literalAt = byteAt(pattern, at) === ESCAPE && at + 1 < pattern.length ? at + 1 : at
    return byteAt(pattern, literalAt) === byte ? literalAt + 1 : -1
  }
  const isNegated = byteAt(pattern, at + 1) === NOT
  let i = at + 1 + Number(isNegated)
  let isIn = false
  while (i < pattern.length && byteAt(pattern, i) !== CLOSE) {
    meter?.charge(BYTE_UNITS)
    const isEscaped = byteAt(pattern, i) === ESCAPE && i + 1 < pattern.length
    const isRange = !isEscaped && byteAt(pattern, i + 1) === RANGE && i + 2 < pattern.length
    const first = byteAt(pattern, i + Number(isEscaped))
    const last = isRange ? byteAt(pattern, i + 2) : first
    isIn ||= byte >= Math.min(first, last) && byte <= Math.max(first, last)
    i += isRange ? 3 : isEscaped ? 2 : 1
  }
  return isIn === isNegated ? -1 : Math.min(i + 1, pattern.length)
}

/** The bytes with which all matches of the pattern begin. Both are Latin-1 strings. */
export function literalPrefixOf(pattern: string): string {
  return /^(?:[^*?[\\]|\\.)*/s.exec(pattern)![0].replace(/\\(.)/gs, '$1')
}
