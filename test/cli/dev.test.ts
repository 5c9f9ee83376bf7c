/** Tests the options of `meshmq dev`, and its errors for unusable folders and ports. */
import { once } from 'node:events'
import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { get } from 'node:http'
import { createServer } from 'node:net'
import path from 'node:path'
import amqp from 'amqplib'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { connect } from '../../client/index.ts'
import { AccessKeys } from '../../node/auth/access-keys.ts'
import { isReady } from '../support/admin.ts'
import { eventually } from '../support/eventually.ts'
import { IdentityProvider } from '../support/identity-provider.ts'
import { freePortRow, realDiskFolder } from '../support/place.ts'
import { CliProcess, runCli } from './run-cli.ts'

let data: string
const running: CliProcess[] = []

function start(args: readonly string[]): CliProcess {
  const process = new CliProcess(args)
  running.push(process)
  return process
}

beforeEach(() => {
  data = realDiskFolder()
})

afterEach(async () => {
  for (const process of running) process.child.kill('SIGTERM')
  await Promise.all(running.splice(0).map((process) => process.ended()))
  rmSync(data, { recursive: true, force: true })
})

it('a folder with nodes of two clusters is rejected, and the error names the nodes and the remedy', async () => {
  const port = await freePortRow(2)
  const ids = ['n1', 'n2']
  const urls = ids.map((_, i) => `ws://127.0.0.1:${port + i}`)
  // Each is the only member of a cluster of its own.
  const nodes = ids.map((id, i) => {
    const place = ['--listen', `127.0.0.1:${port + i}`, '--data', path.join(data, id)]
    return start(['start', '--id', id, ...place, '--cluster', `${id}=${urls[i]}`])
  })
  for (const url of urls) await eventually(() => isReady(url), { withinMs: 30_000, what: `${url} is ready` })
  for (const node of nodes) node.child.kill('SIGTERM')
  for (const node of nodes) await node.ended()

  const { code, stderr } = await runCli(['dev', '--nodes', '2', '--port', String(port), '--data', data])
  expect(code).toBe(1)
  expect(stderr).toMatch(
    /^meshmq: Precondition: \S+ holds nodes of different clusters \(n1 to \S+, n2 to \S+\): .* another --data$/m,
  )
})

it('--issuer signs the tokens of customers for this machine, and closes the cluster to others', async () => {
  const port = (await freePortRow(2)) + 1
  const [servers, url] = [`ws://127.0.0.1:${port}`, `http://127.0.0.1:${port - 1}/token`]
  const place = ['--nodes', '1', '--port', String(port), '--data', data]
  const dev = start(['dev', ...place, '--issuer', 'shop', '--origin', 'https://app.test'])
  await dev.printed(/leader\n.*Tokens for --trust 'shop:aud=web': http\S+\n.*Ctrl-C stops it\./s)
  await expect(connect(servers, { logger: false })).rejects.toMatchObject({ code: 'Unauthorized' })
  const token = readFileSync(path.join(data, 'admin-token'), 'utf8')
  await using backend = await connect(servers, { token, logger: false })
  const rights = { read: ['#key:carts/{{email}}'] }
  await backend.admin.setUser('customer', { trust: { 'shop:aud=web&groups=b': true }, rights })
  const annsToken = async () => await (await fetch(`${url}?sub=1&email=ann@shop.example&groups=a&groups=b`)).text()
  await using ann = await connect(servers, { token: annsToken, logger: false })
  expect((await ann.whoami()).rights).toEqual({ read: ['#key:carts/ann@shop~2Eexample'] })

  const answerTo = async (headers: Record<string, string>) => {
    const [response] = await once(get(url, { headers }), 'response')
    return [response.resume().statusCode, response.headers['access-control-allow-origin']]
  }
  for (const origin of ['http://localhost:5173', 'https://app.test'])
    expect(await answerTo({ origin })).toEqual([200, origin])
  expect(await answerTo({ origin: 'https://other.test' })).toEqual([403, undefined])
  expect(await answerTo({ host: 'other.test' })).toEqual([403, undefined])

  // The only user is no admin, so the token must stay.
  await Promise.all([backend.close(), ann.close()])
  dev.child.kill('SIGTERM')
  await dev.ended()
  await start(['dev', ...place]).printed(/Ctrl-C stops it\./)
  await using again = await connect(servers, { token, logger: false })
  expect(await again.admin.users()).toHaveLength(1)
})

