/** The other end of each test reads with ws alone. */
import { once } from 'node:events'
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
      fc.asyncProperty(fc.array(size, { maxLength: 30, size: 'max' }), async (sizes) => {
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
