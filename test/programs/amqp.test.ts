/** RabbitMQ applications, with Debian's clients, running unchanged against a cluster. */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import path from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, it } from 'vitest'
import type { Message } from '../../client/index.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { eventually } from '../support/eventually.ts'

const PYTHON = '/usr/bin/python3'
const folder = path.join(import.meta.dirname, 'python')
const run = promisify(execFile)

let mesh: LoopbackMesh
/** The addresses of the nodes. */
let brokers: string[]
const processes: ChildProcess[] = []

beforeAll(async () => {
  mesh = await LoopbackMesh.start({ amqp: { listen: '127.0.0.1:0' } })
  brokers = mesh.ids.map((id) => `amqp://guest:guest@127.0.0.1:${mesh.node(id).amqpPort}/`)
})

afterAll(async () => {
  for (const child of processes) child.kill('SIGKILL')
  await mesh.close()
})

/** Starts a program, and resolves when it has printed this. */
async function start(args: readonly string[], ready: string, env = {}): Promise<ChildProcess> {
  const child = spawn(PYTHON, args, { cwd: folder, env: { ...process.env, ...env } })
  processes.push(child)
  let printed = ''
  const note = (chunk: Buffer) => {
    printed += chunk.toString()
  }
  child.stdout.on('data', note)
  child.stderr.on('data', note)
  await eventually(
    () => {
      if (child.exitCode !== null) throw new Error(printed)
      return printed.includes(ready)
    },
    { withinMs: 40_000, what: `${args.join(' ')} is ready` },
  )
  return child
}

it('a program with pika declares a stream on one node, publishes on another, and reads it again and again', async () => {
  const { stdout } = await run(PYTHON, ['read_stream.py', brokers[1]!, brokers[2]!], { cwd: folder })
  const from = (first: number) => [0, 1, 2, 3, 4].slice(first).map((offset) => [offset, offset])
  expect(JSON.parse(stdout)).toEqual([0, 3, 4, 0, 0].map(from))
})

it('a program with pika and one with the SDK work on each other’s messages', async () => {
  const client = await mesh.client('n1')
  const invoices: Message[] = []
  await client.subscribe('invoices.#', (message) => void invoices.push(message))
  const program = await start(['invoices.py', brokers[1]!, '2'], 'ready')
  const order = { id: 7, prices: [1.5, 2] }
  await client.publish('orders.created', order, { correlationId: 'seven' })
  await client.publish('orders.changed', { ...order, id: 8 })
  await eventually(() => invoices.length === 2)
  expect(invoices[0]).toMatchObject({
    topic: 'invoices.orders.created',
    body: { order: 7, total: 3.5 },
    headers: { attempt: 1, paid: false },
    correlationId: 'seven',
  })
  expect(invoices[1]).toMatchObject({ topic: 'invoices.orders.changed', body: { order: 8, total: 3.5 } })
  if (program.exitCode === null) await once(program, 'exit')
  expect(program.exitCode).toBe(0)
})

it('what a script with pika publishes and acknowledges right before its close takes effect', async () => {
  const client = await mesh.client('n1')
  const [letters, stamped] = [client.queue('letters'), client.queue('stamped')]
  await letters.declare()
  for (const letter of ['a', 'b', 'c']) await letters.send(letter)
  await run(PYTHON, ['stamp_letters.py', brokers[1]!], { cwd: folder })
  expect(await letters.stats()).toMatchObject({ ready: 0, unsettled: 0 })
  expect(await stamped.stats()).toMatchObject({ ready: 6 })
})

it('what kombu and pika write for large integers, negative decimals and Latin-1 keys arrives', async () => {
  const { stdout } = await run(PYTHON, ['send_values.py', brokers[0]!], { cwd: folder })
  expect(stdout.trim().split('\n')).toEqual(["[('above', 2147483648), ('below', -1099511627776)]", "b'gr\\xfc\\xdfe'"])
  const queue = (await mesh.client('n1')).queue('values')
  expect(await queue.stats()).toMatchObject({ ready: 1, ttlMs: 40 * 86_400_000 })
  const [message] = await queue.receive({ waitMs: 10_000 })
  expect(message!.headers).toEqual({ change: -0.25 })
})

it('Celery runs tasks, chains and groups, tries again, and does not stall behind countdowns', {
  timeout: 90_000,
}, async () => {
  const worker = ['-m', 'celery', '-A', 'tasks', 'worker', '--loglevel=info', '--pool=threads', '--concurrency=2']
  await start(worker, 'ready.', { BROKER: brokers[0], PYTHONDONTWRITEBYTECODE: '1' })
  const env = { ...process.env, BROKER: brokers[2], PYTHONDONTWRITEBYTECODE: '1' }
  const { stdout } = await run(PYTHON, ['call_tasks.py'], { cwd: folder, env })
  expect(stdout.trim().split('\n')).toEqual(['5', '12', '[0, 2, 4, 6]', '2', '9'])
})

it('amqp-tools declare, fill and read a queue', async () => {
  const tool = async (name: string, ...args: string[]) => (await run(name, [`--url=${brokers[0]}`, ...args])).stdout
  expect(await tool('amqp-declare-queue', '--queue=tools', '--durable')).toBe('tools\n')
  for (const body of ['one', 'two', 'three']) await tool('amqp-publish', '--routing-key=tools', `--body=${body}`)
  expect(await tool('amqp-get', '--queue=tools')).toBe('one')
  expect(await tool('amqp-consume', '--queue=tools', '--count=2', 'cat')).toBe('twothree')
  expect(await tool('amqp-delete-queue', '--queue=tools')).toBe('0\n')
})
