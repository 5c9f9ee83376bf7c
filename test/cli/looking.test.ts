/** Tests that commands which inspect messages do not lose them, find all dead letters, and ask before they delete. */
import { rmSync } from 'node:fs'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { type Client, connect, type QueueOptions } from '../../client/index.ts'
import { freePorts, realDiskFolder } from '../support/place.ts'
import { CliProcess, runCli } from './run-cli.ts'

const DEFAULT = 'meshmq.dead-letters'

let data: string
let dev: CliProcess
let environment: Record<string, string>
let client: Client

const mesh = (...args: string[]) => runCli(args, { environment })

/** Runs a command whose standard input claims to be a terminal. The end of the input is Ctrl-D. */
function onTerminal(input: string, ...args: string[]) {
  return runCli(args, { input, environment, terminal: 'stdin' })
}

async function filled(name: string, bodies: readonly unknown[], settings?: QueueOptions) {
  const queue = client.queue(name)
  await queue.declare(settings)
  for (const body of bodies) await queue.send(body)
  return queue
}

const statsOf = (name: string) => client.queue(name).stats({ consistent: true })

beforeAll(async () => {
  data = realDiskFolder()
  const [port] = await freePorts(1)
  environment = { MESHMQ_SERVERS: `ws://127.0.0.1:${port}` }
  dev = new CliProcess(['dev', '--nodes', '1', '--port', String(port), '--data', data])
  await dev.printed(/Ctrl-C stops it\./)
  client = await connect(environment.MESHMQ_SERVERS)
})

afterEach(async () => {
  const queues = await client.admin.queues({ consistent: true })
  // A queue cannot be deleted while another one names it for its dead letters.
  for (const { queue } of queues.sort((a, b) => Number('deadLetter' in b) - Number('deadLetter' in a))) {
    await (queue === DEFAULT ? client.queue(queue).purge() : client.queue(queue).delete())
  }
})

afterAll(async () => {
  await client.close()
  dev.child.kill('SIGTERM')
  await dev.ended()
  rmSync(data, { recursive: true, force: true })
})

describe('messages with one attempt', () => {
  const settings = { maxAttempts: 1, deadLetter: { drop: true } } as const

  it('survive queue receive without --ack', async () => {
    await filled('orders', ['a', 'b'], settings)
    expect((await mesh('queue', 'receive', 'orders', '--max', '2')).stdout).toBe('orders a\norders b\n')
    expect(await statsOf('orders')).toMatchObject({ ready: 2, deadLettered: 0 })
  })

  it.each([
    ['sub', 'orders', '--queue', 'orders'],
    ['queue', 'receive', 'orders', '--max', '3', '--ack'],
  ])('survive %s %s into a closed pipe', async (...args) => {
    await filled('orders', ['a', 'b', 'c'], settings)
    const command = new CliProcess(args, environment)
    command.child.stdout!.destroy()
    expect(await command.ended()).toMatchObject({ code: 0 })
    expect(await statsOf('orders')).toMatchObject({ ready: 3, deadLettered: 0 })
  })

  it('are not even delivered by queue peek, which also works on a paused queue', async () => {
    const orders = await filled('orders', ['a', 'b', 'c'], settings)
    await orders.pause()
    expect(await mesh('queue', 'peek', 'orders', '--max', '2')).toEqual({
      code: 0,
      stdout: 'orders a\norders b\n',
      stderr: '',
    })
    expect(JSON.parse((await mesh('queue', 'peek', 'orders', '--json')).stdout)).toMatchObject({ body: 'a' })
    expect(await statsOf('orders')).toMatchObject({ ready: 3, delivered: 0 })
  })
})

it('queue peek says why it prints nothing', async () => {
  await (await filled('orders', [])).send('a', { delayMs: 3_600_000 })
  expect(await mesh('queue', 'peek', 'orders')).toEqual({
    code: 0,
    stdout: '',
    stderr: "meshmq: no message is ready in the queue 'orders' (0 in flight, 1 delayed)\n",
  })
  expect(await mesh('queue', 'peek', 'missing')).toMatchObject({ code: 1, stderr: expect.stringContaining('NotFound') })
})

