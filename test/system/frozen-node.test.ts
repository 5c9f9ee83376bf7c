/** A streamed reply whose node freezes, in the system simulator without other faults. */
import { expect, it } from 'vitest'
import { sleep } from '../../client/base/timeouts.ts'
import { Random } from '../support/random.ts'
import { calmCluster } from './calm-cluster.ts'
import { SimulatedClient } from './client.ts'
import { normalConditions } from './network.ts'

/** The clients notice the silence at a tick of their heartbeat timers, so the moment of the freeze matters. */
const MOMENTS_MS = [0, 700, 1_400, 2_100, 2_800, 3_500, 4_200]

async function readThroughFreeze(readerAt: string, responderAt: string, frozen: string, momentMs: number) {
  const random = new Random(momentMs)
  const { network, nodes, failures, step, areReady } = await calmCluster(random, () => normalConditions)
  const [reader, service] = ['reader', 'service'].map((name) => new SimulatedClient(name, network, random.fork(), 0))
  const got: unknown[] = []
  let hasEnded = false
  async function read(): Promise<void> {
    const hasFrozen = Promise.withResolvers<void>()
    const responder = await service!.connect({ servers: [responderAt, 'n3'], serverOrder: 'listed' })
    await responder.respond('ask', async function* () {
      yield* [0, 1]
      await hasFrozen.promise
      yield* [2, 3]
    })
    const caller = await reader!.connect({ servers: [readerAt, 'n3'], serverOrder: 'listed' })
    await sleep(reader!.clock, momentMs)
    try {
      for await (const { body } of caller.requestStream('ask', 0)) {
        if (got.push(body) !== 2) continue
        nodes.find(({ id }) => id === frozen)!.pause()
        hasFrozen.resolve()
      }
    } catch (error) {
      got.push(`${error}`)
    }
    hasEnded = true
  }
  await step(0, () => nodes.map((each) => each.start()), areReady)
  await step(0, read, () => hasEnded)
  expect(failures).toEqual([])
  return got
}

it.each([
  ['its reader', 'n1', 'n2', 'n1'],
  ['its responder', 'n1', 'n2', 'n2'],
  ['both', 'n1', 'n1', 'n1'],
])('a stream outlasts the frozen node of %s, at whatever moment it freezes', async (_, ...places) => {
  for (const momentMs of MOMENTS_MS)
    expect(await readThroughFreeze(...places, momentMs), `at ${momentMs} ms`).toEqual([0, 1, 2, 3])
})
