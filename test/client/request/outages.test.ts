/** The deadlines of calls while the node is silent, or the page is busy. */
import { describe, expect, it } from 'vitest'
import type { RequestOptions } from '../../../client/index.ts'
import { FrameKind } from '../../../wire/frame.ts'
import { encodeRows } from '../../../wire/frames/rows.ts'
import { encodeMessage } from '../../../wire/message/message.ts'
import { connected, watched } from '../support/scene.ts'

const message = encodeMessage('word', undefined)

describe('a stream that has begun', () => {
  async function begun(options?: RequestOptions) {
    const { client, node, clock } = await connected()
    const part = (first: number, ...chunks: Uint8Array[]) =>
      node.socket.say(FrameKind.replied, [[1, encodeRows([[first, 0, false, ...chunks]]), true]])
    const stream = client.requestStream('words', 0, options)
    void stream.next()
    await clock.settle()
    part(0, message)
    await clock.settle()
    return { clock, part, next: watched(stream.next()) }
  }

  it('outlasts 20 silent seconds by default, and then has its whole timeout', async () => {
    const { clock, part, next } = await begun()
    await clock.advance(19_900)
    for (let i = 0; i < 4; i++) {
      part(1)
      await clock.advance(1_000)
    }
    part(1, message)
    await clock.settle()
    expect(next.value?.value.body).toBe('word')
  })

  it.each([
    ['the responder answers its credit', undefined, true, 5],
    ['the call has its own timeout', { timeoutMs: 5_000 }, false, 5],
    ['the silence lasts', undefined, false, 35],
  ])('times out if %s', async (_, options, isAnswered, seconds) => {
    const { clock, part, next } = await begun(options)
    for (let i = 0; i < seconds; i++) {
      expect(next.isSettled).toBe(false)
      if (isAnswered) part(1)
      await clock.advance(1_000)
    }
    expect(next.error).toMatchObject({ code: 'Timeout' })
  })
})

it('a page that was busy at a deadline gets a second to read the rest of an answer', async () => {
  const { client, node, clock } = await connected({}, (_, clock) =>
    Object.assign(clock, { afterEvents: clock.defer.bind(clock) }),
  )
  const calls = [1, 2].map(() => watched(client.request('large', 0, { timeoutMs: 1_000 })))
  await clock.settle()
  clock.stall(1_500)
  await clock.advance(900)
  node.socket.say(FrameKind.replied, [[1, message]])
  await clock.advance(100)
  expect(calls).toMatchObject([{ value: { body: 'word' } }, { error: { code: 'Timeout' } }])

  // The page is busy again while it catches up.
  watched(client.request('large', 0, { timeoutMs: 1_000 }))
  await clock.settle()
  clock.stall(1_500)
  await clock.advance(100)
  const later = watched(client.request('large', 0, { timeoutMs: 1_000 }))
  await clock.settle()
  clock.stall(1_500)
  await clock.advance(900)
  node.socket.say(FrameKind.replied, [[4, message]])
  await clock.settle()
  expect(later.value?.body).toBe('word')
})
