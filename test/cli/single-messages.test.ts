/** Tests `meshmq message`, `meshmq schedule`, `meshmq job`, and the options of `meshmq dlq` for single dead letters. */
import { rmSync } from 'node:fs'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type Client, connect, type QueueOptions } from '../../client/index.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts, realDiskFolder } from '../support/place.ts'
import { CliProcess, runCli } from './run-cli.ts'

const HOUR_MS = 3_600_000

let data: string
let dev: CliProcess
let url: string
let client: Client

const mesh = (...args: string[]) => runCli([...args, '-s', url])
const json = async (...args: string[]) => JSON.parse((await mesh(...args, '--json')).stdout)
const statsOf = (name: string) => client.queue(name).stats({ consistent: true })

async function declared(name: string, settings?: QueueOptions) {
  await client.queue(name).declare(settings)
  return client.queue(name)
}

beforeAll(async () => {
  data = realDiskFolder()
  const [port] = await freePorts(1)
  url = `ws://127.0.0.1:${port}`
  dev = new CliProcess(['dev', '--nodes', '1', '--port', String(port), '--data', data])
  await dev.printed(/Ctrl-C stops it\./)
  client = await connect(url, { name: 'worker', logger: { debug() {}, info() {}, warn() {}, error() {} } })
})

afterAll(async () => {
  await client.close()
  dev.child.kill('SIGTERM')
  await dev.ended()
  rmSync(data, { recursive: true, force: true })
})

describe('meshmq message', () => {
  it('lists each state, page by page', async () => {
    const queue = await declared('paged')
    for (const body of ['held', 'a\nb', 'x'.repeat(1_000), 'c']) await queue.send(body)
    const { id } = await queue.send('later', { delayMs: HOUR_MS })
    await queue.receive()
    const first = await mesh('message', 'ls', 'paged', '--max', '2')
    expect(first.stdout).toMatch(/^ID +PUBLISHED +ATTEMPT +ERROR +BODY\n.* a\\nb\n.* x{30}…x{29}\n$/)
    const [, cursor] = /--after '(.*)'/.exec(first.stderr)!
    const last = await json('message', 'ls', 'paged', '--after', cursor!)
    expect(last).toEqual({ messages: [expect.objectContaining({ body: 'c', state: 'ready' })] })
    const due = (await queue.get(id))!.dueAt!.toISOString().slice(0, 13)
    expect((await mesh('message', 'ls', 'paged', '--state', 'delayed')).stdout).toMatch(
      new RegExp(`DUE.*\n${id} +${due}\\S+ +1 +- +later\n$`),
    )
    expect((await mesh('message', 'ls', 'paged', '--state', 'in-flight')).stdout).toMatch(/ 1 +worker +held\n$/)
  })

  it('promotes and removes messages, and names those that are missing', async () => {
    const queue = await declared('changed')
    const { id } = await queue.send('a', { delayMs: HOUR_MS })
    await queue.send('b', { delayMs: HOUR_MS, dedupId: 'second' })
    expect(await json('message', 'promote', 'changed', id)).toEqual({ promoted: 1 })
    await eventually(async () => (await statsOf('changed')).ready === 1, { what: 'the message is ready' })
    expect(await mesh('message', 'rm', 'changed', '--dedup-id', 'first', 'second')).toEqual({
      code: 1,
      stdout: 'removed 1 message\n',
      stderr: "meshmq: NotFound: the queue 'changed' has no message first\n",
    })
    expect(await statsOf('changed')).toMatchObject({ ready: 1, delayed: 0 })
  })

  it('shows the dedup id that a job holds', async () => {
    const { id } = await (await declared('unique')).send('a', { dedupId: 'account-7', dedupUntil: 'ended' })
    expect((await mesh('message', 'show', 'unique', id)).stdout).toMatch(/dedupId +account-7\nholdsDedupId +true\n/)
    expect(await json('message', 'ls', 'unique')).toMatchObject({
      messages: [{ dedupId: 'account-7', holdsDedupId: true }],
    })
  })

  it('shows the error of a dead letter, which dlq redrive --id retries alone', async () => {
    await declared('failed')
    const queue = await declared('jobs', { maxAttempts: 1, deadLetter: 'failed' })
    await queue.send('a')
    const { id } = await queue.send('b', { headers: { tenant: 'acme' } })
    const consumer = await queue.consume(function charge() {
      throw new TypeError('no card')
    })
    await eventually(async () => (await statsOf('failed')).ready === 2, { what: 'both are dead letters' })
    await consumer.close()
    const withStack = /in 'jobs', delivered once: TypeError: no card\n {4}at .*charge/
    const { stdout } = await mesh('message', 'show', 'failed', id)
    expect(stdout).toMatch(/header +tenant: acme\nbody +b\n/)
    expect(stdout).toMatch(withStack)
    expect((await mesh('dlq', 'show', '--stack')).stdout).toMatch(withStack)
    expect((await mesh('dlq', 'show', '--max', '1')).stdout).toMatch(/^jobs a\n.* delivered once: no card\n$/)
    expect((await mesh('message', 'ls', 'failed', '--origin', 'jobs')).stdout).toMatch(/TypeError: no card +b\n$/)

    expect(await json('dlq', 'redrive', '--id', id)).toEqual({ moved: 1 })
    expect((await queue.peek({ max: 2 })).map(({ body }) => body)).toEqual(['b'])
    expect(await mesh('dlq', 'redrive', '--id', id)).toMatchObject({ code: 1, stdout: '' })
    // A variable that a script has left empty must not select all dead letters.
    expect(await mesh('dlq', 'redrive', '--yes', '--id', '')).toMatchObject({ code: 2 })
    expect(await statsOf('failed')).toMatchObject({ ready: 1 })
  })
})

