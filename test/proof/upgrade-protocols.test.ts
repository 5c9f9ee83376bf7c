/**
 * A rolling upgrade from the previous release under traffic of all five protocols. A restart closes the connections
 * of the adapters, so their calls may fail. But each protocol must work at each node after each step, and lose nothing.
 */
import { beforeAll, expect, it } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { ADAPTERS, type AdapterPorts, adapterOptions } from '../releases/protocol-clients.ts'
import { releasedBin } from '../releases/released.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/place.ts'
import { startCluster } from './for-test.ts'
import { packMeshmq } from './packed.ts'
import type { NodeProcess, ProcessCluster } from './process-cluster.ts'
import { rounds } from './protocol-rounds.ts'

const TEST_MS = 300_000
const ROUND_PAUSE_MS = 50

beforeAll(packMeshmq, 200_000)

/** Runs the rounds of one protocol, at each node in turn, until it is closed. */
function startTraffic(name: string, cluster: ProcessCluster, client: Client, nodes: readonly AdapterPorts[]) {
  const [confirmed, received] = [new Set<string>(), new Set<string>()]
  let [started, successesInRow, isClosed] = [0, 0, false]
  let lastError: unknown
  const runRound = async () => {
    const body = `${name} ${++started}`
    const reports = { onConfirmed: () => confirmed.add(body), onReceived: (text: string) => received.add(text) }
    try {
      await rounds[name]!({ ports: nodes[started % nodes.length]!, client, body, ...reports })
      successesInRow++
    } catch (error) {
      successesInRow = 0
      lastError = error
    }
    await cluster.pause(ROUND_PAUSE_MS)
    return isClosed
  }
  const ended = eventually(runRound, { withinMs: TEST_MS, pollMs: 0 })
  return closeAfterTest({
    async expectWorksAtAllNodes() {
      successesInRow = 0
      // The first of these rounds may have begun earlier.
      await eventually(() => expect(successesInRow, `${name}: ${lastError}`).toBeGreaterThan(nodes.length) ?? true)
    },
    async expectNothingLost() {
      const bodies = [...confirmed]
      await eventually(() => expect(bodies.filter((body) => !received.has(body))).toEqual([]) ?? true)
    },
    async close() {
      isClosed = true
      await ended
    },
  })
}

it(
  'serves all protocols and loses nothing while nodes go from the previous release to this build, and back',
  async () => {
    const released = releasedBin()
    const free = await freePorts(3 * ADAPTERS.length)
    const ports = Array.from({ length: 3 }, () => Object.fromEntries(ADAPTERS.map((name) => [name, free.pop()])))
    const running = await startCluster(ports.map(adapterOptions), 3, released)
    const client = closeAfterTest(await connect({ servers: running.urls }))
    const traffic = Object.keys(rounds).map((name) => startTraffic(name, running, client, ports))
    const expectAllWork = () => Promise.all(traffic.map((each) => each.expectWorksAtAllNodes()))
    const restart = async (node: NodeProcess, bin?: string) => {
      await running.restart(node, bin)
      await expectAllWork()
    }
    const [n1, n2, n3] = running.nodes as [NodeProcess, NodeProcess, NodeProcess]
    await expectAllWork()
    await restart(n1)
    await restart(n2)
    await restart(n1, released)
    await restart(n1)
    await restart(n3)
    await running.upgrade()
    await expectAllWork()
    await Promise.all(traffic.map((each) => each.expectNothingLost()))
    await Promise.all(traffic.map((each) => each.close()))
    await running.agreedState()
  },
  TEST_MS,
)
