// @needs large-state
/** Each duplicate and each refused message has an outcome, of which the cluster keeps only a few thousand. */
import { describe, expect, it } from 'vitest'
import type { Client } from '../../client/index.ts'
import { Router } from '../../node/replica/router.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import { GatewayAndMachine } from '../gateway/gateway-and-machine.ts'
import { encodeFrame, entryOf } from '../machine/support/frames.ts'
import { World } from '../machine/support/world.ts'

function publishRows(client: Client, count: number, bytes: number) {
  const body = new Uint8Array(bytes)
  return Promise.allSettled(Array.from({ length: count }, (_, i) => client.publish('rows', body, { dedupId: `${i}` })))
}

async function withQueue(node: GatewayAndMachine) {
  const client = await node.connect()
  const queue = client.queue('rows')
  await node.until(Promise.all([queue.declare(), queue.bind('rows')]))
  return { client, queue }
}

describe('messages that are not stored', () => {
  it.each([10, 500])('take less than twice the log of stored ones as duplicates of %i bytes', async (bytes) => {
    const node = new GatewayAndMachine()
    const { client } = await withQueue(node)
    await node.until(publishRows(client, 30_000, bytes))
    const storedBytes = node.loggedBytes
    const results = await node.until(publishRows(client, 30_000, bytes))
    expect(results.every((each) => each.status === 'fulfilled' && each.value.duplicate)).toBe(true)
    expect(node.loggedBytes - storedBytes).toBeLessThan(2 * storedBytes)
  })

  it('are written about once when a full queue continues refusing them', async () => {
    const node = new GatewayAndMachine()
    const { client, queue } = await withQueue(node)
    await node.until(queue.declare({ maxLength: 1, overflow: 'reject' }))
    await node.until(publishRows(client, 10_000, 10))
    const before = node.loggedBytes
    const results = await node.until(publishRows(client, 20_000, 100))
    expect(results.filter((each) => each.status === 'rejected' && each.reason.code === 'QueueFull')).toHaveLength(
      19_999,
    )
    expect(node.loggedBytes - before).toBeLessThan(20_000 * 140)
  })

  it('get their outcomes although their frames fill the node, which then reads no socket', async () => {
    const node = new GatewayAndMachine({ pendingBytesMax: 1_000_000 })
    const { client } = await withQueue(node)
    await node.until(publishRows(client, 12_000, 200))
    const results = await node.until(publishRows(client, 12_000, 200))
    expect(results.every((each) => each.status === 'fulfilled' && each.value.duplicate)).toBe(true)
    expect(node.router.pendingBytes).toBe(0)
  })
})

it('the router writes only the first burst twice for a client that keeps 16,000 refused messages in flight', () => {
  const world = new World()
  world.machine.raise(MACHINE_VERSION)
  const client = world.open()
  const sent: Uint8Array[] = []
  const router = new Router({
    own: 'n1',
    pendingBytesMax: 1e9,
    proposer: { gather: (frame) => void sent.push(frame) },
    mesh: { forward: () => expect.unreachable() },
    node: { gateway: { throttle: () => {} } },
  })
  router.lead('n1')
  router.open(client.session, client.epoch)
  const applied = () => world.machine.sessions.get(client.session)!.lastSequence
  let written = 0
  for (let round = 0; round < 100 && applied() < 100_000; round++) {
    client.seen = applied()
    router.onSeen(client.session, client.seen)
    while (client.sequence <= Math.min(100_000, client.seen + 16_000)) {
      const frame = encodeFrame(client.publishFrame(...Array.from({ length: 1_000 }, () => 'no topic')))
      router.submitSequenced(client.session, client.sequence - 1, frame)
    }
    while (sent.length > 0) {
      written += sent.length
      for (const effect of world.applyBytes(entryOf(world.timeMs, sent.splice(0)))) router.settleEffect(effect)
    }
  }
  expect(applied()).toBe(100_000)
  expect(written).toBeLessThanOrEqual(100 + 16)
})
