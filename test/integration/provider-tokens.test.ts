/** Logins with the tokens of an identity provider, on real nodes. test/gateway/token-expiry.test.ts has their expiry. */
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { connect as connectAmqp } from 'amqplib'
import { expect, it } from 'vitest'
import { WebSocket } from 'ws'
import type { OpenSocket } from '../../client/connection/socket.ts'
import { connectWith } from '../../client/index.ts'
import { fetchAdmin } from '../../node/cli/connect/admin-client.ts'
import { callerOf } from '../../node/cli/connect/connect.ts'
import { runCli } from '../cli/run-cli.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { IdentityProvider, newKey } from '../support/identity-provider.ts'
import { LoopbackMesh } from './mesh.ts'

const LISTED = 'http://localhost:4180'
const rights = { queues: ['billing.#'], publish: ['billing.#'] }

async function start({ count = 1, isDown = false } = {}) {
  const provider = await IdentityProvider.start()
  if (isDown) provider.misbehave = (response) => response.writeHead(503).end()
  const audit: object[] = []
  const warn = (message: string, fields: object = {}) => void (message === 'audit' && audit.push(fields))
  const logger = { debug() {}, info() {}, warn, error() {} }
  const options = { tokens: ['master'], issuers: provider.issuers, logger, amqp: { listen: '127.0.0.1:0' } }
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...options, origins: [LISTED] }, count))
  const root = await mesh.client('n1', { token: 'master', logger: false })
  await root.admin.setUser('billing', { rights, trust: { 'corp:sub=ann': true } })
  await root.queue('billing.jobs').declare()
  const http = (path: string, authorization = '', method = 'POST') =>
    fetch(`http://127.0.0.1:${mesh.node('n1').port}${path}`, {
      method,
      headers: { authorization },
      ...(method !== 'GET' && { body: '{"durable":true}' }),
    })
  return { provider, mesh, root, audit, http }
}

const basic = (user: string, password: string) => `Basic ${btoa(`${user}:${password}`)}`

it('logs in over HTTP, the management API and an adapter, with the permissions of the user', async () => {
  const { provider, mesh, http } = await start()
  const token = provider.token({ groups: 'g'.repeat(8_000) })
  expect(token.length).toBeGreaterThan(10_700)
  for (const login of [`Bearer ${token}`, basic('anybody', token)]) {
    expect((await http('/publish/billing.notes?requireQueue=false', login)).status).toBe(200)
    expect((await http('/publish/payroll.notes', login)).status).toBe(403)
    expect((await http('/api/queues/%2F/billing.more', login, 'PUT')).ok).toBe(true)
    expect((await http('/api/queues/%2F/payroll.more', login, 'PUT')).ok).toBe(false)
  }
  expect((await http('/publish/billing.notes', `Bearer ${provider.token({}, { key: newKey() })}`)).status).toBe(401)
  const port = mesh.node('n1').adapterPorts.amqp
  const connection = await connectAmqp({ hostname: '127.0.0.1', port, username: 'billing', password: token })
  expect(await (await connection.createChannel()).checkQueue('billing.jobs')).toMatchObject({ messageCount: 0 })
  await connection.close()
})

it("takes the token of a proxy only for the node's own pages and listed ones", async () => {
  const { provider, mesh } = await start()
  const host = `127.0.0.1:${mesh.node('n1').port}`
  const outcomes = async (origin: string, token = provider.token()) => {
    const headers = { origin, authorization: `Bearer ${token}` }
    const statusOf = async (path: string, method = 'GET') =>
      (await fetch(`http://${host}${path}`, { method, headers })).ok
    const withHeaders: OpenSocket = (url, { onOpen, onFrame, onClose }) =>
      new WebSocket(`${url}/client`, { headers })
        .on('open', onOpen)
        .on('message', onFrame)
        .on('close', () => onClose('closed'))
    const login = await connectWith(withHeaders, { servers: `ws://${host}`, logger: false, reconnect: false }).then(
      (client) => client.close().then(() => true),
      (error) => error.code,
    )
    return [login, await statusOf('/api/whoami'), await statusOf('/publish/billing.notes?requireQueue=false', 'POST')]
  }
  expect(await outcomes(LISTED)).toEqual([true, true, true])
  expect(await outcomes(`http://${host}`)).toEqual([true, true, true])
  expect(await outcomes('http://127.0.0.1:3000')).toEqual(['Unauthorized', false, false])
  expect(await outcomes('http://127.0.0.1:3000', 'master')).toEqual(['Unauthorized', true, true])
})

