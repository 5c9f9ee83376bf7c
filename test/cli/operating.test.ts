/** Tests the commands with which operators inspect and manage queues, against a cluster of one node. */
import { readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { freePorts, realDiskFolder } from '../support/place.ts'
import { CliProcess, runCli } from './run-cli.ts'

let data: string
let dev: CliProcess
let environment: Record<string, string>
let client: Client

function mesh(...args: string[]) {
  return runCli(args, { environment })
}

beforeAll(async () => {
  data = realDiskFolder()
  const [port] = await freePorts(1)
  environment = { MESHMQ_SERVERS: `ws://127.0.0.1:${port}` }
  dev = new CliProcess(['dev', '--nodes', '1', '--port', String(port), '--data', data])
  await dev.printed(/Ctrl-C stops it\./)
  client = await connect(environment.MESHMQ_SERVERS, { name: 'operator' })
})

afterAll(async () => {
  await client.close()
  dev.child.kill('SIGTERM')
  await dev.ended()
  rmSync(data, { recursive: true, force: true })
})

it('meshmq route shows the queues and responders of a topic', async () => {
  await client.queue('billing').declare()
  await client.queue('billing').bind('orders.*')
  await client.respond('orders.#', () => 'fine')
  expect((await mesh('route', 'orders.created')).stdout).toBe(
    'KIND       NAME      NODE  PATTERNS\nqueue      billing         orders.*\nresponder  operator  n1    orders.#\n',
  )
  expect(JSON.parse((await mesh('route', 'orders', '--json')).stdout)).toEqual({
    queues: [],
    responders: [{ client: 'operator', node: 'n1', patterns: ['orders.#'] }],
  })
  expect(await mesh('route', 'nothing')).toEqual({ code: 0, stdout: 'no queue and no responder\n', stderr: '' })
  expect((await mesh('route', 'orders.*')).code).toBe(2)
})

it('Exchanges are imported and exported with definitions, and meshmq shows the routes through them', async () => {
  const exchanges = [
    { exchange: 'docs', kind: 'headers', boundTo: [{ exchange: 'logs', key: 'web.#' }] },
    { exchange: 'logs', kind: 'topic', autoDelete: true },
  ] as const
  const queues = [
    { queue: 'errors', boundTo: [{ exchange: 'logs', key: '*.error' }] },
    { queue: 'prints', boundTo: [{ exchange: 'docs', key: '', arguments: '{"format":"pdf"}' }] },
  ]
  await client.admin.importDefinitions({ exchanges, queues })
  expect((await mesh('exchange', 'ls')).stdout).toMatch(
    /^logs +topic +autoDelete +web\.#->exchange:docs \*\.error->errors$/m,
  )
  const route = async (...args: string[]) => {
    const { stdout } = await mesh('route', 'web.error', '--exchange', 'logs', ...args)
    return stdout
      .split('\n')
      .slice(1, -1)
      .map((line) => line.split(/ +/))
  }
  expect(await route()).toEqual([['queue', 'errors', 'logs:*.error']])
  expect(await route('--headers', '{"format":"pdf"}')).toEqual([
    ['queue', 'errors', 'logs:*.error'],
    ['queue', 'prints', 'docs:{"format":"pdf"}'],
  ])
  expect(await mesh('route', 'a', '--exchange', 'none')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("no exchange 'none'"),
  })
  expect((await mesh('queue', 'ls')).stdout).toMatch(/^errors .* logs:\*\.error /m)
  const { exchanges: exported, queues: filled } = JSON.parse((await mesh('definitions', 'export')).stdout)
  expect(exported).toMatchObject([exchanges[0], { ...exchanges[1], boundTo: [] }])
  expect(filled).toEqual(expect.arrayContaining(queues.map((queue) => expect.objectContaining(queue))))
  const wrong = { exchanges: [{ exchange: 'x', kind: 'round' as 'topic' }] }
  await expect(client.admin.importDefinitions(wrong)).rejects.toMatchObject({ code: 'Validation' })
})

it('meshmq queue pause stops the deliveries of a queue until it is resumed', async () => {
  await client.queue('reports').declare()
  await client.queue('reports').send('daily')
  expect(await mesh('queue', 'pause', 'reports', '--for', '600000')).toEqual({ code: 0, stdout: '', stderr: '' })
  expect((await mesh('queue', 'ls')).stdout).toMatch(/^reports +1 +0 +0 +0 +yes$/m)
  expect((await mesh('queue', 'info', 'reports')).stdout).toMatch(/^paused +true\nresumes +\S+Z$/m)
  const { stdout, stderr } = await mesh('queue', 'receive', 'reports')
  expect([stdout, stderr]).toEqual(['', "meshmq: the queue 'reports' has no message to deliver (it is paused)\n"])
  expect((await mesh('queue', 'resume', 'reports')).code).toBe(0)
  expect((await mesh('queue', 'receive', 'reports')).stdout).toBe('reports daily\n')
  expect((await mesh('queue', 'pause', 'nowhere')).stderr).toContain("there is no queue 'nowhere'")
})

