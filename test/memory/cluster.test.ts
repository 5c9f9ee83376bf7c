/** The memory alarm in a simulated cluster: who raises it, who ends it, and what the nodes report. */
import { expect, it } from 'vitest'
import { readContents } from '../../node/backup/contents.ts'
import { quorumOf } from '../../node/cli/cluster/check.ts'
import { GROUP } from '../../node/core/core.ts'
import { Cluster, type ClusterSetup } from '../streams/support/cluster.ts'
import { Random } from '../support/random.ts'
import { collect, partsOf, restoreNodes } from '../system/operator/offline-tools.ts'
import { MIB, TestHeap } from './test-heap.ts'

async function start(setup: ClusterSetup = {}) {
  const cluster = await Cluster.start({ ...setup, prepare: (node) => Object.assign(node, { heap: new TestHeap() }) })
  const queue = cluster.client.queue('orders')
  await cluster.run(queue.declare())
  const levels = () => cluster.nodes.flatMap(({ core }) => core?.replica.machine.memory.level ?? [])
  return {
    cluster,
    queue,
    reach: (level: string) => cluster.until(() => levels().every((each) => each === level)),
    fill: (node = cluster.followers[0]!, live = 0.5) => (node.heap as TestHeap).grow(live, { isFull: true }),
  }
}

it("One follower's heap raises the alarm on all nodes, until it has room again", async () => {
  const { cluster, queue, reach, fill } = await start()
  const [follower] = cluster.followers
  await cluster.run(Promise.all(Array.from({ length: 300 }, (_, i) => queue.send(i, { key: `order ${i}` }))))
  expect((await cluster.run(cluster.client.admin.problems())).memory).toBeUndefined()
  fill()
  await reach('high')
  const message = expect.stringContaining(`low on memory (on ${follower!.id})`)
  await expect(cluster.run(queue.send(1))).rejects.toMatchObject({ code: 'DiskFull', outcome: 'not-applied', message })
  const { report } = cluster.leader.core!
  expect(report.status().memory).toMatchObject({ alarm: 'high', raisedBy: [follower!.id], liveBytes: 0 })
  expect(report.ready()).toEqual({ ok: true, warnings: [expect.stringContaining('the memory alarm is raised')] })
  const { memory } = await cluster.run(cluster.client.admin.problems())
  expect(memory!.rows).toMatchObject([{ user: '', largest: 'queue orders' }])
  fill(follower, 0.1)
  await reach('none')
  await cluster.run(queue.send(1))
})

it('The alarm of a node survives its restart, and ends when the node stays down', async () => {
  const { cluster, queue, reach, fill } = await start()
  const [follower] = cluster.followers
  fill()
  await reach('high')
  await cluster.checkpoint()
  // This is below the watermark at which the alarm begins, and above the one at which it ends.
  fill(follower, 0.38)
  follower!.crash()
  await cluster.restart()
  await cluster.pass(15_000)
  await expect(cluster.run(queue.send(1))).rejects.toMatchObject({ code: 'DiskFull' })
  fill(follower)
  follower!.crash()
  await reach('none')
  await cluster.restart()
  await reach('high')
})

it('The alarm of a node ends when it starts with a larger heap, and when it is removed', async () => {
  const { cluster, reach, fill } = await start()
  const [follower] = cluster.followers
  fill()
  await reach('high')
  follower!.crash()
  follower!.heap = new TestHeap()
  await cluster.restart()
  await reach('none')
  fill(follower)
  await reach('high')
  follower!.pause()
  await cluster.operate({ what: 'remove', id: follower!.id, timeoutMs: 10_000 })
  const sinceMs = cluster.scheduler.now()
  await cluster.until(() => cluster.leader.core!.replica.machine.memory.level === 'none')
  // The failure detector would take longer, and knows only the members in its configuration.
  expect(cluster.scheduler.now() - sinceMs).toBeLessThan(1_500)
})

it('The first command of a client finds the size of the heaps in the state', async () => {
  const { cluster } = await start()
  const { memory } = cluster.leader.core!.replica.machine
  expect(cluster.nodes.map(({ id }) => memory.heapBytesOf(id))).toEqual(
    cluster.nodes.map(({ heap }) => heap!.limitBytes),
  )
})

it("A learner's heap limits long scripts too, until it is removed", async () => {
  const { cluster } = await start({ nodes: 1 })
  await cluster.allowGrowth()
  const [voter, learner] = [cluster.leader, cluster.addNode()]
  learner.heap = new TestHeap(80 * MIB)
  voter.crash()
  await cluster.restart([voter])
  learner.start()
  await cluster.pass(1_000)
  await cluster.operate({ what: 'add', id: learner.id, url: learner.url, promote: false, timeoutMs: 30_000 })
  const reported = async () => {
    await cluster.pass(5_000)
    return voter.core!.replica.machine.memory.heapBytesOf(learner.id)
  }
  expect(await reported()).toBe(80 * MIB)
  await cluster.operate({ what: 'remove', id: learner.id, timeoutMs: 30_000 })
  expect(await reported()).toBe(0)
})

