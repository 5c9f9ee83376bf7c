/** Requests and replies that are flushed before the end of their event-loop turn. */
import { describe, expect, it } from 'vitest'
import { connectWith, type OpenClientSocket } from '../../../client/index.ts'
import { soon } from '../../../client/ws/flush-queue.ts'
import { FrameKind } from '../../../wire/frame.ts'
import { decodeRowFrame } from '../../../wire/frames/rows.ts'
import { encodeMessage } from '../../../wire/message/message.ts'
import { ManualClock } from '../support/manual-clock.ts'
import { lose, reopen } from '../support/scene.ts'
import { ScriptedNode } from '../support/scripted-node.ts'

/** A client whose socket has the methods of the one for Node. A turn of the event loop ends only with `clock.settle`. */
async function connected() {
  const node = new ScriptedNode()
  const clock = new ManualClock()
  /** The number of rows in each frame of requests or replies, and each flush. */
  const sent: (number | 'flush')[] = []
  const openSocket: OpenClientSocket = (url, handlers) => {
    const socket = node.openSocket(url, handlers)
    const send = (frame: Uint8Array) => {
      if (frame[0] === FrameKind.request || frame[0] === FrameKind.reply)
        sent.push((decodeRowFrame(frame) as unknown[]).length)
      socket.send(frame)
    }
    return { ...socket, send, soon, flush: () => sent.push('flush') }
  }
  const connecting = connectWith(openSocket, { servers: 'ws://a:1', logger: false, requireQueue: false }, clock)
  await clock.settle()
  const client = await connecting
  const sendRequests = (count: number) => {
    for (let i = 0; i < count; i++) client.request('a', i).catch(() => {})
  }
  return { node, clock, client, sent, sendRequests }
}

describe('a burst of requests', () => {
  it('is sent in frames of 16, 32, 64 and so on while it is made, and the next burst begins with 16 again', async () => {
    const { clock, sent, sendRequests } = await connected()
    sendRequests(120)
    expect(sent.splice(0)).toEqual([16, 'flush', 32, 'flush', 64, 'flush'])
    await clock.settle()
    expect(sent.splice(0)).toEqual([8])
    sendRequests(16)
    expect(sent).toEqual([16, 'flush'])
  })

  it('does not overtake a publish that was made before it', async () => {
    const { node, client, sendRequests } = await connected()
    client.publish('a', 1).catch(() => {})
    sendRequests(16)
    expect(node.order.slice(-2)).toEqual(['publish', 'request'])
  })

  it('waits while there is no connection, and is then sent once', async () => {
    const { node, clock, sendRequests } = await connected()
    await lose({ node, clock })
    sendRequests(100)
    await reopen({ node, clock })
    expect(node.requests).toEqual([])
    node.socket.welcome()
    await clock.settle()
    expect(node.requests).toHaveLength(100)
  })
})

describe('a request', () => {
  it('does not wait for other events if no call is pending, and is otherwise batched with theirs', async () => {
    const { clock, sent, sendRequests } = await connected()
    for (let event = 0; event < 3; event++) {
      sendRequests(2)
      await Promise.resolve()
    }
    expect(sent).toEqual([2])
    await clock.settle()
    expect(sent).toEqual([2, 4])
  })

  it('is not sent if the code that made it aborts it', async () => {
    const { clock, client, sent } = await connected()
    const controller = new AbortController()
    const asked = client.request('a', 1, { signal: controller.signal })
    controller.abort()
    await expect(asked).rejects.toMatchObject({ outcome: 'not-applied' })
    await clock.settle()
    expect(sent).toEqual([])
  })
})

it('a reply does not wait for other events, unless another request is being answered', async () => {
  const { node, clock, client, sent } = await connected()
  const responding = client.respond('*', ({ topic }) => (topic === 'slow' ? new Promise(() => {}) : 'done'))
  await clock.settle()
  await responding
  // The first request after a pause waits for one turn.
  node.socket.requested([['first', 'quick', encodeMessage(0, undefined)]])
  await clock.settle()
  expect(sent.splice(0)).toEqual([1])
  for (const [i, topic] of ['quick', 'slow', 'quick', 'quick'].entries()) {
    node.socket.requested([[`t${i}`, topic, encodeMessage(i, undefined)]])
    await Promise.resolve()
  }
  expect(sent).toEqual([1])
  await clock.settle()
  expect(sent).toEqual([1, 2])
})
