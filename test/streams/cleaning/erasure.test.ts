/** Whole simulated nodes erase the removed values of a topic with `max.compaction.lag.ms` from all of their files. */
import { expect, it } from 'vitest'
import type { SimulatedNode } from '../../system/node.ts'
import { Cluster } from '../support/cluster.ts'

const SECRET = 'born on 1 April'
/** The manual's bound for a short lag. */
const BOUND_MS = 120_000

async function start(nodes: number, { lagMs = '1000', trailingLogBytesMax = 2 ** 28 } = {}) {
  const configs = { 'segment.ms': '1000', 'max.compaction.lag.ms': lagMs }
  const cluster = await Cluster.start({ nodes, checkpointBytes: 2 ** 26, trailingLogBytesMax })
  const { client } = cluster
  const definitions = await cluster.run(client.admin.exportDefinitions())
  const streams = [{ ...definitions.streams![0]!, stream: 'c', compacted: true, config: JSON.stringify(configs) }]
  await cluster.run(client.admin.importDefinitions({ ...definitions, streams }))
  const queue = client.queue('q')
  await cluster.run(queue.declare())
  const set = (key: string, value: string) => client.stream('c').append('t', value, { key })
  return { cluster, queue, set }
}

function filesWith({ disk }: SimulatedNode, text = SECRET): string[] {
  return ['/wal', '/streams']
    .flatMap((directory) => disk.files.paths(directory))
    .filter((path) => Buffer.from(disk.files.contents(path)).includes(text))
}

async function expectErased(cluster: Cluster, nodes = cluster.nodes): Promise<void> {
  const left = () => nodes.flatMap((node) => filesWith(node))
  expect(left()).not.toEqual([])
  for (let ms = 0; ms < BOUND_MS && left().length > 0; ms += 5_000) await cluster.pass(5_000)
  expect(left()).toEqual([])
}

it('An idle cluster erases a replaced value, and keeps the backlog that shares its entries and files', async () => {
  const { cluster, queue, set } = await start(3)
  const jobs = Array.from({ length: 60 }, (_, i) => `job ${i}`.padEnd(2_000))
  for (const job of jobs) await cluster.run(Promise.all([set('a', SECRET), queue.send(job)]))
  await cluster.run(set('a', 'erased'))
  await expectErased(cluster)
  for (const node of cluster.nodes) node.crash()
  await cluster.restart()
  for (const node of cluster.nodes) {
    const client = await cluster.connect([node])
    expect((await cluster.run(client.stream('c').read().next())).value).toMatchObject({ key: 'a', body: 'erased' })
    expect(jobs.filter((job) => filesWith(node, job).length === 0)).toEqual([])
  }
  const received = await cluster.run(queue.receive({ max: jobs.length }))
  expect(received.map(({ body }) => body)).toEqual(jobs)
})

it('The files that wait to be reused lose the value too, and an idle node then leaves its log alone', async () => {
  const { cluster, set } = await start(1, { trailingLogBytesMax: 0 })
  const node = cluster.nodes[0]!
  const spares = () => node.disk.files.paths('/wal').filter((path) => path.endsWith('.spare'))
  for (let i = 0; i < 100; i++) await cluster.run(set('a', SECRET.padEnd(3_000)))
  await cluster.run(set('a', 'erased'))
  await cluster.pass(5_000)
  await cluster.checkpoint()
  await cluster.until(() => spares().length > 0)
  await cluster.run(set('b', 'begins a segment'.padEnd(100_000)))
  await expectErased(cluster)
  await cluster.pass(65_000)
  const paths = node.disk.files.paths('/wal')
  await cluster.pass(BOUND_MS)
  expect(node.disk.files.paths('/wal')).toEqual(paths)
})

it('A node that is down does not keep the others from erasing, and erases when it is back', async () => {
  const { cluster, set } = await start(3)
  await cluster.run(set('a', SECRET))
  await cluster.checkpoint()
  const [absent] = cluster.followers
  const others = cluster.nodes.filter((node) => node !== absent)
  absent!.crash()
  await cluster.run(set('a', 'erased'))
  await expectErased(cluster, others)
  await cluster.restart()
  await expectErased(cluster)
})

it('A restart between the cleaning and the erasure does not cancel it', async () => {
  const { cluster, set } = await start(1)
  for (const value of [SECRET, 'erased']) await cluster.run(set('a', value))
  await cluster.pass(5_000)
  await cluster.checkpoint()
  cluster.nodes[0]!.crash()
  await cluster.restart()
  await expectErased(cluster)
})

it('The log of a cluster without the config is not rewritten', async () => {
  const { cluster, set } = await start(1, { lagMs: '9223372036854775807' })
  for (const value of [SECRET, 'replaced']) await cluster.run(set('a', value))
  await cluster.pass(BOUND_MS)
  expect(filesWith(cluster.nodes[0]!)).toEqual([expect.stringMatching(/\.wal$/)])
})
