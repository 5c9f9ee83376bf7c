/** How a responder shares its slots between principals with claims. */
import { expect, it } from 'vitest'
import { sleep } from '../../../client/base/timeouts.ts'
import type { RequestHandler } from '../../../client/index.ts'
import { AdmissionQueue, type Queued } from '../../../client/request/admission-queue.ts'
import { OPEN_MAX } from '../../../client/request/incoming-requests.ts'
import { FrameKind } from '../../../wire/frame.ts'
import { Ending, FEEDBACK_MS } from '../../../wire/frames/requests.ts'
import { encodeMessage } from '../../../wire/message/message.ts'
import { fc, runs } from '../../support/property.ts'
import { connected } from '../support/scene.ts'
import { never } from './services.ts'

const HOUR_MS = 3_600_000
const WINDOW_BYTES = 64

/** A request's token is the name of its caller and a number. The caller `service` has no claims. */
async function responder(concurrency: number | undefined, handler: RequestHandler<string>) {
  const { node, clock, client } = await connected()
  const started: string[] = []
  const responding = client.respond<string>(
    'a',
    (request) => {
      started.push(request.body)
      return handler(request)
    },
    { concurrency },
  )
  await clock.settle()
  await responding
  const [listener] = node.listeners.keys()
  const counts = new Map<string, number>()
  const rowOf = (sub: string, leftMs: number, windowBytes: number) => {
    const number = counts.set(sub, (counts.get(sub) ?? 0) + 1).get(sub)
    const caller = { user: 'web', subject: sub, ...(sub !== 'service' && { placeholders: { user: 'web', sub } }) }
    const token = `${sub}${number}`
    return [
      token,
      'a',
      encodeMessage(token, undefined),
      leftMs,
      listener!,
      JSON.stringify(caller),
      windowBytes,
    ] as const
  }
  const ask = async (sub: string, count: number, leftMs = HOUR_MS, windowBytes = 0) => {
    node.socket.say(
      FrameKind.requested,
      Array.from({ length: count }, () => rowOf(sub, leftMs, windowBytes)),
    )
    await clock.settle()
  }
  const failed = () => node.replies.filter(([, message]) => message === null).map(([token]) => token)
  return { node, clock, started, ask, failed }
}

async function* endless() {
  for (;;) yield 'a row'
}

it("starts the requests of others before a customer's backlog, and declines none for that backlog", async () => {
  const { clock, started, ask, failed } = await responder(4, () => sleep(clock, 100))
  await ask('ann', 200)
  await clock.advance(950)
  const before = started.length
  await ask('bob', 2, 500)
  await ask('service', 1, 500)
  await clock.advance(100)
  expect(started.slice(before, before + 3)).toEqual(['bob1', 'bob2', 'service1'])
  await clock.advance(5_000)
  expect(started.filter((each) => each.startsWith('ann'))).toEqual(Array.from({ length: 200 }, (_, i) => `ann${i + 1}`))
  expect(failed()).toEqual([])
})

it('gives a single slot to customers in turn', async () => {
  const { clock, started, ask } = await responder(1, () => sleep(clock, 100))
  await ask('ann', 3)
  await ask('bob', 3)
  await clock.advance(1_000)
  expect(started).toEqual(['ann1', 'bob1', 'ann2', 'bob2', 'ann3', 'bob3'])
})

it("ends a customer's idlest streams for those who wait, down to its share", async () => {
  const { node, clock, started, ask, failed } = await responder(6, ({ body, signal }) =>
    body === 'ann1' ? sleep(clock, HOUR_MS, signal) : endless(),
  )
  await ask('ann', 7, HOUR_MS, WINDOW_BYTES)
  await clock.advance(5_000)
  expect(failed()).toEqual([])
  node.socket.say(FrameKind.feedback, [['ann2', 0, 1, 1, 0, WINDOW_BYTES]])
  await ask('bob', 2, 5_000, WINDOW_BYTES)
  await clock.advance(400)
  expect(failed()).toEqual([])
  await clock.advance(200)
  expect([failed(), started.slice(6)]).toEqual([
    ['ann3', 'ann4'],
    ['bob1', 'bob2'],
  ])
  await ask('service', 3, HOUR_MS, WINDOW_BYTES)
  await clock.advance(5_000)
  expect([failed().slice(2), started.slice(8)]).toEqual([
    ['ann5', 'ann6'],
    ['service1', 'service2'],
  ])
})

