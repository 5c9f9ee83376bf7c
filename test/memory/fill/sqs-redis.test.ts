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
