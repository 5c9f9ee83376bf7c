/** Which digests of script results count. test/adapters/redis/divergence.test.ts has real nodes. */
import { expect, it } from 'vitest'
import { majorityOf } from '../../node/core/divergence-guard.ts'
import { Machine } from '../../node/machine/index.ts'
import { ScriptDigest } from '../../node/machine/redis/resident/script-digest.ts'

it.each([
  ['two of three', 'abc', '', { a: 1, b: 2, c: 2 }, 2],
  ['three different digests', 'abc', '', { a: 1, b: 2, c: 3 }, undefined],
  ['half of the voters', 'abcd', '', { a: 1, b: 2, c: 2, d: undefined }, undefined],
  ['learners', 'a', '', { b: 2, c: 2, a: 1 }, 1],
  ['only the new voters', 'abc', 'ade', { a: 1, b: 2, c: 2, d: 1 }, undefined],
])('The majority with %s', (_, voters, outgoing, digests, expected) => {
  const members = (ids: string) => [...ids].map((id) => ({ id, incarnation: id }))
  const membership = { clusterId: '', learners: [], voters: members(voters), votersOutgoing: members(outgoing) }
  expect(majorityOf(membership, new Map(Object.entries(digests)))).toBe(expected)
})

it('A replica has no digest for an entry that it has not applied', () => {
  expect([0, 1].map((index) => new Machine().redis.scriptDigestAt(index))).toEqual([0, undefined])
})

it('The digests are those after whole entries, from the checkpoint on, and old ones are forgotten', () => {
  const digests = Object.assign(new ScriptDigest(), { index: 10, digest: 7 })
  digests.add(12, 1)
  digests.add(12, 2)
  const { digest } = digests
  digests.add(14, 3)
  expect([9, 10, 11, 12, 13, 14].map((index) => digests.at(index))).toEqual([
    undefined,
    7,
    7,
    digest,
    digest,
    digests.digest,
  ])
  for (let index = 15; index < 40_000; index++) digests.add(index, 1)
  expect(digests.at(12)).toBeUndefined()
})
