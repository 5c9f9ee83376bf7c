/** Handlers that block the event loop or hang, and the messages that wait behind them. */
import { describe, expect, it } from 'vitest'
import type { Message, QueueOptions, SubscribeOptions } from '../../../client/index.ts'
import { GatewayAndMachine } from '../../gateway/gateway-and-machine.ts'

const TIMEOUT_MS = 600
const hang = () => new Promise<void>(() => {})

async function scene(settings: QueueOptions = {}) {
  const node = new GatewayAndMachine()
  const warnings: string[] = []
  const quiet = () => {}
  const logger = { debug: quiet, info: quiet, error: quiet, warn: (text: string) => void warnings.push(text) }
  const client = await node.connect({ logger })
  const declare = async (name: string) => {
    await node.until(client.queue(name).declare({ visibilityTimeoutMs: TIMEOUT_MS, ...settings }))
    return client.queue(name)
  }
  const jobs = await declare('jobs')
  const send = (bodies: readonly unknown[], key?: string) =>
    node.until(Promise.all(bodies.map((body) => jobs.send(body, key === undefined ? {} : { key }))))
  /** Starts a healthy worker. Returns its list of bodies with their attempts. */
  const healthy = async () => {
    const done: string[] = []
    const other = await node.connect()
    await node.until(other.queue('jobs').consume(({ body, attempt }) => void done.push(`${body} ${attempt}`)))
    return done
  }
  const dead = async () =>
    (await node.until(client.queue('meshmq.dead-letters').peek({ max: 100 }))).map(({ body }) => body)
  return { node, client, jobs, declare, send, healthy, dead, warnings }
}

describe('a handler that blocks the event loop', () => {
  it.each<SubscribeOptions>([{ concurrency: 1, prefetch: 20 }, {}, { concurrency: 2, prefetch: 4, autoExtend: false }])(
    'makes a dead letter of its own message alone, with %o',
    async (options) => {
      const { node, jobs, send, dead } = await scene({ maxAttempts: 1 })
      await send(['a', 'b', 'poison', 'c', 'd', 'e'])
      const handled: string[] = []
      const handler = ({ body }: Message<string>) => {
        handled.push(body)
        if (body === 'poison') node.block(10 * TIMEOUT_MS)
      }
      await node.until(jobs.consume(handler, options))
      await node.pass(2_000)
      expect(await dead()).toEqual(['poison'])
      expect(handled.filter((body) => body === 'poison')).toHaveLength(2)
      expect(new Set(handled).size).toBe(6)
      expect(node.world.machine.queues.stats('jobs')).toMatchObject({ ready: 0, unsettled: 0 })
    },
  )

  it('fails no message that waits behind many such messages', async () => {
    const { node, jobs, send, dead } = await scene({ maxAttempts: 1 })
    const poisons = Array.from({ length: 25 }, (_, i) => i)
    await send([...poisons, 'fine'])
    await node.until(jobs.consume(({ body }) => void (body === 'fine' || node.block(2 * TIMEOUT_MS))))
    await node.pass(3_000)
    expect(await dead()).toEqual(poisons)
    expect(node.world.machine.totals.acked).toBe(1)
  })

  it('fails no message of another queue of its client', async () => {
    const { node, jobs, declare, dead } = await scene({ maxAttempts: 1 })
    const mails = await declare('mails')
    const sent: unknown[] = []
    await node.until(jobs.consume(() => node.block(3 * TIMEOUT_MS)))
    await node.until(mails.consume(({ body }) => void sent.push(body), { concurrency: 1 }))
    await node.until(Promise.all([jobs.send('poison'), mails.send('mail')]))
    await node.pass(2_000)
    expect(await dead()).toEqual(['poison'])
    expect(sent).toContain('mail')
  })
})

describe('a handler that hangs', () => {
  const limits = [{ maxMs: TIMEOUT_MS }, false] as const

  it.each(limits)('has exactly maxAttempts attempts with autoExtend %o', async (autoExtend) => {
    const { node, jobs, send, dead } = await scene({ maxAttempts: 2, retry: { initialMs: 10 } })
    await send(['a', 'b'])
    const attempts: string[] = []
    const handler = ({ body, attempt }: Message) => {
      attempts.push(`${body} ${attempt}`)
      return hang()
    }
    await node.until(jobs.consume(handler, { autoExtend }))
    await node.pass(5_000)
    expect(attempts.sort()).toEqual(['a 1', 'a 2', 'b 1', 'b 2'])
    expect((await dead()).sort()).toEqual(['a', 'b'])
  })

  it.each(limits)('leaves its message and the buffered ones to others with autoExtend %o', async (autoExtend) => {
    const { node, jobs, send, healthy, dead, warnings } = await scene({ maxAttempts: 2, retry: { initialMs: 10 } })
    await send(['a', 'b', 'c'])
    await node.until(jobs.consume(hang, { concurrency: 1, prefetch: 3, autoExtend }))
    await node.pass(10_000)
    expect(node.world.machine.queues.stats('jobs')).toMatchObject({ ready: 3, unsettled: 0, delivered: 3 })
    expect(warnings.filter((text) => text.includes('gets no more until it is ready'))).toHaveLength(1)
    const done = await healthy()
    await node.pass(100)
    expect(done).toEqual(['a 2', 'b 1', 'c 1'])
    expect(await dead()).toEqual([])
  })

  it.each([{}, { singleActive: true }])('gives up its key, with %o', async (settings) => {
    const { node, jobs, send, healthy } = await scene(settings)
    await send([1, 2], 'account')
    await node.until(jobs.consume(hang, { concurrency: 1, autoExtend: { maxMs: TIMEOUT_MS } }))
    await node.pass(3_000)
    const done = await healthy()
    await node.pass(3_000)
    expect(done.map((each) => each[0])).toEqual(['1', '2'])
  })

  it('gets messages again when it returns at last, and never runs twice at a time', async () => {
    const { node, jobs, send } = await scene()
    await send(['slow', 'next'])
    const log: string[] = []
    const handler = async ({ body, attempt }: Message) => {
      log.push(`${body} ${attempt}`)
      if (log.length === 1) await new Promise<void>((resolve) => node.clock.setTimer(5_000, resolve))
      log.push('done')
    }
    await node.until(jobs.consume(handler, { concurrency: 1, autoExtend: false }))
    await node.pass(6_000)
    expect(log).toEqual(['slow 1', 'done', 'slow 2', 'done', 'next 1', 'done'])
  })
})

