/** Tests `meshmq group`, and that a backup has the groups. */

import { rmSync } from 'node:fs'
import path from 'node:path'
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest'
import { type Client, connect, type Stream } from '../../client/index.ts'
import { RawClient } from '../../client/raw/index.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { realDiskFolder } from '../support/place.ts'
import { runCli } from './run-cli.ts'

let cluster: LoopbackMesh
let client: Client
let orders: Stream

const mesh = (...args: string[]) => runCli(args, { environment: { MESHMQ_SERVERS: cluster.url('n1') } })
const linesOf = async (...args: string[]) =>
  (await mesh('group', ...args)).stdout.replace(/ +/g, ' ').trim().split('\n')

beforeAll(async () => {
  cluster = await LoopbackMesh.start({}, 1)
  client = await connect(cluster.url('n1'), { logger: false })
  orders = client.stream('orders')
})

beforeEach(async () => {
  await orders.declare({ retention: 'forever', segmentBytes: 16_384 })
  await Promise.all([0, 1, 2, 3].map((n) => orders.append(n < 3 ? 'paid' : 'new', n)))
})

afterEach(() => orders.delete())

afterAll(async () => {
  await client.close()
  await cluster.close()
})

it('moves the unread messages of a group only on request', async () => {
  await Promise.all([orders.group('stuck').declare(), client.queue('parking').declare()])
  const move = (...flags: string[]) => mesh('queue', 'move', 'orders.stuck', 'parking', '--yes', ...flags)
  expect(await move()).toMatchObject({ stdout: 'moved 0 messages\n', stderr: expect.stringContaining('--unread') })
  expect(await move('--unread')).toEqual({ code: 0, stdout: 'moved 4 messages\n', stderr: '' })
})

it('shows the dead letters in a stream with their records', async () => {
  const jobs = client.queue('jobs')
  await jobs.declare({ deadLetter: 'orders' })
  await jobs.send('late')
  await (await jobs.receive())[0]!.reject({ error: 'broken' })
  await eventually(async () => (await orders.stats()).messages === 5)
  const show = async (...flags: string[]) => (await mesh('dlq', 'show', '--queue', 'orders', ...flags)).stdout
  expect(await show()).toMatch(/^0:4 jobs late\n.*jobs.*broken\n$/)
  expect(await show('--reason', 'expired')).toBe('')
  expect((await mesh('dlq', 'show', '--origin', 'jobs')).stdout).toBe(await show())
  for (const flags of ['--queue orders --yes', '--origin jobs --yes', '--queue orders --id 1-1']) {
    const { code, stderr } = await mesh('dlq', 'redrive', ...flags.split(' '))
    expect([code, stderr]).toEqual([1, expect.stringContaining("the dead letters are in the stream 'orders'")])
  }
  await jobs.delete()
})

