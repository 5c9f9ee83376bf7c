/** The flow control of a framed socket, on a stream that takes writes at once or holds them. */
import { Duplex } from 'node:stream'
import { expect, it } from 'vitest'
import { type FrameDecoder, FramedSocket, type FrameEncoder } from '../../../node/adapters/shared/framed-socket.ts'
import { SendBudget } from '../../../node/base/send-budget.ts'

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
  const sendBudget = new SendBudget(clock)
  const reader = { isHeld: false, push() {}, resume() {} }
  const socket = new ByteSocket(stream, clock, () => reader, writer, {
    sendBudget,
    onFrame: () => true,
    failed() {},
    closed() {},
  })
  const settle = async () => {
    do deferred.shift()?.()
    while (deferred.length > 0)
    await new Promise(setImmediate)
  }
  return { socket, stream, sendBudget, held, settle }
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

it.each(['reads', 'disconnects'])("counts toward the node's budget until the client %s", async (how) => {
  const { socket, stream, sendBudget, held, settle } = setUp(false)
  socket.send(MIB / 2)
  await settle()
  expect([sendBudget.bytes, socket.isCongested]).toEqual([MIB / 2, false])
  sendBudget.add(sendBudget.bytesMax)
  expect(socket.isCongested).toBe(true)
  if (how === 'reads') held.shift()!()
  else stream.destroy()
  await settle()
  expect(sendBudget.bytes).toBe(sendBudget.bytesMax)
})