describe('queue delete', () => {
  it.each(['n\n', '\n', ''])('keeps a queue with a message if the answer is %j', async (answer) => {
    await (await filled('orders', [])).send('a', { delayMs: 3_600_000 })
    const { code, stderr } = await onTerminal(answer, 'queue', 'delete', 'orders')
    expect(stderr).toMatch(/Delete the queue 'orders' with its 1 message\? \[y\/N\].*nothing was changed/s)
    expect(code).toBe(1)
    expect(await statsOf('orders')).toMatchObject({ delayed: 1 })
  })

  it('keeps a queue with a message in a script without --yes', async () => {
    await filled('orders', ['a'])
    const { code, stderr } = await mesh('queue', 'delete', 'orders')
    expect([code, stderr]).toEqual([2, expect.stringMatching(/Delete the queue 'orders'.*confirm with --yes/)])
    expect(await statsOf('orders')).toMatchObject({ ready: 1 })
  })

  it.each([
    ['after a yes', ['a'], () => onTerminal('y\n', 'queue', 'delete', 'orders')],
    ['with --yes', ['a'], () => onTerminal('', 'queue', 'rm', 'orders', '--yes')],
    ['if it is empty', [], () => onTerminal('', 'queue', 'delete', 'orders')],
    ['in a script, if it is empty', [], () => mesh('queue', 'delete', 'orders')],
  ])('deletes the queue %s', async (_, bodies, run) => {
    await filled('orders', bodies)
    expect(await run()).toMatchObject({ code: 0 })
    await expect(statsOf('orders')).rejects.toMatchObject({ code: 'NotFound' })
  })
})

describe('dlq', () => {
  /** One dead letter each in the default queue, in a queue of its own, and behind an ordinary message. */
  async function rejectThree() {
    await filled('own.dead', [])
    await filled('audit', ['ordinary'])
    const settings = { plain: {}, own: { deadLetter: 'own.dead' }, mixed: { deadLetter: 'audit' } }
    for (const [name, each] of Object.entries(settings)) {
      const [message] = await (await filled(name, [`from ${name}`], each)).receive()
      await message!.reject()
    }
  }

  it('lists and shows dead letters in all queues, also if their origin is deleted', async () => {
    await rejectThree()
    await client.queue('own').delete()
    expect(JSON.parse((await mesh('dlq', 'ls', '--json')).stdout)).toEqual([
      { queue: 'plain', reason: 'rejected', messages: 1, deadLetterQueue: DEFAULT },
      { queue: 'mixed', reason: 'rejected', messages: 1, deadLetterQueue: 'audit' },
      { queue: 'own', reason: 'rejected', messages: 1, deadLetterQueue: 'own.dead' },
    ])
    expect((await mesh('dlq', 'ls', '--queue', 'audit')).stdout).toMatch(/^ORIGIN.*\nmixed +rejected +1 +audit\n$/)
    expect((await mesh('dlq', 'show', '--raw')).stdout).toBe('from plainfrom mixedfrom own')
    expect((await mesh('dlq', 'show', '--raw', '--max', '2')).stdout).toBe('from plainfrom mixed')
    expect((await mesh('dlq', 'show', '--raw', '--origin', 'own')).stdout).toBe('from own')
  })

  it('redrives from other queues than the default one only with --origin or --queue', async () => {
    await rejectThree()
    expect(await mesh('dlq', 'redrive', '--yes')).toEqual({
      code: 0,
      stdout: 'moved 1 message\n',
      stderr: 'meshmq: 2 dead letters in other queues stay: choose them with --origin or --queue\n',
    })
    expect((await mesh('dlq', 'redrive', '--yes', '--origin', 'own')).stdout).toBe('moved 1 message\n')
    expect(await statsOf('own')).toMatchObject({ ready: 1 })
    expect(await client.deadLetterCounts()).toMatchObject([{ deadLetterQueue: 'audit' }])
  })

  // This is the last test, since the cluster needs a login from then on.
  it('shows and redrives for a user who is no admin just the dead letters of its queues', async () => {
    await rejectThree()
    const [root, token] = ['r'.repeat(32), 't'.repeat(32)]
    await client.admin
      .setUser('root', { rights: { admin: true, manage: true, queues: ['#'] }, tokens: { main: root } })
      .catch(() => {})
    await client.close()
    client = await connect({ servers: environment.MESHMQ_SERVERS!, token: root })
    await client.admin.setUser('team', { rights: { queues: ['plain', 'mixed'] }, tokens: { main: token } })
    const asTeam = (...args: string[]) => runCli(args, { environment: { ...environment, MESHMQ_TOKEN: token } })
    expect(JSON.parse((await asTeam('dlq', 'ls', '--json')).stdout)).toMatchObject([
      { queue: 'plain', deadLetterQueue: DEFAULT },
      { queue: 'mixed', deadLetterQueue: 'audit' },
    ])
    expect((await asTeam('dlq', 'show', '--raw')).stdout).toBe('from plainfrom mixed')
    expect((await asTeam('dlq', 'redrive', '--yes')).stdout).toBe('moved 1 message\n')
    expect((await asTeam('dlq', 'redrive', '--yes', '--origin', 'mixed')).stdout).toBe('moved 1 message\n')
    expect(await client.deadLetterCounts()).toMatchObject([{ queue: 'own' }])
  })
})
