/** Only its caller's timeout makes a write to a store late, however wrong the client's idea of the cluster's clock is. */
import { expect, it } from 'vitest'
import { GatewayAndMachine } from '../../gateway/gateway-and-machine.ts'

const TIMEOUT_MS = 1_000

async function begin() {
  const node = new GatewayAndMachine()
  const client = await node.connect({ publishTimeoutMs: TIMEOUT_MS })
  const store = client.store('carts')
  await node.until(store.declare({ maxKeys: 100, maxBytes: 1e6 }))
  const read = async (key: string) => (await node.until(store.get(key)))?.value
  return { node, client, store, read }
}

it("Writes and transactions succeed after the cluster's clock has stepped ahead", async () => {
  const { node, client, store, read } = await begin()
  node.clockAheadMs = 60_000
  await node.until(store.set('ann', 1))
  node.clockAheadMs = 120_000
  await node.until(client.transaction((tx) => tx.set('carts', 'bob', 2)))
  expect([await read('ann'), await read('bob')]).toEqual([1, 2])
})

it('A write succeeds after a block of the client, in which heartbeats have queued up', async () => {
  const { node, store, read } = await begin()
  for (let i = 0; i < 3; i++) node.gateway.sendHeartbeats()
  node.block(2 * TIMEOUT_MS)
  await node.pass(20)
  await node.until(store.set('ann', 1))
  expect(await read('ann')).toBe(1)
})

it("Writes succeed through a node whose clock stays behind the leader's", async () => {
  const { node, store, read } = await begin()
  node.clockAheadMs = 60_000
  for (const value of [1, 2]) {
    for (let i = 0; i < 3; i++) node.gateway.sendHeartbeats()
    await node.pass(20)
    await node.until(store.set('ann', value))
    expect(await read('ann')).toBe(value)
  }
})

it('A write whose deadline is renewed is applied once, and before all that its client sent later', async () => {
  const { node, client, store } = await begin()
  node.clockAheadMs = 60_000
  const first = await node.until(store.set('ann', 'first'))
  node.clockAheadMs = 120_000
  const writes = []
  for (let i = 0; i < 4; i++) {
    writes.push(store.set('ann', i))
    // This deadline is too far away to be passed by the step.
    writes.push(client.transaction((tx) => tx.set('carts', 'ann', `after ${i}`), { timeoutMs: 100_000 }))
    await node.pass(10)
  }
  const results = await node.until(Promise.all(writes))
  const distances = results
    .filter((_, i) => i % 2 === 0)
    .map((each) => (each as typeof first).revision - first.revision)
  expect(distances).toEqual([1, 3, 5, 7])
  expect(await node.until(store.get('ann'))).toMatchObject({ value: 'after 3', revision: first.revision + 8 })
  expect(node.router.pendingBytes).toBe(0)
})

it('A write that reaches the log after its timeout is refused, and the writes behind it are applied', async () => {
  const { node, client, store, read } = await begin()
  node.router.lead(undefined)
  const late = store.set('ann', 1)
  const patient = client.transaction((tx) => tx.set('carts', 'bob', 2), { timeoutMs: 10 * TIMEOUT_MS })
  await expect(node.until(late)).rejects.toMatchObject({ outcome: 'unknown' })
  await node.pass(100)
  node.router.lead('n1')
  await node.until(patient)
  expect([await read('ann'), await read('bob')]).toEqual([undefined, 2])
})
