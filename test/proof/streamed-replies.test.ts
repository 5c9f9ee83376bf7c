// @isolated
/** Streamed replies whose nodes are killed or frozen, with clients of the present build and of the previous release. */
import { beforeAll, expect, it } from 'vitest'
import { connect, type MeshError } from '../../client/index.ts'
import { importReleased, releasedBin } from '../releases/released.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { HANG_MS, startCluster } from './for-test.ts'
import { packMeshmq } from './packed.ts'

beforeAll(packMeshmq, 200_000)

it(
  'goes on without a gap, a repeat or a second handler when the node of its reader or its responder is killed',
  async () => {
    const running = await startCluster({}, 3)
    const [present, released] = [{ connect }, await importReleased('client/index.js')]
    // A reader of the previous release keeps no ticket, so its stream ends with its own node.
    const scenarios = [
      { reader: present, responder: released, victimAt: 0 },
      { reader: released, responder: present, victimAt: 1 },
      { reader: present, responder: present, victimAt: 0, responderAt: 0 },
    ]
    for (const [i, { reader, responder, victimAt, responderAt = 1 }] of scenarios.entries()) {
      const at = async (sdk: typeof present, node: number) => {
        const servers = [running.urls[node]!, running.urls[2]!]
        return closeAfterTest(await sdk.connect({ servers, serverOrder: 'listed', logger: false }))
      }
      const [page, service] = [await at(reader, 0), await at(responder, responderAt)]
      const victim = running.nodes[victimAt]!
      const killed = Promise.withResolvers<void>()
      let runs = 0
      await service.respond(`ask.${i}`, async function* () {
        runs++
        yield* [0, 1, 2]
        await killed.promise
        yield* [3, 4, 5]
      })
      const got: unknown[] = []
      for await (const { body } of page.requestStream(`ask.${i}`, 0, { timeoutMs: HANG_MS / 4 }))
        if (got.push(body) === 2) await victim.kill().then(killed.resolve)
      expect({ got, runs }).toEqual({ got: [0, 1, 2, 3, 4, 5], runs: 1 })
      victim.start()
      await running.ready()
    }
  },
  HANG_MS,
)

/** Reads six chunks with the default timeout, and has `fault` happen after the second. */
async function readThrough(readerUrls: string[], responderUrls: string[], fault: () => unknown) {
  const at = async (servers: string[]) =>
    closeAfterTest(await connect({ servers, serverOrder: 'listed', logger: false }))
  const [page, service] = [await at(readerUrls), await at(responderUrls)]
  const happened = Promise.withResolvers<void>()
  const got: unknown[] = []
  await service.respond('ask', async function* () {
    yield* [0, 1]
    await happened.promise
    yield* [2, 3, 4, 5]
  })
  try {
    for await (const { body } of page.requestStream('ask', 0))
      if (got.push(body) === 2) await Promise.resolve(fault()).then(() => happened.resolve())
  } catch (error) {
    got.push(`${(error as MeshError).code}: ${(error as MeshError).message}`)
  }
  return got
}

it.each([
  ['reader', 0],
  ['responder', 1],
])(
  'outlasts a frozen node of its %s with the default timeout',
  async (_, victimAt) => {
    const { nodes, urls } = await startCluster({}, 3)
    const got = await readThrough([urls[0]!, urls[2]!], [urls[1]!, urls[2]!], () => nodes[victimAt]!.freeze())
    expect(got).toEqual([0, 1, 2, 3, 4, 5])
  },
  HANG_MS,
)

it.each([
  ['kill', [0, 1, "Connection: request to 'ask': the stream was lost"]],
  ['stop', [0, 1, 2, 3, 4, 5]],
] as const)(
  'has no gap or repeat when its reader moves to a node of the previous release after a %s',
  async (how, expected) => {
    const cluster = await startCluster({}, 3, releasedBin())
    const { nodes, urls } = cluster
    await cluster.restart(nodes[0]!)
    expect(await readThrough([urls[0]!, urls[2]!], [urls[1]!], () => nodes[0]![how]())).toEqual(expected)
  },
  HANG_MS,
)
