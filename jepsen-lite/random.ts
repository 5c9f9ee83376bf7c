/**
 * A seeded random generator (SplitMix64 mixing, in 32-bit halves as `sfc32`). One seed fixes the operations and the
 * faults. Streams of one seed with different names are independent, so that an extra fault does not change the
 * operations.
 */
export interface Random {
  /** Returns a random number x with 0 ≤ x < 1. */
  next(): number
  /** Returns a random integer x with 0 ≤ x < below. */
  below(below: number): number
  /** Returns a random integer x with least ≤ x ≤ most. */
  between(least: number, most: number): number
  chance(probability: number): boolean
  pick<T>(from: readonly T[]): T
  shuffle<T>(from: readonly T[]): T[]
  /** Returns an independent random generator, derived from the seed and the name. */
  fork(name: string): Random
}

export function seeded(seed: number, name = ''): Random {
  let hash = 2166136261 ^ seed
  for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), 16777619)
  let [a, b, c, counter] = [seed >>> 0, Math.floor(seed / 2 ** 32) >>> 0, hash >>> 0, 1]
  const next = (): number => {
    const sum = (a + b + counter) | 0
    counter = (counter + 1) | 0
    a = b ^ (b >>> 9)
    b = (c + (c << 3)) | 0
    c = ((c << 21) | (c >>> 11)) + sum
    return (sum >>> 0) / 2 ** 32
  }
  for (let i = 0; i < 16; i++) next()
  const below = (bound: number) => Math.floor(next() * bound)
  return {
    next,
    below,
    between: (least, most) => least + below(most - least + 1),
    chance: (probability) => next() < probability,
    pick: (from) => {
      if (from.length === 0) throw new RangeError('nothing to pick from')
      return from[below(from.length)] as (typeof from)[number]
    },
    shuffle: (from) => {
      const mixed = [...from]
      for (let i = mixed.length - 1; i > 0; i--) {
        const j = below(i + 1)
        ;[mixed[i], mixed[j]] = [mixed[j] as (typeof mixed)[number], mixed[i] as (typeof mixed)[number]]
      }
      return mixed
    },
    fork: (child) => seeded(seed, `${name}/${child}`),
  }
}
