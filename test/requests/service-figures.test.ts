/** What `admin.services` says about errors, missing responders and latencies. */
import { expect, it } from 'vitest'
import { errorOfPart } from '../../node/requests/stream-error.ts'
import { encodeRows } from '../../wire/frames/rows.ts'
import { Latencies, rowsOfWideBuckets } from '../../wire/model/management/latencies.ts'
import { addLatency, errorsOf, noRequests } from '../../wire/model/management/request-counts.ts'
import { endOf, never, services } from '../client/request/services.ts'
import { Cluster } from '../streams/support/cluster.ts'
import { Random } from '../support/random.ts'

const outOfStock = () => Object.assign(new Error('out of stock'), { code: 'STOCK', data: 1 })

it('the latest error of each instance is kept for a minute, also that of a stream, and error answers are counted', async () => {
  const { mesh, caller, service, connect } = await services()
  await service.respond<string>('rate.*', ({ body }) => Promise.reject(body ? new TypeError(body) : outOfStock()))
  await (await connect()).respond('rate.*', () => 1)
  await service.respond('feed', async function* ({ body }) {
    yield* Array.from({ length: 300 }, (_, i) => i)
    throw body ? new RangeError('x'.repeat(900)) : outOfStock()
  })
  for (const body of ['old', 'rate table EUR is missing', '']) await caller.requestAll('rate.eur', body)
  for (const body of [true, false]) await endOf(Array.fromAsync(caller.requestStream('feed', body)))
  await mesh.advance(5_000)
  const lastError = { topic: 'rate.eur', name: 'TypeError', message: 'rate table EUR is missing', ageMs: 5_000 }
  const [feed, rate] = (await caller.admin.services()).services
  expect(rate).toMatchObject({ failed: 2, answered: 4, answeredWithError: 1, lastError })
  expect(rate!.instances.map((each) => [each.lastError, each.answeredWithError])).toEqual([
    [lastError, 1],
    [undefined, 0],
  ])
  const message = expect.stringMatching(/^x{400,470}… \(cut: 900 /)
  expect(feed).toMatchObject({ failed: 1, answeredWithError: 1, lastError: { name: 'RangeError', message } })
  await mesh.advance(40_000)
  await caller.requestAll('rate.eur', '')
  await mesh.advance(30_000)
  expect((await caller.admin.services()).services.map((each) => each.lastError)).toEqual([undefined, undefined])
})

it('an error is shown only to users who may send or answer requests on its topic', async () => {
  const { caller, connect } = await services()
  const tokenOf = (user: string) => user.padEnd(32, '-')
  await caller.admin.setUser('root', {
    tokens: { main: tokenOf('root') },
    rights: { admin: true, respond: ['#'], publish: ['#'] },
  })
  const root = await connect({ token: tokenOf('root') })
  await root.respond('rate.*', () => Promise.reject(new Error('secret')))
  await endOf(root.request('rate.eur', 0))
  const shown: boolean[] = []
  for (const rights of [{}, { publish: ['rate.usd'] }, { publish: ['rate.eur'] }, { respond: ['rate.#'] }]) {
    const user = `user${shown.length}`
    await root.admin.setUser(user, { tokens: { main: tokenOf(user) }, rights: { observe: true, ...rights } })
    const page = await (await connect({ token: tokenOf(user) })).admin.services()
    expect(page.services).toMatchObject([{ failed: 1 }])
    shown.push(JSON.stringify(page).includes('secret'))
  }
  expect(shown).toEqual([false, false, true, true])
})

it('a topic without a responder is named while it is requested, also among thousands of others', async () => {
  const { mesh, caller, service } = await services()
  const ask = (topics: string[]) => Promise.all(topics.map((topic) => endOf(caller.request(topic, 0))))
  await ask(Array.from({ length: 2_500 }, (_, i) => `user.${i}`))
  await ask(['price', 'price', 'price', 'stock', 'stock'])
  const page = await caller.admin.services()
  const rows = [
    { topic: 'price', requests: 3 },
    { topic: 'stock', requests: 2 },
  ]
  expect([page.withoutResponder, page.topicsWithoutResponder!.length]).toEqual([2_505, 100])
  expect(page.topicsWithoutResponder!.slice(0, 2)).toEqual(rows)
  expect((await caller.admin.services({ search: 'STO' })).topicsWithoutResponder).toEqual([rows[1]])
  expect((await caller.admin.problems({ limit: 2 })).topicsWithoutResponder).toEqual({ total: 100, rows })
  await service.respond('price', () => 1)
  expect((await caller.admin.problems({ limit: 1 })).topicsWithoutResponder!.rows).toEqual([rows[1]])
  await mesh.advance(70_000)
  expect((await caller.admin.problems()).topicsWithoutResponder).toEqual({ total: 0, rows: [] })
})

it('a steady latency of 600 ms is reported within a twentieth', async () => {
  const { caller, service, take, load } = await services()
  await service.respond('slow', () => take(600))
  await load('slow', 5, 700, 2_000)
  const { p50Ms, p99Ms } = (await caller.admin.services()).services[0]!
  for (const ms of [p50Ms, p99Ms]) expect(Math.abs(ms! / 600 - 1)).toBeLessThan(0.05)
})

it('quantiles are within a twentieth for any latencies, and within a bucket for a member of the previous release', () => {
  const random = new Random(1)
  for (let run = 0; run < 200; run++) {
    const times = Array.from({ length: 1 + random.below(300) }, () => 2 ** random.between(-5, 22)).sort((a, b) => a - b)
    const latencies = new Latencies()
    for (const ms of times) latencies.add(ms)
    for (const quantile of [0.5, 0.99]) {
      const exact = times[Math.ceil(quantile * times.length) - 1]!
      expect(Math.abs(latencies.quantileMs(quantile)! / exact - 1)).toBeLessThan(0.05)
    }
  }
  const [counts, latencies] = [noRequests(), new Latencies()]
  addLatency(counts, 600)
  latencies.addRows(rowsOfWideBuckets(counts.buckets))
  expect(Math.ceil(Math.log2(latencies.quantileMs(0.5)!))).toBe(10)
})

it('the error of a part is found behind numbers of any width, and other bytes have none', () => {
  for (const first of [0, 200, 70_000, 2 ** 40])
    for (const length of [0, 20]) {
      const chunks = Array.from({ length }, () => Uint8Array.of(1))
      expect(errorOfPart(encodeRows([[first, 300, ['no', { name: 'E' }], ...chunks]]))).toEqual(['no', { name: 'E' }])
      expect(errorOfPart(encodeRows([[first, 300, true, ...chunks]]))).toBeUndefined()
    }
  for (const bytes of [Uint8Array.of(), Uint8Array.of(0xc1), encodeRows([[0, 0, [1]]]), encodeRows([[0, 0, null]])])
    expect(errorOfPart(bytes)).toBeUndefined()
})

it.each([3_000, 78_000])(
  'a node that was frozen for %i ms blames no instance, and then counts again',
  async (frozenMs) => {
    const cluster = await Cluster.start()
    const [frozen, other] = cluster.followers as [Cluster['leader'], Cluster['leader']]
    const [caller, service] = [await cluster.connect([frozen]), await cluster.connect([other])]
    await cluster.run(service.respond('price', ({ body }) => (body ? never() : 1)))
    const ask = (timeoutMs: number, hangs = false) => endOf(caller.request('price', hangs, { timeoutMs }))
    for (let i = 0; i < 20; i++) void ask(i % 2 ? 1_000 : 600_000)
    await cluster.until(() => frozen.core!.requests.stats.inFlight > 0)
    frozen.pause()
    for (let ms = 0; ms < frozenMs; ms += 500) {
      void ask(1_000)
      await cluster.pass(500)
    }
    frozen.resume()
    await cluster.pass(5_000)
    const figures = async () => (await cluster.run(service.admin.services())).services[0]!
    const after = await figures()
    expect([errorsOf(after), errorsOf(after.instances[0]!)]).toEqual([0, 0])
    expect(after.p99Ms ?? 0).toBeLessThan(1_000)
    expect(await cluster.run(ask(1_000, true))).toBe('Timeout')
    await cluster.pass(1_000)
    expect(await figures()).toMatchObject({ timeout: 1 })
  },
)

it.each([
  ['follower', 2_500],
  ['follower', 20_000],
  ['leader', 2_500],
  ['leader', 20_000],
])('a %s that was cut off for %i ms blames no instance, and then counts again', async (role, cutMs) => {
  const cluster = await Cluster.start()
  const cut = role === 'leader' ? cluster.leader : cluster.followers[0]!
  const others = cluster.nodes.filter((node) => node !== cut)
  const [caller, service] = [await cluster.connect([cut]), await cluster.connect([others[0]!])]
  await cluster.run(service.respond('price', ({ body }) => (body ? never() : 1)))
  const ask = (timeoutMs: number, hangs = false) => endOf(caller.request('price', hangs, { timeoutMs }))
  // This timeout is the instance's own, and stays.
  expect(await cluster.run(ask(100, true))).toBe('Timeout')
  await cluster.pass(8_000)
  const heals = others.flatMap(({ id }) => [cluster.network.cut(cut.id, id), cluster.network.cut(id, cut.id)])
  const ends: Promise<string>[] = []
  for (let ms = 0; ms < cutMs; ms += 100) {
    ends.push(ask(50), ask(1_000), ask(8_000))
    await cluster.pass(100)
  }
  for (const heal of heals) heal()
  expect(await cluster.run(Promise.all(ends))).toContain('Timeout')
  await cluster.pass(8_000)
  const figures = async () => (await cluster.run(service.admin.services())).services[0]!
  const after = await figures()
  expect([errorsOf(after), errorsOf(after.instances[0]!)]).toEqual([1, 1])
  expect(after.p99Ms ?? 0).toBeLessThan(1_000)
  expect(await cluster.run(ask(1_000, true))).toBe('Timeout')
  await cluster.pass(1_000)
  expect(await figures()).toMatchObject({ timeout: 2 })
})