it('declares a group, and shows its lag', async () => {
  const declared = await mesh(...'group declare orders fraud --offset 1 --match paid --match x.#'.split(' '))
  expect(declared).toEqual({ code: 0, stdout: '', stderr: '' })
  await orders.setRetention({ count: 2 })
  const [listed, lag, json, none] = await Promise.all([
    linesOf('ls'),
    linesOf('lag', 'orders', 'fraud'),
    linesOf('ls', 'orders', '--json'),
    linesOf('ls', 'other'),
  ])
  expect(listed[1]).toMatch(/^orders fraud 1 \d+ 0 1 0 paid x\.#$/)
  expect(lag).toEqual(expect.arrayContaining(['lag 1', 'missed 1', 'blocked no', expect.stringMatching(/^ ?0 2 4 1$/)]))
  expect(JSON.parse(json.join(''))).toMatchObject([{ group: 'fraud', queue: 'orders.fraud', lag: 1, offsets: [2] }])
  expect(none).toEqual(["no groups of a stream 'other'"])
})

it('shows the lag of a consumer group, as the metrics do', async () => {
  const offsets = [{ stream: 'orders', partition: 0, offset: 1, metadata: '' }]
  await RawClient.of(client).command({ type: 'commitOffsets', group: 'billing', member: '', generation: -1, offsets })
  const [listed, lag, missing, metrics] = await Promise.all([
    linesOf('ls'),
    linesOf('lag', 'orders', 'billing'),
    mesh('group', 'lag', 'orders', 'other'),
    fetch(`${cluster.url('n1').replace('ws', 'http')}/metrics`).then((response) => response.text()),
  ])
  expect(listed[1]).toMatch(/^orders billing 3 \d+ - 0 0$/)
  expect(lag).toEqual(expect.arrayContaining(['state empty', 'lag 3', expect.stringMatching(/^ ?0 1 4 3$/)]))
  expect(missing.stderr).toContain("there is no group 'other' of the stream 'orders'")
  expect(metrics).toMatch(/^meshmq_group_lag_messages\{stream="orders",consumer_group="billing".*\} 3$/m)
})

it('tells apart groups of several kinds that have one name', async () => {
  const offsets = [{ stream: 'orders', partition: 0, offset: 1, metadata: '' }]
  await RawClient.of(client).command({ type: 'commitOffsets', group: 'twin', member: '', generation: -1, offsets })
  await orders.group('twin').declare()
  expect((await linesOf('ls')).join('\n')).toMatch(/KIND\norders twin 4 .* sdk\norders twin 3 .* kafka$/)
  expect(await linesOf('lag', 'orders', 'twin', '--kind', 'kafka')).toContain('lag 3')
  expect((await mesh('group', 'lag', 'orders', 'twin', '--kind', 'redis')).stderr).toContain('of the kind redis')
  expect((await mesh('group', 'seek', 'orders', 'twin', '--from', 'new')).stderr).toContain("this is the SDK's")
})

it("shows a rebalance of Kafka's consumer protocol with the states of release 0.3.0", async () => {
  const [raw, group] = [RawClient.of(client), 'shipping']
  const offsets = [{ stream: 'orders', partition: 0, offset: 1, metadata: '' }]
  const subscription = { topics: ['orders'], regex: '', matches: [] }
  const join = { epoch: 0, client: '', host: '', sessionTimeoutMs: 3_600_000, rebalanceTimeoutMs: 3_600_000 }
  for (const member of ['a', 'b'])
    await raw.command({ type: 'reconcileGroupMember', group, member, subscription, ...join })
  await raw.command({ type: 'commitOffsets', group, member: 'a', generation: 2, offsets })
  await raw.command({ type: 'releaseGroupMember', group, member: 'b', epoch: 4 })
  expect(await linesOf('lag', 'orders', group)).toEqual(
    expect.arrayContaining(['state joining', 'consumers 1', 'lag 3']),
  )
  const metrics = await (await fetch(`${cluster.url('n1').replace('ws', 'http')}/metrics`)).text()
  expect(metrics).toMatch(/^meshmq_group_lag_messages\{stream="orders",consumer_group="shipping".*\} 3$/m)
})

it('seeks only to a place that is named, and not in a dry run', async () => {
  const group = orders.group('g')
  await group.declare({ start: 'new' })
  const seek = (...args: string[]) => mesh('group', 'seek', 'orders', 'g', ...args)
  const [nowhere, beyond, dry] = await Promise.all([
    seek(),
    seek('--offset', '9'),
    seek('--from', 'first', '--dry-run'),
  ])
  expect([nowhere.code !== 0, nowhere.stderr]).toEqual([true, expect.stringContaining('a seek needs --from')])
  expect([beyond.code !== 0, beyond.stderr]).toEqual([true, expect.stringContaining('offset')])
  expect(dry.stdout).toBe('the lag would change from 0 to 4 messages\n')
  expect(JSON.parse((await seek('--offset', '3', '--json')).stdout)).toEqual({ before: 0, after: 1 })
  expect(await group.receive({ max: 5 })).toMatchObject([{ body: 3 }])
})

it('a restored group has what it had taken, and goes on at its cursor', async () => {
  const folder = realDiskFolder()
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  const file = path.join(folder, 'backup')
  await orders.append('filler', 'x'.repeat(10_000))
  await orders.append('paid', 4)
  const group = orders.group('g')
  await group.declare({ match: 'paid', maxLength: 2, overflow: 'reject' })
  const [done, held] = await group.receive({ max: 2 })
  await done!.ack()
  expect((await mesh('backup', file)).code).toBe(0)

  const restored = closeAfterTest(await LoopbackMesh.prepare({}, 1))
  const place = ['--id', 'n1', '--cluster', `n1=${restored.url('n1')}`, '--data', restored.dataDir('n1')]
  expect((await runCli(['restore', file, ...place])).code).toBe(0)
  await restored.startNode('n1')
  await restored.ready()
  const messages = []
  for await (const message of (await restored.client('n1')).stream('orders').group('g').consume()) {
    await message.ack()
    if (messages.push(message) === 3) break
  }
  expect(messages).toMatchObject([{ id: held!.id, body: 1, timestamp: held!.timestamp }, { body: 2 }, { body: 4 }])
})
