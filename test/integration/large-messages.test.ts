/** Messages of up to 16 MiB, from end to end in a mesh whose buffers and files are as small as they may be. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { Client, Message } from '../../client/index.ts'
import { metricOf } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { LoopbackMesh } from './mesh.ts'

const MIB = 1024 * 1024
const FULL_BYTES = 16 * MIB

/** The smallest values that 0.1.0 accepts, whose messages had at most 1 MiB. */
const smallest = {
  clientBufferBytesMax: 1_114_112,
  gatewayPendingBytesMax: 1_114_112,
  peerBufferBytesMax: 1_114_112,
  entryCacheBytes: 0,
  segmentBytes: 2 * MIB,
}

/** Bytes that depend on their offset, so that parts in a wrong order are noticed. */
function bytesOf(length: number, seed: number): Buffer<ArrayBuffer> {
  const bytes = Buffer.alloc(length)
  for (let at = 0; at + 4 <= length; at += 4096) bytes.writeUInt32LE(at ^ seed, at)
  return bytes
}

const isSame = (body: unknown, seed: number) =>
  body instanceof Uint8Array && bytesOf(FULL_BYTES, seed).equals(body as Uint8Array)

async function declare(client: Client, queue: string): Promise<void> {
  await client.queue(queue).declare()
  await client.queue(queue).bind(queue)
}

/** A busy machine needs a second or two to copy each of these messages to three disks. */
const TEST_MS = 90_000

describe('a message of 16 MiB', { timeout: TEST_MS }, () => {
  let mesh: LoopbackMesh

  beforeAll(async () => {
    mesh = await LoopbackMesh.start(smallest)
  })

  afterAll(() => mesh.close())

  it('arrives as it was sent, in order with small ones, from each node to another one', async () => {
    const clients = await Promise.all(mesh.ids.map((id) => mesh.client(id)))
    for (const [i, publisher] of clients.entries()) {
      const queue = `way-${i}`
      const received: Message[] = []
      await declare(publisher, queue)
      await Promise.all(['before', bytesOf(FULL_BYTES, i), 'after'].map((body) => publisher.publish(queue, body)))
      await clients[(i + 1) % 3]!.subscribe(queue, (message) => void received.push(message), { queue })
      await eventually(() => received.length === 3)
      expect([received[0]!.body, isSame(received[1]!.body, i), received[2]!.body]).toEqual(['before', true, 'after'])
      expect(received.map(({ attempt }) => attempt)).toEqual([1, 1, 1])
    }
  })

  it('can be peeked, found, rejected and redriven', async () => {
    const client = await mesh.client('n2')
    const queue = client.queue('looked-at')
    await queue.declare()
    const { id } = await queue.send(bytesOf(FULL_BYTES, 7))
    const [peeked] = await queue.peek({ max: 10 })
    expect([peeked!.id, isSame(peeked!.body, 7)]).toEqual([id, true])
    expect(await client.find(id)).toMatchObject({ copies: [{ queue: 'looked-at', state: 'waiting' }] })
    const [message] = await queue.receive()
    await message!.reject({ error: 'no' })
    await client.queue('meshmq.dead-letters').redrive()
    const [again] = await queue.receive({ waitMs: 5_000 })
    expect([again!.id, isSame(again!.body, 7)]).toEqual([id, true])
    await again!.ack()
  })

  it('can be published over HTTP', async () => {
    const client = await mesh.client('n3')
    await declare(client, 'posted')
    const url = `${mesh.url('n1').replace('ws', 'http')}/publish/posted`
    const post = (body: Buffer<ArrayBuffer>) =>
      fetch(url, { method: 'POST', body, headers: { 'Content-Type': 'application/octet-stream' } })
    expect((await post(bytesOf(FULL_BYTES, 8))).status).toBe(200)
    expect((await post(Buffer.alloc(FULL_BYTES + 64 * 1024))).status).toBe(413)
    const [message] = await client.queue('posted').receive({ waitMs: 5_000 })
    expect(isSame(message!.body, 8)).toBe(true)
  })
})

it('A node that was away gets large messages with a checkpoint, and a backup has them', {
  timeout: TEST_MS,
}, async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...smallest, checkpointBytes: MIB, trailingLogBytesMax: 0 }))
  const client = await mesh.client('n1')
  const queue = client.queue('kept')
  await queue.declare()
  await mesh.stopNode('n3')
  for (let seed = 0; seed < 3; seed++) await queue.send(bytesOf(FULL_BYTES, seed))
  await eventually(async () => Number(await metricOf(mesh.url('n1'), 'meshmq_raft_checkpoint_index')) > 0)
  await mesh.startNode('n3')
  await mesh.ready()
  const consumer = await mesh.client('n3')
  const parts: Uint8Array[] = []
  for await (const part of consumer.admin.backup()) parts.push(part)
  expect(Buffer.concat(parts).length).toBeGreaterThan(3 * FULL_BYTES)
  for (let seed = 0; seed < 3; seed++) {
    const [message] = await consumer.queue('kept').receive({ waitMs: 5_000 })
    expect(isSame(message!.body, seed)).toBe(true)
    await message!.ack()
  }
})
