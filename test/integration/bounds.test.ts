import { describe, expect, it } from 'vitest'
import { FrameKind } from '../../wire/frame.ts'
import { PublishFrameBuilder } from '../../wire/frames/publish.ts'
import { decodeConfirmFrame } from '../../wire/frames/session.ts'
import { limits } from '../../wire/limits.ts'
import { metricOf, statusOf } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { RawSocket } from '../support/raw-socket.ts'
import { LoopbackMesh } from './mesh.ts'

describe('a node', () => {
  it('reads messages that are no longer in memory from its log, in order and whole', async () => {
    const mesh = closeAfterTest(await LoopbackMesh.start({ entryCacheBytes: 0 }))
    const client = await mesh.client('n1')
    await client.queue('q').declare()
    await client.queue('q').bind('a')
    const count = 3_000
    const body = (n: number) => ({ n, padding: 'x'.repeat((n % 7) * 500) })
    await Promise.all(Array.from({ length: count }, (_, n) => client.publish('a', body(n))))
    const received: unknown[] = []
    const consumer = await mesh.client('n3')
    await consumer.subscribe('a', (message) => void received.push(message.body), { queue: 'q', prefetch: 500 })
    await eventually(() => received.length === count)
    expect(received).toEqual(Array.from({ length: count }, (_, n) => body(n)))
  })

  it('lets its clients wait when its buffers are full, and loses nothing', async () => {
    const mesh = closeAfterTest(await LoopbackMesh.start({ gatewayPendingBytesMax: limits.smallFrameBytesMax }))
    const leader = await mesh.leader()
    const client = await mesh.client(mesh.ids.find((id) => id !== leader)!)
    const other = await mesh.client(leader)
    await client.queue('q').declare()
    await client.queue('q').bind('a')
    const body = new Uint8Array(32 * 1024)
    const count = 1_000
    const published = Promise.all(Array.from({ length: count }, () => client.publish('a', body)))
    await other.publish('b', 'small', { requireQueue: false })
    await published
    expect(await client.queue('q').stats({ consistent: true })).toMatchObject({ ready: count })
  })

  it('stops reading from clients when its buffers are full, until they drain', async () => {
    const options = { gatewayPendingBytesMax: limits.smallFrameBytesMax, leaderlessCloseMs: 60_000 }
    const mesh = closeAfterTest(await LoopbackMesh.start(options))
    const socket = new RawSocket(mesh.url('n1'), '/client')
    const { session, epoch } = await socket.handshake()
    await Promise.all(['n2', 'n3'].map((id) => mesh.stopNode(id)))
    // Nothing can be applied now. 48 MiB are more than the socket buffers of both ends take.
    const count = 192
    for (let sequence = 1; sequence <= count; sequence++) {
      const builder = new PublishFrameBuilder()
      builder.add('a', new Uint8Array(limits.frameBytesTarget))
      socket.send(builder.finish({ group: 0, session, epoch, sequence, seen: 0 }))
    }
    // Each of these requests gives the node an event-loop turn in which it could read more.
    for (let i = 0; i < 100; i++) await statusOf(mesh.url('n1'))
    expect(socket.socket.bufferedAmount).toBeGreaterThan(1024 * 1024)
    await Promise.all(['n2', 'n3'].map((id) => mesh.startNode(id)))
    const confirmed = () => socket.frames.findLast((frame) => frame[0] === FrameKind.confirm)
    await eventually(() => confirmed() !== undefined && decodeConfirmFrame(confirmed()!) === count, {})
    socket.socket.terminate()
  })

  it('refuses a connection above its limit, and accepts one when another has closed', async () => {
    const mesh = closeAfterTest(await LoopbackMesh.start({ connectionsMax: 2 }, 1))
    const first = await mesh.client('n1')
    const second = await mesh.client('n1')
    expect(await new RawSocket(mesh.url('n1'), '/client').ended).toMatchObject({ status: 503 })
    await expect(mesh.client('n1', { connectTimeoutMs: 300 })).rejects.toMatchObject({ name: 'MeshError' })
    await first.publish('a', 1, { requireQueue: false })
    await second.close()
    await eventually(async () => (await metricOf(mesh.url('n1'), 'meshmq_connections')) === 1)
    const third = await mesh.client('n1')
    await third.publish('a', 1, { requireQueue: false })
  })
})
