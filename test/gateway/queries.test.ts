import { describe, expect, it } from 'vitest'
import { Listings } from '../../node/gateway/queries/listings.ts'
import { Queries } from '../../node/gateway/queries/queries.ts'
import { QUERIES_OPEN_MAX, QUERIES_PER_TURN_MAX } from '../../node/gateway/query-scheduler.ts'
import { BodyReader } from '../../node/replica/body-reader.ts'
import { SegmentReader } from '../../node/streams/segment-reader.ts'
import type { EntryType } from '../../raft/index.ts'
import { FrameKind } from '../../wire/frame.ts'
import type { Query } from '../../wire/frames/queries.ts'
import { limits } from '../../wire/limits.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import { encode } from '../../wire/values/msgpack.ts'
import { ManualClock } from '../client/support/manual-clock.ts'
import { World } from '../machine/support/world.ts'
import { FakeSocket, sessionOn, turn } from './fake-client.ts'

const queryFrame = (value: unknown) => Uint8Array.of(FrameKind.query, ...encode(value))

/** This many turns of the event loop are enough for each of these tests. */
const TURNS = 100

function asking({ barrier = () => Promise.resolve(0), status = () => ({}) as unknown } = {}) {
  const world = new World()
  const socket = new FakeSocket()
  const entry = (index: number) => ({ index, term: 1, type: 0 as EntryType, data: world.entries[index - 1]! })
  const source = { entry, appliedIndex: () => 0, readEntries: () => Promise.resolve([]), recover: () => {} }
  const bodies = new BodyReader(source, (error) => expect.fail(String(error)))
  const clock = new ManualClock()
  const replica = { machine: world.machine, barrier, registered: true, isAlone: true, wallNow: () => 0 }
  const listings = new Listings({
    clock,
    wallNow: Date.now,
    replica,
    bodies,
    traffic: { deadLettered: new Map() },
    connections: () => 1,
  })
  const backups = { part: () => expect.unreachable(), definitions: () => expect.unreachable() }
  const queries = new Queries(
    replica,
    bodies,
    listings,
    {
      report: { status },
      backups,
      members: {} as never,
      journal: {} as never,
      services: {} as never,
      bucket: { status: () => expect.unreachable(), runTask: () => expect.unreachable() },
      segments: { reader: new SegmentReader({ read: () => expect.unreachable() }, async () => {}) },
    },
    clock,
  )
  const session = sessionOn(socket, { queries })
  const ask = (query: Partial<Record<keyof Query, unknown>>) => session.receive(queryFrame(query))
  const answers = async () => {
    for (let i = 0; i < TURNS; i++) await turn()
    return socket.values(FrameKind.answer)
  }
  return { world, queries, socket, ask, answers }
}

