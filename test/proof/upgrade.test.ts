// @isolated
/**
 * A rolling upgrade of real processes under load, from the previous release to the present build, and back while the
 * cluster still follows the release's rules. It ends at the newest machine version. Clients of both builds take part, and
 * that of the present build knows only the address of a balancer.
 */

import { readFileSync } from 'node:fs'
import { beforeAll, expect, it } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { Balancer } from '../../jepsen-lite/cluster/balancer.ts'
import { PREVIOUS_RELEASE } from '../../wire/release.ts'
import { importReleased, releasedBin } from '../releases/released.ts'
import { get, requestUpgrade, trusted } from '../support/admin.ts'
import { CallTracker } from '../support/call-tracker.ts'
import { TestAuthority } from '../support/certificates.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { hasAllRuns } from '../support/property.ts'
import { HANG_MS, REFUSAL, startCluster } from './for-test.ts'
import { packMeshmq } from './packed.ts'
import type { NodeProcess, ProcessCluster } from './process-cluster.ts'

const authority = new TestAuthority()

beforeAll(packMeshmq, 200_000)

/** Connects a client. The release's SDK has the same shape as the present one in all calls that this test uses. */
async function clientOf(sdk: { connect: typeof connect }, servers: string[]): Promise<Client> {
  const tls = servers[0]!.startsWith('wss:') && { tls: { ca: readFileSync(authority.ca, 'utf8') } }
  return closeAfterTest(
    await sdk.connect({ servers, ...tls, publishTimeoutMs: HANG_MS, requestTimeoutMs: HANG_MS / 4 }),
  )
}

/** Uses a stream with segments, a group and a store beside the queue `jobs`, through a restart of all nodes. */
async function expectStreamsWork(running: ProcessCluster, client: Client): Promise<void> {
  const [stream, store] = [client.stream<string>('events'), client.store('settings')]
  const group = stream.group('audit')
  const bodies = Array.from({ length: 20 }, (_, i) => `${i}`.padEnd(2_000, '.'))
  await stream.declare({ bind: 'jobs.*', retention: 'forever', segmentBytes: 16_384 })
  await group.declare()
  await store.declare()
  for (const [offset, body] of bodies.entries())
    expect(await stream.append('jobs.made', body)).toMatchObject({ offset })
  const consume = async (count: number) => {
    const got: string[] = []
    while (got.length < count) {
      for (const message of await group.receive({ max: count - got.length, waitMs: 10_000 })) {
        got.push(message.body)
        await message.ack()
      }
    }
    return got
  }
  expect(await consume(5)).toEqual(bodies.slice(0, 5))
  const { revision } = await store.set('theme', 'dark')
  await Promise.all(running.nodes.map((node) => node.stop()))
  for (const node of running.nodes) node.start()
  await running.ready()
  for (const { url } of running.nodes) {
    const reader = await clientOf({ connect }, [url])
    const read: unknown[] = []
    for await (const { body } of reader.stream('events').read({ from: 'first', follow: false })) read.push(body)
    expect(read).toEqual(bodies)
    expect(await (await get(url, '/metrics')).text()).toMatch(/^meshmq_stream_segments\S* [1-9]/m)
    await reader.close()
  }
  expect(await consume(15)).toEqual(bodies.slice(5))
  expect(await store.get('theme')).toMatchObject({ value: 'dark', revision })
}

/** Streamed replies and a request to all responders, which are of both builds. */
async function expectRequestsWork(client: Client): Promise<void> {
  const read = async (topic: string) => {
    const bodies: unknown[] = []
    for await (const { body } of client.requestStream(topic, 7)) bodies.push(body)
    return bodies
  }
  const results = await client.requestAll('who', 0)
  expect(results.map((each) => (each.status === 'fulfilled' ? each.value.body : each.reason)).sort()).toEqual([
    'old',
    'present',
  ])
  expect([await read('count'), await read('echo.old')]).toEqual([[1, 2, 3], [7]])
  expect(await client.responders('who')).toHaveLength(2)
}

