import { expect, it } from 'vitest'
import { readReplies, readRequests } from '../../node/gateway/client-frames.ts'
import { FrameKind } from '../../wire/frame.ts'
import { encode } from '../../wire/values/msgpack.ts'

const message = Uint8Array.of(0, 7)
const frameOf = (kind: number, rows: unknown) => Uint8Array.of(kind, ...encode(rows))

it('reads the rows that a MessagePack library wrote, with integers of 64 bits', () => {
  const rows = [
    [2n ** 40n, 'größe.abfragen', 1_000.5, message],
    [7, 'a.b', 2n ** 64n - 1n, message],
  ]
  expect(readRequests(frameOf(FrameKind.request, rows))).toEqual([
    [2 ** 40, 'größe.abfragen', 1_000.5, message],
    [7, 'a.b', 2 ** 64, message],
  ])
  expect(readReplies(frameOf(FrameKind.reply, [['token', null, 'failed', { name: 'TypeError' }]]))).toEqual([
    ['token', null, 'failed', { name: 'TypeError' }],
  ])
})

it.each([
  ['has a hole', [0x91, 0xd4, 0, 1], 'the frame is not a list of rows'],
  ['is cut short', [0x92, 0x90], 'the frame is not valid MessagePack'],
  ['is missing', [], 'the frame is not valid MessagePack'],
  ['is nested too deeply', [...new Array(100_000).fill(0x91), 0], 'the frame is not valid MessagePack'],
])('refuses a list of rows that %s', (_, bytes, text) => {
  for (const read of [readRequests, readReplies]) {
    const refusal = expect.objectContaining({ code: 'Protocol', message: expect.stringContaining(text) })
    expect(() => read(Uint8Array.from([FrameKind.request, ...bytes]))).toThrow(refusal)
  }
})
