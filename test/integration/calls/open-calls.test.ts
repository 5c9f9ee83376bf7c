/** The timers and the memory of open calls. The routes run on a clock of the test, with the client of a real node. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { expect, it } from 'vitest'
import { BodyBudget } from '../../../node/admin/request-body.ts'
import { Access, FORMER_LOGIN, type UserDirectory } from '../../../node/auth/access.ts'
import { SendBudget } from '../../../node/base/send-budget.ts'
import { HttpCalls } from '../../../node/calls/http-calls.ts'
import { ManualClock } from '../../client/support/manual-clock.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { HOUR_MS, httpClient, LINES, linesOf, read, startSecured } from './support.ts'

const LOGIN_MS = 40_000

async function start({ openBytesMax = 2 ** 30, loginMs = LOGIN_MS } = {}) {
  const { root } = await startSecured()
  const clock = new ManualClock()
  const users = () => ({ count: 1, stored: () => ({}) }) as unknown as UserDirectory
  const access = new Access([], { users, wallNow: () => clock.now() })
  const sendBudget = new SendBudget(clock)
  let acted = 0
  const actAs = <T>(_: unknown, use: (client: typeof root) => Promise<T>) => {
    acted++
    return use(root)
  }
  const serviceOf = (topic: string) => topic.split('.')[0]!
  const calls = new HttpCalls({ access, clock, sendBudget, actAs, countRefused: () => {}, serviceOf, openBytesMax })
  const deadlineMs = clock.now() + loginMs
  const server = createServer((request, response) => {
    const user = { kind: 'user', name: request.headers.from ?? 'ann', proof: FORMER_LOGIN, deadlineMs } as const
    void calls.serve({ url: new URL(request.url!, 'http://n1'), request, response, user, bodies: new BodyBudget() })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  closeAfterTest({ close: async () => server.close().closeAllConnections() })
  const { port } = server.address() as AddressInfo
  return { root, clock, sendBudget, port, acted: () => acted, http: httpClient(`http://127.0.0.1:${port}`) }
}

it('repeats the status of a quiet watch, and ends watches, waits and requests when their token expires', async () => {
  const { root, clock, http, acted } = await start()
  const begun = Promise.withResolvers<AbortSignal>()
  await root.respond('slow', ({ signal }) => {
    begun.resolve(signal)
    return once(signal, 'abort')
  })
  const job = `/job/jobs/${await http.send('/send/jobs')}`
  const watch = await http.get(job, LINES)
  const [wait, request] = [http.get(`${job}?waitMs=${HOUR_MS}`), http.post(`/request/slow?timeoutMs=${HOUR_MS}`)]
  const signal = await begun.promise
  await eventually(() => acted() === 4)
  await clock.advance(LOGIN_MS)
  const lines = await Array.fromAsync(linesOf(watch), ({ state, error }) => state ?? error.code)
  expect(lines).toEqual(['waiting', 'waiting', 'waiting', 'Unauthorized'])
  expect([(await wait).status, (await wait).headers.get('www-authenticate')]).toEqual([401, expect.any(String)])
  expect(await read(request)).toMatchObject([401, { error: { code: 'Unauthorized', outcome: 'unknown' } }])
  await eventually(() => signal.aborted)
  await eventually(() => clock.timers === 0)
})

it('gives one caller at most half of the memory for open calls, and frees it when they end', async () => {
  const { root, http } = await start({ openBytesMax: 1_000_000 })
  const released = Promise.withResolvers<number>()
  let begun = 0
  await root.respond('slow', () => {
    begun++
    return released.promise
  })
  const post = (from: string) => http.post('/request/slow', JSON.stringify('x'.repeat(200_000)), { from })
  const open = [post('ann'), post('ann')]
  await eventually(() => begun === 2)
  expect(await read(post('ann'))).toMatchObject([503, { error: { code: 'Overloaded', outcome: 'not-applied' } }])
  open.push(post('bob'))
  await eventually(() => begun === 3)
  released.resolve(1)
  expect((await Promise.all(open)).map(({ status }) => status)).toEqual([200, 200, 200])
  await eventually(async () => (await post('ann')).ok)
})

it("leaves room for a caller's other services while one hangs, and for other callers while all hang", async () => {
  const { root, http } = await start({ openBytesMax: 1_000_000 })
  let begun = 0
  const released = Promise.withResolvers<number>()
  await root.respond('*.*', () => {
    begun++
    return released.promise
  })
  await root.respond('fast', () => 1)
  const open: Promise<Response>[] = []
  async function fill(service: string): Promise<number> {
    for (let count = 0; ; count++) {
      let isRefused = false
      const before = begun
      open.push(http.post(`/request/${service}.${count}`).finally(() => (isRefused = true)))
      await eventually(() => isRefused || begun > before)
      if (isRefused) return count
    }
  }
  expect(await fill('a')).toBe(30)
  expect(await read(http.post('/request/fast'))).toEqual([200, 1])
  expect([await fill('b'), await fill('c')]).toEqual([15, 0])
  expect(await read(http.post('/request/fast', '1', { from: 'bob' }))).toEqual([200, 1])
  released.resolve(1)
  await Promise.all(open)
})

it('holds a stream back while its caller does not read, and ends it when the send budget is full', async () => {
  const { root, clock, sendBudget, port } = await start({ loginMs: 1_000 * HOUR_MS })
  const ended = Promise.withResolvers<void>()
  await root.respond('endless', async function* () {
    using _ = { [Symbol.dispose]: ended.resolve }
    for (let i = 0; i < 10_000; i++) yield 'x'.repeat(100_000)
  })
  const socket = connect(port, '127.0.0.1')
    .pause()
    .on('error', () => {})
  socket.write(`POST /request/endless HTTP/1.1\r\nHost: n1\r\nAccept: ${LINES.accept}\r\nContent-Length: 0\r\n\r\n`)
  await eventually(() => sendBudget.bytes > 0)
  expect(sendBudget.bytes).toBeLessThan(2_000_000)
  Object.assign(sendBudget, { bytesMax: 1_000_000 })
  await eventually(async () => {
    void sendBudget.untilRoom()
    await clock.advance(500)
    return sendBudget.dropped === 1
  })
  await ended.promise
  expect(sendBudget.bytes).toBe(0)
  socket.destroy()
})