it.each(hasAllRuns ? [false, true] : [true])(
  'fails no call and loses nothing while nodes go from the previous release to this build, and back (TLS: %s)',
  async (hasTls) => {
    const released = releasedBin()
    const sdk = await importReleased('client/index.js')
    // With a CA and no secret, nodes authenticate each other by their certificates alone.
    const tls = hasTls ? await authority.sign() : undefined
    if (tls !== undefined) trusted.push(readFileSync(tls.ca, 'utf8'))
    const running = await startCluster({ ...(tls && { tls }) }, 3, released)
    const tracker = new CallTracker()
    const old = await clientOf(sdk, running.urls)
    // It has no health checks, so it also chooses the node that stops.
    const balancer = await Balancer.open(running.urls)
    closeAfterTest({ close: async () => balancer.close() })
    const present = await clientOf({ connect }, [balancer.url])
    const got: { old: number[]; present: number[] } = { old: [], present: [] }
    for (const [name, client] of Object.entries({ old, present })) {
      const take = ({ body }: { readonly body: unknown }) => got[name as keyof typeof got].push(body as number)
      await client.subscribe('load', take, { queue: `for-${name}`, concurrency: 100 })
      await client.respond(`echo.${name}`, ({ body }) => body)
      await client.respond('who', () => name)
    }
    await present.respond('count', async function* () {
      yield* [1, 2, 3]
    })
    const expectBothWork = () => Promise.all([old, present].map(expectRequestsWork))
    let sent = 0
    let isOver = false
    const tick = () => {
      if (isOver) return
      const number = sent++
      tracker.track('publish', (number % 2 === 0 ? old : present).publish('load', number))
      for (const [from, client] of Object.entries({ old, present })) {
        for (const to of ['old', 'present']) {
          const request = client.request(`echo.${to}`, number)
          tracker.track(`request from ${from} to ${to}`, request, ({ body }) => expect(body).toBe(number))
        }
      }
      void running.pause(10).then(tick)
    }
    tick()
    const [n1, n2, n3] = running.nodes as [NodeProcess, NodeProcess, NodeProcess]
    await expectBothWork()
    await running.restart(n1)
    await running.restart(n2)
    await expectBothWork()
    // The release would close its connection to a member that asks for its status.
    await eventually(async () => {
      const { statuses, older } = await (await get(n1.url, '/cluster/status')).json()
      return statuses.length === 2 && older.join() === n3.id
    })
    // A node may go back to the release as long as the cluster follows the release's rules.
    await running.restart(n1, released)
    await running.restart(n1)
    await running.restart(n3)
    await expectBothWork()
    await running.upgrade()
    await expectBothWork()
    const sentBefore = sent
    await eventually(() => sent > sentBefore + 20, { what: 'the load goes on under the new rules' })
    isOver = true
    await tracker.settled()
    expect(tracker.failures).toEqual([])
    const all = Array.from({ length: sent }, (_, i) => i)
    for (const numbers of Object.values(got)) {
      await eventually(() => numbers.length >= sent, { what: 'all messages have come', withinMs: 60_000 })
      expect(numbers.toSorted((a, b) => a - b)).toEqual(all)
    }
    await running.agreedState()
  },
  HANG_MS,
)

it(
  `has the state of ${PREVIOUS_RELEASE}, finalizes only without it, and is then refused by it`,
  async () => {
    const released = releasedBin()
    const running = await startCluster({}, 3, released)
    const [n1, n2, n3] = running.nodes as [NodeProcess, NodeProcess, NodeProcess]
    const client = await clientOf({ connect }, running.urls)
    await client.queue('jobs').declare()
    await client.queue('jobs').bind('jobs.*')
    for (const node of [n1, n2]) {
      await running.restart(node)
      await Promise.all(Array.from({ length: 100 }, (_, i) => client.publish('jobs.made', i)))
      for (const message of await client.queue('jobs').receive({ max: 50 })) await message.ack()
      await running.agreedState()
    }
    // The present build must lead here, since the release knows no newer version. The response names the node that
    // prevents the upgrade.
    for (let tries = 0; tries < 20 && (await running.leader()) === n3; tries++) await n3.stop().then(() => n3.start())
    await running.ready()
    const refused = await requestUpgrade((await running.leader()).url)
    expect(refused.status).toBe(409)
    expect(await refused.text()).toContain(n3.id)
    await running.restart(n3)
    await running.upgrade()
    await expectStreamsWork(running, client)
    await running.agreedState()
    // If an operator starts the release again, it ends with an error and does no harm.
    await n3.stop()
    n3.bin = released
    n3.start()
    await n3.gone()
    expect(n3.output).toMatch(REFUSAL)
    expect((await get(n1.url, '/readyz')).ok).toBe(true)
    n3.bin = undefined
    n3.start()
    await running.ready()
    await running.agreedState()
    const { ready } = await client.queue('jobs').stats({ consistent: true })
    // The queue has got the appends too. Its oldest message was published before the upgrade.
    expect(ready).toBe(120)
    expect(await client.queue('jobs').receive({ max: 1 })).toMatchObject([{ body: 0 }])
  },
  HANG_MS,
)
