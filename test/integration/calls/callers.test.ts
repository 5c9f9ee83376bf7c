/** Who may call over HTTP, what responders learn of the caller, and what customers see. */
import { get } from 'node:http'
import { expect, it } from 'vitest'
import { PermanentError } from '../../../client/index.ts'
import { RawClient } from '../../../client/raw/index.ts'
import { decodeBody, decodeMessage, encodeMessage } from '../../../wire/message/message.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { LoopbackMesh } from '../mesh.ts'
import { HOUR_MS, httpClient, LINES, linesOf, read, soldOut, startSecured } from './support.ts'

const trust = { 'corp:aud=meshmq': true } as const
const customer = { trust, rights: { publish: ['cart.{{sub}}.*'], write: ['jobs'] } }
const TOKEN = 'own-0123456789abcdef'

it('tells a responder the subject of each call, though the subjects share one session', async () => {
  const { root, http, as } = await startSecured()
  await root.admin.setUser('staff', { trust, rights: { publish: ['who'] } })
  await root.respond('who', ({ caller }) => caller ?? 'nobody')
  const subjects = ['ann', 'bob', 'eve']
  const replies = await Promise.all(subjects.map((sub) => read(as(sub).post('/request/who'))))
  expect(replies).toEqual(subjects.map((subject) => [200, { user: 'staff', issuer: 'corp', subject }]))
  const [line] = await Array.fromAsync(linesOf(await as('bob').post('/request/who', '1', LINES)))
  expect(line.body.subject).toBe('bob')
  expect((await root.admin.connections()).connections.filter(({ user }) => user === 'staff')).toHaveLength(1)
  expect(await (await http.post('/request/who')).text()).toBe('nobody')
})

it('lets no other client name a caller', async () => {
  const { mesh, root } = await startSecured()
  await root.admin.setUser('eve', { tokens: { main: TOKEN }, rights: { publish: ['who'] } })
  await root.respond('who', ({ caller }) => caller)
  const eve = RawClient.of(await mesh.client('n1', { token: TOKEN }))
  const reply = await eve.request('who', encodeMessage(1, {}), HOUR_MS, new AbortController().signal, '{"user":"ann"}')
  expect(decodeBody(decodeMessage(reply).body)).toEqual({ user: 'eve' })
})

it('shows a customer only answers, on its own topics', async () => {
  const { root, as } = await startSecured()
  await root.admin.setUser('customer', customer)
  await root.respond('cart.*.who', ({ caller }) => caller)
  await root.respond('cart.*.take', () => Promise.reject(soldOut()))
  await root.respond('cart.*.pass', () => root.request('cart.ann.take', 1).catch(({ cause }) => Promise.reject(cause)))
  await root.respond('cart.*.list', async function* () {
    yield 1
    throw new TypeError('the secret table is missing')
  })
  const ann = as('ann')
  expect(await read(ann.post('/request/cart.ann.who'))).toMatchObject([200, { placeholders: { sub: 'ann' } }])
  expect((await ann.post('/request/cart.bob.who')).status).toBe(403)
  expect(await read(ann.post('/request/cart.ann.take'))).toMatchObject([
    422,
    { error: { cause: { code: 'SOLD_OUT' } } },
  ])
  const hidden = { name: 'Error', message: 'failed' }
  const [status, { error }] = await read(ann.post('/request/cart.ann.pass'))
  expect([status, error.cause]).toEqual([500, hidden])
  const lines = await Array.fromAsync(linesOf(await ann.post('/request/cart.ann.list', '1', LINES)))
  expect(lines[1].error.cause).toEqual(hidden)
  expect(JSON.stringify(lines)).not.toContain('secret')
})

