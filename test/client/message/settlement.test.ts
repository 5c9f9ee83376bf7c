import { describe, expect, it } from 'vitest'
import { PermanentError, RetryAfterError } from '../../../client/index.ts'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { type ConsumerScene, consuming, settlesOf } from '../support/consuming.ts'

const { accepted, released, rejected, extended, postponed, failed, kept } = SettleOutcome

/** Delivers a message in its third attempt to a handler that throws this value. Returns the settle that is sent. */
async function settleAfter(thrown: unknown, { node, clock, held, consumer }: ConsumerScene) {
  node.socket.deliver(consumer, 1, ['x'], { attempt: 3 })
  await clock.settle()
  held.finish(0, thrown as Error)
  await clock.settle()
  return node.settles[0]!.items[0]
}

describe('a handler that throws', () => {
  it('fails its message, and leaves the backoff to the queue', async () => {
    const item = await settleAfter(new Error('no mail server'), await consuming())
    expect(item).toMatchObject({ outcome: failed, ms: 200, error: 'no mail server' })
  })

  it('fails its message with the backoff of the subscription, if it has one', async () => {
    const item = await settleAfter(new Error('busy'), await consuming({ retry: { initialMs: 10 } }))
    expect(item).toMatchObject({ outcome: released, ms: 20, error: 'busy' })
  })

  it('RetryAfterError postpones its message, and the log has no error', async () => {
    const item = await settleAfter(new RetryAfterError(5_000), await consuming())
    expect(item).toEqual({ consumer: 101, firstDelivery: 1, count: 1, outcome: postponed, ms: 5_000 })
  })

  it('PermanentError rejects its message, and says why', async () => {
    const item = await settleAfter(new PermanentError('no address'), await consuming())
    expect(item).toMatchObject({ outcome: rejected, ms: 0, error: 'no address' })
  })

  it('a long text is truncated, and a value without a message is described', async () => {
    const { error } = (await settleAfter(new Error('x'.repeat(5_000)), await consuming()))!
    expect(error).toHaveLength(1_000)
    expect(error).toMatch(/^xxx.*5000 characters in all\)$/)
    expect(await settleAfter(null, await consuming())).toMatchObject({
      error: 'the handler threw null',
    })
  })
})

it('RetryAfterError throws for an invalid delay', () => {
  expect(() => new RetryAfterError(-1)).toThrow('ms must be from 0 to')
})

it('An application settles messages explicitly, with or without a failure and its reason', async () => {
  const { node, clock, held, consumer } = await consuming()
  node.socket.deliver(consumer, 1, ['a', 'b', 'c', 'd', 'e', 'f'], { attempt: 2 })
  await clock.settle()
  const [a, b, c, d, e, f] = held.messages
  void a!.nack()
  void b!.nack({ delayMs: 70, error: new Error('later') })
  void c!.nack({ failed: false })
  void d!.nack({ failed: false, delayMs: 0 })
  void e!.reject({ error: 'broken' })
  void f!.reject()
  await clock.settle()
  const items = node.settles.flatMap((settle) => settle.items)
  const settles = Object.fromEntries(items.map(({ firstDelivery, ...item }) => [firstDelivery, item]))
  expect(settles).toEqual({
    1: { consumer, count: 1, outcome: failed, ms: 100 },
    2: { consumer, count: 1, outcome: released, ms: 70, error: 'later' },
    3: { consumer, count: 1, outcome: postponed, ms: 100 },
    4: { consumer, count: 1, outcome: postponed, ms: 0 },
    5: { consumer, count: 1, outcome: rejected, ms: 0, error: 'broken' },
    6: { consumer, count: 1, outcome: rejected, ms: 0 },
  })
})

it('Long errors of many messages travel in frames of bounded size', async () => {
  const { node, clock, held, consumer } = await consuming({ prefetch: 1_000 })
  node.socket.deliver(consumer, 1, Array(1_000).fill('x'))
  await clock.settle()
  for (let i = 0; i < 1_000; i++) held.finish(i, new Error(`${i} ${'€'.repeat(900)}`))
  await clock.settle()
  expect(node.settles.flatMap(({ items }) => items)).toHaveLength(1_000)
  expect(Math.max(...node.settles.map(({ bytes }) => bytes))).toBeLessThan(300_000)
})

it('An explicit extension is sent as kept, and automatic renewals as extended', async () => {
  const { node, clock, held, consumer } = await consuming()
  node.socket.deliver(consumer, 1, ['a', 'b'])
  await clock.settle()
  void held.messages[0]!.extend(60_000)
  await clock.settle()
  await clock.advance(20_000)
  expect(settlesOf(node)).toEqual([
    [kept, 1, 1],
    [extended, 2, 1],
  ])
})

describe('a subscription that closes', () => {
  it('lists the dispatched messages, and those whose settles are unconfirmed', async () => {
    const { node, clock, held, consumer, subscription } = await consuming({ prefetch: 9, concurrency: 4 })
    node.socket.deliver(consumer, 1, Array(9).fill('x'))
    await clock.settle()
    node.auto.settle = false
    held.finish(0)
    void subscription.close({ timeoutMs: 100 })
    await clock.advance(10_000)
    expect(node.controls.at(-1)!.command).toEqual({ type: 'cancel', consumer, touched: [[1, 4]] })
  })

  it('requeues its messages without a failure, if another subscription’s consumer delivered them', async () => {
    const scene = await consuming({ concurrency: 1, prefetch: 1 })
    const { node, clock, client, consumer } = scene
    const never = () => new Promise(() => {})
    const subscribing = client.subscribe('orders.*', never, { queue: 'q', concurrency: 1, prefetch: 1 })
    await clock.settle()
    const other = await subscribing
    // The first subscription is busy, so the other one gets the second message of the first consumer.
    node.socket.deliver(consumer, 1, ['a'])
    await clock.settle()
    node.socket.deliver(consumer, 2, ['b'])
    await clock.settle()
    void other.close({ timeoutMs: 100 })
    await clock.advance(10_000)
    expect(settlesOf(node).filter(([outcome]) => outcome !== extended)).toEqual([[postponed, expect.any(Number), 1]])
  })
})

it('A dead letter carries its records, the latest first', async () => {
  const { node, clock, held, consumer } = await consuming()
  const deaths = [
    { queue: 'second', reason: 'rejected', attempts: 1, count: 1, wallMs: 2_000 },
    { queue: 'first', reason: 'failed', attempts: 5, count: 2, wallMs: 1_000, error: 'no address' },
  ] as const
  node.socket.deliver(consumer, 1, ['x'], { deaths })
  node.socket.deliver(consumer, 2, ['y'])
  await clock.settle()
  expect(held.messages.map(({ deadLetters }) => deadLetters)).toEqual([
    [
      { queue: 'second', reason: 'rejected', attempts: 1, count: 1, timestamp: new Date(2_000) },
      { queue: 'first', reason: 'failed', attempts: 5, count: 2, timestamp: new Date(1_000), error: 'no address' },
    ],
    [],
  ])
  held.finish(0)
  held.finish(1)
  await clock.settle()
  expect(settlesOf(node)).toEqual([[accepted, 1, 2]])
})
