/** Logins with a client certificate on the main port. client-ca.test.ts tests which certificates count. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, it, vi } from 'vitest'
import { type Clock, systemClock } from '../../client/base/clock.ts'
import { openWebSocket } from '../../client/connection/ws-socket.ts'
import { connectWith } from '../../client/index.ts'
import { fetchAdmin } from '../../node/cli/connect/admin-client.ts'
import { program, runCli } from '../cli/run-cli.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { type Issued, issue, keyOf, TlsFiles } from '../support/company-ca.ts'
import { eventually } from '../support/eventually.ts'
import { LoopbackMesh } from './mesh.ts'

const files = new TlsFiles()
const [members, clients] = [await issue('members'), await issue('clients')]
const member = await issue('billing', { by: members })
const billing = await issue('billing', { by: clients, altNames: [{ type: 'email', value: 'ops@acme.example' }] })
const tlsOf = (own?: Issued) => ({ ca: members.pem, ...(own && { cert: own.pem, key: keyOf(own) }) })

async function start(rule = 'certificate:cn=billing') {
  const tls = files.write('member', [member], [members], [clients])
  const mesh = closeAfterTest(await LoopbackMesh.start({ tls, tokens: ['root'] }, 1))
  const { url } = mesh.node('n1')
  const logIn = (own?: Issued, more = {}) => mesh.clientOf([url], { tls: tlsOf(own), logger: false, ...more })
  const { admin } = await logIn(undefined, { token: 'root' })
  await admin.setUser('billing', { trust: { [rule]: true }, rights: { publish: ['billing.#'], observe: true } })
  return { url, admin, logIn, ca: tls.ca! }
}

it('logs the SDK in as the user that trusts the certificate', async () => {
  const { admin, logIn } = await start('certificate:email=ops@acme.example&cn=billing')
  const client = await logIn(billing)
  await expect(client.publish('billing.a', 1, { requireQueue: false })).resolves.toHaveProperty('id')
  await expect(client.publish('payroll.a', 1)).rejects.toMatchObject({ code: 'Forbidden' })
  expect(JSON.stringify(await admin.connections())).toContain('certificate:CN=billing')
})

it('names a certificate by its URI, and lets a rule require its CA', async () => {
  const uri = 'spiffe://acme.example/shop/billing'
  const { admin, logIn } = await start(`certificate:ca=partners&uri=${uri}`)
  const workload = await issue('workload', { by: clients, altNames: [{ type: 'url', value: uri }] })
  await expect(logIn(workload)).rejects.toMatchObject({ code: 'Unauthorized' })
  await admin.setUser('billing', { trust: { [`certificate:ca=clients&uri=${uri}`]: true } })
  await logIn(workload)
  expect(JSON.stringify(await admin.connections())).toContain(`certificate:URI:${uri}, CN=workload`)
})

it("refuses a member's certificate, an untrusted one, and a wrong token beside a good one", async () => {
  const { logIn } = await start()
  const stranger = await issue('stranger', { by: clients })
  for (const attempt of [
    () => logIn(),
    () => logIn(member),
    () => logIn(stranger),
    () => logIn(billing, { token: 'wrong' }),
  ]) {
    await expect(attempt()).rejects.toMatchObject({ code: 'Unauthorized' })
  }
})

it('logs in the CLI, over the WebSocket and over HTTP', async () => {
  const { url, ca } = await start()
  const { cert, key } = files.write('billing', [billing])
  const flags = ['--server', url, '--tls-ca', ca, '--tls-cert', cert, '--tls-key', key]
  expect(await runCli(['pub', 'billing.a', 'note', '--no-require-queue', ...flags])).toMatchObject({ code: 0 })
  expect(await fetchAdmin(url, '/status', { tls: tlsOf(billing) })).toMatchObject({ ok: true })
  expect(await fetchAdmin(url, '/status', { tls: tlsOf() })).toMatchObject({
    value: { error: { code: 'Unauthorized' } },
  })
})

it('takes the key of the CLI from a pipe, which can be read only once', async () => {
  const { url, ca } = await start()
  const { cert, key } = files.write('billing', [billing])
  const command = [
    process.execPath,
    program,
    'pub',
    'billing.a',
    'note',
    '--no-require-queue',
    '-s',
    url,
    '--tls-ca',
    ca,
    '--tls-cert',
    cert,
  ]
  const run = promisify(execFile)('sh', ['-c', 'cat "$0" | "$@" --tls-key /dev/stdin', key, ...command])
  await expect(run).resolves.toHaveProperty('stdout')
})

it("lets the CLI's user choose if several trust the certificate", async () => {
  const { url, admin, ca } = await start()
  await admin.setUser('payroll', { trust: { 'certificate:cn=billing': true }, rights: { publish: ['payroll.#'] } })
  const { cert, key } = files.write('billing', [billing])
  const flags = ['--server', url, '--tls-ca', ca, '--tls-cert', cert, '--tls-key', key]
  expect(await runCli(['pub', 'payroll.a', 'note', '--no-require-queue', ...flags, '--user', 'payroll'])).toMatchObject(
    { code: 0 },
  )
  const status = (user: string, own?: Issued) => fetchAdmin(url, '/status', { tls: tlsOf(own), user })
  expect(await status('billing', billing)).toMatchObject({ ok: true })
  expect(await status('payroll', billing)).toMatchObject({ value: { error: { code: 'Forbidden' } } })
  // Without a certificate, the node hashes the empty password, which may take longer than other answers.
  using timeout = vi.spyOn(AbortSignal, 'timeout')
  expect(await status('billing')).toMatchObject({ value: { error: { code: 'Unauthorized' } } })
  expect(timeout).toHaveBeenCalledWith(15_000)
})

it('ends an idle connection when the certificate expires', async () => {
  const { logIn } = await start()
  // On a slow machine, a certificate may expire before it has logged in.
  const client = await eventually(async () => {
    const brief = await issue('billing', { by: clients, days: [-1, 2 / 86_400] })
    return logIn(brief).catch(() => undefined)
  })
  const { value } = await client.status()[Symbol.asyncIterator]().next()
  const error = { code: 'Unauthorized', message: expect.stringContaining('the certificate has expired') }
  expect(value).toMatchObject({ type: 'disconnected', error })
})

it('reconnects with the current certificate, also after a rotation was caught halfway', async () => {
  const { admin, logIn } = await start()
  const rotated = await issue('rotated', { by: clients })
  const unreadable = () => JSON.parse('')
  const steps = [() => tlsOf(billing), unreadable, () => ({ cert: rotated.pem, key: keyOf(billing) })]
  const certificate = () => steps.shift()?.() ?? tlsOf(rotated)
  const client = await logIn(undefined, { tls: { ca: members.pem, certificate } })
  await admin.setUser('billing', { trust: { 'certificate:cn=billing': null, 'certificate:cn=rotated': true } })
  await eventually(async () => JSON.stringify(await admin.connections()).includes('certificate:CN=rotated'))
  await expect(client.publish('billing.a', 1, { requireQueue: false })).resolves.toHaveProperty('id')
})

it('moves to the renewed certificate before the expiry, and keeps its unacknowledged messages', async () => {
  const { url, admin } = await start()
  await admin.setUser('billing', { trust: { 'certificate:cn=renewed': true }, rights: { queues: ['jobs'] } })
  // The test fires the client's timers of more than a day. One timer cannot span 30 days.
  const distant: (() => void)[] = []
  const setTimer: Clock['setTimer'] = (ms, callback) => {
    if (ms < 86_400_000) return systemClock.setTimer(ms, callback)
    distant.push(callback)
    return () => {}
  }
  let current = await issue('billing', { by: clients, days: [-1, 30] })
  const tls = { ca: members.pem, certificate: () => ({ cert: current.pem, key: keyOf(current) }) }
  const options = { servers: url, tls, logger: false } as const
  const client = closeAfterTest(
    await connectWith((url, handlers) => openWebSocket(url, handlers, tls), options, { ...systemClock, setTimer }),
  )
  const queue = client.queue('jobs')
  await queue.declare()
  await queue.send('job')
  const { value: message } = await (await queue.consume())[Symbol.asyncIterator]().next()

  current = await issue('renewed', { by: clients })
  distant.shift()!()
  expect(distant).toHaveLength(1)
  distant.shift()!()
  await eventually(async () => JSON.stringify(await admin.connections()).includes('certificate:CN=renewed'))
  await message.ack()
  expect(await queue.stats()).toMatchObject({ settled: 1, redelivered: 0 })
})
