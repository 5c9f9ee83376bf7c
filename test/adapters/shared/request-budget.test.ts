/** The node's budget of requests in progress: who waits for room, and who must not keep the others waiting. */
import { once } from 'node:events'
import { describe, expect, it } from 'vitest'
import { WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { BudgetShare, RequestBudget, UNCOUNTED_BYTES_MAX } from '../../../node/adapters/shared/request-budget.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { encodeRequest, newKey, redisAt, socketAt, untilBlocked, useCluster } from '../redis/cluster.ts'
import { endpointOf, newQueue, SQS_PORT, sqsAt } from '../sqs/cluster.ts'

const MIB = 1024 * 1024

it('requests wait for room in their order, whatever their size, and small ones do not wait', async () => {
  const budget = new RequestBudget(MIB)
  const [first, large, medium, late] = Array.from({ length: 4 }, () => new BudgetShare(budget))
  expect(first!.acquire(MIB)).toBeUndefined()
  const [largeIn, mediumIn] = [large!.acquire(5 * MIB), medium!.acquire(MIB / 2)]
  expect([late!.acquire(UNCOUNTED_BYTES_MAX), late!.bytes]).toEqual([undefined, 0])
  first!.set(0)
  expect(late!.allows(MIB / 4)).toBe(false)
  await largeIn
  expect([large!.bytes, medium!.bytes]).toEqual([5 * MIB, 0])
  large!.set(0)
  await mediumIn
  expect(late!.allows(MIB / 4)).toBe(true)
})

it('shares that fill the budget and all need more do not wait for each other', async () => {
  const budget = new RequestBudget(MIB)
  const shares = [new BudgetShare(budget), new BudgetShare(budget)]
  for (const share of shares) share.set(MIB)
  await Promise.all(
    shares.map(async (share) => {
      await share.acquire(2 * MIB)
      expect(shares.map(({ bytes }) => bytes).toSorted()).toEqual([0, 2 * MIB])
      share.set(0)
    }),
  )
})

describe('with a budget that one request fills, a large write is not held up by', () => {
  const mesh = useCluster(1, { ...SQS_PORT, kafka: { listen: '127.0.0.1:0' }, gatewayPendingBytesMax: 1_114_112 })
  const value = Buffer.alloc(MIB, 'a')
  const write = async () => expect(await redisAt(mesh()).hset(newKey(), 'field', value)).toBe(1)

  it('a blocked pop with a large request behind it', async () => {
    const [list, key, { socket }, redis] = [newKey(), newKey(), await socketAt(mesh()), redisAt(mesh())]
    // The many keys make the pop itself a large request.
    const lists = Array.from({ length: 1_000 }, (_, i) => `${list}-${i}`.padEnd(200, '.'))
    socket.write(Buffer.concat([encodeRequest('BLPOP', ...lists, '0'), encodeRequest('SET', key, value)]))
    await untilBlocked(redis, 1)
    await write()
    await redis.rpush(lists.at(-1)!, 'job')
    await eventually(async () => (await redis.strlen(key)) === MIB)
  })

  it('a request that has not arrived in full', async () => {
    const { socket } = await socketAt(mesh())
    await new Promise((resolve) => socket.write(encodeRequest('SET', newKey(), value).subarray(0, -10), resolve))
    await write()
  })

  it('a client that does not read its reply', async () => {
    const { socket } = await socketAt(mesh())
    socket.write(encodeRequest('ECHO', Buffer.alloc(15 * MIB, 'a')))
    await once(socket, 'data')
    socket.pause()
    await write()
  })

  it('a long fetch', async () => {
    const client = closeAfterTest(await WireClient.open(mesh().node('n1').adapterPorts.kafka!))
    await client.createTopic('quiet')
    const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: MIB }]
    const request = { minBytes: 1, maxWaitMs: 30_000, topics: [{ topic: 'quiet', partitions }] }
    const forgottenTopicsData = Array.from({ length: 4_000 }, (_, i) => ({ topic: `${i}`.padEnd(200), partitions: [] }))
    let isAnswered = false
    const answered = () => {
      isAnswered = true
    }
    client.call('Fetch', { ...request, forgottenTopicsData }).then(answered, answered)
    for (let i = 0; i < 3; i++) await write()
    expect(isAnswered).toBe(false)
  })

  it('a long poll', async () => {
    const sqs = sqsAt(endpointOf(mesh()))
    const queue = await newQueue(sqs)
    const polling = queue.receive({ WaitTimeSeconds: 20, MessageAttributeNames: ['a'.repeat(MIB)] })
    for (let i = 0; i < 3; i++) await write()
    await queue.send('last')
    expect(await polling).toMatchObject([{ Body: 'last' }])
  })

  it('many large reads and writes, which all get their replies', async () => {
    const key = newKey()
    const elements = Array.from({ length: 3_000 }, (_, i) => `element ${i}`)
    await redisAt(mesh()).rpush(key, ...elements)
    const clients = Array.from({ length: 10 }, () => redisAt(mesh()))
    const [lists] = await Promise.all([Promise.all(clients.map((each) => each.lrange(key, 0, -1))), write(), write()])
    expect(lists).toEqual(clients.map(() => elements))
  })
})
