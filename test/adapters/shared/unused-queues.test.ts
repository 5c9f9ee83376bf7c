/** What a script that deletes unused queues sees of the readers of other protocols, and what `if-unused` and pruning keep. */
import type { Channel, GetMessage } from 'amqplib'
import { expect, it } from 'vitest'
import { callApi, openChannel, WITH_AMQP } from '../../admin/management/api-client.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { connected, KAFKA, kafkaJsOf } from '../kafka/cluster.ts'
import { REDIS_PORT, redisAt } from '../redis/cluster.ts'
import { endpointOf, newName, queueAt, sqsAt, useCluster } from '../sqs/cluster.ts'

const ignore = () => {}
const mesh = useCluster(3, { ...KAFKA, ...REDIS_PORT, ...WITH_AMQP })
const api = (path: string, method = 'GET') => callApi(mesh().url('n1'), path, { method })
const sdk = async () => closeAfterTest(await mesh().client('n1', { logger: false }))
const channel = async () => (await openChannel(mesh())).on('error', ignore)

async function newStream() {
  const name = newName()
  await (await sdk()).stream(name).declare({ retention: 'forever' })
  await (await channel()).assertQueue(name, { arguments: { 'x-queue-type': 'stream' } })
  return name
}

async function expectConsumers(name: string, count: number) {
  await eventually(async () => (await api(`queues/%2F/${name}`)).body.consumers === count)
  const rows: { name: string; consumers: number }[] = (await api('queues')).body
  expect(rows.find((row) => row.name === name)!.consumers).toBe(count)
  expect((await api('overview')).body.object_totals.consumers).toBeGreaterThanOrEqual(count)
}

const prune = async (pattern: string, file = {}) => (await sdk()).admin.importDefinitions(file, { prune: [pattern] })

async function expectKept(name: string) {
  await eventually(async () => (await (await sdk()).admin.useOf(name)) !== undefined)
  await expect(prune(name)).rejects.toThrow('nothing was imported')
  const answer = await api(`queues/%2F/${name}?if-unused=true`, 'DELETE')
  expect(answer).toMatchObject({ status: 400, body: { reason: expect.stringContaining('in use') } })
  await expect((await channel()).deleteQueue(name, { ifUnused: true })).rejects.toThrow(/406.*in use/)
  expect((await api(`queues/%2F/${name}`, 'DELETE')).status).toBe(204)
}

it('a Redis list with a blocked worker is in use', async () => {
  const name = newName()
  await (await channel()).assertQueue(name)
  redisAt(mesh()).blpop(name, 0).catch(ignore)
  await expectConsumers(name, 1)
  await expectKept(name)
})

it.each<[string, number, (name: string) => Promise<unknown>]>([
  ['a Redis group without consumers', 0, (name) => redisAt(mesh()).xgroup('CREATE', name, 'g', '0')],
  [
    'a Redis group',
    2,
    async (name) => {
      const redis = redisAt(mesh())
      await redis.xgroup('CREATE', name, 'g', '0')
      for (const consumer of ['a', 'b']) await redis.xgroup('CREATECONSUMER', name, 'g', consumer)
    },
  ],
  ['a blocked XREAD', 1, async (name) => void redisAt(mesh()).xread('BLOCK', 0, 'STREAMS', name, '$').catch(ignore)],
  [
    'a group of the SDK',
    1,
    async (name) => {
      const group = (await sdk()).stream(name).group('g')
      await group.declare()
      group.consume().next().catch(ignore)
    },
  ],
  [
    'a Kafka group',
    1,
    async (topic) => {
      const consumer = await connected(kafkaJsOf(mesh()).consumer({ groupId: topic, maxWaitTimeInMs: 50 }))
      await consumer.subscribe({ topic })
      await consumer.run({ eachMessage: async () => {} })
    },
  ],
])('a stream with %s is in use, and its neighbor is not', async (_, count, read) => {
  const [name, neighbor] = [await newStream(), await newStream()]
  await read(name)
  await expectConsumers(name, count)
  await expectConsumers(neighbor, 0)
  expect((await api(`queues/%2F/${neighbor}?if-unused=true`, 'DELETE')).status).toBe(204)
  await expectKept(name)
})