it.each(['eve', 'service'])('ends streams of two customers that hold half of the slots each, for %s', async (sub) => {
  const { clock, started, ask, failed } = await responder(8, endless)
  for (const holder of ['ann', 'bob']) await ask(holder, 4, HOUR_MS, WINDOW_BYTES)
  await clock.advance(6_000)
  await ask(sub, 2, 5_000, WINDOW_BYTES)
  await clock.advance(600)
  expect([failed(), started.slice(8)]).toEqual([
    ['ann1', 'bob1'],
    [`${sub}1`, `${sub}2`],
  ])
  // They cannot take the slots back, neither from the newcomer nor from each other.
  for (const holder of ['ann', 'bob']) await ask(holder, 1, HOUR_MS, WINDOW_BYTES)
  await clock.advance(5_000)
  expect([failed().length, started.length]).toEqual([2, 10])
})

it('gives the next free slot to a newcomer, while three customers have backlogs of slow calls', async () => {
  const { clock, started, ask, failed } = await responder(6, ({ body }) => sleep(clock, body === 'eve1' ? 5 : 2_000))
  for (const sub of ['ann', 'bob', 'joe']) await ask(sub, 50)
  await clock.advance(20_500)
  const before = started.length
  await ask('eve', 1, 5_000)
  await clock.advance(2_000)
  expect([started[before], failed()]).toEqual(['eve1', []])
})

it("ends a customer's only stream if it is not read, and there are more callers than slots", async () => {
  const { node, clock, started, ask, failed } = await responder(3, ({ body, signal }) =>
    body === 'joe1' ? sleep(clock, HOUR_MS, signal) : endless(),
  )
  for (const sub of ['joe', 'bob', 'ann']) await ask(sub, 1, HOUR_MS, WINDOW_BYTES)
  let read = 0
  const pass = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      await clock.advance(1_000)
      read++
      node.socket.say(FrameKind.feedback, [
        ['joe1', 0, 0, 0, 0, WINDOW_BYTES],
        ['bob1', 0, read, read, 0, WINDOW_BYTES],
        ...(failed().includes('ann1') ? [] : [['ann1', 0, 0, 0, 0, WINDOW_BYTES] as const]),
      ])
    }
  }
  for (const sub of ['eve', 'kim']) await ask(sub, 1, HOUR_MS, WINDOW_BYTES)
  await pass(14)
  expect(failed()).toEqual([])
  await pass(6)
  expect([failed(), started.slice(3)]).toEqual([['ann1'], ['eve1']])
})

it('keeps a stream without credit until its caller can have left a silent node', async () => {
  let kept: AbortSignal | undefined
  const { clock, ask } = await responder(undefined, ({ signal }) => {
    kept = signal
    return endless()
  })
  await ask('ann', 1, HOUR_MS, WINDOW_BYTES)
  await clock.advance(29_000)
  expect(kept!.aborted).toBe(false)
  await clock.advance(3_000)
  expect(kept!.aborted).toBe(true)
})

it('ends only one stream for one request, although the slot is freed late', async () => {
  const { clock, started, ask, failed } = await responder(8, async function* () {
    yield 'a row'
    await never()
  })
  await ask('ann', 8, HOUR_MS, WINDOW_BYTES)
  await ask('bob', 1, HOUR_MS, WINDOW_BYTES)
  await clock.advance(5_000)
  expect([failed(), started.slice(8)]).toEqual([['ann1'], ['bob1']])
})

it.each([
  ['the streams of a caller without claims', 'service', WINDOW_BYTES],
  ["a customer's other requests", 'ann', 0],
])('does not end %s', async (_, sub, windowBytes) => {
  const signals: AbortSignal[] = []
  const { clock, ask } = await responder(4, ({ signal }) => {
    signals.push(signal)
    return windowBytes > 0 ? endless() : never()
  })
  await ask(sub, 4, HOUR_MS, windowBytes)
  await ask('bob', 1)
  await clock.advance(5_000)
  expect(signals.map(({ aborted }) => aborted)).toEqual([false, false, false, false])
})

it('leaves half of the open requests to others, without a concurrency', async () => {
  const { started, ask, failed } = await responder(undefined, never)
  await ask('ann', OPEN_MAX / 2 + 1)
  await ask('bob', 1)
  expect([failed(), started.at(-1)]).toEqual([[`ann${OPEN_MAX / 2 + 1}`], 'bob1'])
})