describe('a query', () => {
  it('is answered from the replica, at once or after the barrier', async () => {
    const { world, ask, answers } = asking()
    world.open().queue('q', 'a')
    ask({ id: 1, what: 'queue', name: 'q' })
    ask({ id: 2, what: 'queues', consistent: true })
    expect(await answers()).toMatchObject([
      { id: 1, value: { queue: 'q' } },
      { id: 2, value: [{ queue: 'q' }] },
    ])
  })

  it('returns the overrides of operators', async () => {
    const { world, ask, answers } = asking()
    world.machine.raise(4)
    world.open().control({ type: 'overrideSettings', queues: 'a.*', settings: { maxAttempts: 3 } })
    ask({ id: 1, what: 'overrides' })
    expect(await answers()).toEqual([{ id: 1, value: [{ queues: 'a.*', settings: { maxAttempts: 3 } }] }])
  })

  it('returns the queues and responders of a topic, with their patterns', async () => {
    const { world, ask, answers } = asking()
    const [first, second] = [world.open(), world.open({ node: 'n2' })]
    first.queue('billing', 'orders.*')
    first.queue('audit', '#')
    first.queue('mails', 'mails.#')
    first.control({ type: 'bind', queue: 'audit', pattern: 'orders.created' })
    for (const pattern of ['orders.#', '*.created', 'mails.*']) second.control({ type: 'listen', pattern })
    first.control({ type: 'listen', pattern: '#' })
    ask({ id: 1, what: 'route', name: 'orders.created' })
    second.detach()
    ask({ id: 2, what: 'route', name: 'orders' })
    ask({ id: 3, what: 'route', name: 'orders.*' })
    const queues = [
      { queue: 'audit', patterns: ['#', 'orders.created'] },
      { queue: 'billing', patterns: ['orders.*'] },
    ]
    const responder = { client: 'c', node: 'n1', patterns: ['#'] }
    expect(await answers()).toEqual([
      { id: 1, value: { queues, responders: [responder, { client: 'c', patterns: ['*.created', 'orders.#'] }] } },
      {
        id: 2,
        value: {
          queues: [{ queue: 'audit', patterns: ['#'] }],
          responders: [responder, { client: 'c', patterns: ['orders.#'] }],
        },
      },
      { id: 3, code: 'Validation', message: expect.stringContaining("'*'") },
    ])
  })

  it('returns the in-flight messages of a queue, with their ids and consumers', async () => {
    const { world, ask, answers } = asking()
    const client = world.open()
    client.queue('q', 'a.*')
    client.publish('a.b', 'a.c')
    const { consumer } = client.consume('q')
    client.settle(consumer, 1, 1)
    ask({ id: 1, what: 'inFlight', name: 'q', max: 10 })
    const held = {
      session: client.session,
      sequence: client.sequence - 2,
      topic: 'a.c',
      attempt: 1,
      consumer,
      client: 'c',
    }
    expect(await answers()).toMatchObject([{ id: 1, value: [{ ...held, untilMs: expect.any(Number) }] }])
  })

  const lies: [string, object][] = [
    ['a name that is a map', { id: 1, what: 'queue', name: { toString: 1, valueOf: 1 }, consistent: true }],
    ['an origin that is a number', { id: 1, what: 'peek', name: 'q', origin: 7 }],
    ['a kind that is a map', { id: 1, what: { toString: 1, valueOf: 1 } }],
    ['a kind that is too long', { id: 1, what: 'q'.repeat(1_000) }],
    ['an id that is a fraction', { id: 1.5, what: 'queues' }],
    ['an id that is too large', { id: 2n ** 64n - 1n, what: 'queues' }],
    ['no map', []],
  ]

  it.each(lies)('with %s is refused as Protocol', (_, query) => {
    const { ask } = asking()
    expect(() => ask(query)).toThrow(expect.objectContaining({ code: 'Protocol' }))
  })

  it.each([
    ['queue', 'none', 'NotFound'],
    ['queue', 'x'.repeat(1_000), 'NotFound'],
    ['deadLetters', 'none', 'NotFound'],
    ['peek', 'none', 'NotFound'],
    ['inFlight', 'none', 'NotFound'],
    ['everything', undefined, 'Protocol'],
  ])(
    'for something that does not exist gets an error code, and the socket stays open: %s',
    async (what, name, code) => {
      const { ask, answers, socket } = asking()
      ask({ id: 1, what, name, consistent: true })
      expect(await answers()).toMatchObject([{ id: 1, code }])
      expect(socket.failures).toEqual([])
    },
  )

  it('gets the result of a job that is evicted while the barrier is pending', async () => {
    let catchUp = () => {}
    const { world, queries, ask, answers } = asking({
      barrier: () => new Promise((resolve) => (catchUp = () => resolve(0))),
    })
    world.machine.raise(6)
    world.open().control({ type: 'configureQueue', queue: 'q', settings: { results: { ttlMs: 1, max: 1 } } })
    const job = { session: 7, sequence: 1 }
    ask({ id: 1, what: 'job', name: 'q', message: job, waitMs: 1_000, consistent: true })
    const result = { state: 'completed', attempt: 1, wallMs: 0, value: undefined } as const
    queries.jobs.wake('q', { type: 'resultStored', queue: 'q', ...job, evicted: 0, result })
    catchUp()
    expect(await answers()).toMatchObject([{ id: 1, value: [{ ...job, state: 'completed' }] }])
  })

  it('fails with NoQuorum when the barrier fails', async () => {
    const { ask, answers } = asking({ barrier: () => Promise.reject(new Error('no majority')) })
    ask({ id: 1, what: 'queues', consistent: true })
    expect(await answers()).toMatchObject([{ id: 1, code: 'NoQuorum' }])
  })

  it('that cannot be answered closes only its socket, after the barrier too', async () => {
    const broken = new TypeError('cannot be encoded')
    const status = () => {
      throw broken
    }
    const { ask, answers, socket } = asking({ status })
    ask({ id: 1, what: 'cluster', consistent: true })
    await answers()
    expect(socket.failures).toEqual([broken])
  })

  it.each(['queues', 'streams'])('for %s ends a page after 2,000 partitions', async (what) => {
    const { world, ask, answers } = asking()
    const client = world.open()
    world.machine.raise(MACHINE_VERSION)
    for (let i = 0; i < 7; i++) {
      client.control({ type: 'declareStream', stream: `s${i}`, retention: {}, partitions: 400 })
      client.control({ type: 'declareGroup', stream: `s${i}`, queue: `s${i}.group` })
    }
    const next = what === 'streams' ? 's4' : 's4.group'
    ask({ id: 1, what, after: 's' })
    ask({ id: 2, what, after: next })
    expect(await answers()).toMatchObject([
      { value: { rows: { length: 5 }, next } },
      { value: { rows: { length: 2 } } },
    ])
  })

  it('for all queues is refused, with the limit, if the answer would be too long for a client', async () => {
    const { world, ask, answers, socket } = asking()
    const client = world.open()
    for (let queue = 0; queue < 20; queue++) {
      client.control({ type: 'declareQueue', queue: `q${queue}` })
      const words = 'w'.repeat(200)
      const patterns = Array.from({ length: 1_000 }, (_, n) => `${words}.${n}`)
      world.apply(...patterns.map((pattern) => client.controlFrame({ type: 'bind', queue: `q${queue}`, pattern })))
    }
    ask({ id: 1, what: 'queues' })
    ask({ id: 2, what: 'queue', name: 'q7' })
    expect(await answers()).toMatchObject([
      { id: 1, code: 'LimitExceeded', message: expect.stringContaining('3145728') },
      { id: 2, value: { queue: 'q7' } },
    ])
    expect(Math.max(...socket.sent.map(({ length }) => length))).toBeLessThan(300_000)
  })
})

