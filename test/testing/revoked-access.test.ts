/** Whatever waits ends when its user, its permission or its object is removed. */
import { afterEach, beforeEach, expect, it } from 'vitest'
import type { Client, MeshError } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

const [ROOT, SHOP] = ['root'.repeat(8), 'shop'.repeat(8)]
const rights = { queues: ['#'], publish: ['#'], subscribe: ['#'], respond: ['#'] }
let mesh: TestMesh
let root: Client
let shop: Client
let warnings: string[]

const addShop = () => root.admin.setUser('shop', { tokens: { main: SHOP }, rights })

beforeEach(async () => {
  mesh = await TestMesh.start()
  warnings = []
  const first = await mesh.connect({
    token: 'any token passes while there are no users',
    logger: { debug() {}, info() {}, error() {}, warn: (text: string) => void warnings.push(text) },
  })
  await first.admin.setUser('root', { tokens: { main: ROOT }, rights: { ...rights, admin: true, manage: true } })
  root = await mesh.connect({ token: ROOT, logger: false })
  await addShop()
  shop = await mesh.connect({ token: SHOP, logger: false })
  await root.stream('log').declare({ retention: 'forever' })
  await root.stream('log').group('g').declare()
  await root.store('prices').declare()
  await root.queue('jobs').declare({ results: { ttlMs: 1_000 } })
})

afterEach(() => mesh.close())

async function waitsOnObjects() {
  const jobs = shop.queue('jobs')
  const { id } = await jobs.send(1, { delayMs: 3_600_000 })
  const statuses = jobs.watch(id)
  await statuses.next()
  return {
    read: shop.stream('log').read().next(),
    watch: shop.store('prices').watch().next(),
    group: shop.stream('log').group('g').consume().next(),
    loop: jobs.consume().next(),
    receive: jobs.receive({ waitMs: 60_000 }),
    result: jobs.result(id, { timeoutMs: Infinity }),
    status: statuses.next(),
    handler: (await jobs.consume(() => {})).closed,
  }
}

async function allWaits() {
  return {
    ...(await waitsOnObjects()),
    subscription: shop.subscribe('news').next(),
    responder: (await shop.respond('ask', () => 1)).closed,
    listener: (await shop.listen('ping', () => {})).closed,
  }
}

/** The outcome of each wait, half a minute after the change. */
async function outcomesAfter(waits: Record<string, Promise<unknown>>, change: () => Promise<unknown>) {
  const outcomes = each(waits, 'waiting')
  for (const [name, wait] of Object.entries(waits)) {
    void wait
      .then(
        () => 'resolved',
        ({ code }: MeshError) => code,
      )
      .then((outcome) => Object.assign(outcomes, { [name]: outcome }))
  }
  await mesh.advance(10)
  await change()
  await mesh.advance(30_000)
  return outcomes
}

const each = (waits: object, outcome: unknown) => Object.fromEntries(Object.keys(waits).map((name) => [name, outcome]))

it('fails when the user is removed', async () => {
  const waits = await allWaits()
  const outcomes = await outcomesAfter(waits, () => root.admin.removeUser('shop'))
  expect(outcomes).toEqual(each(waits, expect.stringMatching(/Unauthorized|Cancelled/)))
})

it.each([{}, false] as const)('fails when the token is replaced, with reconnect: %j', async (reconnect) => {
  shop = await mesh.connect({ token: SHOP, logger: false, reconnect })
  const waits = await allWaits()
  const outcomes = await outcomesAfter(waits, () => root.admin.setUser('shop', { tokens: { main: 'next'.repeat(8) } }))
  expect(outcomes).toEqual(each(waits, 'Unauthorized'))
})

it('keeps a responder that may still get some of its topics', async () => {
  const { closed } = await shop.respond('ask.*', () => 1)
  await outcomesAfter({ closed }, () => root.admin.setUser('shop', { rights: { respond: ['ask.price'] } }))
  expect((await root.request('ask.price', 0)).body).toBe(1)
})

it('fails when the permissions are removed', async () => {
  const waits = await allWaits()
  const outcomes = await outcomesAfter(waits, () => root.admin.setUser('shop', { rights: each(rights, []) }))
  expect(outcomes).toEqual(each(waits, expect.stringMatching(/Forbidden|Cancelled/)))
})

it('fails when the objects are deleted', async () => {
  const waits = await waitsOnObjects()
  const deleteAll = () =>
    Promise.all([root.stream('log').delete(), root.store('prices').drop(), root.queue('jobs').delete()])
  expect(await outcomesAfter(waits, deleteAll)).toEqual(each(waits, expect.stringMatching(/NotFound|Cancelled/)))
})

it('keeps a reader whose user is back within seconds', async () => {
  const outcomes = await outcomesAfter({ read: shop.stream('log').read().next() }, async () => {
    await root.admin.removeUser('shop')
    await mesh.advance(8_000)
    await addShop()
    await root.stream('log').append('a', 1)
  })
  expect(outcomes).toEqual({ read: 'resolved' })
})

it('resumes the client and its unobserved handlers when the token is valid again', async () => {
  await shop.queue('jobs').consume(() => 'done')
  await outcomesAfter({}, () => root.admin.setUser('shop', { tokens: { main: 'next'.repeat(8) } }))
  await outcomesAfter({}, addShop)
  expect(await shop.queue('jobs').result((await shop.queue('jobs').send(1)).id)).toBe('done')
})

it('does not report a lost connection to the client that adds the first user', () => {
  expect(warnings).toEqual(['the login is no longer accepted'])
})