it("--config gives all nodes the options of a production node's file, but not its addresses", async () => {
  const provider = await IdentityProvider.start()
  const [port, file] = [await freePortRow(2), path.join(data, 'node.json')]
  const place = { id: 'prod', listen: '127.0.0.1:1', join: ['ws://127.0.0.1:2'], redis: { listen: '127.0.0.1:3' } }
  writeFileSync(file, JSON.stringify({ ...place, tokens: ['master'], issuers: provider.issuers }))
  const args = ['dev', '--nodes', '2', '--port', String(port), '--data', data, '--config', file]
  const dev = start(args)
  await dev.printed(/Ctrl-C stops it\./)
  const servers = `ws://127.0.0.1:${port + 1}`
  await using root = await connect(servers, { token: 'master', logger: false })
  await root.admin.setUser('customer', { trust: { 'corp:aud=meshmq': true } })
  await using ann = await connect(servers, { token: provider.token(), logger: false })
  expect((await ann.whoami()).user).toBe('customer')
  await Promise.all([root.close(), ann.close()])
  dev.child.kill('SIGTERM')
  expect((await dev.ended()).stderr).toContain('ignoring id, listen, join, redis:')
  writeFileSync(file, '{ "isuers": {} }')
  expect((await runCli(args)).stderr).toContain(`${file}: `)
})

it('access keys derive from a private file in the data folder, which a restart keeps', async () => {
  const port = await freePortRow(1)
  const file = path.join(data, 'access-key-secret')
  const environment = { MESHMQ_SERVERS: `ws://127.0.0.1:${port}` }
  const keys: string[][] = []
  for (const command of ['add root --admin --new-token main', 'passwd root']) {
    const dev = start(['dev', '--nodes', '1', '--port', String(port), '--data', data])
    await dev.printed(/Ctrl-C stops it\./)
    const { stdout } = await runCli(['user', ...command.split(' '), '--access-key'], { environment })
    Object.assign(environment, { MESHMQ_TOKEN: stdout.split('\n')[0] })
    keys.push(/_ID=(.*)\n.*_KEY=(.*)/.exec(stdout)!.slice(1))
    dev.child.kill('SIGTERM')
    await dev.ended()
  }
  const derived = new AccessKeys(readFileSync(file, 'utf8').trim())
  for (const [id, secret] of keys) expect(derived.secretOf(id!)).toBe(secret)
  expect(statSync(file).mode & 0o077).toBe(0)
})

it('a port that browsers block can be used, with a warning', async () => {
  const dev = start(['dev', '--nodes', '1', '--port', '6697', '--data', data])
  await dev.printed(/Ctrl-C stops it\./)
  await eventually(() => dev.stderr !== '', { what: 'dev warns' })
  expect(dev.stderr).toMatch(/^meshmq: browsers and fetch\(\) refuse port 6697: /)
})

it('with --tls the cluster uses TLS, and the commands that dev prints work with it', async () => {
  const port = await freePortRow(1)
  const dev = start(['dev', '--nodes', '1', '--port', String(port), '--data', data, '--tls'])
  const [, options] = await dev.printed(/cluster status (--server wss:.*)/)
  const printed = options!.split(' ')
  for (const command of ['cluster status', 'queue ls']) {
    expect(await runCli([...command.split(' '), ...printed])).toMatchObject({ code: 0, stderr: '' })
  }
  const change = await runCli(['cluster', 'transfer-leader', 'n1', ...printed])
  expect(change.stderr).toContain("'n1' leads already")
  const [, , , ca] = printed
  const environment = { MESHMQ_SERVERS: `wss://127.0.0.1:${port}`, MESHMQ_TLS_CA: ca! }
  expect(await runCli(['queue', 'ls'], { environment })).toMatchObject({ code: 0, stderr: '' })
  const blind = await runCli(['cluster', 'status'], { environment: { ...environment, MESHMQ_TLS_CA: '' } })
  expect(blind.stderr).toContain('no authority that this program trusts has signed the certificate')
})

it('with --amqp-port each node accepts AMQP clients, and dev prints the ports', async () => {
  const port = await freePortRow(4)
  const places = ['--nodes', '2', '--port', String(port), '--amqp-port', String(port + 2), '--data', data]
  const dev = start(['dev', ...places])
  await dev.printed(new RegExp(`RabbitMQ's clients: amqp://127\\.0\\.0\\.1:${port + 2}, ${port + 3}$`, 'm'))
  for (const amqpPort of [port + 2, port + 3]) {
    const connection = await amqp.connect(`amqp://127.0.0.1:${amqpPort}`)
    expect(connection.connection.serverProperties).toMatchObject({ information: expect.stringContaining('meshmq') })
    await connection.close()
  }
})

it('with an --amqp-port in use it starts nothing', async () => {
  const port = await freePortRow(2)
  const blocker = createServer().listen(port + 1, '127.0.0.1')
  await once(blocker, 'listening')
  const places = ['--port', String(port), '--amqp-port', String(port + 1), '--data', data]
  const { code, stderr } = await runCli(['dev', '--nodes', '1', ...places])
  blocker.close()
  expect([code, stderr]).toEqual([
    1,
    `meshmq: Precondition: port ${port + 1} is in use: choose others with --amqp-port\n`,
  ])
})
