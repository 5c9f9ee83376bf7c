/** Each protocol's tools delete all that they can list, and the messages of the other protocols stay. */
import { expect, it } from 'vitest'
import { callApi, openChannel, WITH_AMQP } from '../../admin/management/api-client.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { connected, KAFKA, kafkaJsOf } from '../kafka/cluster.ts'
import { REDIS_PORT, redisAt } from '../redis/cluster.ts'
import { endpointOf, newName, queueAt, sqsAt, useCluster } from '../sqs/cluster.ts'
import { snsAt } from '../sqs/topics.ts'

const ignore = () => {}
const mesh = useCluster(1, { ...KAFKA, ...REDIS_PORT, ...WITH_AMQP })
const channel = async () => (await openChannel(mesh())).on('error', ignore)
const kafka = () => kafkaJsOf(mesh(), ['n1'], { retry: { retries: 0 } })
const sqs = () => sqsAt(endpointOf(mesh()))

/** Stores one message through each protocol, in an object that is named after it. */
async function scene() {
  const [prefix, redis, amqp] = [newName(), redisAt(mesh()), await channel()]
  const sdk = closeAfterTest(await mesh().client('n1', { logger: false }))
  const names = ['amqp', 'kafka', 'redis', 'sdk', 'sqs'].map((protocol) => `${prefix}-${protocol}`)
  const [ofAmqp = '', topic = '', key = '', stream = '', QueueName = ''] = names
  await amqp.assertQueue(ofAmqp)
  await sdk.queue(ofAmqp).send('x')
  await (await connected(kafka().producer())).send({ topic, messages: [{ value: 'x' }] })
  await redis.xadd(key, '*', 'a', 'b')
  await sdk.stream(stream).declare({ retention: 'forever' })
  await sdk.stream(stream).append('x', 'x')
  await sqs().createQueue({ QueueName })
  await queueAt(sqs(), QueueName).send('x')
  const countIn = (name: string) =>
    sdk
      .queue(name)
      .stats()
      .then(
        ({ ready }) => ready,
        () =>
          sdk
            .stream(name)
            .stats()
            .then(
              ({ messages }) => messages,
              () => 0,
            ),
      )
  const emptied = async () => {
    const counts = await Promise.all(names.map(countIn))
    return names.filter((_, i) => counts[i] === 0).map((name) => name.slice(prefix.length + 1))
  }
  return { prefix, names, redis, sdk, topic, emptied }
}

it.each<[string, string, (name: string) => Promise<unknown>]>([
  ['queue.delete', 'amqp', async (name) => (await channel()).deleteQueue(name)],
  ['a purge', 'amqp', (name) => callApi(mesh().url('n1'), `queues/%2F/${name}/contents`, { method: 'DELETE' })],
  ['the management API', 'amqp', (name) => callApi(mesh().url('n1'), `queues/%2F/${name}`, { method: 'DELETE' })],
  ['DeleteQueue', 'sqs', (name) => sqs().deleteQueue({ QueueUrl: queueAt(sqs(), name).QueueUrl })],
  ['PurgeQueue', 'sqs', (name) => sqs().purgeQueue({ QueueUrl: queueAt(sqs(), name).QueueUrl })],
  ['DeleteTopics', 'kafka', async (topic) => (await connected(kafka().admin())).deleteTopics({ topics: [topic] })],
  ['UNLINK', 'redis', (name) => redisAt(mesh()).unlink(name)],
  ['PEXPIRE 0', 'redis', (name) => redisAt(mesh()).pexpire(name, 0)],
  ['XTRIM', 'redis', (name) => redisAt(mesh()).xtrim(name, 'MAXLEN', 0)],
  ['a script', 'redis', (name) => redisAt(mesh()).eval("return redis.call('DEL', KEYS[1])", 1, name)],
])('%s reaches only what %s has used', async (_, protocol, remove) => {
  const { names, emptied } = await scene()
  for (const name of names) await remove(name).catch(ignore)
  expect(await emptied()).toEqual([protocol])
})

