import { describe, expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import { type Message, type StandardSchema, topic } from '../../../client/index.ts'
import { FrameKind } from '../../../wire/frame.ts'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { encodeMessage } from '../../../wire/message/message.ts'
import { Held } from '../../support/held.ts'
import { settlesOf } from '../support/consuming.ts'
import { connected, watched } from '../support/scene.ts'

const { accepted, failed, postponed } = SettleOutcome
const Order = z.object({ items: z.array(z.object({ sku: z.number() })) })
const good = { items: [{ sku: 7 }] }
const bad = { items: [{ sku: 7 }, { sku: 'x' }] } as never
const path = /body\.items\[1\]\.sku: .*expected number/
const orderCreated = topic('orders.created', Order)
/** The same topic with a validator that answers later. */
const slowly = topic(
  'orders.created',
  Order.refine(async () => true),
)

async function logging() {
  const lines: { message: string; error?: Error }[] = []
  const log = (message: string, fields?: object) => void lines.push({ message, ...fields })
  const logger = { debug: log, info: log, warn: log, error: log }
  return {
    lines,
    ...(await connected({ logger }, (node) => {
      node.auto.confirm = true
    })),
  }
}

describe('a topic with a schema', () => {
  it.each([
    ['at once', orderCreated],
    ['later', slowly],
  ])('sends only valid bodies, if its validator returns %s', async (_when, orders) => {
    const { node, clock, client } = await logging()
    const calls = [
      watched(client.publish(orders, bad)),
      watched(client.request(orders, bad)),
      watched(client.queue('jobs', orders.schema).send(bad)),
    ]
    const sent = watched(client.publish(orders, good))
    await clock.settle()
    for (const { error } of calls) {
      expect(error).toMatchObject({ code: 'Validation', outcome: 'not-applied', message: expect.stringMatching(path) })
    }
    expect(sent.value).toEqual({ id: '0-4096-1' })
    expect(node.publishes).toMatchObject([{ topics: ['orders.created'], bodies: [good] }])
    expect(node.requests).toEqual([])
  })

  it.each([
    ['at once', orderCreated],
    ['later', slowly],
  ])('dispatches only valid messages, if its validator returns %s', async (_when, orders) => {
    const { node, clock, client, lines } = await logging()
    const held = new Held()
    const subscribing = client.subscribe(orders, held.handler, { queue: 'q', concurrency: 1 })
    await clock.settle()
    await subscribing
    node.socket.deliver(node.lastId, 1, [bad])
    node.socket.deliver(node.lastId, 2, [good])
    await clock.settle()
    expect(held.bodies).toEqual([good])
    held.finish(0)
    await clock.settle()
    expect(settlesOf(node)).toEqual([
      [failed, 1, 1],
      [accepted, 2, 1],
    ])
    const line = lines.find(({ message }) => message === 'a message does not fit its schema and goes back to its queue')
    expect(line?.error?.message).toMatch(path)
  })

  it.each([
    ['at once', orderCreated],
    ['later', slowly],
  ])('gives a loop only valid messages, if its validator returns %s', async (_when, orders) => {
    const { node, clock, client } = await logging()
    const loop = client.subscribe(orders, { queue: 'q' })
    const next = watched(loop.next())
    await clock.settle()
    node.socket.deliver(node.lastId, 1, [bad, good, good])
    await clock.settle()
    expect(next.value?.value.body).toEqual(good)
    const closed = watched(loop.close({ timeoutMs: 10 }))
    await clock.advance(20)
    expect(closed.isSettled).toBe(true)
  })

  it('requeues a message that was being validated when its subscription closed', async () => {
    const { node, clock, client } = await logging()
    const answers: ((result: { value: unknown }) => void)[] = []
    const validate = () => new Promise<{ value: unknown }>((resolve) => answers.push(resolve))
    const schema: StandardSchema = { '~standard': { version: 1, vendor: 'test', validate } }
    const held = new Held()
    const subscribing = client.subscribe(topic('orders.created', schema), held.handler, { queue: 'q' })
    await clock.settle()
    const subscription = await subscribing
    node.socket.deliver(node.lastId, 1, ['handled', 'checked'])
    await clock.settle()
    answers[0]!({ value: 'handled' })
    await clock.settle()
    const closed = watched(subscription.close())
    answers[1]!({ value: 'checked' })
    await clock.settle()
    expect([held.bodies, closed.isSettled]).toEqual([['handled'], false])
    held.finish(0)
    await clock.settle()
    expect(closed.isSettled).toBe(true)
    expect(settlesOf(node)).toEqual([
      [postponed, 2, 1],
      [accepted, 1, 1],
    ])
  })

  it('replies to invalid requests with the error, and passes the others to its responder', async () => {
    const { node, clock, client } = await logging()
    for (const orders of [orderCreated, slowly]) {
      const responding = client.respond(orders, ({ body }) => body.items.length)
      await clock.settle()
      const responder = await responding
      node.socket.requested([
        ['a', 'orders.created', encodeMessage(bad, undefined)],
        ['b', 'orders.created', encodeMessage(good, undefined)],
      ])
      await clock.settle()
      const replies = Object.fromEntries(node.replies.splice(0).map(([token, ...reply]) => [token, reply]))
      expect(replies.a).toEqual([null, expect.stringMatching(path), expect.objectContaining({ code: 'Validation' })])
      expect(replies.b![0]).toBeInstanceOf(Uint8Array)
      const closing = responder.close()
      await clock.settle()
      await closing
    }
  })

  it('lets a receive return invalid messages, so that an application can reject them', async () => {
    const { node, clock, client } = await logging()
    const receiving = watched(client.queue('q', slowly.schema).receive({ max: 2 }))
    await clock.settle()
    node.socket.deliver(node.lastId, 1, [bad, good])
    node.socket.say(FrameKind.received, { consumer: node.lastId, count: 2 })
    await clock.settle()
    const [invalid, valid] = receiving.value!
    expect(() => invalid!.body).toThrow(path)
    expect(valid!.body).toEqual(good)
  })

  it('sends a body as it was given, and delivers the schema’s output', async () => {
    const { node, clock, client } = await logging()
    const opened = topic('shop.opened', z.object({ at: z.string().transform((text) => new Date(text)) }))
    const loop = client.subscribe(opened, { queue: 'q' })
    const next = watched(loop.next())
    const body = { at: '2026-01-01T00:00:00.000Z' }
    const sent = client.publish(opened, body)
    await clock.settle()
    await sent
    expect(node.publishes).toMatchObject([{ bodies: [body] }])
    node.socket.deliver(node.lastId, 1, [body], { topic: 'shop.opened' })
    await clock.settle()
    expect(next.value?.value.body).toEqual({ at: new Date(body.at) })
  })

  it('keeps the body of the call, and fails it at its deadline or when it is aborted', async () => {
    const { node, clock, client } = await logging()
    const never = new Promise<never>(() => {})
    const schema: StandardSchema = { '~standard': { version: 1, vendor: 'test', validate: () => never } }
    const late = watched(client.publish(topic('t', schema), 1, { timeoutMs: 100 }))
    const controller = new AbortController()
    const aborted = watched(client.publish(topic('t', schema), 1, { signal: controller.signal }))
    const changing = { items: [{ sku: 1 }] }
    const sent = client.publish(slowly, changing)
    changing.items = []
    await clock.settle()
    controller.abort()
    await clock.advance(100)
    await sent
    expect(late.error).toMatchObject({ code: 'Timeout', outcome: 'not-applied' })
    expect(aborted.error).toMatchObject({ code: 'Aborted', outcome: 'not-applied' })
    expect(node.publishes).toMatchObject([{ bodies: [{ items: [{ sku: 1 }] }] }])
  })

  it('is waited for by close while its validator works', async () => {
    const { clock, client } = await logging()
    const sent = watched(client.publish(slowly, good))
    const closed = client.close()
    await clock.settle()
    await closed
    expect(sent.value).toEqual({ id: '0-4096-1' })
  })

  it('turns the failure of a validator into an error, and lists only the first issues', async () => {
    const { client } = await logging()
    const broken = z.string().transform((): string => {
      throw new Error('no database')
    })
    await expect(client.publish(topic('t', broken), 'a')).rejects.toThrow(
      "the schema for the message to 't' failed: no database",
    )
    const many = z.array(z.number())
    await expect(client.publish(topic('t', many), ['a', 'b', 'c', 'd', 'e'] as never)).rejects.toThrow(/; and 2 more$/)
  })
})

describe('topic', () => {
  it('rejects an invalid name or schema', () => {
    expect(() => topic('a..b')).toThrow(expect.objectContaining({ code: 'Validation' }))
    expect(() => topic('a', {} as never)).toThrow("topic needs a schema with '~standard'")
  })

  it('gives the type of the body to every call', async () => {
    const { client } = await logging()
    type Order = { items: { sku: number }[] }
    const plain = topic<Order>('orders.created')
    const jobs = client.queue('jobs', Order)
    // Only the compiler reads this function.
    const unused = async () => {
      await client.subscribe(orderCreated, ({ body }) => expectTypeOf(body).toEqualTypeOf<Order>())
      await client.subscribe(plain, ({ body }) => expectTypeOf(body).toEqualTypeOf<Order>())
      await client.respond(plain, ({ body }) => expectTypeOf(body).toEqualTypeOf<Order>())
      await jobs.consume(({ body }) => expectTypeOf(body).toEqualTypeOf<Order>())
      for await (const { body } of client.subscribe(orderCreated)) expectTypeOf(body).toEqualTypeOf<Order>()
      for await (const { body } of jobs.consume()) expectTypeOf(body).toEqualTypeOf<Order>()
      expectTypeOf(await jobs.receive()).toEqualTypeOf<Message<Order>[]>()
      const answer: Message<{ price: number }> = await client.request(plain, good)
      expectTypeOf(answer.body.price).toEqualTypeOf<number>()
      // @ts-expect-error: no such body
      await client.publish(plain, { items: [{ sku: 'x' }] })
      // @ts-expect-error: no such body
      await client.publish(orderCreated, {})
      // @ts-expect-error: no such body
      await client.request(orderCreated, 7)
      // @ts-expect-error: no such body
      await jobs.send({ items: 7 })
      await client.publish('orders.created', 7)
    }
    expect(unused).toBeTypeOf('function')
  })
})
