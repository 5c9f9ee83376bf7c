// @needs processes
/** ws alone is the reference: with the reader of small frames, a socket must emit the same events for the same bytes. */
import { describe, expect, it } from 'vitest'
import { readSmallFrames } from '../../../client/ws/read-small-frames.ts'
import { fc, runs } from '../../support/property.ts'
import { type WebSocketEnd, webSocketPair } from '../../support/web-socket-pair.ts'

const [CONTINUATION, TEXT, BINARY, CLOSE, PING, FINAL, RESERVED] = [0, 1, 2, 8, 9, 0x80, 0x40]
const KEY = Buffer.of(0x82, 0x05, 0xf1, 0x3c)

/** `lengthBytes`: the least number of bytes for the length. */
function frame(first: number, payload: Uint8Array, isMasked: boolean, lengthBytes = 0): Buffer {
  const { length } = payload
  const width = Math.max(lengthBytes, length < 126 ? 0 : length < 65_536 ? 2 : 8)
  const header = Buffer.alloc(2 + width)
  header[0] = first
  header[1] = (isMasked ? 0x80 : 0) | (width === 0 ? length : width === 2 ? 126 : 127)
  if (width === 2) header.writeUInt16BE(length, 2)
  if (width === 8) header.writeUInt32BE(length, 6)
  return Buffer.concat(isMasked ? [header, KEY, payload.map((byte, i) => byte ^ KEY[i % 4]!)] : [header, payload])
}

/** Messages and control frames, each as a list of frames. Their payloads look like small frames themselves. */
function messages(isMasked: boolean) {
  const inner = frame(FINAL | BINARY, Buffer.of(7), isMasked)
  const size = fc.oneof(fc.nat(20), fc.constantFrom(125, 126, 127, 300, 1024, 1025, 65_535, 66_000))
  const payload = size.map((bytes) => Buffer.alloc(bytes, inner))
  const ping = frame(FINAL | PING, inner, isMasked)
  const whole = fc
    .tuple(payload, fc.constantFrom(0, 0, 0, 2, 8))
    .map(([bytes, width]) => [frame(FINAL | BINARY, bytes, isMasked, width)])
  const fragmented = fc
    .tuple(payload, fc.constantFrom([], [ping], [ping], [ping, inner]), payload)
    .map(([first, between, last]) => [
      frame(BINARY, first, isMasked),
      ...between,
      frame(FINAL | CONTINUATION, last, isMasked),
    ])
  const text = frame(FINAL | TEXT, Buffer.from('text'), isMasked)
  const endings = [
    frame(FINAL | CLOSE, Buffer.of(3, 232), isMasked),
    frame(FINAL | BINARY, inner, !isMasked),
    frame(FINAL | RESERVED | BINARY, inner, isMasked),
  ]
  return fc.oneof(
    { weight: 10, arbitrary: whole },
    { weight: 3, arbitrary: fragmented },
    { weight: 2, arbitrary: fc.constantFrom([ping], [text]) },
    { weight: 1, arbitrary: fc.constantFrom(...endings).map((ending) => [ending]) },
  )
}

/** Gives the chunks to one end as if its TCP socket had read them. Returns the events up to the close. */
async function eventsOf(chunks: readonly Buffer[], isAccepted: boolean, prepare: (end: WebSocketEnd) => void) {
  const ends = await webSocketPair((end) => {
    if (end.isAccepted === isAccepted) prepare(end)
    return end
  })
  const { socket, net } = ends[Number(isAccepted)]!
  const events: string[] = []
  socket.on('message', (data: Buffer, isBinary) => events.push(`message ${isBinary} ${data.toString('hex')}`))
  socket.on('ping', (data) => events.push(`ping ${data.toString('hex')}`))
  socket.on('error', (error) => events.push(`error ${error.message}`))
  // Readers unmask in place, so each gets a copy.
  for (const chunk of chunks) net.push(Buffer.from(chunk))
  events.push(`close ${await new Promise((resolve) => socket.once('close', resolve))}`)
  return events
}

const withReader = ({ socket, net, isAccepted }: WebSocketEnd) => readSmallFrames(socket, net, isAccepted)

describe.each([
  ['is the server', true],
  ['is the client', false],
])('the end that %s', (_, isAccepted) => {
  const small = frame(FINAL | BINARY, Buffer.of(1, 2), isAccepted)
  const close = frame(FINAL | CLOSE, Buffer.of(3, 232), isAccepted)

  it('gets the same messages, pings, errors and close as from ws alone, however the bytes are split', async () => {
    // Each frame is cut at some of its first bytes, and may begin a chunk.
    const cuts = fc.array(fc.uniqueArray(fc.oneof(fc.constant(0), fc.nat(16)), { maxLength: 3 }), { minLength: 12 })
    const sent = fc.array(messages(isAccepted), { maxLength: 8 })
    await fc.assert(
      fc.property(sent, cuts, async (lists, cutsOfFrames) => {
        const frames = [...lists.flat(), close, small]
        const bytes = Buffer.concat(frames)
        const places = new Set([0, bytes.length])
        let start = 0
        for (const [i, { length }] of frames.entries()) {
          for (const cut of cutsOfFrames[i] ?? []) places.add(start + Math.min(cut, length))
          start += length
        }
        const bounds = [...places].sort((a, b) => a - b)
        const chunks = bounds.slice(1).map((end, i) => bytes.subarray(bounds[i], end))
        expect(await eventsOf(chunks, isAccepted, withReader)).toEqual(await eventsOf(chunks, isAccepted, () => {}))
      }),
      { numRuns: runs(200) },
    )
  })

  it('gets no message that follows the close', async () => {
    expect(await eventsOf([small, close, small], isAccepted, withReader)).toEqual(['message true 0102', 'close 1000'])
  })

  it('keeps small frames from ws, also behind a large one', async () => {
    const large = frame(FINAL | BINARY, Buffer.alloc(66_000), isAccepted)
    const seenByWs: number[] = []
    const chunks = [Buffer.concat([small, small]), large.subarray(0, 3), large.subarray(3), small, close]
    const events = await eventsOf(chunks, isAccepted, (end) => {
      const [ofWs] = end.net.listeners('data') as [(bytes: Buffer) => void]
      end.net.off('data', ofWs).on('data', (bytes: Buffer) => {
        if (end.socket.readyState !== end.socket.OPEN) return
        seenByWs.push(bytes.length)
        ofWs.call(end.net, bytes)
      })
      withReader(end)
    })
    expect(events).toHaveLength(5)
    expect(seenByWs).toEqual([3, large.length - 3, close.length])
  })

  it('leaves all bytes to ws if other code listens to the TCP socket too', async () => {
    const seen: Buffer[] = []
    const events = await eventsOf([small, close], isAccepted, (end) => {
      end.net.prependListener('data', (bytes) => seen.push(Buffer.from(bytes)))
      withReader(end)
    })
    expect(events).toEqual(['message true 0102', 'close 1000'])
    expect(seen.slice(0, 2)).toEqual([small, close])
  })
})
