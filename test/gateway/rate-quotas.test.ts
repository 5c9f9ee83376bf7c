/** The quotas for each identity with the SDK, in virtual time. */
import { expect, it, vi } from 'vitest'
import type { OpenSocket } from '../../client/connection/socket.ts'
import type { Client, QuotaChanges } from '../../client/index.ts'
import { FrameKind } from '../../wire/frame.ts'
import { decodeSessionFrame, encodeSessionFrame, type Welcome } from '../../wire/frames/session.ts'
import { eventually } from '../support/eventually.ts'
import { startWithProvider } from './node-with-provider.ts'

const LONG = { publishTimeoutMs: 600_000, requestTimeoutMs: 600_000 }
const rights = { publish: ['#'], subscribe: ['#'], queues: ['#'] }

/** The client never learns of its quotas, so it does not pace itself. */
const unpaced =
  (open: OpenSocket): OpenSocket =>
  (url, handlers) =>
    open(url, {
      ...handlers,
      onFrame(frame) {
        if (frame[0] === FrameKind.rates) return
        if (frame[0] !== FrameKind.welcome) return handlers.onFrame(frame)
        const { rates: _, ...welcome } = decodeSessionFrame(frame) as Welcome
        handlers.onFrame(encodeSessionFrame(FrameKind.welcome, welcome))
      },
    })

async function start(quotas: QuotaChanges) {
  const node = await startWithProvider()
  const { root, provider, connect } = node
  await root.admin.setUser('customer', { rights, trust: { 'corp:aud=meshmq': true }, quotas })
  const clicks = root.queue('clicks')
  await clicks.declare()
  await clicks.bind('clicks')
  return {
    ...node,
    logIn: (sub: string, options = {}, wrap?: typeof unpaced) =>
      connect({ token: provider.token({ sub }), ...LONG, ...options }, {}, wrap),
    stored: async () => (await clicks.stats({ consistent: true })).ready,
    throttled: async () =>
      (await root.admin.connections()).connections.flatMap(({ identity, isThrottled }) =>
        isThrottled ? identity : [],
      ),
  }
}

function flood(client: Client, count: number, body: unknown = 1): void {
  for (let i = 0; i < count; i++) client.publish('clicks', body).catch(() => {})
}

it('slows a flooding customer to its rate after a burst of one second, and nobody else', async () => {
  const { clock, core, logIn, stored, throttled } = await start({ messagesPerSecond: 20 })
  const [ann, bob] = [await logIn('ann'), await logIn('bob')]
  await clock.advance(3_000)
  flood(ann, 160)
  await clock.advance(5_000)
  expect(await stored()).toBe(120)
  await Promise.all(Array.from({ length: 20 }, () => bob.publish('clicks', 1)))
  expect(await throttled()).toEqual(['corp:ann'])
  expect(core.gateway.throttledSeconds.get('customer')).toBeCloseTo(6, 0)
  await clock.advance(5_000)
  expect([await stored(), await throttled()]).toEqual([180, []])
})

it('lets settlements and a new token overtake the floods of three connections, which share the quota', async () => {
  const { clock, root, provider, logIn, stored, sessions } = await start({ messagesPerSecond: 20 })
  const token = vi.fn(async () => provider.token({}, { seconds: 6 }))
  const tabs = [await logIn('ann', { token }), await logIn('ann'), await logIn('ann')]
  await root.queue('jobs').declare()
  await tabs[0]!.queue('jobs').consume(() => {})
  for (const tab of tabs) flood(tab, 500)
  await clock.advance(20_000)
  expect(await stored()).toBeGreaterThan(350)
  expect(await stored()).toBeLessThanOrEqual(420)
  await root.queue('jobs').send('job')
  await clock.advance(1_000)
  expect(await root.queue('jobs').stats()).toMatchObject({ ready: 0, unsettled: 0 })
  expect(token.mock.calls.length).toBeGreaterThan(2)
  expect(sessions()).toHaveLength(3)
})

it('makes the frame of a client that does not pace itself wait until the quota covers it', async () => {
  const { clock, logIn, stored, throttled } = await start({ messagesPerSecond: 20 })
  flood(await logIn('ann', {}, unpaced), 200)
  await clock.advance(8_900)
  expect([await stored(), await throttled()]).toEqual([0, ['corp:ann']])
  await clock.advance(200)
  expect(await stored()).toBe(200)
})

it('does not count the waiting frame of a connection that has closed', async () => {
  const { clock, root, logIn, stored, sessions } = await start({ messagesPerSecond: 1 })
  flood(await logIn('ann', {}, unpaced), 200)
  await clock.advance(1_000)
  await root.admin.closeConnection(sessions()[0]!.attachment.session)
  flood(await logIn('ann'), 1)
  await clock.advance(100)
  expect(await stored()).toBe(1)
})

