/** The flow control of a framed socket, on a stream that takes writes at once or holds them. */
import { Duplex } from 'node:stream'
import { expect, it } from 'vitest'
import { type FrameDecoder, FramedSocket, type FrameEncoder } from '../../../node/adapters/shared/framed-socket.ts'

const MIB = 2 ** 20

class ByteSocket extends FramedSocket<[], FrameDecoder, FrameEncoder & { size: number }> {
  send(bytes: number): void {
    this.writer.size += bytes
    this.scheduleFlush()
  }
}

function setUp(isReading: boolean) {
  const deferred: (() => void)[] = []
  const held: (() => void)[] = []
  const clock = { now: () => 0, setTimer: () => () => {}, defer: (call: () => void) => void deferred.push(call) }
  const stream = new Duplex({ read() {}, write: (_chunk, _encoding, done) => (isReading ? done() : held.push(done)) })
  // Like a TCP socket whose bytes the kernel takes at once, this stream then asks nobody to wait for `drain`.
  if (isReading) stream.write = () => true
  const writer = {
    size: 0,
    take() {
      const parts = [Buffer.alloc(this.size)]
      this.size = 0
      return parts
    },
  }
  const reader = { isHeld: false, push() {}, resume() {} }
  const socket = new ByteSocket(stream, clock, () => reader, writer, { onFrame: () => true, failed() {}, closed() {} })
  const settle = async () => {
    do deferred.shift()?.()
    while (deferred.length > 0)
    await new Promise(setImmediate)
  }
  return { socket, held, settle }
}

it('calls back after a burst that the kernel takes at once, although no `drain` event follows', async () => {
  const { socket, settle } = setUp(true)
  let calls = 0
  socket.send(2 * MIB)
  expect(socket.isCongested).toBe(true)
  socket.onDrain(() => calls++)
  await settle()
  expect([calls, socket.isCongested]).toEqual([1, false])
})

it('calls back only when a slow client has read the burst', async () => {
  const { socket, held, settle } = setUp(false)
  let calls = 0
  socket.send(2 * MIB)
  socket.onDrain(() => calls++)
  await settle()
  expect(calls).toBe(0)
  held.shift()!()
  await settle()
  expect(calls).toBe(1)
})
