/** Pub/Sub on three nodes. */
import { expect, it } from 'vitest'
import { matchesGlob } from '../../../node/redis-keyspace/base/glob.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { errorOf, newKey, redisAt, socketAt, useCluster } from './cluster.ts'

const BYTES_MAX = 16 * 1024 * 1024
const mesh = useCluster(3)

it('Subscribers of all nodes get and count by channel, pattern and shard channel', async () => {
  const [channel, publisher, got] = [`${newKey()} #`, redisAt(mesh()), [] as string[]]
  const [ann, bob] = [redisAt(mesh(), 'n2'), redisAt(mesh(), 'n3')]
  for (const redis of [ann, bob]) {
    for (const event of ['message', 'pmessage', 'smessage'])
      redis.on(event, (...args) => got.push(`${event} ${args.at(-1)}`))
  }
  await Promise.all([ann.subscribe(channel), bob.psubscribe('test-[0-9]* ?'), bob.ssubscribe(channel)])
  const counts = await publisher.pipeline().publish(channel, 'a').publish('other', 'b').spublish(channel, 'c').exec()
  expect(counts!.map(([, count]) => count)).toEqual([2, 0, 1])
  await eventually(() => got.length === 3)
  expect(got.sort()).toEqual(['message a', 'pmessage a', 'smessage c'])
  const listed = [
    publisher.pubsub('CHANNELS', 'test*'),
    publisher.pubsub('NUMSUB', channel),
    publisher.pubsub('NUMPAT'),
  ]
  expect(await Promise.all(listed)).toEqual([[channel], [channel, 1], 1])
  ann.disconnect()
  await eventually(async () => (await publisher.publish(channel, 'd')) === 1)
})

it('Subscribers that share their messages get them in order, each in its own version of RESP', async () => {
  const [channel, publisher] = [newKey(), redisAt(mesh())]
  const texts = ['', '', '']
  for (const [i, hello] of ['', 'HELLO 3\r\n', ''].entries()) {
    const { socket } = await socketAt(mesh())
    socket.on('data', (data) => (texts[i] = `${texts[i]}${data}`))
    socket.write(`${hello}PSUBSCRIBE ${channel}*\r\nSUBSCRIBE ${channel}\r\n`)
    await eventually(() => texts[i]!.endsWith(':2\r\n'))
    texts[i] = ''
  }
  const messages = ['a', 'b', 'c'.repeat(5_000), 'd']
  for (const some of [messages.slice(0, 2), messages.slice(2)])
    await publisher.pipeline(some.map((message) => ['publish', channel, message])).exec()
  const push = (mark: string, ...items: string[]) =>
    `${mark}${items.length}\r\n${items.map((item) => `$${item.length}\r\n${item}\r\n`).join('')}`
  const expected = ['*', '>', '*'].map((mark) =>
    messages
      .map((each) => push(mark, 'message', channel, each) + push(mark, 'pmessage', `${channel}*`, channel, each))
      .join(''),
  )
  await eventually(() => texts.every((text) => text.length >= expected[0]!.length))
  expect(texts).toEqual(expected)
})

it('A subscriber may run other commands only in RESP3, and its messages do not split the reply of EXEC', async () => {
  const [channel, two, three] = [newKey(), await socketAt(mesh()), await socketAt(mesh())]
  expect(await two.exchange(`SUBSCRIBE ${channel}\r\nGET a\r\nPING\r\nUNSUBSCRIBE\r\n`)).toMatch(
    /:1\r\n-ERR Can't execute 'get'.*pong.*:0\r\n$/s,
  )
  await three.exchange(`HELLO 3\r\nSUBSCRIBE ${channel}\r\n`)
  expect(await three.exchange(`MULTI\r\nPUBLISH ${channel} x\r\nGET a\r\nEXEC\r\n`)).toContain(
    '*2\r\n:1\r\n_\r\n>3\r\n$7\r\nmessage',
  )
})

it('A channel that is subscribed to twice delivers once, and one UNSUBSCRIBE ends it', async () => {
  const [channel, redis, subscriber] = [newKey(), redisAt(mesh()), redisAt(mesh())]
  expect([await subscriber.subscribe(channel), await subscriber.subscribe(channel)]).toEqual([1, 1])
  expect(await redis.publish(channel, 'a')).toBe(1)
  await subscriber.unsubscribe(channel)
  expect(await redis.publish(channel, 'b')).toBe(0)
})

it('A subscriber that does not read is disconnected, and holds no publisher up', async () => {
  const [channel, publisher, { socket }] = [newKey(), redisAt(mesh()), await socketAt(mesh())]
  socket.write(`SUBSCRIBE ${channel}\r\n`)
  socket.pause()
  await eventually(async () => (await publisher.publish(channel, 'x')) === 1)
  let count = 1
  for (let sent = 0; sent < 200 && count > 0; sent++) count = await publisher.publish(channel, Buffer.alloc(1_000_000))
  expect(count).toBe(0)
})