it.each([
  ['bob', ['ann']],
  ['service', ['ann']],
  ['bob', ['ann', 'eve', 'joe']],
])('keeps room for %s below a learned limit, while %j flood a pool', async (victim, flooders) => {
  // Four connections of 50 ms serve 80 requests a second.
  const freeMs = [0, 0, 0, 0]
  const { node, clock, ask } = await responder(undefined, () => {
    freeMs.push(Math.max(clock.now(), freeMs.shift()!) + 50)
    return sleep(clock, freeMs.at(-1)! - clock.now())
  })
  const flood = async (ticks: number, hasVictim: boolean) => {
    for (let tick = 0; tick < ticks; tick++) {
      for (const sub of flooders) await ask(sub, 6 / flooders.length, 500)
      if (hasVictim && tick % 10 === 0) await ask(victim, 1, 500)
      await clock.advance(20)
    }
  }
  const answered = (from: number) => node.replies.slice(from).flatMap(([token, message]) => (message ? token : []))
  await flood(300, false)
  const before = node.replies.length
  await flood(100, true)
  await clock.advance(500)
  expect(answered(before).filter((token) => token.startsWith(victim))).toHaveLength(10)
  expect(answered(before).length).toBeGreaterThanOrEqual(160)
})

it('gives a customer more than its share only while all who wait have theirs, and loses no request', async () => {
  interface Request extends Queued<Request> {
    readonly sub: string
    /** A request that has been within its customer's share keeps its place when the share shrinks. */
    largestShare: number
  }
  const step = fc.tuple(fc.constantFrom('ann', 'ann', 'bob', 'eve', '', 'end', 'end', 'cancel'), fc.nat(99))
  const check = (concurrency: number, steps: [string, number][]) => {
    const admission = new AdmissionQueue<Request>(concurrency)
    const [running, queued]: [Request[], Request[]] = [[], []]
    const has = (sub: string, slots: number) => sub !== '' && running.filter((each) => each.sub === sub).length >= slots
    for (const [sub, drawn] of steps) {
      if (sub === 'end' || sub === 'cancel') {
        const from = sub === 'end' ? running : queued
        const [request] = from.splice(drawn % from.length, 1)
        if (request && sub === 'end') admission.ended(request, undefined, 0)
        if (request) admission.leave(request)
      } else {
        const customer = admission.customers.enter(sub && JSON.stringify({ placeholders: { user: 'web', sub } }))
        queued.push({ sub, customer, line: undefined, largestShare: 0 })
        expect(admission.offer(queued.at(-1)!, HOUR_MS, 0)).toBe(true)
      }
      for (const each of queued) each.largestShare = Math.max(each.largestShare, admission.share)
      while (admission.queued > 0 && !admission.isFull) {
        const request = admission.take()
        const oldestOfCaller = queued.findIndex(({ sub }) => sub === request.sub)
        expect(queued.splice(oldestOfCaller, 1)[0]).toBe(request)
        if (has(request.sub, request.largestShare))
          expect(queued.every(({ sub }) => has(sub, admission.share))).toBe(true)
        admission.started(request, 0)
        running.push(request)
      }
      const callers = new Set([...running, ...queued].map(({ sub }) => sub)).size
      const share = Math.max(1, Math.floor(concurrency / Math.max(2, callers)))
      const isOver = running.some(({ customer }) => customer !== undefined && customer.running > share)
      expect([admission.queued, admission.share, admission.isAnyOverShare]).toEqual([queued.length, share, isOver])
    }
  }
  await fc.assert(fc.property(fc.integer({ min: 1, max: 7 }), fc.array(step, { size: 'medium' }), check), {
    numRuns: runs(1_000),
  })
})

it("does not judge a request by the duration of another customer's", async () => {
  const { clock, started, ask, failed } = await responder(2, ({ body }) =>
    sleep(clock, body.startsWith('ann') ? 4_000 : 5),
  )
  await ask('ann', 40)
  await clock.advance(40_500)
  await ask('bob', 1, 5_000)
  await clock.advance(4_000)
  expect([started.includes('bob1'), failed()]).toEqual([true, []])
})

it("takes the slots of a customer's cancelled streams whose generators still wait", async () => {
  const { promise: change, resolve } = Promise.withResolvers<void>()
  const { node, clock, started, ask } = await responder(2, async function* () {
    yield 'a row'
    await change
  })
  await ask('ann', 2, HOUR_MS, WINDOW_BYTES)
  node.socket.say(
    FrameKind.feedback,
    ['ann1', 'ann2'].map((token) => [token, Ending.aborted]),
  )
  await ask('ann', 4, HOUR_MS, WINDOW_BYTES)
  await clock.advance(1_000)
  expect(started).toEqual(['ann1', 'ann2'])
  await clock.advance(3 * FEEDBACK_MS)
  expect(started).toEqual(['ann1', 'ann2', 'ann3', 'ann4'])
  // Their late end frees no second slot.
  resolve()
  await clock.settle()
  expect(started).toHaveLength(4)
})