it('shows the identity in the audit log and the list of connections, and gives it no password', async () => {
  const { provider, mesh, root, audit } = await start()
  const client = await mesh.client('n1', { token: provider.token({ email: 'ann@acme.example' }) })
  await client.queue('billing.jobs').purge()
  const identity = 'corp:ann (ann@acme.example)'
  expect(audit).toContainEqual(expect.objectContaining({ by: 'billing', identity, action: 'purgeQueue' }))
  await root.admin.addVirtualHost('shop')
  const login = { username: 'anybody', password: provider.token(), vhost: 'shop' }
  await connectAmqp({ hostname: '127.0.0.1', port: mesh.node('n1').adapterPorts.amqp, ...login }).catch(() => {})
  expect(audit.at(-1)).toMatchObject({ by: 'billing', identity: 'corp:ann', action: 'openVirtualHost' })
  expect(JSON.stringify(await root.admin.connections())).toContain(identity)
  expect((await root.admin.cluster()).issuers).toEqual(['corp'])
  await expect(client.admin.setUser('billing', { password: 'lasting' })).rejects.toMatchObject({ code: 'Forbidden' })
})

it('starts while the provider is down, stays ready with a warning, and lets clients retry', async () => {
  const { provider, http } = await start({ isDown: true })
  expect((await http('/publish/billing.notes', `Bearer ${provider.token()}`)).status).toBe(503)
  expect((await http('/api/whoami', `Bearer ${provider.token()}`, 'GET')).status).toBe(503)
  const metrics = await (await http('/metrics', 'Bearer master', 'GET')).text()
  expect(metrics).toContain('meshmq_issuer_failing{issuer="corp"} 1')
  const probe = await http('/readyz', '', 'GET')
  expect([probe.status, await probe.text()]).toEqual([200, expect.stringContaining('the issuer corp')])
})

it('gets a new token for a handover', async () => {
  const { provider, mesh, root } = await start({ count: 3 })
  let email = 'first'
  const token = () => provider.token({ email })
  const options = { token, serverOrder: 'listed', reconnect: false, logger: false } as const
  const client = await mesh.clientOf([mesh.url('n2'), mesh.url('n3')], options)
  email = 'second'
  await mesh.stopNode('n2')
  await client.queue('billing.jobs').send('job')
  expect(JSON.stringify(await root.admin.connections())).toContain('corp:ann (second)')
})

it('reads the token file of a command again, and passes on its user', async () => {
  const { provider, mesh, root } = await start()
  await root.admin.setUser('operators', { rights: { observe: true }, trust: { 'corp:sub=ann': true } })
  const tokenFile = path.join(mesh.dataDir('n1'), 'token')
  writeFileSync(tokenFile, provider.token({ email: 'first' }, { seconds: 1 }))
  const options = { server: [mesh.url('n1')], tokenFile, user: 'operators' }
  const caller = await callerOf(options)
  const { readToken: token, user } = caller
  await mesh.client('n1', { token, user })
  writeFileSync(tokenFile, `${provider.token({ email: 'second' })}\n`)
  await eventually(async () => expect(JSON.stringify(await root.admin.connections())).toContain('(second)'))
  expect((await fetchAdmin(mesh.url('n1'), '/status', caller))?.ok).toBe(true)
  const { stdout } = await runCli([
    'connections',
    '-s',
    mesh.url('n1'),
    '--token-file',
    tokenFile,
    '--user',
    'operators',
  ])
  expect(stdout).toMatch(/IDENTITY\n.*meshmq-cli +operators .* corp:ann \(second\)/s)
})