it('One connection cannot take all patterns of its node', async () => {
  const [redis, patterns] = [redisAt(mesh()), Array.from({ length: 128 }, (_, i) => `many-${i}*`)]
  expect(await errorOf(redis.psubscribe(...patterns, 'more*'))).toBe('REFUSED a connection may have 128 patterns')
  expect([await redis.psubscribe(...patterns, patterns[0]!), await redis.psubscribe(patterns[1]!)]).toEqual([128, 128])
  expect(await errorOf(redis.psubscribe('more*'))).toBe('REFUSED a connection may have 128 patterns')
  expect(await redisAt(mesh()).psubscribe('more*')).toBe(1)
})

it('Subscriptions, and the channels and patterns of a command, have limits', async () => {
  const [redis, other, long] = [redisAt(mesh()), redisAt(mesh()), '*'.repeat(256)]
  const channels = Array.from({ length: 10_000 }, newKey)
  const calls = [
    other.psubscribe(long),
    other.pubsub('CHANNELS', long),
    other.call('PUBSUB', 'CHANNELS', 'a', 'b'),
    other.pubsub('NUMSUB', ...channels, 'more'),
  ]
  expect(await Promise.all(calls.map(errorOf))).toEqual([
    'REFUSED a pattern may have 255 bytes',
    'REFUSED a pattern may have 255 bytes',
    "ERR wrong number of arguments for 'pubsub|channels' command",
    'REFUSED a command may name 10000 channels',
  ])
  expect(await redis.subscribe(...channels)).toBe(10_000)
  expect(await redis.subscribe(...Array.from({ length: 45_000 }, (_, i) => `a${i}`))).toBe(55_000)
  expect(await redis.subscribe(...Array.from({ length: 45_000 }, (_, i) => `b${i}`))).toBe(100_000)
  expect(await errorOf(redis.ssubscribe('more'))).toBe('REFUSED a connection may have 100000 subscriptions')
})

it('A message of the size that the error names reaches another node', async () => {
  const [channel, redis, subscriber] = [newKey(), redisAt(mesh()), redisAt(mesh(), 'n2')]
  await subscriber.subscribe(channel)
  const error = await errorOf(redis.publish(channel, Buffer.alloc(BYTES_MAX + 1)))
  expect(error).toBe('REFUSED a message of Pub/Sub may have 16777216 bytes, and this one has 16777217')
  const message = new Promise<Buffer>((resolve) => subscriber.once('messageBuffer', (_, bytes) => resolve(bytes)))
  expect(await redis.publish(channel, Buffer.alloc(BYTES_MAX))).toBe(1)
  expect((await message).length).toBe(BYTES_MAX)
})

it('A message that is too large discards its whole transaction', async () => {
  const [key, redis] = [newKey(), redisAt(mesh())]
  const transaction = redis
    .multi()
    .setex(key, 60, 'v')
    .publish(key, 'small')
    .publish(key, Buffer.alloc(BYTES_MAX + 1))
  expect(await errorOf(transaction.exec())).toMatch(/^EXECABORT .* a message of Pub\/Sub may have 16777216 bytes/)
  expect(await redis.get(key)).toBeNull()
})

it('A script cannot publish a larger message than a client', async () => {
  const call = redisAt(mesh()).eval("return redis.call('PUBLISH', 'news', ARGV[1])", 0, Buffer.alloc(BYTES_MAX + 1))
  expect(await errorOf(call)).toMatch(/Pub\/Sub may have 16777216 bytes/)
})

it('Channels are the topics of broadcasts', async () => {
  const [topic, redis, client, got] = [
    newKey(),
    redisAt(mesh()),
    closeAfterTest(await mesh().client('n2')),
    [] as unknown[],
  ]
  await client.listen(`${topic}.*`, ({ body }) => got.push(body))
  const subscriber = redisAt(mesh(), 'n3').on('message', (_channel, message) => got.push(message))
  await subscriber.subscribe(topic)
  expect([await redis.publish(`${topic}.a`, 'text'), await client.broadcast(topic, { n: 1 })]).toEqual([1, 1])
  await eventually(() => got.length === 2)
  expect(got.sort()).toEqual(['text', '{"n":1}'])
})

it.each([
  ['a*c*d', 'abcbcd', true],
  ['a*c', 'abcb', false],
  ['[^a-c]?', 'dx', true],
  ['[c-a]', 'b', true],
  ['\\*[\\]]', '*]', true],
  ['\\*', 'a', false],
  [`${'*a'.repeat(100)}b`, 'a'.repeat(250), false],
])('The pattern %s and %s: %s', (pattern, text, isMatch) => {
  expect(matchesGlob(Buffer.from(pattern), Buffer.from(text))).toBe(isMatch)
})

it('PUBSUB CHANNELS lists all of 15,000 channels, at their own node and at another', async () => {
  const prefix = newKey()
  const channels = Array.from({ length: 15_000 }, (_, i) => `${prefix}:${i}`)
  await redisAt(mesh(), 'n2').subscribe(...channels)
  for (const node of ['n1', 'n2'])
    expect(await redisAt(mesh(), node).pubsub('CHANNELS', `${prefix}:*`)).toEqual(channels)
})
