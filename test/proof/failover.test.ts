import { beforeAll, expect, it, onTestFailed, vi } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { Random } from '../support/random.ts'
import { HANG_MS, startCluster } from './for-test.ts'
import { Ledger, noViolations, Receipts } from './ledger.ts'
import { consumeLoad, declareBound, publishLoad } from './load.ts'
import { packMeshmq } from './packed.ts'
import { DEFAULT_SEGMENTS } from './process-cluster.ts'

const MESSAGES = 20_000
const KILLS = 5
/**
 * Confirmations that were in transit when the leader was killed may still arrive for this long. They do not show that
 * the cluster has recovered.
 */
const LATE_CONFIRMS_MS = 50
const seed = Number(process.env.MESHMQ_PROOF_SEED ?? Date.now() % 2 ** 31)

async function client(servers: string[], name: string): Promise<Client> {
  return closeAfterTest(await connect({ servers, name, publishTimeoutMs: HANG_MS }))
}

vi.setConfig({ testTimeout: HANG_MS })
beforeAll(packMeshmq, 200_000)

it('loses, duplicates and reorders no message, and no publisher gets an error, while the leader is killed five times', async () => {
  const running = await startCluster({ ...DEFAULT_SEGMENTS, sessionLeaseMs: HANG_MS })
  onTestFailed(() => console.info(`MESHMQ_PROOF_SEED=${seed}`))
  const random = new Random(seed)
  const ledger = new Ledger()
  const live = new Receipts()
  const audit = new Receipts()
  const { urls } = running

  // One queue is consumed all the time. The other keeps all messages until the kills are over.
  await consumeLoad(await client(urls, 'live'), 'storm-live', 'storm.#', live)
  const auditor = await client(urls, 'auditor')
  await declareBound(auditor, 'storm-audit', 'storm.#')

  // Each node has one client that knows no other node, and one that may connect elsewhere.
  let storm = true
  const isEnough = () => !storm && ledger.acked >= MESSAGES
  const publishers: Promise<void>[] = []
  for (const [i, url] of urls.entries()) {
    const pinned = { client: await client([url], `pinned-${i}`), publisher: `pinned-${i}`, topic: 'storm.pinned' }
    const roaming = {
      client: await client(urls, `roaming-${i}`),
      publisher: `roaming-${i}`,
      topic: 'storm.roaming',
    }
    for (const each of [pinned, roaming]) publishers.push(publishLoad({ ...each, cluster: running, ledger, isEnough }))
  }
  const published = Promise.all(publishers)
  // All publishers stop at the first error, so report that error instead of waiting for more confirms.
  const untilConfirmed = async (isDone: () => boolean, what: string) => {
    await eventually(() => isDone() || ledger.errors.length > 0, { what })
    expect(ledger.errors).toEqual([])
  }

  // These are only printed. test/system/final-checks/elections.ts limits the stall, in simulated time.
  const stalls: number[] = []
  for (let kill = 1; kill <= KILLS; kill++) {
    const calm = ledger.acked + random.between(200, 2_000)
    await untilConfirmed(() => ledger.acked >= calm, `kill ${kill}: confirms before it`)
    const leader = await running.leader()
    const killedMs = performance.now()
    await leader.kill()
    const absent = random.between(50, 1_000)
    await untilConfirmed(
      () => ledger.ackedSince(killedMs + LATE_CONFIRMS_MS) >= absent,
      `kill ${kill}: confirms without ${leader.id}`,
    )
    stalls.push(Math.round(ledger.longestStall(killedMs)))
    leader.start()
    await running.ready()
  }
  storm = false
  await published

  await consumeLoad(auditor, 'storm-audit', 'storm.#', audit)
  await eventually(() => audit.count >= ledger.acked && live.count >= ledger.acked, {
    withinMs: 60_000,
    what: `both queues are consumed: ${ledger.acked} confirmed`,
  }).catch(() => {}) // The checks below show which messages are missing.
  console.info(`seed ${seed}: ${ledger.acked} confirmed, stalls after kill -9 of the leader: ${stalls.join(', ')} ms`)
  console.info(`${live.redeliveries} redelivered to the consumer that lived through it`)

  expect(ledger.errors).toEqual([])
  expect(ledger.acked).toBeGreaterThanOrEqual(MESSAGES)
  expect(audit.check(ledger)).toEqual(noViolations)
  expect(audit.redeliveries).toBe(0)
  expect(live.check(ledger)).toEqual(noViolations)
  await running.agreedState()
})
