import { describe, expect, it } from 'vitest'
import * as z from 'zod'
import { topic } from '../../../client/index.ts'
import { endOf, never, services } from './services.ts'

describe('requestAll', () => {
  it('has one result for each responder, also for two of one client', async () => {
    const { mesh, caller, service, connect } = await services()
    expect(await caller.requestAll('cache.size', 0)).toEqual([])
    await service.respond('cache.*', () => 1)
    await service.respond('cache.#', () => Promise.reject(new Error('no')))
    await (await connect({ name: 'stuck' })).respond('cache.size', never)
    await (await connect()).respond('other', () => 4)
    const asking = caller.requestAll('cache.size', 0, { timeoutMs: 500 })
    await mesh.advance(500)
    const results = (await asking).map((each) => {
      return [
        each.responder.client,
        ...each.responder.topics,
        each.status === 'fulfilled' ? each.value.body : each.reason.code,
      ]
    })
    expect(results).toEqual([
      ['service', 'cache.*', 1],
      ['service', 'cache.#', 'Remote'],
      ['stuck', 'cache.size', 'Timeout'],
    ])
  })

  it("gives a busy responder's request to no other", async () => {
    const { mesh, caller, service, connect } = await services()
    let calls = 0
    await service.respond('a', never, { concurrency: 1 })
    void endOf(caller.request('a', 0, { timeoutMs: 60_000 }))
    await mesh.advance(1)
    await (await connect()).respond('a', () => ++calls)
    const asking = caller.requestAll('a', 0, { timeoutMs: 500 })
    await mesh.advance(500)
    expect([await asking, calls]).toMatchObject([[{ reason: { code: 'Overloaded' } }, { value: { body: 1 } }], 1])
  })

  it('rejects as a whole when it is aborted, and validates each reply', async () => {
    const { mesh, caller, service, connect } = await services()
    await service.respond<boolean>('a', ({ body }) => (body ? never() : 'text'))
    await (await connect()).respond('a', () => 2)
    const results = await caller.requestAll(topic('a', z.boolean(), z.number()), false)
    expect(results).toMatchObject([{ reason: { code: 'Validation' } }, { value: { body: 2 } }])
    const control = new AbortController()
    const asking = endOf(caller.requestAll('a', true, { signal: control.signal }))
    await mesh.advance(1)
    control.abort()
    expect(await asking).toBe('Aborted')
  })
})

describe('responders', () => {
  it('lists the connected clients whose patterns overlap the given one', async () => {
    const { caller, service, connect } = await services()
    for (const pattern of ['price.quote', 'price.quote', '*.list', 'stock.count'])
      await service.respond(pattern, () => 0)
    const other = await connect({ name: 'other' })
    await other.respond('price.eu.#', () => 0)
    const list = async (pattern?: string) =>
      (await caller.responders(pattern)).map(({ client, topics }) => [client, ...topics])
    expect(await list('price.#')).toEqual([
      ['service', 'price.quote', '*.list'],
      ['other', 'price.eu.#'],
    ])
    expect(await list('price.list')).toEqual([['service', '*.list']])
    await other.close()
    expect(await list()).toEqual([['service', 'price.quote', '*.list', 'stock.count']])
  })

  it('needs the permission to publish on the whole pattern, or to observe', async () => {
    const { caller, connect } = await services()
    const [root, ann] = ['root'.repeat(8), 'ann-'.repeat(8)]
    await caller.admin.setUser('root', { tokens: { main: root }, rights: { admin: true, respond: ['#'] } })
    const admin = await connect({ token: root })
    await admin.admin.setUser('ann', { tokens: { main: ann }, rights: { publish: ['price.#'] } })
    await admin.respond('price.quote', () => 0)
    const user = await connect({ token: ann })
    expect([await user.responders('price.*'), await admin.responders()].map(({ length }) => length)).toEqual([1, 1])
    const refused = [user.responders('#'), user.requestAll('stock', 0), user.admin.services()]
    expect(await Promise.all(refused.map(endOf))).toEqual(['Forbidden', 'Forbidden', 'Forbidden'])
  })
})

it('admin.services has the instances of each pattern with their recent requests, and forgets those after a minute', async () => {
  const { mesh, caller, service, connect, take } = await services()
  await service.respond<string>('price.*', ({ body }) =>
    body === 'fail' ? Promise.reject(new Error('no')) : body === 'hang' ? never() : take(100),
  )
  const gone = await connect()
  await gone.respond('stock', async function* () {
    yield 1
  })
  for await (const _ of caller.requestStream('stock', 0));
  await gone.close()
  for (const [i, body] of ['ok', 'ok', 'ok', 'fail', 'hang'].entries())
    void endOf(caller.request(`price.${i}`, body, { timeoutMs: 500 }))
  void endOf(caller.request('price.x', 'hang', { timeoutMs: 600_000 }))
  void endOf(caller.request('nobody', 0))
  await mesh.advance(2_000)
  const figures = { answered: 3, failed: 1, timeout: 1, cancelled: 0, inFlight: 1, perSecond: expect.closeTo(2.5, 1) }
  const page = await caller.admin.services()
  expect(page).toMatchObject({
    total: 2,
    withoutResponder: 1,
    incomplete: [],
    services: [
      { pattern: 'price.*', instanceCount: 1, ...figures, instances: [{ client: 'service', ...figures }] },
      { pattern: 'stock', instanceCount: 0, answered: 1, inFlight: 0 },
    ],
  })
  expect(page.services[0]!.p50Ms).toBeGreaterThan(64)
  expect(page.services[0]!.p99Ms).toBeLessThan(128)
  await mesh.advance(70_000)
  expect(await caller.admin.services()).toMatchObject({ withoutResponder: 0, services: [{ answered: 0, inFlight: 1 }] })
})

describe('a broadcast', () => {
  it('on a typed topic is validated at both ends, and keeps its order behind a slow validator', async () => {
    const { mesh, caller, service, take, errors } = await services()
    const got: unknown[] = []
    await service.listen(topic('n', z.number().max(9).transform(String)), ({ body }) => got.push(body))
    const slow = topic(
      'n',
      z.number().refine((n) => take(n === 1 ? 100 : 0).then(() => n !== 4)),
    )
    const sent = [
      caller.broadcast(slow, 1),
      caller.broadcast('n', 2),
      caller.broadcast(slow, 30),
      caller.broadcast(slow, 4),
    ].map(endOf)
    await mesh.advance(200)
    await mesh.settled()
    expect(await Promise.all(sent)).toEqual(['answered', 'answered', 'answered', 'Validation'])
    expect([got, errors]).toEqual([['1', '2'], ['the handler of a listener has failed']])
  })

  it("continues its sender's trace, also through its listener, for which settled waits", async () => {
    const { mesh, caller, service } = await services()
    const traceparent = `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`
    let seen: unknown
    await service.respond('first', () => service.broadcast('second', 0))
    await service.listen('second', async () => {
      await new Promise((resolve) => setImmediate(resolve))
      await service.broadcast('third', 0)
    })
    await caller.listen('third', ({ headers }) => (seen = headers.traceparent))
    await caller.request('first', 0, { headers: { traceparent } })
    await mesh.settled()
    expect(seen).toBe(traceparent)
  })
})