it('a loop that hangs between two messages returns its buffer, and continues at its next call', async () => {
  const { node, jobs, send } = await scene({ maxAttempts: 1 })
  await send(['a', 'b', 'c'])
  const messages = jobs.consume({ autoExtend: { maxMs: TIMEOUT_MS } })
  await node.until((await node.until(messages.next())).value.ack())
  await node.pass(3_000)
  expect(node.world.machine.queues.stats('jobs')).toMatchObject({ ready: 2, unsettled: 0 })
  expect((await node.until(messages.next())).value).toMatchObject({ body: 'b', attempt: 1 })
})

it('a hung subscription keeps no message that came through another one of its client', async () => {
  const { node, client, healthy } = await scene()
  const options = { queue: 'jobs', concurrency: 1, prefetch: 5, autoExtend: { maxMs: TIMEOUT_MS } }
  await node.until(Promise.all([client.subscribe('hung', hang, options), client.subscribe('fine', () => {}, options)]))
  await node.until(client.publish('hung', 'x'))
  await node.pass(3_000)
  const done = await healthy()
  for (let i = 0; i < 10; i++) {
    await node.until(client.publish('fine', 'y'))
    await node.pass(300)
  }
  expect(done.filter((each) => each.startsWith('x'))).toHaveLength(1)
})

describe('a loop that leaves its messages to time out', () => {
  it.each([{ maxMs: TIMEOUT_MS }, false] as const)('keeps getting messages with autoExtend %o', async (autoExtend) => {
    const { node, jobs, send, dead } = await scene({ maxAttempts: 1 })
    const bodies = ['a', 'b', 'c', 'd', 'e']
    await send(bodies)
    const got: Message[] = []
    const loop = async () => {
      for await (const message of jobs.consume({ prefetch: 2, autoExtend })) got.push(message)
    }
    void loop()
    await node.pass(TIMEOUT_MS / 2)
    expect(got).toHaveLength(2)
    await node.pass(15 * TIMEOUT_MS)
    expect(got.map(({ body }) => body)).toEqual(bodies)
    expect(await dead()).toEqual(bodies)
    for (const message of got) await expect(node.until(message.ack())).rejects.toMatchObject({ code: 'LeaseLost' })
  })
})

it('the client forgets a received message that was left to time out', async () => {
  const { node, client, jobs, send } = await scene({ maxAttempts: 1 })
  await send(['a'])
  expect(await node.until(jobs.receive({ autoExtend: false }))).toHaveLength(1)
  await node.pass(5 * TIMEOUT_MS)
  expect(await node.until(client.drain({ timeoutMs: 100 }))).toEqual({ unfinished: 0 })
})

describe('a hung subscription beside an idle one on the same queue', () => {
  /** One client whose handler for 'a' hangs. The healthy worker starts after that. */
  async function hungBesideIdle(options: SubscribeOptions) {
    const made = await scene()
    const { node, client } = made
    await node.until(client.subscribe('a', hang, { queue: 'jobs', concurrency: 1, ...options }))
    await node.until(client.subscribe('b', () => {}, { queue: 'jobs' }))
    await node.until(client.publish('a', 'hangs'))
    await node.pass(5_000)
    return made
  }

  it.each<[string, SubscribeOptions]>([
    ['has timed out', { prefetch: 10, autoExtend: { maxMs: TIMEOUT_MS } }],
    ['is still being extended', {}],
  ])('does not slow down a key when its message %s', async (_, options) => {
    const { node, client, healthy } = await hungBesideIdle(options)
    const done = await healthy()
    const bodies = Array.from({ length: 100 }, (_, i) => `k${i}`)
    await node.until(Promise.all(bodies.map((body) => client.publish('a', body, { key: 'k' }))))
    await node.pass(10_000)
    expect(done.map((each) => each.split(' ')[0]).filter((body) => body !== 'hangs')).toEqual(bodies)
  })

  it('blocks no key for long if its client has many more consumers than the healthy one', async () => {
    const { node, client, healthy } = await hungBesideIdle({})
    for (const topic of 'cdefghijklmn') await node.until(client.subscribe(topic, () => {}, { queue: 'jobs' }))
    const done = await healthy()
    await node.until(Promise.all(['k0', 'k1', 'k2'].map((body) => client.publish('a', body, { key: 'k' }))))
    await node.pass(42_000)
    expect(done.filter((each) => each.startsWith('k'))).toHaveLength(3)
  })

  it('keeps no message for itself after a timeout, even if the queue has no others', async () => {
    const { node, healthy } = await hungBesideIdle({ autoExtend: false })
    const done = await healthy()
    await node.pass(10_000)
    expect(done).toEqual([expect.stringMatching(/^hangs/)])
  })
})