it('Redis lists and counts only its own keys, and still reads and writes the others by name', async () => {
  const before = await redisAt(mesh()).dbsize()
  const { prefix, redis, topic, names } = await scene()
  await redis.xadd(topic, '*', 'a', 'b')
  const scan = async (...type: string[]) =>
    ((await redis.call('SCAN', 0, 'MATCH', `${prefix}*`, ...type)) as [string, string[]])[1]
  const own = [`${prefix}-redis`]
  expect([await redis.keys(`${prefix}*`), await scan(), await redis.dbsize()]).toEqual([own, own, before + 1])
  expect(await scan('TYPE', 'shared')).toEqual(names.filter((name) => name !== own[0]))
  expect([await redis.del(topic), await redis.eval("return redis.call('DEL', KEYS[1])", 1, topic)]).toEqual([0, 0])
  expect(await redis.multi().del(topic).xlen(topic).exec()).toEqual([
    [null, 0],
    [null, 2],
  ])
  await expect(redis.multi().del(topic).set(topic, 'v').incr(prefix).exec()).rejects.toThrow()
  expect([await redis.get(prefix), await redis.xlen(topic)]).toEqual([null, 2])
})

it("Redis's errors name another protocol's stream, and a transaction that trims it changes nothing", async () => {
  const { prefix, redis, topic, emptied } = await scene()
  await expect(redis.get(topic)).rejects.toThrow(/^WRONGTYPE.* of another protocol/)
  await expect(redis.set(topic, 'me', 'NX')).rejects.toThrow('use another key')
  expect(await redis.set(`${prefix}-redis`, 'me', 'NX')).toBeNull()
  const [id] = (await redis.xrange(topic, '-', '+'))[0]!
  await expect(redis.xdel(topic, id)).rejects.toThrow('belongs to another protocol')
  await expect(redis.multi().incr(prefix).xtrim(topic, 'MAXLEN', 0).exec()).rejects.toThrow()
  expect([await redis.get(prefix), await emptied()]).toEqual([null, []])
  await redis.xgroup('CREATE', topic, 'workers', '0')
  expect(await redis.xdel(topic, id)).toBe(1)
})

it('The streams of Redis and Kafka are still theirs after an export and an import', async () => {
  const { prefix, redis, sdk, topic } = await scene()
  const names = [topic, `${prefix}-redis`]
  const streams = (await sdk.admin.exportDefinitions()).streams!.filter(({ stream }) => names.includes(stream))
  for (const name of names) await sdk.stream(name).delete()
  await sdk.admin.importDefinitions({ streams })
  expect(await redis.keys(`${prefix}*`)).toEqual([names[1]])
  await (await connected(kafka().admin())).deleteTopics({ topics: [topic] })
  await expect(sdk.stream(topic).stats()).rejects.toMatchObject({ code: 'NotFound' })
})

it('a protocol may purge a queue once it has used it', async () => {
  const { prefix, redis, sdk } = await scene()
  const name = `${prefix}-amqp`
  await expect(sqs().purgeQueue({ QueueUrl: queueAt(sqs(), name).QueueUrl })).rejects.toThrow(
    'no SQS client has used it',
  )
  await queueAt(sqs(), name).send('x')
  await sqs().purgeQueue({ QueueUrl: queueAt(sqs(), name).QueueUrl })
  await redis.lpush(name, 'job')
  expect([await redis.del(name), (await sdk.queue(name).stats()).ready]).toEqual([1, 0])
  await (await channel()).assertQueue(`${prefix}-sqs`)
  expect(await (await channel()).deleteQueue(`${prefix}-sqs`)).toEqual({ messageCount: 1 })
})

it("AMQP deletes neither a topic of SNS nor the SDK's bindings, but unbinds what it has bound", async () => {
  const { prefix, sdk } = await scene()
  const [Name, queue] = [`${prefix}-topic`, `${prefix}-jobs`]
  const sns = snsAt(endpointOf(mesh()))
  await sns.createTopic({ Name })
  await expect((await channel()).deleteExchange(Name)).rejects.toThrow('is a topic of SNS')
  await sdk.queue(queue).declare()
  await sdk.queue(queue).bind(queue)
  await callApi(mesh().url('n1'), `bindings/%2F/e/amq.topic/q/${queue}/${queue}`, { method: 'DELETE' })
  await expect((await channel()).unbindQueue(queue, 'amq.topic', queue)).rejects.toThrow('no AMQP client has used it')
  await expect((await channel()).purgeQueue(queue)).rejects.toMatchObject({ code: 406 })
  await sdk.publish(queue, 'x')
  const amqp = await channel()
  await amqp.bindQueue(queue, 'amq.topic', Name)
  await amqp.unbindQueue(queue, 'amq.topic', Name)
  await expect(sdk.publish(Name, 'x')).rejects.toMatchObject({ code: 'Unroutable' })
})
