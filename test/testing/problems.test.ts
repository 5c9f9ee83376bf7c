/** Tests `admin.problems` on a virtual clock. */
import { expect, it } from 'vitest'
import { RawClient } from '../../client/raw/index.ts'
import { TestMesh } from '../../node/testing/index.ts'
import { encodePipeline } from '../../wire/frames/pipeline.ts'
import { PublishFrameBuilder } from '../../wire/frames/publish.ts'
import type { Operation } from '../../wire/redis/operations.ts'
import { closeAfterTest } from '../support/close-after-test.ts'

const times = (length: number, call: (i: number) => Promise<unknown>) =>
  Promise.all(Array.from({ length }, (_, i) => call(i)))

async function setUp(partitions = 1) {
  const mesh = closeAfterTest(await TestMesh.start())
  const client = await mesh.connect()
  const [raw, stream] = [RawClient.of(client), client.stream('s')]
  await stream.declare({ retention: 'forever', partitions })
  await times(40, (i) => stream.append('s', i, { key: `k${i}` }))
  await mesh.advance(5_000)
  const commit = (group: string, ...numbers: number[]) => {
    const offsets = numbers.map((offset, partition) => ({ stream: 's', partition, offset, metadata: '' }))
    return raw.command({ type: 'commitOffsets', group, member: '', generation: -1, offsets })
  }
  const redis = (operation: Operation) => {
    const builder = new PublishFrameBuilder(encodePipeline([{ operations: [operation] }]))
    builder.add('', new Uint8Array(0))
    return raw.sendPipeline(builder)
  }
  const filled = async (name: string, length: number, settings = {}) => {
    const queue = client.queue(name)
    await queue.declare(settings)
    await times(length, (i) => queue.send(i))
    return queue
  }
  /** Calls `step` every ten seconds for 80 seconds. */
  const repeat = async (step: (i: number) => Promise<unknown>) => {
    for (let i = 0; i < 8; i++) {
      await step(i)
      await mesh.advance(10_000)
    }
  }
  return { mesh, client, admin: client.admin, stream, commit, redis, filled, repeat }
}

it('The first query shows the stalled groups of all kinds, and an acknowledgement ends a stall', async () => {
  const { mesh, admin, stream, commit, redis } = await setUp()
  await stream.group('g').declare()
  await stream.group('current').declare({ start: 'new' })
  await Promise.all([commit('g', 10), commit('current', 40)])
  await redis({ type: 'createGroup', name: 's', group: 'g', after: '0-0', creates: false })
  await mesh.advance(70_000)
  // Deliveries alone are no progress.
  await redis({ type: 'take', name: 's', group: 'g', consumer: 'c', max: 40, holds: true })
  const [message] = await stream.group('g').receive()
  expect(await admin.problems()).toMatchObject({
    stalledGroups: {
      rows: [
        { kind: 'sdk', group: 'g', lag: 39, inFlight: 1 },
        { kind: 'redis', group: 'g', lag: 0, inFlight: 40 },
        { kind: 'kafka', group: 'g', lag: 30 },
      ],
    },
    stalledQueues: { total: 0 },
  })
  expect((await admin.problems({ stalledMs: 80_000 })).stalledGroups.total).toBe(0)
  const { deliveries } = await admin.group({ stream: 's', group: 'g', kind: 'redis' })
  await redis({ type: 'acknowledge', name: 's', group: 'g', ids: [deliveries[0]!.id] })
  await Promise.all([message!.ack(), commit('g', 11)])
  expect((await admin.problems()).stalledGroups.total).toBe(0)
})

it('A Kafka group is stalled if one partition stands still, and not if it is only slow', async () => {
  const { admin, commit, repeat } = await setUp(2)
  await repeat((i) => Promise.all([commit('slow', i, i), commit('stuck', i, 3)]))
  expect((await admin.problems()).stalledGroups.rows).toMatchObject([{ group: 'stuck' }])
  const { partitions } = await admin.group({ stream: 's', group: 'stuck' })
  expect(partitions.map(({ stalledMs }) => stalledMs! >= 60_000)).toEqual([false, true])
})

