/**
 * The tests that every `FrameSocket` must pass, whatever carries its frames. Run them with a harness that opens a pair
 * of sockets.
 */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { FrameSocket } from '../../node/net/frame-socket.ts'
import { eventually } from '../support/eventually.ts'

export interface FrameSocketHarness {
  /** Two ends of one socket, both open. */
  open(): Promise<readonly [FrameSocket, FrameSocket]>
  /** Lets time pass, if time is simulated. */
  pass?(): Promise<void>
}

/** One end of a socket, with the events that it got. */
class End {
  readonly socket: FrameSocket
  readonly events: string[] = []

  constructor(socket: FrameSocket) {
    this.socket = socket
    socket.receive = (frame) => void this.events.push(Buffer.from(frame).toString())
    socket.onClose(() => void this.events.push('closed'))
  }

  send(...texts: readonly string[]): void {
    for (const text of texts) this.socket.send(Buffer.from(text))
  }
}

export function frameSocketConformance(name: string, makeHarness: () => FrameSocketHarness): void {
  describe(`a message socket ${name}`, () => {
    let harness: FrameSocketHarness
    let one: End
    let other: End

    beforeEach(async () => {
      harness = makeHarness()
      const [first, second] = await harness.open()
      one = new End(first)
      other = new End(second)
    })

    afterEach(async () => {
      one.socket.terminate()
      other.socket.terminate()
    })

    const seen = (end: End, ...events: readonly string[]) =>
      eventually(async () => {
        await harness.pass?.()
        return end.events.length >= events.length
      }).then(() => expect(end.events).toEqual(events))

    it('delivers all frames in order to the other end, but not during the call that sends them', async () => {
      one.send('a', 'b')
      expect(other.events).toEqual([])
      one.send('c')
      await seen(other, 'a', 'b', 'c')
      other.send('d')
      await seen(one, 'd')
    })

    it('delivers frames of every size whole', async () => {
      const frames = [1, 125, 126, 1_024, 1_025, 70_000].map((length) => 'x'.repeat(length))
      one.send(...frames)
      other.send(...frames)
      await seen(other, ...frames)
      await seen(one, ...frames)
    })

    it.each(['close', 'terminate'] as const)(
      'is not open after %s, and reports the close to both ends only after the call',
      async (end) => {
        one.socket[end](1000, 'done')
        expect(one.socket.open).toBe(false)
        expect([...one.events, ...other.events]).toEqual([])
        one.send('late')
        await seen(one, 'closed')
        await seen(other, 'closed')
        expect(other.socket.open).toBe(false)
      },
    )

    it('still delivers frames that were sent before its close, and reports the close once', async () => {
      one.send('a', 'b')
      one.socket.close(1000, 'done')
      one.socket.close(1000, 'done')
      await seen(other, 'a', 'b', 'closed')
      await seen(one, 'closed')
      one.socket.terminate()
      other.socket.close(1000, 'done')
      await harness.pass?.()
      await new Promise((resolve) => void setImmediate(resolve))
      expect([one.events, other.events]).toEqual([['closed'], ['a', 'b', 'closed']])
    })

    it('holds frames back while it is paused', async () => {
      other.socket.pause()
      one.send('a')
      other.send('b')
      await seen(one, 'b')
      expect(other.events).toEqual([])
      other.socket.resume()
      await seen(other, 'a')
    })

    it('passes the error to `fail` if its reader refuses a frame, and continues', async () => {
      const refusal = new RangeError('not like this')
      const failures: unknown[] = []
      other.socket.fail = (error) => void failures.push(error)
      const receive = other.socket.receive
      other.socket.receive = (frame) => {
        if (frame.length === 1) throw refusal
        receive(frame)
      }
      one.send('x', 'next')
      await seen(other, 'next')
      expect(failures).toEqual([refusal])
    })
  })
}
