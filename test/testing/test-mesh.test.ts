import { setTimeout as realPause } from 'node:timers/promises'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { type Client, type Message, PermanentError } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS

let mesh: TestMesh
let client: Client

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ name: 'billing', logger: false })
})

afterEach(() => mesh.close())

/** Minutes since the start of the mesh. */
function clockFrom(start: Date): () => number {
  return () => (mesh.now.getTime() - start.getTime()) / MINUTE_MS
}

describe('time', () => {
  it('stands still until the test moves it, for the messages too', async () => {
    const start = mesh.now
    const stamps: Date[] = []
    await client.subscribe('orders.*', ({ timestamp }) => void stamps.push(timestamp))
    await client.publish('orders.created', 1)
    await realPause(20)
    await client.publish('orders.created', 2)
    await mesh.advance(HOUR_MS)
    await client.publish('orders.created', 3)
    await mesh.settled()
    const later = new Date(start.getTime() + HOUR_MS)
    expect(stamps).toEqual([start, start, later])
    expect(mesh.now).toEqual(later)
  })

  it('redelivers a message after the delay of its nack, and no earlier', async () => {
    const attempts: number[] = []
    const later = (message: Message) => {
      attempts.push(message.attempt)
      return message.attempt === 1 ? message.nack({ delayMs: HOUR_MS }) : undefined
    }
    await client.subscribe('invoices.due', later, { queue: 'invoices' })
    await client.publish('invoices.due', 1)
    await mesh.settled()
    await mesh.advance(HOUR_MS - 1)
    expect(attempts).toEqual([1])
    await mesh.advance(1)
    expect(attempts).toEqual([1, 2])
    expect(await client.queue('invoices').stats()).toMatchObject({ ready: 0, unsettled: 0, delayed: 0 })
  })

  it('delivers a scheduled message at its time, and no earlier', async () => {
    const minutes = clockFrom(mesh.now)
    const seen: string[] = []
    await client.subscribe('reminders', ({ body }) => void seen.push(`${body} at ${minutes()}`), { queue: 'reminders' })
    for (const [body, after] of [
      ['day', 24 * HOUR_MS],
      ['hour', HOUR_MS],
      ['past', -HOUR_MS],
    ] as const) {
      await client.publish('reminders', body, { deliverAt: new Date(mesh.now.getTime() + after) })
    }
    await mesh.advance(HOUR_MS - 1)
    expect(seen).toEqual(['past at 0'])
    await mesh.advance(24 * HOUR_MS)
    expect(seen).toEqual(['past at 0', 'hour at 60', 'day at 1440'])
  })

  it('lets handlers work in between, so that everything happens at its time', async () => {
    const minutes = clockFrom(mesh.now)
    const events: string[] = []
    const handle = async (message: Message<number>) => {
      for (let i = 0; i < 50; i++) await undefined
      await client.publish('log.lines', `attempt ${message.attempt}`)
      await message.nack({ delayMs: message.body * MINUTE_MS })
    }
    await client.subscribe('log.lines', ({ body }) => void events.push(`${body} at ${minutes()}`))
    await client.subscribe<number>('jobs.*', handle, { queue: 'jobs' })
    await client.publish('jobs.slow', 25)
    await client.publish('jobs.fast', 20)
    await mesh.settled()
    events.length = 0
    await mesh.advance(HOUR_MS)
    expect(events).toEqual([
      'attempt 2 at 20',
      'attempt 2 at 25',
      'attempt 3 at 40',
      'attempt 3 at 50',
      'attempt 4 at 60',
    ])
  })

  it('ends the lease of a handler that does not return', async () => {
    const attempts: number[] = []
    const hang = ({ attempt }: Message) => {
      attempts.push(attempt)
      return attempt === 1 ? new Promise(() => {}) : undefined
    }
    await client.subscribe('images.*', hang, { queue: 'images', visibilityTimeoutMs: 40_000, autoExtend: false })
    await client.publish('images.new', 1)
    await mesh.advance(39_000)
    expect(attempts).toEqual([1])
    await mesh.advance(1_000)
    expect(attempts).toEqual([1, 2])
  })

  it('keeps the message of a slow handler for an hour, as the client extends it', async () => {
    const attempts: number[] = []
    const hang = ({ attempt }: Message) => {
      attempts.push(attempt)
      return new Promise(() => {})
    }
    await client.subscribe('images.*', hang, { queue: 'images' })
    await client.publish('images.new', 1)
    await mesh.advance(HOUR_MS - MINUTE_MS)
    expect(attempts).toEqual([1])
    await mesh.advance(2 * MINUTE_MS)
    expect(attempts).toEqual([1, 2])
  })

  it('ends requests without a reply, and receives that find nothing', async () => {
    await client.respond('price.quote', () => new Promise(() => {}))
    await client.queue('empty').declare()
    const request = client.request('price.quote', 1, { timeoutMs: 10_000 }).catch(({ code }) => code)
    const received = client.queue('empty').receive({ waitMs: 10_000 })
    await mesh.advance(9_999)
    expect(await Promise.race([request, received, 'waiting'])).toBe('waiting')
    await mesh.advance(1)
    expect(await request).toBe('Timeout')
    expect(await received).toEqual([])
  })

  it('lasts for a day without a lost connection', async () => {
    const problems: string[] = []
    const log = (text: string) => void problems.push(text)
    const watched = await mesh.connect({ logger: { debug: log, info: log, warn: log, error: log } })
    await watched.subscribe('news.*', () => {}, { queue: 'news' })
    await mesh.advance(24 * HOUR_MS)
    await watched.publish('news.today', 1)
    await mesh.settled()
    expect(problems).toEqual([])
  })
})

