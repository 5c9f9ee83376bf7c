import { expect, it } from 'vitest'
import { hashOf, winnerOf } from '../../../node/machine/matchers/consistent-hash.ts'

const values = Array.from({ length: 6000 }, (_, i) => `key-${i}`)

function winners(weights: Readonly<Record<string, number>>): string[] {
  const shares = Object.entries(weights).map(([name, weight]) => [name, { seed: hashOf(name), weight }] as const)
  return values.map((value) => winnerOf(shares, value)!)
}

it('gives each binding a share of the values that matches its weight', () => {
  const all = winners({ q1: 1, q2: 2, q3: 3 })
  const counts = ['q1', 'q2', 'q3'].map((name) => all.filter((each) => each === name).length)
  expect(counts.map((count) => Math.round(count / 200))).toEqual([5, 10, 15])
})

it('moves only the values of a removed binding, whatever the order of the others', () => {
  const [before, after] = [winners({ q1: 1, q2: 1, q3: 1 }), winners({ q3: 1, q1: 1 })]
  expect(new Set(before.filter((name, i) => name !== after[i]))).toEqual(new Set(['q2']))
})
