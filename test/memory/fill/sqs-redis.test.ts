import { expect, it } from 'vitest'
import { redis, sqs } from './fills.ts'
import { HANG_MS, SmallNode } from './small-node.ts'
import { testFills } from './test-fills.ts'

testFills('SQS', sqs)
testFills('Redis', redis)

it('Redis: long pipelines from 300 connections at once all get their replies', { timeout: HANG_MS }, async () => {
  const node = await SmallNode.start(256)
  const clients = Array.from({ length: 300 }, () => node.redis())
  await Promise.all(clients.map((each) => each.get('count')))
  await Promise.all(clients.map((each) => each.pipeline(Array.from({ length: 1_500 }, () => ['incr', 'count'])).exec()))
  expect(await clients[0]!.get('count')).toBe('450000')
})

it('A small node refuses the transactions that its heap cannot hold, and runs the others', {
  timeout: HANG_MS,
}, async () => {
  const node = await SmallNode.start(256)
  const run = (count: number, commandOf: (i: number) => (string | number)[]) =>
    node
      .redis()
      .multi(Array.from({ length: count }, (_, i) => commandOf(i)))
      .exec()
      .then(
        (replies) => replies!.length,
        (error) => (error.previousErrors?.[0] ?? error).message,
      )
  const hset = (i: number) => ['hset', `user:${i}`, ...[...'abcde'].flatMap((field) => [field, i])]
  expect(await run(65_000, hset)).toMatch(/^OOM .* or give the nodes a larger heap$/)
  const del = (i: number) => ['del', ...Array.from({ length: 1_000 }, (_, j) => `page:${i}:${j}`)]
  expect(await Promise.all([1, 2, 3, 4].map(() => run(20, del)))).toEqual([20, 20, 20, 20])
  expect(await run(12_000, hset)).toBe(12_000)
})