describe('the queries of one session', () => {
  it.each([false, true])('are answered a few in each turn, and all in the end (consistent: %s)', async (consistent) => {
    let worked = 0
    const { ask, answers } = asking({ status: () => ++worked })
    for (let id = 1; id <= 100; id++) ask({ id, what: 'cluster', consistent })
    let before = 0
    while (worked < 100) {
      await turn()
      expect(worked - before).toBeLessThanOrEqual(QUERIES_PER_TURN_MAX)
      before = worked
    }
    expect(await answers()).toHaveLength(100)
  })

  it('are answered more slowly if their answers are long', async () => {
    let worked = 0
    const status = () => {
      worked++
      return 'x'.repeat(limits.frameBytesTarget)
    }
    const { ask } = asking({ status })
    for (let id = 1; id <= 3; id++) ask({ id, what: 'cluster' })
    await turn()
    expect(worked).toBe(1)
  })

  it('fail with Overloaded above their limit, and are accepted again when the others are answered', async () => {
    let release = () => {}
    const released = new Promise<number>((resolve) => {
      release = () => resolve(0)
    })
    const { ask, answers } = asking({ barrier: () => released })
    for (let id = 0; id <= QUERIES_OPEN_MAX; id++) ask({ id, what: 'cluster', consistent: true })
    expect(await answers()).toMatchObject([{ id: QUERIES_OPEN_MAX, code: 'Overloaded' }])
    release()
    expect(await answers()).toHaveLength(QUERIES_OPEN_MAX + 1)
    ask({ id: 5_000, what: 'cluster' })
    expect((await answers()).at(-1)).toEqual({ id: 5_000, value: {} })
  })

  it('fail with Overloaded while the client does not read', async () => {
    let worked = 0
    const { ask, answers, socket } = asking({ status: () => ++worked })
    socket.bufferedBytes = 1_000_001
    ask({ id: 1, what: 'cluster' })
    expect(await answers()).toMatchObject([{ id: 1, code: 'Overloaded' }])
    expect(worked).toBe(0)
    socket.read()
    ask({ id: 2, what: 'cluster' })
    expect((await answers()).at(-1)).toEqual({ id: 2, value: 1 })
  })
})