describe('without any time', () => {
  it('a client does everything else', async () => {
    const jobs = client.queue('jobs')
    await jobs.declare({ visibilityTimeoutMs: 60_000 })
    await jobs.bind('jobs.*')
    await client.publishBatch([
      { topic: 'jobs.a', body: 'a' },
      { topic: 'jobs.b', body: 'b' },
    ])
    await jobs.send('c')
    expect(await jobs.stats({ consistent: true })).toMatchObject({ ready: 3, visibilityTimeoutMs: 60_000 })
    const messages = await jobs.receive({ max: 10 })
    expect(messages.map(({ body }) => body)).toEqual(['a', 'b', 'c'])
    await messages[0]!.ack()
    await messages[1]!.reject()
    await messages[2]!.nack({ delayMs: 0 })
    for await (const message of client.subscribe('jobs.*', { queue: 'jobs' })) {
      expect(message.body).toBe('c')
      await message.ack()
      break
    }
    await jobs.unbind('jobs.*')
    await jobs.purge()
    await jobs.delete()
    await expect(client.request('nobody.there', 1)).rejects.toMatchObject({ code: 'NoResponders' })
    expect((await client.admin.queues()).map(({ name }) => name)).not.toContain('jobs')
    expect(await client.admin.cluster()).toBeDefined()
    expect(await client.drain()).toEqual({ unfinished: 0 })
    await client.close()
  })

  it('clients reach each other', async () => {
    const shop = await mesh.connect({ name: 'shop' })
    await client.respond('price.quote', ({ body }) => ({ price: body.sku * 3 }))
    expect((await shop.request('price.quote', { sku: 7 })).body).toEqual({ price: 21 })
  })

  it('a large message goes through', async () => {
    const bytes = new Uint8Array(1_000_000).fill(7)
    await client.queue('files').declare()
    for (let i = 0; i < 10; i++) await client.queue('files').send(bytes)
    const received = await client.queue('files').receive({ max: 10 })
    expect(received.map(({ body }) => body.length)).toEqual(Array(10).fill(bytes.length))
  })
})