it('lets a customer follow only its own jobs, and see only their answers', async () => {
  const { root, as } = await startSecured()
  await root.admin.setUser('customer', customer)
  await root.queue('jobs').consume(({ body }) => {
    throw body === 1 ? new PermanentError('no such page') : new TypeError('secret')
  })
  const ann = as('ann')
  for (const [body, shown] of [
    ['1', { error: 'no such page', errorName: 'PermanentError' }],
    ['2', { error: 'failed' }],
  ] as const) {
    const id = await ann.send('/send/jobs', body)
    const failed = { state: 'failed', id, attempt: 1, reason: expect.any(String), ...shown }
    expect(await read(ann.get(`/job/jobs/${id}?waitMs=${HOUR_MS}`))).toEqual([200, failed])
    expect(await read(as('ann').get(`/job/jobs/${id}`))).toEqual([200, failed])
    for (const headers of [{}, LINES]) expect((await as('bob').get(`/job/jobs/${id}`, headers)).status).toBe(403)
  }
  expect((await ann.post('/send/jobs?priority=1')).status).toBe(403)
})

it('applies quotas, and the permissions of a virtual host', async () => {
  const { root, withToken } = await startSecured()
  await root.admin.addVirtualHost('shop')
  await root.queue('shop.my%20jobs').declare()
  const rights = { queues: ['shop.*.#'], publish: ['shop.*.#'] }
  await root.admin.setUser('shop', { tokens: { main: TOKEN }, rights, quotas: { queuedMessages: 1 } })
  const shop = withToken(TOKEN)
  const statuses = []
  for (const path of ['send/shop.my%2520jobs', 'send/shop.my%2520jobs', 'send/jobs', 'request/shop.a', 'request/a'])
    statuses.push((await shop.post(`/${path}`)).status)
  expect(statuses).toEqual([200, 429, 403, 503, 403])
  await root.admin.setUser('shop', { quotas: { bytesPerSecond: 1024 } })
  await shop.post('/request/shop.a', new Uint8Array(1_000_000))
  const throttled = await shop.post('/request/shop.a')
  expect([throttled.status, throttled.headers.has('retry-after')]).toEqual([429, true])
})

it('ends a silent watch when its token is revoked, and needs a login', async () => {
  const { root, withToken } = await startSecured()
  await root.admin.setUser('ann', { tokens: { main: TOKEN }, rights: { queues: ['jobs'] } })
  const ann = withToken(TOKEN)
  const path = `/job/jobs/${await ann.send('/send/jobs')}`
  const lines = linesOf(await ann.get(path, LINES))
  expect((await lines.next()).value).toMatchObject({ state: 'waiting' })
  await root.admin.setUser('ann', { tokens: { main: `${TOKEN}-2` } })
  expect((await Array.fromAsync(lines)).at(-1)).toMatchObject({ error: { code: 'Unauthorized' } })
  for (const refused of [ann.get(path), ann.post('/send/jobs'), ann.post('/request/a')])
    expect((await refused).status).toBe(401)
})

it('lets no foreign page call a node without logins', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ origins: ['https://shop.example'] }, 1))
  const [client, http] = [await mesh.client('n1'), httpClient(mesh.url('n1'))]
  let served = 0
  await client.respond('a', () => ++served)
  await client.queue('jobs').declare()
  const job = `/job/jobs/${await http.send('/send/jobs')}`
  const statuses = async (origin: string) => {
    const calls = [http.post('/request/a', '1', { origin }), http.post('/send/jobs', '1', { origin })]
    return (await Promise.all([...calls, http.get(job, { origin })])).map(({ status }) => status)
  }
  for (const origin of ['https://other.example', 'null']) expect(await statuses(origin)).toEqual([403, 403, 403])
  expect([served, (await client.queue('jobs').stats({ consistent: true })).ready]).toEqual([0, 1])
  expect(await statuses('https://shop.example')).toEqual([200, 200, 200])

  const statusOf = (headers: Record<string, string>) =>
    new Promise((resolve) => {
      const target = { host: '127.0.0.1', port: mesh.node('n1').port, path: job, headers }
      get(target, (response) => resolve(response.resume().statusCode))
    })
  expect(await statusOf({ host: 'rebound.example' })).toBe(403)
  expect(await statusOf({ 'sec-fetch-site': 'cross-site', 'sec-fetch-dest': 'image' })).toBe(403)
  expect(await statusOf({ 'sec-fetch-site': 'cross-site', 'sec-fetch-dest': 'document' })).toBe(200)
})