it("A follower without room for the leader's state beside its own stays up, and catches up after a purge", async () => {
  const { cluster, queue, fill } = await start()
  const [follower] = cluster.followers
  follower!.crash()
  await cluster.run(Promise.all(Array.from({ length: 300 }, (_, i) => queue.send(i, { key: `order ${i}` }))))
  await cluster.checkpoint()
  fill(follower, 0.9)
  follower!.start()
  await cluster.pass(5_000)
  const { checkpointing, replica } = follower!.core!
  expect(checkpointing.status).toMatchObject({ installed: 0, installing: expect.any(Number) })
  expect(follower!.core!.report.ready()).toMatchObject({
    ok: false,
    reason: expect.stringContaining('--max-old-space-size'),
  })
  expect(replica.machine.queues.stats('orders')?.ready ?? 0).toBe(0)
  const members = cluster.nodes.map(({ id, core }) => ({ id, role: 'voter', status: core!.report.status() }))
  const view = { seen: cluster.leader.core!.report.status(), members, unanswered: [] } as unknown as Parameters<
    typeof quorumOf
  >[0]
  expect(quorumOf(view)).toMatchObject({ state: 1, text: '2 of 3 voters run, 0 more may fail' })

  fill(follower, 0.1)
  await cluster.run(queue.purge())
  await cluster.pass(120_000, () => checkpointing.status.installed > 0)
  expect(checkpointing.status).toMatchObject({ installed: 1, installing: undefined })
})

it('A follower without room for the log stays up, does not stay leader, and catches up with a larger heap', async () => {
  const { cluster, queue, fill } = await start({ checkpointBytes: 2 ** 24, trailingLogBytesMax: 2 ** 24 })
  const [follower] = cluster.followers
  follower!.crash()
  await cluster.run(queue.send(1))
  fill(follower, 0.85)
  follower!.start()
  await cluster.pass(3_000)
  const { replica, report } = follower!.core!
  expect(report.ready()).toMatchObject({
    ok: false,
    reason: expect.stringMatching(/cannot catch up.*--max-old-space-size=256/),
  })
  expect(replica.machine.queues.stats('orders')?.ready ?? 0).toBe(0)
  cluster.leader.core!.replica.driver.transferLeadership(follower!.id)
  await cluster.until(() => replica.role.role === 'leader')
  await cluster.run(queue.send(2))
  follower!.crash()
  follower!.heap = new TestHeap()
  await cluster.restart()
  expect(follower!.core!.replica.machine.queues.stats('orders')!.ready).toBe(2)
})

it('A single node without room for its log stops with the heap that it needs', async () => {
  const cluster = await Cluster.start({ nodes: 1 })
  const [node] = cluster.nodes
  node!.crash()
  node!.heap = Object.assign(new TestHeap(), { live: 0.85 * new TestHeap().limitBytes })
  await expect(cluster.restart()).rejects.toThrow('--max-old-space-size=256')
})

it('A backup that was made at the critical level needs room for two states, and starts a cluster without an alarm', async () => {
  const { cluster, queue, reach, fill } = await start()
  await cluster.run(queue.send('kept', { key: 'k' }))
  fill(undefined, 0.7)
  await reach('critical')
  const backup = await cluster.run(collect(cluster.client.admin.backup()))

  const heap = new TestHeap()
  async function* filling() {
    heap.grow(0.45)
    yield* partsOf(backup)
  }
  const reading = readContents({ name: 'backup', parts: filling() }, GROUP.id, heap)
  await expect(reading).rejects.toThrow(/backup does not fit .* 100 MiB: .*--max-old-space-size=256/)

  const restored = cluster.copy()
  await restoreNodes(restored.nodes, backup, new Random(1), 'restored')
  await restored.restart()
  const orders = (await restored.connect()).queue('orders')
  await restored.run(orders.send('new'))
  expect(await restored.run(orders.stats({ consistent: true }))).toMatchObject({ ready: 2 })
  expect((await restored.run(orders.peek()))[0]!.body).toBe('kept')
})

it('A move that waits for memory logs that once', async () => {
  const { cluster, queue, reach, fill } = await start()
  const warnings: string[] = []
  const ignore = () => {}
  const logger = { debug: ignore, info: ignore, error: ignore, warn: (text: string) => warnings.push(text) }
  const client = await cluster.connect(undefined, { logger })
  await cluster.run(client.queue('parking').declare())
  await cluster.run(Promise.all(Array.from({ length: 1_001 }, (_, i) => queue.send(i))))
  fill()
  await reach('high')
  const moving = client.queue('orders').move({ to: 'parking' })
  await cluster.pass(3_000)
  expect(warnings).toEqual([expect.stringContaining("low on memory: the move from 'orders' waits")])
  fill(undefined, 0.1)
  expect(await cluster.run(moving)).toBe(1_001)
})
