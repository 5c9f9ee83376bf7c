/** AMQP and SDK clients share topics and queues: bodies, headers, requests and replies. */
import type { ConsumeMessage, GetMessage } from 'amqplib'
import { describe, expect, it } from 'vitest'
import type { Message } from '../../../client/index.ts'
import { eventually } from '../../support/eventually.ts'
import { newName, nextOf, openChannel, sdk } from './rabbit.ts'

const json = { contentType: 'application/json' }
const bytesOf = (value: unknown) => Buffer.from(JSON.stringify(value))

describe('A topic', () => {
  it('delivers JSON from AMQP to SDK handlers as an object, with its headers', async () => {
    const [client, channel, topic] = [await sdk(), await openChannel(), newName()]
    const seen: Message[] = []
    await client.subscribe(topic, (message) => void seen.push(message))
    const headers = { tenant: 'acme', price: { '!': 'decimal', value: { digits: 1999, places: 2 } } }
    channel.publish('amq.topic', topic, bytesOf({ id: 1 }), { ...json, headers, correlationId: 'c', messageId: 'm' })
    await eventually(() => seen.length === 1)
    expect(seen[0]).toMatchObject({ topic, body: { id: 1 }, correlationId: 'c', ...json })
    expect(seen[0]!.headers).toEqual({ tenant: 'acme', price: 19.99 })
  })

  it('delivers an object from the SDK to AMQP clients as JSON, with its headers', async () => {
    const [client, channel, topic] = [await sdk(), await openChannel(), newName()]
    const { queue } = await channel.assertQueue('', { exclusive: true })
    await channel.bindQueue(queue, 'amq.topic', topic)
    const { id } = await client.publish(topic, { id: 1 }, { headers: { tenant: 'acme', count: 2 }, priority: 7 })
    const { content, fields, properties } = await nextOf(channel, queue)
    expect([fields.exchange, fields.routingKey, String(content)]).toEqual(['amq.topic', topic, '{"id":1}'])
    expect(properties).toMatchObject({ ...json, messageId: id, headers: { tenant: 'acme', count: 2 }, priority: 7 })
  })
})

describe('A request', () => {
  it.each(['a queue of its own', 'direct reply-to'])(
    'from AMQP with %s gets its reply from an SDK handler',
    async (kind) => {
      const [client, channel, name] = [await sdk(), await openChannel(), newName()]
      const work = client.queue(name)
      await work.declare()
      await work.consume(async ({ body, replyTo, correlationId }) => {
        await client.queue(replyTo!).send({ double: 2 * body.n }, { correlationId: correlationId! })
      })
      const isDirect = kind === 'direct reply-to'
      const replyTo = isDirect
        ? 'amq.rabbitmq.reply-to'
        : (await channel.assertQueue(`answers to ${name}`, { exclusive: true })).queue
      const answers: ConsumeMessage[] = []
      await channel.consume(replyTo, (answer) => void answers.push(answer!), { noAck: true })
      channel.sendToQueue(name, bytesOf({ n: 4 }), { ...json, replyTo, correlationId: '7' })
      await eventually(() => answers.length === 1)
      expect([String(answers[0]!.content), answers[0]!.properties.correlationId]).toEqual(['{"double":8}', '7'])
    },
  )

  it('from the SDK gets its reply from an AMQP responder', async () => {
    const [client, channel, name] = [await sdk(), await openChannel(), newName()]
    await channel.assertQueue(name)
    await channel.consume(name, (question) => {
      const { replyTo, correlationId } = question!.properties
      expect(replyTo).toContain('answers to')
      const { n } = JSON.parse(String(question!.content))
      channel.sendToQueue(replyTo, bytesOf(2 * n), { ...json, correlationId })
      channel.ack(question!)
    })
    const answers = client.queue(`answers%20to%20${newName()}`)
    await answers.declare({ exclusive: true })
    await client.queue(name).send({ n: 4 }, { replyTo: answers.name, correlationId: '7' })
    const [answer] = await answers.receive({ waitMs: 10_000 })
    expect(answer).toMatchObject({ body: 8, correlationId: '7' })
  })
})

describe('A headers exchange for dead letters', () => {
  it("matches the publisher's headers, from AMQP and from the SDK", async () => {
    const [client, channel, name] = [await sdk(), await openChannel(), newName()]
    const [failed, jobs] = [`${name}.failed`, `${name}.jobs`]
    await channel.assertExchange(failed, 'headers')
    for (const tenant of ['acme', 'umbrella']) {
      await channel.assertQueue(`${name}.${tenant}`)
      await channel.bindQueue(`${name}.${tenant}`, failed, '', { tenant })
    }
    await channel.assertQueue(jobs, { deadLetterExchange: failed })
    channel.sendToQueue(jobs, Buffer.from('of AMQP'), { headers: { tenant: 'acme', 'x-try': [1, { a: 2 }] } })
    await channel.waitForConfirms()
    await client.queue(jobs).send('of the SDK', { headers: { tenant: 'umbrella' } })
    await channel.consume(jobs, (message) => channel.reject(message!, false))
    expect(String((await nextOf(channel, `${name}.acme`)).content)).toBe('of AMQP')
    expect(String((await nextOf(channel, `${name}.umbrella`)).content)).toBe('of the SDK')
  })
})

describe('A rejected message of an AMQP queue', () => {
  const unrouted = { 'x-queue-type': 'quorum', 'x-dead-letter-exchange': 'amq.direct' }
  const atLeastOnce = { ...unrouted, 'x-dead-letter-strategy': 'at-least-once' }
  const atMostOnce = { ...unrouted, 'x-dead-letter-strategy': 'at-most-once', 'x-overflow': 'reject-publish' }

  it.each([
    ['AMQP', {}, 0],
    ['AMQP', unrouted, 0],
    ['AMQP', atMostOnce, 0],
    ['AMQP', atLeastOnce, 1],
    ['the SDK', {}, 1],
    ['the SDK', unrouted, 1],
  ])('that %s rejects, with the arguments %j, leaves %i dead letters', async (by, table, count) => {
    const [channel, name] = [await openChannel(), newName()]
    const queue = (await sdk()).queue(name)
    await channel.assertQueue(name, { arguments: table })
    channel.sendToQueue(name, Buffer.from('job'))
    await channel.waitForConfirms()
    if (by === 'AMQP') channel.reject((await channel.get(name)) as GetMessage, false)
    else await (await queue.receive())[0]!.reject()
    await eventually(async () => (await queue.stats({ consistent: true })).unsettled === 0)
    expect(await queue.purgeDeadLetters({ own: true })).toBe(count)
  })

  it('is kept once the SDK has bound the queue', async () => {
    const [channel, name] = [await openChannel(), newName()]
    const queue = (await sdk()).queue(name)
    await channel.assertQueue(name)
    expect(await queue.stats({ consistent: true })).toMatchObject({ deadLetter: { drop: true } })
    await queue.bind(name)
    expect((await queue.stats({ consistent: true })).deadLetter).toBeUndefined()
  })
})