it.each([undefined, unpaced])('applies a new quota and its removal to open connections (%#)', async (wrap) => {
  const { clock, root, logIn, stored } = await start({})
  const ann = await logIn('ann', {}, wrap)
  await root.admin.setUser('customer', { quotas: { messagesPerSecond: 1 } })
  await clock.flush()
  flood(ann, 100)
  await clock.advance(2_000)
  expect(await stored()).toBe(wrap ? 0 : 3)
  await root.admin.setUser('customer', { quotas: { messagesPerSecond: null } })
  await clock.advance(1)
  expect(await stored()).toBe(100)
})

it('sends a message above the burst once its bytes are covered, while settlements go on', async () => {
  const { clock, root, logIn, stored } = await start({ bytesPerSecond: 1_000 })
  const ann = await logIn('ann')
  await root.queue('jobs').declare()
  await ann.queue('jobs').consume(() => {})
  flood(ann, 1, new Uint8Array(10_000))
  await clock.advance(5_000)
  await root.queue('jobs').send('job')
  await clock.advance(100)
  expect([await stored(), await root.queue('jobs').stats()]).toMatchObject([0, { ready: 0, unsettled: 0 }])
  await clock.advance(6_000)
  expect(await stored()).toBe(1)
})

it.each([undefined, unpaced])('counts requests, broadcasts, commands and queries as messages (%#)', async (wrap) => {
  const { clock, root, logIn } = await start({ messagesPerSecond: 10 })
  await root.respond('ask', () => 1)
  const ann = await logIn('ann', {}, wrap)
  const queue = ann.queue('clicks')
  const calls = [
    () => ann.request('ask', 1),
    () => ann.broadcast('news', 1),
    () => queue.declare(),
    () => queue.stats(),
  ]
  let done = 0
  for (const call of calls) for (let i = 0; i < 25; i++) void call().then(() => done++)
  await clock.advance(8_500)
  expect(done).toBeLessThan(100)
  await clock.advance(1_500)
  expect(done).toBe(100)
})

it('does not starve a request behind a flood, and names the quota when a publish times out', async () => {
  const { clock, root, logIn } = await start({ messagesPerSecond: 10 })
  await root.respond('ask', () => 'answer')
  const ann = await logIn('ann', { publishTimeoutMs: 3_000 })
  flood(ann, 100)
  const [last, replied] = [ann.publish('clicks', 1).catch((error) => error), vi.fn()]
  void ann.request('ask', 1).then(replied)
  await clock.advance(300)
  expect(replied).toHaveBeenCalled()
  await clock.advance(3_000)
  const message = expect.stringContaining('a quota of 10 messages per second')
  expect(await last).toMatchObject({ code: 'Overloaded', outcome: 'not-applied', message })
})

it('does not starve a request behind queries', async () => {
  const { clock, root, logIn } = await start({ messagesPerSecond: 10 })
  await root.respond('ask', () => 'answer')
  const [ann, replied] = [await logIn('ann'), vi.fn()]
  for (let i = 0; i < 100; i++) ann.whoami().catch(() => {})
  void ann.request('ask', 1).then(replied)
  await clock.advance(300)
  expect(replied).toHaveBeenCalled()
})

it('passes small requests while a message above the burst waits, and then that message', async () => {
  const { clock, root, logIn, stored } = await start({ bytesPerSecond: 1_000 })
  await root.respond('ask', () => 'answer')
  const [ann, replied] = [await logIn('ann'), vi.fn()]
  flood(ann, 1, new Uint8Array(10_000))
  for (let second = 1; second <= 12; second++) {
    void ann.request('ask', 1).then(replied)
    await clock.advance(1_000)
    expect(replied).toHaveBeenCalledTimes(second)
    if (second === 9) expect(await stored()).toBe(0)
  }
  expect(await stored()).toBe(1)
})

it('names the quota when a publish that has waited for it gets no outcome in the remaining time', async () => {
  const { clock, logIn } = await start({ messagesPerSecond: 1 })
  const unconfirmed: typeof unpaced = (open) => (url, handlers) =>
    open(url, { ...handlers, onFrame: (frame) => frame[0] === FrameKind.welcome && handlers.onFrame(frame) })
  const ann = await logIn('ann', { publishTimeoutMs: 1_500 }, unconfirmed)
  const errors = [1, 2, 3].map(() => ann.publish('clicks', 1).catch((error) => error))
  void ann.publish('clicks', 1, { timeoutMs: 60_000 }).catch(() => {})
  await clock.advance(1_500)
  const message = expect.stringContaining('a quota of 1 message per second')
  expect(await errors[1]).toMatchObject({ code: 'Timeout', outcome: 'unknown', message })
})

