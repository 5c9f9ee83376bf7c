/** Large messages in a cluster of real processes whose nodes are killed. Small messages go on beside them. */
import { beforeAll, expect, it } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { HANG_MS, startCluster } from './for-test.ts'
import { packMeshmq } from './packed.ts'
import { DEFAULT_SEGMENTS } from './process-cluster.ts'

const FULL_BYTES = 16 * 1024 * 1024
const LARGE_MESSAGES = 8

async function client(servers: string[]): Promise<Client> {
  return closeAfterTest(await connect({ servers, publishTimeoutMs: HANG_MS }))
}

beforeAll(packMeshmq, 200_000)

it('keeps every large message while its leader is killed, and takes small ones between them', {
  timeout: HANG_MS,
}, async () => {
  const cluster = await startCluster(DEFAULT_SEGMENTS)
  const large = (await client(cluster.urls)).queue('large')
  const small = (await client(cluster.urls)).queue('small')
  await Promise.all([large.declare(), small.declare()])
  const sending = (async () => {
    for (let n = 0; n < LARGE_MESSAGES; n += 2) {
      await Promise.all([n, n + 1].map((byte) => large.send(new Uint8Array(FULL_BYTES).fill(byte))))
    }
  })()
  let isOver = false
  let taps = 0
  const tapping = (async () => {
    while (!isOver) {
      await small.send('tap')
      taps++
    }
  })()
  const leader = await cluster.leader()
  await leader.kill()
  leader.start()
  await sending
  isOver = true
  await tapping
  await cluster.ready()
  const found: number[] = []
  while (found.length < LARGE_MESSAGES) {
    const [message] = await large.receive({ waitMs: 10_000 })
    const body = message!.body as Uint8Array
    expect([body.length, body[0]]).toEqual([FULL_BYTES, body.at(-1)])
    found.push(body[0]!)
    await message!.ack()
  }
  expect(found.toSorted((a, b) => a - b)).toEqual(Array.from({ length: LARGE_MESSAGES }, (_, n) => n))
  expect(await large.stats({ consistent: true })).toMatchObject({ ready: 0, unsettled: 0 })
  expect(taps).toBeGreaterThan(LARGE_MESSAGES)
})
