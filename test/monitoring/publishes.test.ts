/** Each published message counts once, as confirmed or as refused, whatever its protocol and whoever refuses it. */
import { expect, it } from 'vitest'
import { limits } from '../../wire/limits.ts'
import { type Scene, setUps, type UserName, useProtocols } from './protocols.ts'

const { sceneOf, changesOf } = useProtocols()

type Call = (scene: Scene) => Promise<unknown>

async function amqp(s: Scene, exchange = '', options = {}, body = Buffer.from('a')) {
  const channel = await s.amqp()
  channel.publish(exchange, s.name, body, options)
  await channel.waitForConfirms()
}

const sqsBatch = (s: Scene, ...bodies: string[]) =>
  s.sqs().sendMessageBatch({ ...s, Entries: bodies.map((MessageBody, i) => ({ Id: `m${i}`, MessageBody })) })

const calls = {
  SDK: async (s) => (await s.sdk()).publish(s.name, 1),
  HTTP: (s) => s.post(`/publish/${s.name}`),
  'HTTP with invalid JSON': (s) => s.post(`/publish/${s.name}`, '{'),
  'HTTP with an invalid topic': (s) => s.post('/publish/a..b'),
  AMQP: (s) => amqp(s),
  'AMQP to an exchange': (s) => amqp(s, s.name),
  'AMQP with an invalid expiration': (s) => amqp(s, '', { expiration: 'soon' }),
  'AMQP above the size limit': (s) => amqp(s, '', {}, Buffer.alloc(limits.messageBytesMax + 1)),
  Kafka: async (s) => (await s.kafka()).produce(s.name, ['a', 'b', 'c']),
  async 'Kafka above the size limit'(s) {
    const kafka = await s.kafka()
    await kafka.createTopic(s.name, 1, { 'max.message.bytes': '100' })
    await kafka.produce(s.name, ['a', 'b'.repeat(200)])
  },
  async 'Kafka with a full subscriber'(s) {
    const subscriber = s.root.queue(`${s.name}-copy`)
    await subscriber.declare({ maxLength: 1, overflow: 'reject' })
    await subscriber.bind(s.name)
    await (await s.kafka()).produce(s.name, ['a', 'b', 'c'])
  },
  SQS: (s) => sqsBatch(s, 'a', 'b'),
  'SQS with an invalid entry': (s) => sqsBatch(s, 'a', '\0'),
  SNS: (s) => s.sns().publish({ ...s, Message: 'a' }),
  RPUSH: (s) => s.redis().rpush(s.name, 'a', 'b'),
  XADD: (s) => s.redis().xadd(s.name, '*', 'n', 1),
  'XADD with an old id': (s) => s.redis().xadd(s.name, '1-1', 'n', 1),
  LPOP: (s) => s.redis().lpop(s.name),
  XREADGROUP: (s) => s.redis().xreadgroup('GROUP', s.name, 'ann', 'STREAMS', s.name, '>'),
  'a pipeline': (s) => s.redis().pipeline().set('a', 1).rpush(s.name, 1).set('b', 1).exec(),
  'a transaction': (s) => s.redis().multi().set('a', 1).rpush(s.name, 1).exec(),
  'competing INCRs': (s) => Promise.all([s.redis(), s.redis(), s.redis()].map((redis) => redis.incr(s.name))),
} satisfies Record<string, Call>

it.each<[keyof typeof calls, UserName, keyof typeof setUps, Record<string, number>]>([
  ['SDK', 'owner', 'queue', { confirmed: 1 }],
  ['SDK', 'owner', 'full', { QueueFull: 1 }],
  ['SDK', 'stranger', 'queue', { Forbidden: 1 }],
  ['HTTP', 'owner', 'queue', { confirmed: 1 }],
  ['HTTP', 'owner', 'full', { QueueFull: 1 }],
  ['HTTP', 'stranger', 'queue', { Forbidden: 1 }],
  ['HTTP with invalid JSON', 'owner', 'queue', { Validation: 1 }],
  ['HTTP with an invalid topic', 'owner', 'nothing', { Validation: 1 }],
  ['AMQP', 'owner', 'queue', { confirmed: 1 }],
  ['AMQP', 'owner', 'full', { QueueFull: 1 }],
  ['AMQP', 'stranger', 'queue', { Forbidden: 1 }],
  ['AMQP to an exchange', 'owner', 'nothing', { NotFound: 1 }],
  ['AMQP to an exchange', 'stranger', 'nothing', { Forbidden: 1 }],
  ['AMQP with an invalid expiration', 'owner', 'queue', { Validation: 1 }],
  ['AMQP above the size limit', 'owner', 'queue', { PayloadTooLarge: 1 }],
  ['Kafka', 'owner', 'stream', { confirmed: 3 }],
  ['Kafka', 'owner', 'nothing', { NotFound: 3 }],
  ['Kafka', 'stranger', 'stream', { Forbidden: 3 }],
  ['Kafka above the size limit', 'owner', 'nothing', { PayloadTooLarge: 2 }],
  ['Kafka with a full subscriber', 'owner', 'stream', { QueueFull: 3 }],
  ['SQS', 'owner', 'queue', { confirmed: 2 }],
  ['SQS', 'owner', 'full', { QueueFull: 2 }],
  ['SQS', 'owner', 'nothing', { NotFound: 2 }],
  ['SQS', 'stranger', 'queue', { Forbidden: 2 }],
  ['SQS with an invalid entry', 'owner', 'queue', { confirmed: 1, Validation: 1 }],
  ['SNS', 'owner', 'nothing', { NotFound: 1 }],
  ['SNS', 'stranger', 'topic', { Forbidden: 1 }],
  ['RPUSH', 'owner', 'queue', { confirmed: 2 }],
  ['RPUSH', 'owner', 'full', { QueueFull: 2 }],
  ['RPUSH', 'owner', 'stream', { Precondition: 2 }],
  ['RPUSH', 'stranger', 'queue', { Forbidden: 2 }],
  ['XADD', 'owner', 'stream', { confirmed: 1 }],
  ['XADD', 'stranger', 'stream', { Forbidden: 1 }],
  ['XADD with an old id', 'owner', 'stream', { Precondition: 1 }],
  ['LPOP', 'owner', 'queue', {}],
  ['XREADGROUP', 'owner', 'stream', {}],
  ['a pipeline', 'owner', 'full', { confirmed: 2, QueueFull: 1 }],
  ['a transaction', 'owner', 'full', { QueueFull: 2 }],
  ['competing INCRs', 'owner', 'nothing', { confirmed: 3 }],
])('%s by the %s to %s counts %j', async (call, user, setUp, expected) => {
  const scene = sceneOf(user)
  await setUps[setUp](scene)
  const series = /^messages_(?:(received|confirmed|published)_total|refused_total\{code="(\w+)")/
  const { received = 0, published, ...outcomes } = await changesOf(series, () => calls[call](scene).catch(() => {}))
  expect(outcomes).toEqual(expected)
  expect([received, published]).toEqual([Object.values(expected).reduce((a, b) => a + b, 0), expected.confirmed])
})