it("leaves half of the quota to a page's own calls, however many busy jobs it watches", async () => {
  const { clock, root, logIn, throttled } = await start({ messagesPerSecond: 20 })
  const jobs = root.queue('jobs')
  await jobs.declare({ results: { ttlMs: 60_000 } })
  await jobs.sendBatch([1, 2, 3, 4, 5].map((body) => ({ body })))
  const [ann, running, latest] = [await logIn('ann'), await jobs.receive({ max: 5 }), new Map<string, unknown>()]
  const watching = running.map(async ({ id }) => {
    for await (const { progress, result } of ann.queue('jobs').watch(id)) latest.set(id, result ?? progress)
  })
  for (let step = 0; step < 100; step++) {
    for (const message of running) void message.progress!(step)
    await clock.advance(50)
  }
  expect(await throttled()).toEqual([])
  expect(Math.min(...(latest.values() as Iterable<number>))).toBeGreaterThan(80)
  await Promise.all(Array.from({ length: 10 }, () => ann.publish('clicks', 1)))
  for (const message of running) await message.ack({ result: 'done' })
  await clock.passUntil(Promise.all(watching))
  expect([...latest.values()]).toEqual(Array(5).fill('done'))
})

it('refuses a session that returns with more private queues than the identity has left', async () => {
  const { clock, logIn, sessions } = await start({ privateQueuesPerIdentity: 2 })
  let goOnline = () => {}
  const online = new Promise<void>((resolve) => (goOnline = resolve))
  let sockets = 0
  const delayed: typeof unpaced = (open) => (url, handlers) =>
    open(url, ++sockets === 1 ? handlers : { ...handlers, onOpen: () => void online.then(handlers.onOpen) })
  const first = await logIn('ann', { reconnect: {} }, delayed)
  for (const topic of ['a', 'b']) await first.subscribe(topic, () => {})
  sessions()[0]!.socket.close(1001, 'offline')
  await clock.advance(100)
  const second = await logIn('ann')
  await second.subscribe('c', () => {})
  goOnline()
  await clock.advance(5_000)
  expect(sessions()).toHaveLength(1)
  await second.close()
  await clock.advance(5_000)
  expect(sessions()).toHaveLength(1)
})

it('fails the calls of a lasting overload unsent, instead of sending them just before their deadline', async () => {
  const { clock, root, logIn } = await start({ messagesPerSecond: 20 })
  await root.respond('ask', () => 1)
  // The check of a token takes real time, so virtual time must stand still during the login.
  let isDistant = false
  const distant: typeof unpaced = (open) => (url, handlers) => {
    const later = (frame: Uint8Array) => void clock.setTimer(100, () => handlers.onFrame(frame))
    return open(url, { ...handlers, onFrame: (frame) => (isDistant ? later(frame.slice()) : handlers.onFrame(frame)) })
  }
  const ann = await logIn('ann', { publishTimeoutMs: 1_000, requestTimeoutMs: 1_000 }, distant)
  isDistant = true
  const outcomes = new Set<string>()
  for (let i = 0; i < 100; i++) {
    for (const call of [ann.publish('clicks', 1), ann.request('ask', 1)])
      call
        .then(
          () => 'ok',
          ({ code, outcome }) => `${code} ${outcome}`,
        )
        .then((each) => outcomes.add(each))
    await clock.advance(30)
  }
  expect([...outcomes]).toEqual(['ok', 'Overloaded not-applied'])
})

it("drops a large frame beyond the node's budget for waiting ones, and closes its connection at its turn", async () => {
  const { clock, root, logIn, sessions, stored } = await start({})
  for (const round of [1, 2]) {
    await root.admin.setUser('customer', { quotas: { bytesPerSecond: 1_000 } })
    for (let i = 0; i < 3; i++) flood(await logIn('ann', {}, unpaced), 1, new Uint8Array(12_000_000))
    await clock.advance(100)
    expect(sessions()).toHaveLength(2 * round + 1)
    await root.admin.setUser('customer', { quotas: { bytesPerSecond: null } })
    await clock.advance(100)
    expect([sessions().length, await stored()]).toEqual([2 * round, 2 * round])
  }
})

it('limits the connections and the private queues of each identity', async () => {
  const { root, logIn, sessions } = await start({ connectionsPerIdentity: 2, privateQueuesPerIdentity: 2 })
  const [first, second, bob] = [await logIn('ann'), await logIn('ann'), await logIn('bob')]
  await expect(logIn('ann')).rejects.toThrow('quota of 2 for connections per identity')
  for (const client of [first, second, bob, bob]) await client.subscribe('news', () => {})
  await expect(second.subscribe('more', () => {})).rejects.toThrow('quota of 2 for private queues per identity')
  // A page that is loaded again leaves a detached session behind.
  await root.admin.closeConnection(sessions()[0]!.attachment.session)
  await eventually(async () => expect((await root.admin.connections()).total).toBe(3))
  await (await logIn('ann')).subscribe('news', () => {})
  expect((await bob.usage()).identityQuotas).toHaveLength(2)
})

it('limits the detached sessions that an identity leaves behind', async () => {
  const { clock, root, logIn, sessions } = await start({ connectionsPerIdentity: 1 })
  for (let i = 0; i < 21; i++) {
    await logIn('ann')
    await root.admin.closeConnection(sessions()[0]!.attachment.session)
    await clock.flush()
  }
  await expect(logIn('ann')).rejects.toThrow('too many have ended without closing')
  await logIn('bob')
})

it('refuses a rate of 0', async () => {
  await expect(start({ messagesPerSecond: 0 })).rejects.toThrow('from 1 on')
})