describe('meshmq schedule', () => {
  it('adds, lists, runs and removes schedules', async () => {
    const queue = await declared('reports')
    const yearly = ['--cron', '30 2 1 1 *', '--time-zone', 'Europe/Berlin', '--queue', 'reports']
    const added = await mesh(
      'schedule',
      'add',
      'yearly',
      '{"n":1}',
      '-j',
      '-H',
      'X-Id: 3',
      '--priority',
      '7',
      ...yearly,
    )
    expect(added.stdout).toMatch(/^yearly: 30 2 1 1 \* \(Europe\/Berlin\), next run at \d+-01-01T01:30:00.000Z\n$/)
    const often = ['--every', '1h30m', '--topic', 'ticks', '--missed', 'none', '--ttl', '1m']
    expect(await json('schedule', 'add', 'often', ...often)).toMatchObject({
      everyMs: 1.5 * HOUR_MS,
      missed: 'none',
      ttlMs: 60_000,
    })
    expect((await mesh('schedule', 'ls', 'of*')).stdout).toMatch(/^SCHEDULE.*\noften +every 1h30m +topic ticks .*\n$/)

    await mesh('schedule', 'pause', 'often')
    expect((await mesh('schedule', 'ls', 'of*')).stdout).toMatch(/topic ticks +paused/)
    await mesh('schedule', 'resume', 'often')
    expect(await json('schedule', 'info', 'often')).not.toHaveProperty('paused')

    const { id } = await json('schedule', 'run', 'yearly')
    await eventually(async () => (await queue.get(id)) !== undefined, { what: 'the run is in its queue' })
    expect(await json('queue', 'peek', 'reports')).toMatchObject({
      body: { n: 1 },
      headers: { 'X-Id': '3' },
      priority: 7,
      scheduledFor: expect.any(String),
    })
    expect((await mesh('schedule', 'info', 'yearly')).stdout).toMatch(/\nruns +1\n.*\nbody +\{"n":1\}\n$/s)

    expect(await mesh('schedule', 'rm', 'yearly')).toEqual({ code: 0, stdout: '', stderr: '' })
    expect(await mesh('schedule', 'rm', 'yearly')).toMatchObject({ code: 1 })
    expect((await client.schedules()).map((each) => each.id)).toEqual(['often'])
  })

  it.each([
    [['--topic', 'a'], 'needs --cron or --every'],
    [['--every', '1m'], 'needs --topic or --queue'],
    [['--every', '5', '--topic', 'a'], 'must be at least 100ms'],
    [['--cron', '@daily', '--time-zone', 'Mars/Base', '--topic', 'a'], 'Mars/Base'],
  ])('refuses %j', async (flags, problem) => {
    expect(await mesh('schedule', 'add', 'bad', ...flags)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(problem),
    })
  })
})

describe('meshmq job', () => {
  it('shows progress and results, and fails for a job that has failed', async () => {
    expect((await mesh('queue', 'declare', 'renders', 'results=1h')).code).toBe(0)
    const queue = client.queue('renders')
    expect((await queue.stats()).results).toEqual({ ttlMs: HOUR_MS })
    for (const body of [1, 2, 3]) await queue.send(body)
    const [done, bad, running] = await queue.receive({ max: 3 })
    await done!.ack({ result: { pages: 3 } })
    await bad!.reject({ error: 'no font' })
    await running!.progress!(40)
    expect((await mesh('job', 'ls', 'renders')).stdout).toMatch(
      /^MESSAGE +STATE +ATTEMPT +SINCE +VALUE\n.* running .* 40\n.* rejected .* no font\n.* completed .* {"pages":3}\n$/,
    )
    expect(await json('job', 'show', 'renders', running!.id)).toMatchObject({ state: 'running', progress: 40 })
    expect(await json('job', 'status', 'renders', running!.id)).toMatchObject({ state: 'running', progress: 40 })
    expect(await mesh('job', 'result', 'renders', done!.id)).toMatchObject({ code: 0, stdout: '{"pages":3}\n' })
    const failure = (text: RegExp) => ({ code: 1, stderr: expect.stringMatching(text) })
    expect(await mesh('job', 'result', 'renders', bad!.id)).toMatchObject(failure(/Remote: .* no font/))
    expect(await mesh('job', 'result', 'renders', running!.id, '--wait', '50ms')).toMatchObject(failure(/Timeout/))
  })
})

it('meshmq job watch prints a job until it ends, and fails unless it completes', async () => {
  const queue = await declared('watched', { results: { ttlMs: HOUR_MS } })
  const { id } = await queue.send(1)
  const watch = new CliProcess(['job', 'watch', 'watched', id, '-s', url])
  await watch.printed(/waiting {2}attempt 1/)
  const [message] = await queue.receive()
  await message!.progress!('half')
  await watch.printed(/running {2}attempt 1 {2}half/)
  await message!.ack({ result: 'done' })
  await watch.printed(/completed {2}attempt 1 {2}done/)
  expect(await mesh('job', 'watch', 'watched', id)).toMatchObject({ code: 0, stdout: 'completed  attempt 1  done\n' })

  const failing = await queue.send(2)
  await (await queue.receive())[0]!.reject()
  const failed = await mesh('job', 'watch', 'watched', failing.id, '--json')
  expect([failed.code, JSON.parse(failed.stdout).state]).toEqual([1, 'failed'])
  expect(await mesh('job', 'watch', 'watched', 'none', '--dedup-id')).toMatchObject({ code: 1, stdout: 'unknown\n' })
})
