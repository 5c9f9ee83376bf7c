import { beforeAll, expect, it } from 'vitest'
import { connect } from '../../client/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { startCluster } from './for-test.ts'
import { packMeshmq } from './packed.ts'

const HOUR_MS = 3_600_000
const YEAR_MS = 365 * 24 * HOUR_MS

beforeAll(packMeshmq, 200_000)

it('delivers scheduled messages at their time while the clock of the leader is a year ahead, a year behind, and right again', async () => {
  const cluster = await startCluster()
  const { urls } = cluster
  const client = closeAfterTest(await connect({ servers: urls }))
  const queue = client.queue('reminders')
  await queue.declare()
  await queue.send('much later', { deliverAt: Date.now() + 2 * HOUR_MS })
  const leader = await cluster.leader()
  for (const aheadMs of [YEAR_MS, -YEAR_MS, 0]) {
    leader.setClock(aheadMs)
    const dueMs = Date.now() + 1_500
    await queue.send(aheadMs, { deliverAt: dueMs })
    const [message] = await queue.receive({ waitMs: 20_000 })
    expect(message?.body).toBe(aheadMs)
    // The clocks of the nodes are compared over sockets, which takes a moment.
    expect(Date.now()).toBeGreaterThan(dueMs - 500)
    expect(Math.abs(message!.timestamp.getTime() - Date.now())).toBeLessThan(HOUR_MS)
    await message!.ack()
  }
  expect(await queue.stats({ consistent: true })).toMatchObject({ ready: 0, delayed: 1 })
  expect(await cluster.leader()).toBe(leader)
})
