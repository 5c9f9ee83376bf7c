/** Matches bytes against the patterns of Redis: `*`, `?`, classes such as `[a-c]` and `[^a]`, and `\` before a special byte. */

const [STAR, ANY, OPEN, CLOSE, NOT, RANGE, ESCAPE] = Buffer.from('*?[]^-\\')

/** Backtracks only to the last star, so the time is at most the product of the two lengths. */
export function matchesGlob(pattern: Uint8Array, bytes: Uint8Array): boolean {
  let at = 0
  let i = 0
  let starAt = -1
  let starI = 0
  while (i < bytes.length) {
    if (at < pattern.length && pattern[at] === STAR) {
      starAt = ++at
      starI = i
      if (at === pattern.length) return true
      continue
    }
    at = at < pattern.length ? afterMatch(pattern, at, bytes[i++]!) : -1
    if (at >= 0) continue
    if (starAt < 0) return false
    at = starAt
    i = ++starI
  }
  while (at < pattern.length && pattern[at] === STAR) at++
  return at === pattern.length
}

/**
 * Matches the pattern's item at `at` against the byte. Returns the position of the next item, or -1 if the byte does
 * not match.
 */
function afterMatch(pattern: Uint8Array, at: number, byte: number): number {
  if (pattern[at] === ANY) return at + 1
  if (pattern[at] !== OPEN) {
    const literalAt = pattern[at] === ESCAPE && at + 1 < pattern.length ? at + 1 : at
    return pattern[literalAt] === byte ? literalAt + 1 : -1
  }
  const isNegated = pattern[at + 1] === NOT
  let i = at + 1 + Number(isNegated)
  let isIn = false
  while (i < pattern.length && pattern[i] !== CLOSE) {
    const isEscaped = pattern[i] === ESCAPE && i + 1 < pattern.length
    const isRange = !isEscaped && pattern[i + 1] === RANGE && i + 2 < pattern.length
    const first = pattern[i + Number(isEscaped)]!
    const last = isRange ? pattern[i + 2]! : first
    isIn ||= byte >= Math.min(first, last) && byte <= Math.max(first, last)
    i += isRange ? 3 : isEscaped ? 2 : 1
  }
  return isIn === isNegated ? -1 : Math.min(i + 1, pattern.length)
}
