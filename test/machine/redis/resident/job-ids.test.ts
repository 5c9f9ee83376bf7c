import { constants, deflateSync, gzipSync } from 'node:zlib'
import { expect, it } from 'vitest'
import { inflateHead, isCompressed } from '../../../../node/machine/redis/frameworks/inflate.ts'
import { jobIdOf } from '../../../../node/machine/redis/frameworks/job-ids.ts'
import { latin1Of } from '../../../../node/redis-keyspace/base/bytes.ts'
import { fc, runs } from '../../../support/property.ts'

it('The beginning of what zlib has compressed is restored, for each type of block', async () => {
  const piece = fc.oneof(fc.string(), fc.uint8Array({ maxLength: 200 }).map(latin1Of))
  const pieces = fc.array(fc.tuple(piece, fc.integer({ min: 1, max: 40 })), { size: 'medium' })
  const options = fc.record({
    level: fc.constantFrom(0, 1, 6, 9),
    strategy: fc.constantFrom(constants.Z_DEFAULT_STRATEGY, constants.Z_FIXED, constants.Z_HUFFMAN_ONLY),
  })
  const property = fc.property(pieces, options, fc.constantFrom(gzipSync, deflateSync), (pieces, options, compress) => {
    const text = pieces.map(([each, count]) => each.repeat(count)).join('')
    const data = latin1Of(compress(Buffer.from(text, 'latin1'), options))
    expect([isCompressed(data), inflateHead(data, 2_000)]).toEqual([true, text.slice(0, 2_000)])
  })
  await fc.assert(property, { numRuns: runs(1_000) })
})

it('Malformed compressed data gives a bounded result', async () => {
  const property = fc.property(fc.uint8Array({ size: 'medium' }), (bytes) => {
    expect(inflateHead(`x\x9c${latin1Of(bytes)}`, 16).length).toBeLessThanOrEqual(16)
  })
  await fc.assert(property, { numRuns: runs(5_000) })
})

it.for([
  ['queue:a', '{"jid": "\\/a+"}', '/a+'],
  ['huey.redis.a', '\x8c\x07Message\x94\x93\x94(\x8c\x03own\x94\x8c\x01f', '\x8c\x03own'],
  ['huey.redis.a', '{"__huey__": "message", "value": {"id": 7, "name": "f"}}', '7'],
] as const)('An id that the application has chosen is found in a job of %s', ([queue, job, id]) => {
  expect(jobIdOf(queue, job)).toBe(id)
})

it("With an application's serializer, tasks with the same UUID as an argument have different ids", () => {
  const uuid = (n: number) => `00000000-0000-4000-8000-00000000000${n}`
  const idOf = (...numbers: number[]) => jobIdOf('huey.redis.a', numbers.map(uuid).join(' '.repeat(500)))
  expect(idOf(1, 2)).not.toBe(idOf(1, 3))
  expect(idOf(1, 2)).toBe(idOf(2, 1))
})
