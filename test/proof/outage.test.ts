import { beforeAll, expect, it, vi } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { statusOf } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { HANG_MS, startCluster } from './for-test.ts'
import { Ledger, noViolations, Receipts } from './ledger.ts'
import { consumeLoad, declareBound, publishLoad } from './load.ts'
import { packMeshmq } from './packed.ts'

async function client(servers: string[], publishTimeoutMs = HANG_MS): Promise<Client> {
  return closeAfterTest(await connect({ servers, publishTimeoutMs }))
}

vi.setConfig({ testTimeout: HANG_MS })
beforeAll(packMeshmq, 200_000)

it('keeps every confirmed message, in order, after kill -9 of all three nodes at once under load', async () => {
  const cluster = await startCluster()
  const { nodes, urls } = cluster
  const ledger = new Ledger()
  const before = new Receipts()
  const audit = new Receipts()
  const consumer = await client(urls)
  await consumeLoad(consumer, 'half', 'load.#', before)
  const auditor = await client(urls)
  await declareBound(auditor, 'all', 'load.#')

  let enough = Number.POSITIVE_INFINITY
  const publishers = await Promise.all(
    [0, 1, 2].map(async (i) => ({
      client: await client([urls[i]!]),
      publisher: `p${i}`,
      topic: `load.p${i}`,
    })),
  )
  const published = Promise.all(
    publishers.map((each) => publishLoad({ ...each, cluster, ledger, isEnough: () => ledger.acked >= enough })),
  )
  await eventually(() => ledger.acked > 1_000 && before.count > 500)
  // Like a power failure: no node can close its connections.
  await Promise.all(nodes.map((node) => node.kill()))
  const confirmed = ledger.acked
  for (const node of nodes) node.start()
  await cluster.ready()
  enough = confirmed + 500
  await published

  expect(ledger.errors).toEqual([])
  await consumeLoad(auditor, 'all', 'load.#', audit)
  await eventually(() => audit.count >= ledger.acked && before.count >= ledger.acked).catch(() => {})
  expect(audit.check(ledger)).toEqual(noViolations)
  expect(before.check(ledger)).toEqual(noViolations)
  await cluster.agreedState()
})

it('waits without a majority, then fails with NoQuorum and the right outcome, and continues when one node returns', async () => {
  const leaderlessCloseMs = 3_000
  const cluster = await startCluster({ leaderlessCloseMs })
  const { nodes } = cluster
  const survivor = await cluster.leader()
  const others = nodes.filter((node) => node !== survivor)
  const persistent = await client([survivor.url], 60_000)
  const brief = await client([survivor.url], 1_500)
  await declareBound(persistent, 'all', 'outage.#')
  await brief.publish('outage.before', 'before')

  await Promise.all(others.map((node) => node.kill()))
  const waiting = persistent.publish('outage.waiting', 'waiting')
  let settled = false
  const settle = () => {
    settled = true
  }
  waiting.then(settle, settle)

  // The node still holds its clients' sockets. The message has been sent, so its outcome is unknown.
  await expect(brief.publish('outage.sent', 'sent')).rejects.toMatchObject({ code: 'NoQuorum', outcome: 'unknown' })
  expect(settled).toBe(false)

  // Now the node has disconnected its clients, so their messages are not sent.
  await eventually(async () => (await statusOf(survivor.url)).sessions === 0, { withinMs: 3 * leaderlessCloseMs })
  const unsent = brief.publish('outage.unsent', 'unsent')
  await expect(unsent).rejects.toMatchObject({ code: 'NoQuorum', outcome: 'not-applied' })
  expect(settled).toBe(false)

  others[0]!.start()
  await waiting
  // The longer timeout covers the backoff between two attempts to connect.
  await brief.publish('outage.after', 'after', { timeoutMs: 30_000 })

  const bodies: unknown[] = []
  await persistent.subscribe('outage.#', ({ body }) => void bodies.push(body), { queue: 'all' })
  await eventually(() => bodies.includes('after') && bodies.includes('waiting'))
  // The client must finish a publish with an unknown outcome: it sends the message again, and the message is stored
  // once.
  expect(bodies.toSorted()).toEqual(['after', 'before', 'sent', 'waiting'])
  others[1]!.start()
  await cluster.ready()
  await cluster.agreedState()
})

it('confirms no message that only the leader has: frozen followers continue without it, and no message is lost or duplicated', async () => {
  const cluster = await startCluster({ leaderlessCloseMs: 60_000 })
  const { nodes } = cluster
  const leader = await cluster.leader()
  const followers = nodes.filter((node) => node !== leader)
  const publisher = await client([leader.url], 60_000)
  await declareBound(publisher, 'all', 'frozen.#')
  await publisher.publish('frozen.before', 0)

  for (const follower of followers) follower.freeze()
  let confirmed = 0
  const count = 50
  const numbers = Array.from({ length: count }, (_, i) => i + 1)
  const published = Promise.all(numbers.map((n) => publisher.publish('frozen.during', n).then(() => void confirmed++)))
  published.catch(() => {}) // Awaited below, unless the test has failed before.
  // The leader has synced the messages but gets no responses, so in the end it steps down.
  await eventually(async () => (await statusOf(leader.url)).role !== 'leader')
  const { lastIndex, commitIndex } = await statusOf(leader.url)
  expect(lastIndex).toBeGreaterThan(commitIndex)
  expect(confirmed).toBe(0)
  // Without a quorum the node serves only reads that are not consistent.
  const stats = (consistent: boolean) => publisher.queue('all').stats({ consistent })
  expect(await stats(false)).toMatchObject({ ready: 1 })
  await Promise.all([
    expect(stats(true)).rejects.toMatchObject({ retryable: true }),
    expect(publisher.request('nobody', 1, { timeoutMs: 500 })).rejects.toMatchObject({ code: 'Timeout' }),
  ])

  await leader.kill()
  for (const follower of followers) follower.thaw()
  await cluster.leader()
  leader.start()
  await published
  const bodies: unknown[] = []
  await publisher.subscribe('frozen.#', ({ body }) => void bodies.push(body), { queue: 'all', concurrency: 1 })
  await eventually(() => bodies.length > count)
  await cluster.ready()
  await cluster.agreedState()
  expect(bodies).toEqual([0, ...numbers])
})

it('continues after kill -9 of a follower, and the follower catches up', async () => {
  const cluster = await startCluster()
  const { nodes, urls } = cluster
  const leader = await cluster.leader()
  const follower = nodes.find((node) => node !== leader)!
  const ledger = new Ledger()
  const all = new Receipts()
  const publisher = await client(urls)
  await declareBound(publisher, 'all', 'load.#')
  await follower.kill()
  const isEnough = () => ledger.acked >= 2_000
  await publishLoad({ cluster, client: publisher, publisher: 'p', topic: 'load.p', ledger, isEnough })
  follower.start()
  await cluster.ready()
  await cluster.agreedState()
  // The follower now has the missed messages on its own disk. Without the former leader, it is half of the majority.
  await leader.kill()
  await consumeLoad(publisher, 'all', 'load.#', all)
  await eventually(() => all.count >= ledger.acked).catch(() => {})
  expect(ledger.errors).toEqual([])
  expect(all.check(ledger)).toEqual(noViolations)
})