it('meshmq queue move moves messages to another queue, after a confirmation', async () => {
  for (const queue of ['late', 'parking']) await client.queue(queue).declare()
  await mesh('queue', 'send', 'late', 'x', '--count', '3')
  expect(await mesh('queue', 'move', 'late', 'parking')).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('--yes'),
  })
  expect((await mesh('queue', 'move', 'late', 'parking', '--yes', '--max', '1')).stdout).toBe('moved 1 message\n')
  expect((await mesh('queue', 'move', 'late', 'parking', '--yes', '--json')).stdout).toBe('{"moved":2}\n')
  expect(await client.queue('parking').stats({ consistent: true })).toMatchObject({ ready: 3 })
  expect((await mesh('queue', 'move', 'parking', 'nowhere', '--yes')).stderr).toContain("there is no queue 'nowhere'")
})

it('meshmq queue in-flight shows which consumers hold messages', async () => {
  const held = client.queue('held')
  await held.declare()
  expect((await mesh('queue', 'in-flight', 'held')).stdout).toBe('no consumer holds a message\n')
  const { id } = await held.send('x')
  const [message] = await held.receive()
  const { stdout } = await mesh('queue', 'in-flight', 'held')
  expect(stdout).toMatch(new RegExp(`^MESSAGE .*\n${id} +1 +operator +n1 +\\S+Z +\\S+Z\n$`))
  const [row] = JSON.parse((await mesh('queue', 'in-flight', 'held', '--json')).stdout)
  expect(row).toMatchObject({ id, topic: 'held', attempt: 1, client: 'operator', node: 'n1' })
  expect(Date.parse(row.until) - Date.parse(row.since)).toBe(30_000)
  await message!.ack()
})

it('meshmq backup makes a file, and meshmq restore the directory of a node that has its messages', async () => {
  await client.queue('invoices').declare()
  await client.queue('invoices').send('June')
  const file = path.join(data, 'cluster.backup')
  expect((await mesh('backup', file)).stdout).toBe(`${file}: ${statSync(file).size} bytes\n`)
  const again = await mesh('backup', file)
  expect([again.code, again.stderr]).toEqual([1, expect.stringContaining('exists already')])
  expect(JSON.parse((await mesh('backup', file, '--force', '--json')).stdout)).toMatchObject({ file })
  expect(readdirSync(data).filter((name) => name.startsWith('cluster'))).toEqual(['cluster.backup'])

  const [port] = await freePorts(1)
  const address = `127.0.0.1:${port}`
  const member = ['--id', 'm1', '--cluster', `m1=ws://${address}`, '--data', path.join(data, 'm1')]
  expect((await mesh('restore', file, ...member)).stdout).toContain('messages in')
  expect((await mesh('restore', file, ...member)).stderr).toContain('is not empty')
  const node = new CliProcess(['start', ...member, '--listen', address])
  const restored = await connect(`ws://${address}`, { connectTimeoutMs: 30_000, logger: false })
  expect((await restored.queue('invoices').receive()).map(({ body }) => body)).toEqual(['June'])
  await restored.close()
  node.child.kill('SIGTERM')
  await node.ended()
})

it('meshmq definitions exports the definitions, and imports them again', async () => {
  await client.queue('claims').declare({ maxAttempts: 4 })
  const file = path.join(data, 'definitions.json')
  writeFileSync(file, (await mesh('definitions', 'export')).stdout)
  await client.queue('claims').delete()
  const plan = '+ queue claims\n    settings.maxAttempts: 4\n'
  expect(await mesh('definitions', 'import', file)).toEqual({ code: 0, stdout: '', stderr: plan })
  expect(await client.queue('claims').stats()).toMatchObject({ maxAttempts: 4 })
})

it('JSON that was sent as bytes is shown as a value, --raw prints its bytes, and bad JSON is shown as bytes', async () => {
  const documents = client.queue('documents')
  await documents.declare()
  const send = (text: string) => documents.send(Buffer.from(text), { contentType: 'application/json' })
  const receive = async (...options: string[]) => (await mesh('queue', 'receive', 'documents', ...options)).stdout
  await send('{ "id": 1 }')
  expect(await receive()).toBe('documents {"id":1}\n')
  expect(JSON.parse(await receive('--json'))).toMatchObject({ body: { id: 1 }, contentType: 'application/json' })
  expect(await receive('--raw', '--ack')).toBe('{ "id": 1 }')
  await send('{')
  expect(await receive()).toBe('documents {"type":"Buffer","data":[123]}\n')
  expect(await receive('--raw')).toBe('{')
})

it('adds, lists and removes virtual hosts', async () => {
  const orders = client.queue('shop.orders')
  await orders.declare({ maxLength: 1, overflow: 'drop-oldest' })
  for (const body of ['dropped', 'kept']) await orders.send(body)
  expect(await mesh('vhost', 'add', 'shop')).toMatchObject({ code: 1, stderr: expect.stringContaining('shop.orders') })
  await mesh('vhost', 'add', 'shop', '--adopt')
  expect(await mesh('vhost', 'add', 'shop')).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('exists already'),
  })
  expect((await mesh('vhost', 'ls')).stdout).toMatch(/^shop +shop\. +1 +0$/m)
  expect((await mesh('vhost', 'rm', 'shop')).code).toBe(1)
  expect((await mesh('vhost', 'rm', 'shop', '--force')).stderr).toContain("dead letters of 'shop' remain")
  expect(JSON.parse((await mesh('vhost', 'ls', '--json')).stdout)).toEqual([])
  expect((await mesh('queue', 'ls')).stdout).not.toContain('shop.orders')
})
