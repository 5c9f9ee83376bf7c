/** What a script that deletes unused queues sees of the readers of other protocols, and what `if-unused` keeps. */
import { expect, it } from 'vitest'
import { callApi, openChannel, WITH_AMQP } from '../../admin/management/api-client.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { connected, KAFKA, kafkaJsOf } from '../kafka/cluster.ts'
import { REDIS_PORT, redisAt } from '../redis/cluster.ts'
import { newName, useCluster } from '../sqs/cluster.ts'

const ignore = () => {}
const mesh = useCluster(1, { ...KAFKA, ...REDIS_PORT, ...WITH_AMQP })
const api = (path: string, method = 'GET') => callApi(mesh().url('n1'), path, { method })
const sdk = async () => closeAfterTest(await mesh().client('n1', { logger: false }))
const channel = async () => (await openChannel(mesh())).on('error', ignore)

async function newStream() {
  const name = newName()
  await (await sdk()).stream(name).declare({ retention: 'forever' })
  return name
}

async function expectConsumers(name: string, count: number) {
  await eventually(async () => (await api(`queues/%2F/${name}`)).body.consumers === count)
  const rows: { name: string; consumers: number }[] = (await api('queues')).body
  expect(rows.find((row) => row.name === name)!.consumers).toBe(count)
  expect((await api('overview')).body.object_totals.consumers).toBeGreaterThanOrEqual(count)
}

async function expectKept(name: string) {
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

it('the AMQP consumers of a stream are counted, and do not keep it, as in RabbitMQ', async () => {
  const [name, reader] = [await newStream(), await channel()]
  await reader.prefetch(1)
  const [{ consumerTag }] = [await reader.consume(name, ignore), await reader.consume(name, ignore)]
  await expectConsumers(name, 2)
  await reader.cancel(consumerTag)
  await expectConsumers(name, 1)
  expect((await api(`queues/%2F/${name}?if-unused=true`, 'DELETE')).status).toBe(204)
})
