/**
 * Counts the hops between nodes and the disk syncs that everyday operations take in sequence. On a real network these
 * decide the latency. The expected counts are the table in the manual. All times are simulated milliseconds.
 */
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import type { SimulatedNode } from '../node.ts'
import { SteadyCluster } from './cluster.ts'
import { type Operation, operations } from './operations.ts'

const page = readFileSync(new URL('../../../docs/operations/zones.md', import.meta.url), 'utf8')

/** Far below the interval of heartbeats, so that an operation that waits for one gets a higher count. */
const STEP_MS = 10
/** The work that follows an operation has ended by then. It is no multiple of a node's timers, so their phase varies. */
const REST_MS = 137
const RUNS = 3
const SLOW_SYNC_MS = 100
const PLACES = ['leader', 'follower'] as const

type At = (typeof PLACES)[number]

let names = 0

/** Makes something slow, and returns the function that ends that. */
type Slowdown = (cluster: SteadyCluster) => () => void

/** Resolves with a function that times the operation: the median of some runs, after a first use. */
async function prepare(cluster: SteadyCluster, operation: Operation, at: At) {
  const name = `name${names++}`
  // The second follower has no clients.
  const pair = [cluster.leader.id, cluster.followers[0]!.id]
  const [node, otherNode] = (at === 'leader' ? pair : pair.reverse()) as [string, string]
  const prepared = await operation.prepare({ process: cluster.newClient(name), node, otherNode, name })
  const { before, run } = typeof prepared === 'function' ? { before: undefined, run: prepared } : prepared
  const timeOnce = async (slowdown?: Slowdown) => {
    await before?.()
    await cluster.caughtUp()
    await cluster.wait(REST_MS)
    const end = slowdown?.(cluster)
    return cluster.time(run).finally(end)
  }
  await timeOnce()
  return async (slowdown?: Slowdown) => {
    const times: number[] = []
    while (times.length < RUNS) times.push(await timeOnce(slowdown))
    return times.sort((a, b) => a - b)[(RUNS - 1) / 2]!
  }
}

async function countSteps(cluster: SteadyCluster, operation: Operation, at: At): Promise<string> {
  const time = await prepare(cluster, operation, at)
  cluster.setDelays(STEP_MS, 0)
  const hops = Math.round((await time()) / STEP_MS)
  cluster.setDelays(0, STEP_MS)
  return `${hops} / ${Math.round((await time()) / STEP_MS)}`
}

/** A follower's commit has two more hops: to the leader, and back. */
function minimumOf({ needs: { commits = 0, roundTrips = 0 } }: Operation, hopsOfCommit: 2 | 4): string {
  return `${commits * hopsOfCommit + 2 * roundTrips} / ${commits}`
}

/** The manual's table with a row for each operation. There, operations with equal counts share a row: `SDK: a; b. SQS: c`. */
function listedRows(): string[] {
  return [...page.matchAll(/^\| (.*?) (\| \d+ \/ \d+ \|.*)$/gm)].flatMap(([, titles, counts]) =>
    titles!.split('. ').flatMap((group) => {
      const [protocol, names] = group.split(': ')
      return names!.split('; ').map((name) => `| ${protocol}: ${name} ${counts}`)
    }),
  )
}

it('operations take the hops and syncs that the manual lists', async () => {
  const rows = await SteadyCluster.run(async (cluster) => {
    const rows: string[] = []
    for (const operation of operations) {
      const atLeader = await countSteps(cluster, operation, 'leader')
      const atFollower = await countSteps(cluster, operation, 'follower')
      const cells = [operation.title, atLeader, minimumOf(operation, 2), atFollower, minimumOf(operation, 4)]
      rows.push(`| ${cells.join(' | ')} |`)
    }
    return rows
  })
  // A count that has risen is a regression. If one has fallen, lower it in the manual.
  expect(rows.sort()).toEqual(listedRows().sort())
})

function slowDisk(nodeOf: (cluster: SteadyCluster) => SimulatedNode): Slowdown {
  return (cluster) => {
    const node = nodeOf(cluster)
    cluster.setSyncMs(node, SLOW_SYNC_MS)
    return () => cluster.setSyncMs(node, 0)
  }
}

const stalledFollower: Slowdown = ({ followers }) => {
  followers[1]!.pause()
  return () => followers[1]!.resume()
}

it('one slow disk delays nothing, and a stalled follower only the PUBLISH of Redis', async () => {
  const slowdowns = {
    leaderDisk: slowDisk(({ leader }) => leader),
    firstFollowerDisk: slowDisk(({ followers }) => followers[0]!),
    secondFollowerDisk: slowDisk(({ followers }) => followers[1]!),
    stalledFollower,
  }
  const delayed = await SteadyCluster.run(async (cluster) => {
    const delayed: string[] = []
    cluster.setDelays(STEP_MS, 0)
    for (const operation of operations) {
      for (const at of PLACES) {
        const time = await prepare(cluster, operation, at)
        const usualMs = await time()
        for (const [name, slowdown] of Object.entries(slowdowns)) {
          const ms = await time(slowdown)
          if (ms > usualMs + STEP_MS / 2) delayed.push(`${name}: ${operation.title}, at the ${at}`)
        }
      }
    }
    return delayed
  })
  const broadcasts = operations.filter(({ title }) => title.includes('`PUBLISH`'))
  const atBoth = ({ title }: Operation) => PLACES.map((at) => `stalledFollower: ${title}, at the ${at}`)
  expect(delayed).toEqual(broadcasts.flatMap(atBoth))
})

it('a read at a follower that is 110 ms away takes one round trip', async () => {
  const read = operations.find(({ title }) => title === 'Redis: `GET`')!
  const tookMs = await SteadyCluster.run(async (cluster) => {
    const time = await prepare(cluster, read, 'follower')
    cluster.setDelays(110, 0)
    return time()
  })
  expect(tookMs).toBeCloseTo(220)
})

it('a node that returns installs 48 MiB within the round trips that the manual names', async () => {
  const hopMs = 25
  const { tookMs, installs } = await SteadyCluster.run(async (cluster) => {
    const follower = cluster.followers[0]!
    follower.crash()
    const client = await cluster.newClient('publisher').connect({ servers: cluster.leader.id })
    const queue = client.queue('backlog')
    await queue.declare()
    const body = Buffer.alloc(2 ** 16)
    for (let i = 0; i < 48 * 16; i++) await queue.send(body)
    await cluster.wait(20_000)
    cluster.setDelays(hopMs, 0)
    follower.start()
    return { tookMs: await cluster.time(() => cluster.caughtUp()), installs: follower.work.installs }
  }, 2 ** 20)
  expect(installs).toBe(1)
  expect(tookMs / (2 * hopMs)).toBeLessThanOrEqual(Number(/48 MiB in at most (\d+) round trips/.exec(page)![1]))
})
