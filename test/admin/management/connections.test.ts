/** The connections and the nodes of a cluster with users, as any of its nodes shows them. */
import process from 'node:process'
import amqp from 'amqplib'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { type Client, connect } from '../../../client/index.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { callApi, namesOf, WITH_AMQP } from './api-client.ts'

const TOKEN = 'the-token-of-the-nodes-in-this-test'
const ignore = () => {}
const audit: object[] = []
const warn = (message: string, fields = {}) => void (message === 'audit' && audit.push(fields))
let mesh: LoopbackMesh
let sdk: Client

const tokenOf = (user: string) => `the-token-of-the-user-${user}-in-this-test`
const api = (user: string, path: string, method = 'GET') =>
  callApi(mesh.url('n1'), path, { method, auth: `${user}:${tokenOf(user)}` })
const pathOf = ({ name }: { name: string }) => `connections/${encodeURIComponent(name)}`

/** Resolves when n1 lists the connection. */
async function open(user: string, node: string, label: string, vhost = '/') {
  const login = { username: user, password: tokenOf(user), vhost: encodeURIComponent(vhost) }
  const target = { hostname: '127.0.0.1', port: mesh.node(node).amqpPort!, ...login }
  const connection = await amqp.connect(target, { clientProperties: { connection_name: label } })
  const closed = new Promise((resolve) => connection.on('error', ignore).on('close', resolve))
  closeAfterTest({ close: () => connection.close().catch(ignore) })
  await connection.createChannel()
  const isIt = (row: { user_provided_name?: string }) => row.user_provided_name === label
  const row = await eventually(async () => (await api('monitor', 'connections')).body.find(isIt))
  return { connection, closed, row }
}

beforeAll(async () => {
  const logger = { debug: ignore, info: ignore, error: ignore, warn }
  mesh = await LoopbackMesh.start({ ...WITH_AMQP, tokens: [TOKEN], logger })
  // This client stays connected, and must not be listed.
  sdk = await connect({ servers: [mesh.url('n1')], token: TOKEN, name: 'not AMQP', logger: false })
  const { admin } = sdk
  await admin.addVirtualHost('shop')
  const queues = ['#']
  const users = { operator: { manage: true }, monitor: { observe: true }, ann: { queues }, anne: { queues } }
  for (const [user, rights] of Object.entries(users))
    await admin.setUser(user, { rights, tokens: { main: tokenOf(user) } })
})
afterAll(async () => {
  await sdk.close()
  await mesh.close()
})

it('lists the AMQP connections of all nodes, by virtual host, user, name and page', async () => {
  const [startMs, label] = [Date.now(), 'billing (blue) '.repeat(10)]
  const [near, far] = [await open('ann', 'n1', 'near'), await open('anne', 'n2', label, 'shop')]
  expect(far.row).toMatchObject({ node: 'n2', user: 'anne', vhost: 'shop', protocol: 'AMQP 0-9-1', state: 'running' })
  expect(far.row).toMatchObject({ channels: 1, ssl: false, peer_host: '127.0.0.1', peer_port: expect.any(Number) })
  expect(far.row).toMatchObject({ host: '127.0.0.1', port: mesh.node('n2').amqpPort })
  expect(far.row.recv_oct).toBeGreaterThan(label.length)
  expect(far.row.send_oct).toBeGreaterThan(0)
  expect(far.row.client_properties).toMatchObject({ connection_name: label, product: 'amqplib' })
  expect(Number.isInteger(far.row.connected_at) && far.row.connected_at >= startMs).toBe(true)
  const names = async (path: string) => namesOf(await api('monitor', path))
  expect(await names('connections')).toEqual([near.row.name, far.row.name])
  expect(await names('vhosts/shop/connections')).toEqual([far.row.name])
  expect(await names('connections/username/ann')).toEqual([near.row.name])
  expect(await names('connections?page=2&page_size=1')).toEqual([far.row.name])
  expect((await api('monitor', pathOf(far.row))).body.user).toBe('anne')
  for (const path of ['connections/none', 'vhosts/none/connections', pathOf({ name: `1${far.row.name}` })])
    expect((await api('monitor', path)).status).toBe(404)
})

