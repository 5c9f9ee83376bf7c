/**
 * A rolling restart of processes, as an operator's tools do it: each node in turn gets SIGTERM and is started again.
 * Clients that know all nodes move before theirs stops. A client that knows only one node waits for it. No call may
 * fail.
 */
import { beforeAll, expect, it, vi } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { CallTracker } from '../support/call-tracker.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { HANG_MS, startCluster } from './for-test.ts'
import { packMeshmq } from './packed.ts'

async function client(servers: string[]): Promise<Client> {
  return closeAfterTest(await connect({ servers, publishTimeoutMs: HANG_MS, requestTimeoutMs: HANG_MS / 4 }))
}

vi.setConfig({ testTimeout: HANG_MS })
beforeAll(packMeshmq, 200_000)

it('fails no call while every process gets SIGTERM and is started again', async () => {
  // A node that waited for a client to the end of this time would make the test hang.
  const running = await startCluster({ drainMs: 3_600_000, sessionLeaseMs: HANG_MS })
  const { urls } = running
  const tracker = new CallTracker()
  const roaming = await Promise.all(urls.map((_, i) => client([...urls.slice(i), ...urls.slice(0, i)])))
  const pinned = await Promise.all(urls.map((url) => client([url])))
  const received: number[] = []
  const consumer = roaming[0]!
  await consumer.subscribe('rolled', ({ body }) => received.push(body as number), { queue: 'rolled', concurrency: 1 })
  for (const each of roaming) await each.respond('echo', ({ body }) => body)
  let isOver = false
  let sent = 0
  const tick = () => {
    if (isOver) return
    const [publisher, number] = [roaming[1]!, sent++]
    tracker.track('publish', publisher.publish('rolled', number))
    for (const each of roaming) {
      tracker.track('request', each.request('echo', number), ({ body }) => expect(body).toBe(number))
    }
    for (const each of pinned) tracker.track('pinned publish', each.publish('pinned', number, { requireQueue: false }))
    void running.pause(5).then(tick)
  }
  tick()
  const stopsMs: number[] = []
  for (const node of running.nodes) {
    const sinceMs = performance.now()
    expect(await node.stop(), `exit code of ${node.id}`).toBe(0)
    stopsMs.push(performance.now() - sinceMs)
    node.start()
    await running.ready()
  }
  isOver = true
  await tracker.settled()
  console.info(`stops took ${stopsMs.map(Math.round)} ms; slowest calls:`, tracker.slowestMs)
  expect(tracker.failures).toEqual([])
  await eventually(() => received.length >= sent, { what: 'all messages have come' })
  expect(received).toEqual(Array.from({ length: sent }, (_, i) => i))
})
