/**
 * Picks the binding of a consistent-hash exchange by weighted rendezvous hashing. Each binding gets a pseudo-random
 * score for the hashed value, and the highest score wins. The order of the bindings does not matter. Adding or removing
 * a binding only moves values to or from that binding.
 */
import { isWeight, WEIGHT_MAX } from '../../../wire/model/exchange.ts'

/** The properties of a binding that determine its score for a hashed value. The highest score gets the message. */
export interface Share {
  /** The hash of the name of the binding's destination. */
  readonly seed: number
  readonly weight: number
}

export function weightProblem(key: string): string | undefined {
  if (isWeight(key)) return undefined
  return `the binding key of a consistent-hash exchange is a weight: an integer from 1 to ${WEIGHT_MAX}`
}

/** FNV-1a over the UTF-16 code units. */
export function hashOf(text: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  return mix(hash)
}

/** Returns the candidate with the highest score for the value. On a tie the first one wins. */
export function winnerOf<T>(candidates: Iterable<readonly [T, Share]>, value: string): T | undefined {
  const hash = hashOf(value)
  let winner: T | undefined
  let best = 0
  for (const [candidate, { seed, weight }] of candidates) {
    const score = weight / exponential(mix(hash ^ seed))
    if (score <= best) continue
    best = score
    winner = candidate
  }
  return winner
}

/** The finalizer of MurmurHash3: each bit of the input affects all bits of the result. */
function mix(hash: number): number {
  const first = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35)
  return (second ^ (second >>> 16)) >>> 0
}

/**
 * Maps 32 uniform bits to an exponential distribution: −ln(u). `Math.log` may round differently on another node, so
 * this sums the series of artanh with basic arithmetic, which is the same everywhere.
 */
function exponential(bits: number): number {
  const shift = Math.clz32(bits)
  const mantissa = (((bits << shift) >>> 0) + 0.5) / 2 ** 32
  const z = (1 - mantissa) / (1 + mantissa)
  let sum = 0
  for (let n = 19; n > 0; n -= 2) sum = sum * z * z + 1 / n
  return shift * Math.LN2 + 2 * z * sum
}