it('shows a user without observe only its own connections', async () => {
  const [own, other] = [await open('ann', 'n2', 'own'), await open('anne', 'n2', 'other')]
  expect(namesOf(await api('ann', 'connections'))).toContain(own.row.name)
  expect(namesOf(await api('ann', 'connections'))).not.toContain(other.row.name)
  expect((await api('ann', pathOf(other.row))).status).toBe(404)
  expect((await api('ann', 'connections/username/anne')).status).toBe(401)
})

it('closes a connection of another node for a user with manage, and audits it', async () => {
  const { row, closed } = await open('ann', 'n3', 'closed')
  for (const user of ['monitor', 'ann']) expect((await api(user, pathOf(row), 'DELETE')).status).toBe(401)
  expect((await api('operator', pathOf(row), 'PUT')).headers.allow).toBe('GET, HEAD, DELETE')
  expect((await api('operator', pathOf(row), 'DELETE')).status).toBe(204)
  expect(String(await closed)).toMatch(/320.*CONNECTION_FORCED - an operator has closed the connection/)
  const line = (by: string, result: string) => ({ by, from: '127.0.0.1', action: 'closeConnection', result })
  expect(audit.slice(-3)).toMatchObject([
    line('monitor', 'Forbidden'),
    line('ann', 'Forbidden'),
    line('operator', 'done'),
  ])
  await eventually(async () => (await api('operator', pathOf(row), 'DELETE')).status === 404)
})

it('closes all connections of one user', async () => {
  const [first, second] = [await open('ann', 'n1', 'first'), await open('ann', 'n2', 'second')]
  const spared = await open('anne', 'n2', 'spared')
  expect((await api('operator', 'connections/username/ann', 'DELETE')).status).toBe(204)
  await Promise.all([first.closed, second.closed])
  await spared.connection.createChannel()
})

it('paginates exchanges, users and virtual hosts', async () => {
  for (const path of ['exchanges', 'exchanges/shop', 'users', 'vhosts']) {
    const get = async (query: string) => await callApi(mesh.url('n1'), path + query, { auth: `any:${TOKEN}` })
    const [all, page] = [namesOf(await get('')), await get('?page=2&page_size=1')]
    expect(page.body).toMatchObject({ page: 2, page_count: all.length, item_count: 1, items: [{ name: all[1] }] })
  }
})

it("keeps meshmq's realm outside /api/", async () => {
  const { headers } = await fetch(`${mesh.url('n1').replace('ws', 'http')}/status`)
  expect(headers.get('www-authenticate')).toContain('realm="meshmq"')
})

it("finds a node by the name that Nagios's checks give it", async () => {
  expect((await api('monitor', 'nodes/rabbit@n2')).body).toMatchObject({ name: 'n2', partitions: [], mem_alarm: false })
  expect((await api('monitor', 'healthchecks/node/rabbit%40n2')).status).toBe(200)
  expect((await api('monitor', 'nodes/rabbit@n9')).status).toBe(404)
})

it('lists exchange types that can be declared', async () => {
  const types: { name: string }[] = (await api('monitor', 'overview')).body.exchange_types
  expect(types).toContainEqual({ name: 'topic', enabled: true })
  for (const { name: type } of types) {
    const body = { type, arguments: { 'x-delayed-type': 'direct' } }
    const answer = await callApi(mesh.url('n1'), `exchanges/shop/${type}`, {
      method: 'PUT',
      body,
      auth: `any:${TOKEN}`,
    })
    expect(answer.status, type).toBe(201)
  }
})

it('gives each node the fields that rabbitmqadmin 2 requires, even one that is down', async () => {
  await mesh.stopNode('n3')
  const { body } = await eventually(async () => {
    const answer = await api('monitor', 'nodes')
    return answer.body[2].running === false && answer
  })
  for (const node of body) {
    for (const field of ['uptime', 'run_queue', 'processors', 'fd_total', 'proc_total', 'mem_limit', 'disk_free_limit'])
      expect(Number.isInteger(node[field]), field).toBe(true)
    expect(node).toMatchObject({ mem_alarm: false, disk_free_alarm: false, being_drained: false, rates_mode: 'basic' })
    expect(node).toMatchObject({ os_pid: expect.stringMatching(/^\d+$/), enabled_plugins: expect.any(Array) })
  }
  expect(body[1]).toMatchObject({ name: 'n2', os_pid: String(process.pid) })
  expect(body[1].uptime).toBeGreaterThan(0)
  expect(body[1].mem_limit).toBeGreaterThan(body[1].mem_used)
})
