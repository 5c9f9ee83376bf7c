/**
 * The HyperLogLog algorithm, with the parameters of Redis: how an element chooses a register, and how the registers give
 * a count. It uses only float operations that IEEE 754 defines exactly, so all nodes get the same count.
 */
import { bytesOfLatin1 } from '../base/bytes.ts'

const INDEX_BITS = 14
export const REGISTERS = 1 << INDEX_BITS
/** The bits of a hash that are left after the index. */
const RANK_BITS = 64 - INDEX_BITS

const SEED = 0xadc83b19n
const MULTIPLIER = 0xc6a4a7935bd1e995n
/** 1 / (2 ln 2) */
const ALPHA = 0.7213475204444817
const COUNT_MAX = 2n ** 63n - 1n

const multiplied = (bits: bigint) => BigInt.asUintN(64, bits * MULTIPLIER)
const folded = (bits: bigint) => bits ^ (bits >> 47n)

/** Austin Appleby's MurmurHash64A. */
function hashOf(element: string): bigint {
  const bytes = bytesOfLatin1(element.padEnd(8 * Math.ceil(element.length / 8), '\0'))
  let hash = SEED ^ multiplied(BigInt(element.length))
  for (let at = 0; at < element.length; at += 8) {
    const block = bytes.readBigUInt64LE(at)
    hash = multiplied(hash ^ (at + 8 > element.length ? block : multiplied(folded(multiplied(block)))))
  }
  return folded(multiplied(folded(hash)))
}

/** Returns the element's register, and its rank: the position of the lowest set bit in the rest of its hash, from 1. */
export function placeOf(element: string): readonly [index: number, rank: number] {
  const hash = hashOf(element)
  let rank = 1
  for (let rest = Number(hash >> BigInt(INDEX_BITS)); rank <= RANK_BITS && rest % 2 === 0; rest /= 2) rank++
  return [Number(BigInt.asUintN(INDEX_BITS, hash)), rank]
}

/** The improved estimator of Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017). */
export function estimate(registers: Uint8Array): bigint {
  const histogram = new Uint16Array(64)
  for (let i = 0; i < REGISTERS; i++) histogram[registers[i]!]!++
  let sum = REGISTERS * tau(1 - histogram[RANK_BITS + 1]! / REGISTERS)
  for (let rank = RANK_BITS; rank > 0; rank--) sum = (sum + histogram[rank]!) / 2
  sum += REGISTERS * sigma(histogram[0]! / REGISTERS)
  const count = Math.round((ALPHA * REGISTERS * REGISTERS) / sum)
  return count < COUNT_MAX ? BigInt(count) : COUNT_MAX
}

/** The correction for empty registers: x + the sum of x^(2^k) * 2^(k-1), for k from 1. */
function sigma(x: number): number {
  if (x === 1) return Infinity
  for (let sum = x, power = x * x, weight = 1; ; power *= power, weight *= 2) {
    const next = sum + power * weight
    if (next === sum) return sum
    sum = next
  }
}

/** The correction for saturated registers: (1 - x - the sum of (1 - x^(2^-k))^2 * 2^-k, for k from 1) / 3. */
function tau(x: number): number {
  if (x === 0) return 0
  for (let sum = 1 - x, root = Math.sqrt(x), weight = 0.5; ; root = Math.sqrt(root), weight /= 2) {
    const next = sum - (1 - root) * (1 - root) * weight
    if (next === sum) return sum / 3
    sum = next
  }
}
