import { text } from 'node:stream/consumers'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { mayComeFromPage } from '../../../node/admin/host-check.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { metricOf } from '../../support/admin.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { type CallOptions, callApi, namesOf, openApi } from './api-client.ts'

const ROOT = 'root-0123456789abcdef'
const SHOP = 'shop-0123456789abcdef'
const WATCH = 'watch-0123456789abcdef'

it('accepts only guest on an open cluster, and no foreign web page', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ origins: ['http://listed.example'] }, 1))
  const api = (options: CallOptions) => callApi(mesh.url('n1'), 'overview', options)
  const statusWith = async (headers: Record<string, string>) => (await api({ headers })).status
  expect(await api({ auth: null })).toMatchObject({
    status: 401,
    headers: { 'www-authenticate': expect.stringMatching(/^Basic realm="RabbitMQ Management"/) },
  })
  expect(await api({ auth: 'guest:wrong' })).toMatchObject({
    status: 401,
    body: { error: 'not_authorized', reason: 'Not_Authorized' },
  })
  expect(await metricOf(mesh.url('n1'), 'meshmq_failed_logins_total')).toBe(1)
  expect(await statusWith({ origin: 'https://foreign.example' })).toBe(403)
  expect(await statusWith({ host: 'rebound.example:7101' })).toBe(403)
  expect(await statusWith({ origin: 'http://localhost:3000' })).toBe(200)
  for (const host of ['localhost:7101', 'rabbitmq:7101', 'listed.example']) expect(await statusWith({ host })).toBe(200)
})

it("shows an open cluster's status and metrics to no page whose name resolves to the node", async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ origins: ['http://listed.example'] }, 1))
  const ask = async (path: string, host: string) => {
    const response = await openApi(mesh.url('n1'), '', { path, auth: null, headers: { host } })
    return [response.statusCode, (await text(response)).match(/n1|meshmq_/) !== null]
  }
  for (const path of ['/status', '/metrics', '/']) {
    expect(await ask(path, 'rebound.example:7101')).toEqual([path === '/' ? 200 : 403, false])
    for (const host of ['127.0.0.1:7101', 'meshmq:7101', 'listed.example'])
      expect(await ask(path, host)).toEqual([200, true])
  }
  expect(await ask('/readyz', 'rebound.example:7101')).toEqual([200, false])
})

it.for([
  ['10.0.0.1', 'Prometheus/3.5.0', false],
  ['10.0.0.1', 'Mozilla/5.0', true],
  ['127.0.0.1', 'Prometheus/3.5.0', true],
] as const)('takes a request to %s from %s for that of a page: %s', ([localAddress, agent, expected]) => {
  expect(mayComeFromPage({ socket: { localAddress }, headers: { 'user-agent': agent } } as never)).toBe(expected)
})

describe('a cluster with users', () => {
  let mesh: LoopbackMesh
  const api = (path: string, auth: string) => callApi(mesh.url('n1'), path, { auth })
  const shop = (path: string) => api(path, `shop:${SHOP}`)

  beforeAll(async () => {
    mesh = await LoopbackMesh.start({ tokens: [ROOT] }, 1)
    const root = await mesh.node('n1').connect()
    const permissions = { rights: { queues: ['shop.#'] }, denied: { queues: ['shop.secret'] } }
    await root.admin.setUser('shop', { password: 'pass:word', tokens: { main: SHOP }, ...permissions })
    await root.admin.setUser('watch', { tokens: { main: WATCH }, rights: { observe: true } })
    for (const name of ['shop.orders', 'shop.secret', 'payroll']) {
      await root.queue(name).declare()
      await root.queue(name).send(1)
    }
    await root.close()
  })

  afterAll(() => mesh.close())

  it('accepts passwords and tokens as the AMQP port does', async () => {
    expect((await api('whoami', 'shop:pass:word')).body).toEqual({ name: 'shop', tags: ['management'] })
    expect((await api('whoami', `any:${ROOT}`)).body.tags).toEqual(['administrator'])
    const headers = { authorization: `Bearer ${WATCH}`, host: 'queue.example' }
    const bearer = await callApi(mesh.url('n1'), 'whoami', { auth: null, headers })
    expect(bearer.body).toEqual({ name: 'watch', tags: ['monitoring'] })
    for (const auth of ['guest:guest', 'shop:wrong', `watch:${SHOP}`]) {
      expect((await api('health/checks/alarms', auth)).status).toBe(401)
    }
  })

  it('shows a user only its own queues, also in counts and errors', async () => {
    await (await mesh.client('n1', { token: ROOT })).queue('shop.reply').declare({ exclusive: true })
    expect(namesOf(await shop('queues'))).toEqual(['shop.orders'])
    expect((await shop('queues/%2F?page=1')).body).toMatchObject({ total_count: 1, filtered_count: 1 })
    expect((await shop('queues/%2F/shop.orders')).body.messages).toBe(1)
    for (const name of ['payroll', 'shop.secret', 'missing']) {
      const reason = `the user 'shop' lacks the right 'read' for '${name}'`
      expect(await shop(`queues/%2F/${name}`)).toMatchObject({ status: 401, body: { error: 'not_authorised', reason } })
    }
    expect((await shop('queues/%2F/shop.reply')).status).toBe(404)
    const { body } = await shop('overview')
    expect(body).toMatchObject({ queue_totals: { messages: 1 }, message_stats: { publish: 1 } })
    expect([body.object_totals, body.listeners]).toEqual([{ queues: 1, consumers: 0 }, undefined])
    expect((await shop('vhosts')).body).toMatchObject([{ name: '/', messages: 1 }])
    expect(await shop('nodes')).toMatchObject({ status: 401, body: { reason: 'Not monitor user' } })
    const all = ['meshmq.dead-letters', 'payroll', 'shop.orders', 'shop.reply', 'shop.secret']
    expect(namesOf(await api('queues', `watch:${WATCH}`))).toEqual(all)
  })
})