it('the AMQP consumers of a stream are counted, and keep it', async () => {
  const [name, reader] = [await newStream(), await channel()]
  await reader.prefetch(1)
  const [{ consumerTag }] = [await reader.consume(name, ignore), await reader.consume(name, ignore)]
  await expectConsumers(name, 2)
  await reader.cancel(consumerTag)
  await expectConsumers(name, 1)
  await expectKept(name)
})

it('a reader that only another node knows keeps its stream, unless it has an end', async () => {
  const [name, other] = [await newStream(), closeAfterTest(await mesh().client('n2', { logger: false }))]
  await other.stream(name).read({ follow: false }).next()
  expect(await other.admin.useOf(name)).toBeUndefined()
  other.stream(name).read().next().catch(ignore)
  await expectKept(name)
})

it('a queue is in use while an SQS worker holds its only job', async () => {
  const [name, amqp] = [newName(), await channel()]
  await amqp.assertQueue(name)
  const queue = queueAt(sqsAt(endpointOf(mesh())), name)
  await queue.send('job')
  await queue.receive()
  await expectKept(name)
})

it('a queue is unused as soon as its last message is acknowledged', async () => {
  const [name, amqp] = [newName(), await channel()]
  await amqp.assertQueue(name)
  await (await sdk()).queue(name).send('job')
  amqp.ack((await amqp.get(name)) as GetMessage)
  expect(await amqp.deleteQueue(name, { ifUnused: true })).toEqual({ messageCount: 0 })
})

it.each<[string, (amqp: Channel, from: string, exchange: string, to: string) => Promise<unknown>]>([
  [
    'the default exchange',
    (amqp, from, _, to) => amqp.assertQueue(from, { deadLetterExchange: '', deadLetterRoutingKey: to }),
  ],
  ['an exchange', (amqp, from, deadLetterExchange) => amqp.assertQueue(from, { deadLetterExchange })],
  [
    'an alternate exchange',
    (amqp, from, alternateExchange) => amqp.assertExchange(from, 'direct', { alternateExchange }),
  ],
  [
    'a policy',
    async (amqp, from, exchange) => {
      await amqp.assertQueue(from)
      const definition = { 'dead-letter-exchange': exchange }
      await (await sdk()).admin.setPolicy({ policy: from, pattern: `^${from}$`, definition })
    },
  ],
])('a queue is in use while others forward to it through %s', async (_, forward) => {
  const [from, exchange, to, amqp] = [newName(), newName(), newName(), await channel()]
  await amqp.assertExchange(exchange, 'fanout')
  await amqp.assertQueue(to)
  await amqp.bindQueue(to, exchange, '')
  await forward(amqp, from, exchange, to)
  await expectKept(to)
})

it('a cycle of retry queues is pruned as a whole, also from an exchange that others use with other keys', async () => {
  const [team, exchange, amqp] = [newName(), newName(), await channel()]
  await amqp.assertExchange(exchange, 'direct')
  const [work, retry] = [`${team}.work`, `${team}.retry`]
  for (const [name, next] of [
    [work, retry],
    [retry, work],
    [newName(), 'other'],
  ] as const) {
    await amqp.assertQueue(name, { deadLetterExchange: exchange, deadLetterRoutingKey: next })
    await amqp.bindQueue(name, exchange, name)
  }
  await expect(prune(retry)).rejects.toThrow(`the dead letters of the queue '${work}' lead to it`)
  await prune(`${team}.#`)
  await expect((await sdk()).queue(work).stats({ consistent: true })).rejects.toMatchObject({ code: 'NotFound' })
})
