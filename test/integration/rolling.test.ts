/**
 * A rolling restart as an operator does it: each node is stopped gracefully and started again, one after the other,
 * twice. Meanwhile clients use everything that the SDK offers. No call may fail, and none may end with an unknown
 * outcome. Calls may only take longer; test/system/rolling-restart.test.ts says how much, in simulated time.
 */
import { afterAll, describe, expect, it } from 'vitest'
import { systemClock } from '../../client/base/clock.ts'
import { openWebSocket } from '../../client/connection/ws-socket.ts'
import { type Client, connectWith, type Message, type OpenClientSocket } from '../../client/index.ts'
import { FrameKind } from '../../wire/frame.ts'
import { statusOf } from '../support/admin.ts'
import { CallTracker } from '../support/call-tracker.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { LoopbackMesh } from './mesh.ts'

/** A node that waits for a client which does not leave makes the test hang. Milliseconds. */
const DRAIN_MS = 3_600_000
/** Some answers take this long, which is longer than the restart of a node. Milliseconds. */
const SLOW_ANSWER_MS = 2_000
/** An unbounded load would queue up on a busy machine, until the clients' handovers time out. */
const UNCONFIRMED_MAX = 60
const TIMEOUT_MS = 180_000

/** Connects a client that tries the first of its servers first. */
async function clientAt(servers: readonly string[]): Promise<Client> {
  let isFirst = true
  const random = () => {
    const roll = isFirst ? 0 : Math.random()
    isFirst = false
    return roll
  }
  const options = { servers, requestTimeoutMs: TIMEOUT_MS, publishTimeoutMs: TIMEOUT_MS }
  return closeAfterTest(await connectWith(openWebSocket, options, { ...systemClock, random }))
}

/** The messages that came out of one queue, in order. */
class Arrivals {
  readonly numbers: number[] = []
  readonly handler = ({ body }: Message) => {
    this.numbers.push(body as number)
  }
}

describe('a rolling restart', () => {
  let mesh: LoopbackMesh | undefined
  afterAll(() => mesh?.close())

  it('fails no call, loses no message, delivers none twice and keeps their order', async () => {
    mesh = await LoopbackMesh.start({ drainMs: DRAIN_MS })
    const { urls } = mesh
    const tracker = new CallTracker()
    // Each client begins at another node, and goes on with the others.
    const clients = await Promise.all(urls.map((_, i) => clientAt([...urls.slice(i), ...urls.slice(0, i)])))
    const own = clients.map(() => new Arrivals())
    const acked = clients.map(() => new Arrivals())
    const shared = new Arrivals()
    const published = clients.map(() => 0)
    for (const [i, client] of clients.entries()) {
      await client.subscribe(`own.${i}`, own[i]!.handler, { queue: `own-${i}`, concurrency: 1 })
      await client.subscribe('own.*', shared.handler, { queue: 'shared', prefetch: 10 })
      await client.respond(`echo.${i}`, async ({ body }) => {
        const { n, pauseMs } = body as { n: number; pauseMs: number }
        if (pauseMs > 0) await new Promise((resolve) => setTimeout(resolve, pauseMs))
        return n
      })
      // The subscription exists from this call on. The queue was bound before, so it gets all messages.
      await client.queue(`acked-${i}`).declare()
      await client.queue(`acked-${i}`).bind(`own.${i}`)
      const messages = client.subscribe(`own.${i}`, { queue: `acked-${i}` })
      void (async () => {
        for await (const message of messages) {
          acked[i]!.handler(message)
          tracker.track('ack', message.ack())
        }
      })()
    }
    let isOver = false
    let ticks = 0
    let unconfirmed = 0
    const tick = () => {
      if (isOver) return
      setTimeout(tick, 5)
      if (unconfirmed >= UNCONFIRMED_MAX) return
      ticks++
      for (const [i, client] of clients.entries()) {
        for (let k = 0; k < 2; k++) {
          unconfirmed++
          const confirm = client.publish(`own.${(i + 1) % 3}`, published[i]!++).finally(() => unconfirmed--)
          tracker.track('publish', confirm)
        }
        const n = ticks
        // Most answers come at once. Some take longer than the restart of a node.
        const pauseMs = ticks % 50 === 0 ? SLOW_ANSWER_MS : ticks % 5
        tracker.track('request', client.request(`echo.${(i + ticks) % 3}`, { n, pauseMs }), ({ body }) => {
          if (body !== n) throw new Error(`asked with ${n}, answered ${body}`)
        })
        if (ticks % 10 === 0) tracker.track('query', client.queue('shared').stats({ consistent: ticks % 20 === 0 }))
        if (ticks % 20 === 0) {
          const queue = client.queue(`passing-${i}-${ticks}`)
          tracker.track(
            'command',
            queue.declare().then(() => queue.delete()),
          )
        }
      }
    }
    tick()
    for (let round = 0; round < 2; round++) {
      for (const id of mesh.ids) {
        await mesh.stopNode(id)
        await mesh.startNode(id)
        await mesh.ready()
      }
    }
    await eventually(() => ticks > 150, { what: 'enough calls were made' })
    isOver = true
    await tracker.settled()
    expect(tracker.failures).toEqual([])
    for (const what of ['publish', 'request', 'ack']) expect(tracker.calls[what]).toBeGreaterThan(300)
    const all = published.reduce((sum, count) => sum + count, 0)
    await eventually(() => shared.numbers.length >= all, { what: 'everything has come out of the shared queue' })
    for (const [i] of clients.entries()) {
      const numbers = Array.from({ length: published[(i + 2) % 3]! }, (_, n) => n)
      await eventually(() => own[i]!.numbers.length >= numbers.length, { what: 'everything has come one by one' })
      expect(own[i]!.numbers).toEqual(numbers)
      await eventually(() => acked[i]!.numbers.length >= numbers.length, { what: 'all is acked' })
      expect(acked[i]!.numbers).toEqual(numbers)
    }
    expect(shared.numbers).toHaveLength(all)
  }, 180_000)

  it('of all nodes at once does not wait for clients, since they cannot move without a majority', async () => {
    const whole = closeAfterTest(await LoopbackMesh.start({ drainMs: DRAIN_MS }))
    const openDeaf: OpenClientSocket = (url, handlers) => {
      const onFrame = (frame: Uint8Array) => {
        if (frame[0] !== FrameKind.goodbye) handlers.onFrame(frame)
      }
      return openWebSocket(url, { ...handlers, onFrame })
    }
    for (const _ of whole.ids) await (await whole.clientOf()).subscribe('a', () => {})
    // If this client were alone, its node would wait for the whole grace.
    closeAfterTest(await connectWith(openDeaf, whole.url('n1')))
    await Promise.all(whole.ids.map((id) => whole.stopNode(id)))
    for (const url of whole.urls) await expect(statusOf(url)).rejects.toThrow()
  })
})
