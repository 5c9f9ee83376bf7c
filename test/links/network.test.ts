/** Cuts the network between a runner and each of its clusters. */
import { expect, it } from 'vitest'
import { LINKS_STORE, type LinkRecord, linkAlarmsOf, linkStatsOf } from '../../wire/model/links/link.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { TcpProxy } from '../support/tcp-proxy.ts'
import { append, type Cluster, PATIENTLY, run, startCluster, untilBodies, untilLink } from './scene.ts'

/** Larger than any request of a runner that has no copies. */
const LARGE = 'x'.repeat(4_000)

async function behindProxy({ mesh }: Cluster, requestTimeoutMs: number) {
  const proxy = closeAfterTest(await TcpProxy.to(mesh.url('n1')))
  const reconnect = { initialMs: 10, maxMs: 50 }
  return { mesh, proxy, client: await mesh.clientOf([proxy.url], { logger: false, reconnect, requestTimeoutMs }) }
}

it('A link that is cut off from its source says why it is stalled, and then catches up', async () => {
  const [a, b] = await Promise.all([startCluster(), startCluster()])
  const source = await behindProxy(a, 1_000)
  const entry = async () => (await b.client.store<LinkRecord>(LINKS_STORE).get('l'))!
  await append(a, 1)
  const first = run(a, b)
  await untilBodies(b, [1])
  await first.close()
  run(source, b)
  source.proxy.break()
  await append(a, 2, 3)
  await expect.poll(async () => (await entry()).value.outage, PATIENTLY).toBeDefined()
  const { value, timestamp } = await entry()
  // The report of the error does not count as progress.
  const stats = linkStatsOf('l', value, timestamp.getTime(), timestamp.getTime() + 30_000)!
  expect(stats).toMatchObject({ state: 'stalled', copied: 1 })
  expect(linkAlarmsOf([stats])).toEqual([expect.stringContaining('l: at the source: ')])

  source.proxy.restore()
  await untilBodies(b, [1, 2, 3])
  await expect.poll(async () => (await entry()).value.outage, PATIENTLY).toBeUndefined()
})

it('A batch arrives once if the network loses its confirm', async () => {
  const [a, b] = await Promise.all([startCluster(), startCluster()])
  const destination = await behindProxy(b, 60_000)
  const cut = destination.proxy.dropRepliesAfter(LARGE.length)
  run(a, destination)
  await append(a, LARGE)
  await cut
  await untilBodies(b, [LARGE])
  expect(await b.client.admin.links()).toMatchObject([{ copied: 1 }])
  await append(a, 2)
  destination.proxy.break()
  destination.proxy.restore()
  await untilBodies(b, [LARGE, 2])
  await untilLink(b, { state: 'running', copied: 2, lag: 0 })
})

it.each(['source', 'destination'])(
  'A runner that was cut off from its %s repeats nothing that a standby has copied',
  async (end) => {
    const [a, b] = await Promise.all([startCluster(), startCluster()])
    const [source, destination] = [await behindProxy(a, 60_000), await behindProxy(b, 60_000)]
    const { proxy } = end === 'source' ? source : destination
    run(source, destination)
    await append(a, 1)
    await untilBodies(b, [1])
    proxy.break()
    await append(a, 2)
    const standby = run(a, b)
    await untilBodies(b, [1, 2])
    await standby.close()
    proxy.restore()
    await append(a, 3)
    await untilBodies(b, [1, 2, 3])
  },
)
