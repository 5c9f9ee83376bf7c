// @needs processes
/** The other end of each test reads with ws alone. */
import { once } from 'node:events'
import { setImmediate } from 'node:timers/promises'
import { describe, expect, it, onTestFinished } from 'vitest'
import { FrameWriter } from '../../../client/ws/frame-writer.ts'
import { eventually } from '../../support/eventually.ts'
import { fc, runs } from '../../support/property.ts'
import { webSocketPair } from '../../support/web-socket-pair.ts'

async function opened(isAccepted: boolean) {
  const ends = await webSocketPair((end) => end)
  onTestFinished(() => {
    for (const { socket } of ends) socket.terminate()
  })
  const own = ends[Number(isAccepted)]!
  const other = ends[Number(!isAccepted)]!
  const received: string[] = []
  other.socket.on('message', (data: Buffer, isBinary) => received.push(isBinary ? data.toString('hex') : 'text'))
  return { own, other, received, writer: new FrameWriter(own.socket, own.net, isAccepted) }
}

describe.each([
  ['is the server', true],
  ['is the client', false],
])('the writer of the end that %s', (_, isAccepted) => {
  it('delivers small and large frames in order, and leaves their bytes as they were', async () => {
    const { writer, received } = await opened(isAccepted)
    const size = fc.oneof(fc.nat(300), fc.constantFrom(125, 126, 1023, 1024, 1024, 1025, 66_000))
    await fc.assert(
      fc.property(fc.array(size, { maxLength: 30, size: 'max' }), async (sizes) => {
        const frames = sizes.map((bytes, i) => Buffer.alloc(bytes, `frame ${i}`))
        const texts = () => frames.map((frame) => frame.toString('hex'))
        const sent = texts()
        for (const frame of frames) writer.send(frame)
        await eventually(() => received.length >= frames.length)
        expect(received.splice(0)).toEqual(sent)
        expect(texts()).toEqual(sent)
      }),
      { numRuns: runs(50) },
    )
  })

  it('delivers a frame in parts as one message, whatever the size and alignment of the parts', async () => {
    const { writer, received } = await opened(isAccepted)
    const size = fc.oneof(fc.nat(40), fc.constantFrom(1_024, 4_079, 4_080, 8_177, 32_767, 32_768, 65_535, 65_536))
    const part = fc.record({ bytes: size, before: fc.constantFrom(0, 1, 7, 400_000), seed: fc.nat(250) })
    await fc.assert(
      fc.property(fc.array(fc.array(part, { maxLength: 5 }), { maxLength: 4 }), async (drawn) => {
        const frames = drawn.map((parts) =>
          parts.map(({ bytes, before, seed }) => Buffer.alloc(before + bytes, `part ${seed}`).subarray(before)),
        )
        const texts = () => frames.map((parts) => Buffer.concat(parts).toString('hex'))
        const sent = texts()
        for (const parts of frames) writer.sendParts(parts)
        await eventually(() => received.length >= frames.length)
        expect(received.splice(0)).toEqual(sent)
        expect(texts()).toEqual(sent)
      }),
      { numRuns: runs(100) },
    )
  })

  it('does not reuse the buffer of a frame that a slow reader has not taken yet', async () => {
    const { writer, other, received } = await opened(isAccepted)
    const frames = Array.from({ length: 400 }, (_, i) => Buffer.alloc(30_000, `frame ${i}`))
    other.socket.pause()
    for (const frame of frames) {
      writer.send(frame)
      await setImmediate()
    }
    other.socket.resume()
    await eventually(() => received.length === frames.length)
    expect(frames.filter((frame, i) => frame.toString('hex') !== received[i])).toHaveLength(0)
  })

  it('writes nothing before the flush, and counts all but 4 KiB as buffered', async () => {
    const { writer, own, received } = await opened(isAccepted)
    for (let i = 0; i < 100; i++) writer.send(new Uint8Array(1_000))
    expect(own.socket.bufferedAmount).toBeGreaterThan(100_000 - 4_096)
    await once(own.net, 'drain')
    await eventually(() => received.length === 100)
  })

  it('sends the batched frames before its close, and none after it', async () => {
    const { writer, other, received } = await opened(isAccepted)
    writer.send(Uint8Array.of(1))
    writer.close(1008, 'why')
    writer.send(Uint8Array.of(2))
    const [code, reason] = await once(other.socket, 'close')
    expect([received, code, String(reason)]).toEqual([['01'], 1008, 'why'])
  })

  it('writes no frame after its response to a close', async () => {
    const { writer, own, other } = await opened(isAccepted)
    const errors: unknown[] = []
    own.net.on('error', (error) => errors.push(error))
    own.socket.on('message', () => writer.send(Uint8Array.of(2)))
    other.net.cork()
    other.socket.send(Uint8Array.of(1))
    other.socket.close(1000)
    other.net.uncork()
    const before = other.net.bytesRead
    await once(other.socket, 'close')
    expect([errors, other.net.bytesRead - before]).toEqual([[], isAccepted ? 4 : 8])
  })
})

it('the server end copies no large part, unless that would keep a much larger buffer in memory', async () => {
  const { writer, received } = await opened(true)
  const parts = [new Uint8Array(40_000), new Uint8Array(400_000).subarray(0, 40_000), new Uint8Array(100)]
  writer.sendParts(parts)
  for (const part of parts) part[0] = 1
  await eventually(() => received.length === 1)
  const bytes = Buffer.from(received[0]!, 'hex')
  expect([bytes[0], bytes[40_000], bytes[80_000]]).toEqual([1, 0, 0])
})

it('the server end keeps little more in memory than the bytes that wait for a slow reader', async () => {
  const { writer, received } = await opened(true)
  const parts = Array.from({ length: 100 }, () => new Uint8Array(280_000).subarray(0, 40_000))
  for (const part of parts) writer.send(part)
  for (const part of parts) part[0] = 1
  await eventually(() => received.length === parts.length)
  expect(received.filter((frame) => frame.startsWith('01')).length).toBeLessThan(15)
})

it('the client end is done with a large frame when it has taken it', async () => {
  const { writer, received } = await opened(false)
  const frames = [1_025, 100_000].map((bytes) => Buffer.alloc(bytes, 'body'))
  const sent = frames.map((frame) => frame.toString('hex'))
  for (const frame of frames) {
    writer.send(frame)
    frame.fill(0)
  }
  await eventually(() => received.length === frames.length)
  expect(received).toEqual(sent)
})

it('each frame of the client end has a new masking key', async () => {
  const { writer, other, received } = await opened(false)
  const chunks: Buffer[] = []
  other.net.prependListener('data', (bytes) => chunks.push(Buffer.from(bytes)))
  const frames = 5_000
  for (let i = 0; i < frames; i++) writer.send(new Uint8Array(0))
  await eventually(() => received.length === frames)
  const bytes = Buffer.concat(chunks)
  const keys = new Set(Array.from({ length: frames }, (_, i) => bytes.readUInt32BE(6 * i + 2)))
  // Two random keys may be equal by chance.
  expect(keys.size).toBeGreaterThan(frames - 10)
})