it('Rejected and dropped messages are no progress of a queue, and dead letters are no backlog', async () => {
  const { admin, filled, repeat } = await setUp()
  const [slow, rejecting, idle] = await Promise.all([filled('slow', 20), filled('rejecting', 20), filled('idle', 0)])
  const dropping = await filled('dropping', 2, { maxLength: 2, overflow: 'drop-oldest', deadLetter: false })
  await repeat(async () => {
    await (await slow.receive())[0]!.ack()
    await (await rejecting.receive())[0]!.reject()
    await dropping.send(0)
  })
  await idle.send(0)
  expect((await admin.problems()).stalledQueues.rows).toMatchObject([
    { queue: 'rejecting', ready: 12 },
    { queue: 'dropping' },
  ])
  expect((await admin.problems({ limit: 1 })).stalledQueues).toMatchObject({ total: 2, rows: [{ queue: 'rejecting' }] })
})

it('Failures count for a minute, and are a problem from a tenth of the deliveries on', async () => {
  const { mesh, admin, filled } = await setUp()
  for (const [name, failures] of Object.entries({ fine: 4, poor: 20 })) {
    const messages = await (await filled(name, 50)).receive({ max: 50 })
    await Promise.all(messages.map((each, i) => (i >= failures ? each.ack() : i % 2 ? each.nack() : each.reject())))
  }
  await mesh.advance(30_000)
  expect((await admin.problems()).failingQueues.rows).toEqual([{ queue: 'poor', failed: 20, deliveries: 50 }])
  const { queues } = await admin.queuePage({ sort: 'failed', descending: true })
  expect(queues.map(({ recentFailures }) => recentFailures)).toEqual([20, 4, 0])
  await mesh.advance(40_000)
  expect((await admin.problems()).failingQueues.total).toBe(0)
})

it('Rejections are failures and no progress in a queue that deletes its dead letters', async () => {
  const { admin, filled, repeat } = await setUp()
  const queue = await filled('deleting', 20, { deadLetter: false })
  await repeat(async () => (await queue.receive())[0]!.reject())
  const { stalledQueues, failingQueues } = await admin.problems()
  expect(stalledQueues.rows).toMatchObject([{ queue: 'deleting', ready: 12 }])
  expect(failingQueues.rows).toMatchObject([{ queue: 'deleting', failed: failingQueues.rows[0]?.deliveries }])
})

it('Dropped messages do not hide the failures of a queue', async () => {
  const { admin, filled, repeat } = await setUp()
  const queue = await filled('dropping', 2, { maxLength: 2, overflow: 'drop-oldest', deadLetter: false })
  await repeat(async () => {
    await (await queue.receive())[0]!.nack()
    await times(3, (i) => queue.send(i))
  })
  expect(await admin.problems()).toMatchObject({ stalledQueues: { total: 1 }, failingQueues: { total: 1 } })
})

it('Thousands of groups are sampled less often, and once more before the node is idle', async () => {
  const { mesh, client, admin, filled } = await setUp()
  const offsets = Array.from({ length: 100 }, (_, i) => ({ stream: `s${i}`, partition: 0, offset: 0, metadata: '' }))
  await times(100, (i) => client.stream(`s${i}`).declare({ retention: 'forever' }))
  const raw = RawClient.of(client)
  await times(90, (i) => raw.command({ type: 'commitOffsets', group: `g${i}`, member: '', generation: -1, offsets }))
  await mesh.advance(5_000)
  await filled('late', 1)
  await mesh.advance(100_000)
  const [row] = (await admin.problems()).stalledQueues.rows
  expect(row?.stalledMs).toBeGreaterThanOrEqual(75_000)
  expect(row?.stalledMs).toBeLessThan(90_000)
})

it('Limits are listed from 80 % on, the fullest first', async () => {
  const { client, admin, filled } = await setUp(9)
  await filled('near', 8, { maxLength: 10, overflow: 'reject' })
  await filled('far', 7, { maxLength: 10, overflow: 'reject' })
  await client.store('full').declare({ maxKeys: 1 })
  await client.store('full').set('a', 1)
  await admin.setLimit('partitions', 11)
  expect((await admin.problems()).limits.rows).toMatchObject([
    { scope: 'stream', subject: 'full', name: 'maxKeys', used: 1, limit: 1 },
    { scope: 'cluster', name: 'partitions', limit: 11 },
    { scope: 'queue', subject: 'near', name: 'maxLength', used: 8, limit: 10 },
  ])
  await expect(admin.problems({ stalledMs: -1 })).rejects.toMatchObject({ code: 'Validation' })
})
