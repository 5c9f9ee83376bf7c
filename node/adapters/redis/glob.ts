/** Matches bytes against the patterns of Redis: `*`, `?`, classes such as `[a-c]` and `[^a]`, and `\` before a special byte. */

const [STAR, ANY, OPEN, CLOSE, NOT, RANGE, ESCAPE] = Buffer.from('*?[]^-\\')

/** Only the last star is tried again, so the time is at most the product of the lengths. */
export function matchesGlob(pattern: Uint8Array, bytes: Uint8Array): boolean {
  let [at, i, starAt, starI] = [0, 0, -1, 0]
  while (i < bytes.length) {
    const next = pattern[at] === STAR || at === pattern.length ? undefined : afterMatch(pattern, at, bytes[i]!)
    if (next !== undefined) [at, i] = [next, i + 1]
    else if (pattern[at] === STAR) [starAt, starI] = [++at, i]
    else if (starAt >= 0) [at, i] = [starAt, ++starI]
    else return false
  }
  return pattern.subarray(at).every((byte) => byte === STAR)
}

/** The position after the item at `at`, if it matches the byte. */
function afterMatch(pattern: Uint8Array, at: number, byte: number): number | undefined {
  if (pattern[at] === ANY) return at + 1
  if (pattern[at] !== OPEN) {
    const literalAt = pattern[at] === ESCAPE && at + 1 < pattern.length ? at + 1 : at
    return pattern[literalAt] === byte ? literalAt + 1 : undefined
  }
  const isNegated = pattern[at + 1] === NOT
  let [i, isIn] = [at + 1 + Number(isNegated), false]
  while (i < pattern.length && pattern[i] !== CLOSE) {
    const isEscaped = pattern[i] === ESCAPE && i + 1 < pattern.length
    const isRange = !isEscaped && pattern[i + 1] === RANGE && i + 2 < pattern.length
    const first = pattern[i + Number(isEscaped)]!
    const last = isRange ? pattern[i + 2]! : first
    isIn ||= byte >= Math.min(first, last) && byte <= Math.max(first, last)
    i += isRange ? 3 : isEscaped ? 2 : 1
  }
  return isIn === isNegated ? undefined : Math.min(i + 1, pattern.length)
}
