/** Streams of large chunks that fill the socket of their requester, in the system simulator without other faults. */
import { expect, it } from 'vitest'
import { sleep } from '../../client/base/timeouts.ts'
import type { Client } from '../../client/index.ts'
import { Random } from '../support/random.ts'
import { calmCluster } from './calm-cluster.ts'
import { SimulatedClient } from './client.ts'
import { normalConditions } from './network.ts'

interface Scenario {
  readonly streams: number
  readonly chunks: number
  readonly chunkBytes: number
  /** The responder's node. The reader's is n1. */
  readonly node: string
  /** The reader's process stalls for this long once it has sent its requests. */
  readonly stallMs: number
}

async function readStreams({ streams, chunks, chunkBytes, node, stallMs }: Scenario) {
  const random = new Random(1)
  const { scheduler, network, nodes, failures, step, areReady } = await calmCluster(random, () => normalConditions)
  const [reader, service] = ['reader', 'service'].map((name) => new SimulatedClient(name, network, random.fork(), 0))
  const padding = new Uint8Array(chunkBytes)
  let caller: Client | undefined
  let generators = 0
  async function connect(): Promise<void> {
    await (await service!.connect({ servers: [node] })).respond('large', async function* () {
      if (generators++ === 0 && stallMs > 0) {
        reader!.host.clock.pause()
        scheduler.after(stallMs, () => reader!.host.clock.resume())
      }
      // The node sees that a socket is full only after it has written to it, so the streams begin one after the other.
      if (stallMs > 0) await sleep(service!.clock, generators)
      for (let index = 0; index < chunks; index++) yield { index, padding }
    })
    caller = await reader!.connect({ servers: ['n1'] })
  }
  const ends: unknown[] = []
  async function read(): Promise<void> {
    const indexes: unknown[] = []
    try {
      for await (const { body } of caller!.requestStream('large', 0)) indexes.push(body.index)
    } catch (error) {
      indexes.push(`${error}`)
    }
    ends.push(indexes)
  }
  await step(0, () => nodes.map((each) => each.start()), areReady)
  await step(0, connect, () => caller !== undefined)
  const before = { ...network.counts }
  await step(
    100,
    () => Array.from({ length: streams }, read),
    () => ends.length === streams,
  )
  expect(failures).toEqual([])
  expect(ends).toEqual(Array(streams).fill(Array.from({ length: chunks }, (_, i) => i)))
  expect(generators).toBe(streams)
  expect(network.counts.dials - before.dials, 'new connections').toBe(0)
  const hops = node === 'n1' ? 2 : 3
  /** The bytes on all sockets, as a multiple of those that would be needed if no part were sent again. */
  return (network.counts.bytes - before.bytes) / (hops * streams * chunks * chunkBytes)
}

it('a part that the node drops while the socket of its requester is full is sent again', async () => {
  const traffic = await readStreams({ streams: 45, chunks: 2, chunkBytes: 900_000, node: 'n1', stallMs: 1_500 })
  expect(traffic).toBeGreaterThan(1.05)
})

it.each(['n1', 'n2'])('200 streams of large chunks from %s to one reader arrive whole', async (node) => {
  const traffic = await readStreams({ streams: 200, chunks: 3, chunkBytes: 200_000, node, stallMs: 0 })
  expect(traffic).toBeLessThan(1.5)
})
