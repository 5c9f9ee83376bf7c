/** The leader's hold of small frames, in simulated clusters. All times are simulated milliseconds. */
import { expect, it } from 'vitest'
import type { Client } from '../../client/index.ts'
import { HOLD_MS_MAX } from '../../node/replica/proposal-hold.ts'
import { Random } from '../support/random.ts'
import { calmCluster } from './calm-cluster.ts'
import { SimulatedClient } from './client.ts'

const CLIENTS = 4
const BURSTS = 100
const BURST_MS = 0.1
/** The longest time from an entry's arrival at a node until it is synced there. */
const SYNCS_MS = 1.25

/** Starts a cluster in which each frame takes `delayMs`, with clients at its leader. */
async function start(delayMs: number) {
  const random = new Random(1)
  const cluster = await calmCluster(random, () => ({ delayMs: [delayMs, delayMs], spikeChance: 0, spikeMs: 0 }))
  const { nodes, network, scheduler, step } = cluster

  async function run<T>(work: () => Promise<T>): Promise<T> {
    let isDone = false
    let result!: Promise<T>
    const begin = () => {
      result = work()
      result.catch(() => {}).finally(() => (isDone = true))
    }
    await step(0, begin, () => isDone)
    return result
  }
  const wait = (ms: number) => new Promise<void>((resolve) => scheduler.after(ms, resolve))

  await step(0, () => nodes.map((node) => node.start()), cluster.areReady)
  const leader = nodes.find((node) => node.claimsToLead)!
  const connect = (i: number) => new SimulatedClient(`c${i}`, network, random.fork(), 0).connect({ servers: leader.id })
  const clients = await run(() => Promise.all(Array.from({ length: CLIENTS }, (_, i) => connect(i))))
  const queue = clients[0]!.queue('orders')
  await run(() => queue.declare().then(() => queue.bind('order')))
  await run(() => wait(1_000))

  /** Each publisher sends a message in every burst, without waiting for confirms. Resolves with the longest latency. */
  async function publish(publishers: readonly Client[]): Promise<number> {
    const latencies: Promise<number>[] = []
    for (let burst = 0; burst < BURSTS; burst++) {
      const sinceMs = scheduler.now()
      for (const client of publishers)
        latencies.push(client.publish('order', burst).then(() => scheduler.now() - sinceMs))
      await wait(BURST_MS)
    }
    return Math.max(...(await Promise.all(latencies)))
  }
  const lastIndex = () => leader.core!.replica.driver.status().lastIndex
  return { ...cluster, leader, clients, queue, run, wait, publish, lastIndex }
}

it('the publishes of many clients share an entry for each commit', async () => {
  const { clients, run, publish, lastIndex } = await start(0.25)
  const before = lastIndex()
  const slowestMs = await run(() => publish(clients))
  expect(lastIndex() - before).toBeLessThan(BURSTS / 4)
  // The client's round trip, and two commits. So the commit has ended the hold, and not the timer.
  expect(slowestMs).toBeLessThan(6 * 0.25 + 2 * SYNCS_MS)
})

it('a slow network does not lengthen the hold', async () => {
  const { clients, run, publish } = await start(25)
  expect(await run(() => publish(clients))).toBeLessThan(4 * 25 + HOLD_MS_MAX + SYNCS_MS)
})

it('a slow follower does not lengthen the hold', async () => {
  const { clients, nodes, leader, run, publish } = await start(0.25)
  nodes.find((node) => node !== leader)!.disk.slownessMs = 100
  expect(await run(() => publish(clients))).toBeLessThan(6 * 0.25 + 2 * SYNCS_MS)
})

it('the pipelined publishes of one client are not held', async () => {
  const { clients, run, publish } = await start(25)
  expect(await run(() => publish(clients.slice(0, 1)))).toBeLessThan(4 * 25 + SYNCS_MS)
})

it('one publish at a time is not held, also right after the load of many clients', async () => {
  const { clients, scheduler, run, publish } = await start(5)
  const tookMs = await run(async () => {
    await publish(clients)
    const sinceMs = scheduler.now()
    await clients[0]!.publish('order', 0)
    return scheduler.now() - sinceMs
  })
  expect(tookMs).toBeLessThan(4 * 5 + SYNCS_MS)
})

it.each(['crash', 'stop'] as const)('held frames are stored once after the %s of the leader', async (fault) => {
  const { clients, leader, queue, failures, run, wait, publish, lastIndex } = await start(5)
  const before = lastIndex()
  await run(async () => {
    const published = publish(clients)
    // By then the leader has proposed the first burst, and holds the following ones.
    await wait(5 + HOLD_MS_MAX / 2)
    expect(lastIndex()).toBe(before + 1)
    await leader[fault]()
    await wait(1_000)
    leader.start()
    await published
  })
  expect((await run(() => queue.stats({ consistent: true }))).ready).toBe(CLIENTS * BURSTS)
  expect(failures).toEqual([])
})