describe('settled', () => {
  it('waits for handlers, also while they wait for something outside the mesh', async () => {
    const done: string[] = []
    const ship = async ({ body }: Message) => {
      await realPause(20)
      await client.publish('parcels.sent', body, { requireQueue: false })
      done.push(`sent ${body}`)
    }
    const notify = async ({ body }: Message) => {
      await realPause(20)
      done.push(`told ${body}`)
    }
    await client.subscribe('orders.*', ship, { queue: 'orders' })
    await client.subscribe('parcels.*', notify, { queue: 'parcels' })
    await client.publish('orders.created', 1)
    await mesh.settled()
    expect(done).toEqual(['sent 1', 'told 1'])
    expect(await client.queue('parcels').stats()).toMatchObject({ ready: 0, unsettled: 0 })
  })

  it('waits for responders and for the body of a loop', async () => {
    const done: string[] = []
    const answer = async () => {
      await realPause(20)
      done.push('answered')
    }
    const work = async () => {
      for await (const message of client.subscribe('jobs.*', { queue: 'jobs' })) {
        await realPause(20)
        done.push('worked')
        await message.ack()
      }
    }
    await client.respond('price.quote', answer)
    void work()
    void client.request('price.quote', 1)
    await client.publish('jobs.new', 1)
    await mesh.settled()
    expect(done.sort()).toEqual(['answered', 'worked'])
  })

  it('does not wait for messages that the test has received itself, or that are delayed', async () => {
    const parcels = client.subscribe('parcels.*')
    await client.publish('parcels.sent', 1)
    expect((await parcels.next()).value.body).toBe(1)
    await client.queue('jobs').declare()
    await client.queue('jobs').send(1)
    const [job] = await client.queue('jobs').receive()
    await mesh.settled()
    await job!.nack({ delayMs: HOUR_MS })
    await mesh.settled()
  })

  it('can be called by a handler, which waits for the others', async () => {
    const done: string[] = []
    const check = async () => {
      await mesh.settled()
      done.push('checked')
    }
    await client.subscribe('a', check)
    await client.subscribe('a', async () => {
      await realPause(20)
      done.push('worked')
    })
    await client.publish('a', 1)
    await mesh.settled()
    expect(done).toEqual(['worked', 'checked'])
  })

  it('names the handlers that take too long', async () => {
    await client.subscribe('orders.*', () => new Promise(() => {}), { queue: 'orders' })
    await client.publish('orders.created', 1)
    await client.publish('orders.created', 2)
    await expect(mesh.settled({ timeoutMs: 20 })).rejects.toMatchObject({
      code: 'Timeout',
      message: `not settled after 20 ms: handlers are still running: the subscription to 'orders.*' on the queue 'orders' (2)`,
    })
  })
})

describe('with fake timers', () => {
  afterEach(() => void vi.useRealTimers())

  it('works as without them, and follows their date', async () => {
    vi.useFakeTimers({ now: new Date('2030-01-01T08:00:00Z') })
    await using other = await TestMesh.start()
    expect(other.now).toEqual(new Date('2030-01-01T08:00:00Z'))
    const service = await other.connect({ logger: false })
    const attempts: number[] = []
    const fail = ({ attempt }: Message) => {
      attempts.push(attempt)
      throw attempt === 3 ? new PermanentError('enough') : new Error('busy')
    }
    await service.subscribe('mail.*', fail, { queue: 'mail', retry: { initialMs: MINUTE_MS, maxMs: MINUTE_MS } })
    await service.publish('mail.new', 1)
    await other.settled()
    expect(attempts).toEqual([1, 2])
    await other.advance(MINUTE_MS)
    expect(attempts).toEqual([1, 2, 3])
    expect(Date.now()).toBe(new Date('2030-01-01T08:00:00Z').getTime())
  })
})

describe('wrong use', () => {
  it.each([-1, Number.NaN, Number.POSITIVE_INFINITY, Date.now(), '5' as unknown as number])(
    'advance refuses %s',
    async (ms) => {
      await expect(mesh.advance(ms)).rejects.toMatchObject({ code: 'Validation' })
    },
  )

  it('settled refuses a wrong limit and unknown options', async () => {
    await expect(mesh.settled({ timeoutMs: -1 })).rejects.toMatchObject({ code: 'Validation' })
    await expect(mesh.settled({ timeout: 5 } as object)).rejects.toThrow("settled has no option 'timeout'")
  })

  it('an advance within an advance is refused, and the first one goes on', async () => {
    const start = mesh.now
    const first = mesh.advance(HOUR_MS)
    await expect(mesh.advance(1)).rejects.toThrow('await that call of advance first')
    await first
    await mesh.advance(HOUR_MS)
    expect(mesh.now.getTime() - start.getTime()).toBe(2 * HOUR_MS)
  })

  it('after close every call fails, and so do the calls that were waiting', async () => {
    await client.respond('price.quote', () => new Promise(() => {}))
    const waiting = client.request('price.quote', 1).catch(({ code }) => code)
    const closing = mesh.close()
    for (const call of [() => mesh.connect(), () => mesh.advance(1), () => mesh.settled()]) {
      await expect(call()).rejects.toMatchObject({ code: 'Closed', message: 'the test mesh is closed' })
    }
    await closing
    expect(await waiting).toBe('Closed')
    await expect(client.publish('a', 1)).rejects.toMatchObject({ code: 'Closed' })
    await mesh.close()
  })
})
