/** Whether a socket notices a dead line, and keeps one that is only slow. The lines here are played by the test. */
import { EventEmitter } from 'node:events'
import type { Socket as NetSocket } from 'node:net'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import type { WebSocket } from 'ws'
import { WebFrameSocket } from '../../node/net/frame-socket.ts'

const INTERVAL_MS = 1_000
const MIB = 1024 * 1024

/** A TCP connection and the WebSocket on it, as far as `watch` looks at them. */
class Line extends EventEmitter {
  readonly OPEN = 1
  readonly isPaused = false
  readyState = 1
  bufferedAmount = 0
  bytesRead = 0
  setNoDelay(): void {}
  ping(): void {}
  terminate(): void {
    this.readyState = 3
    this.emit('close')
  }
}

let line: Line

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'setImmediate'] })
  line = new Line()
  new WebFrameSocket(line as unknown as WebSocket, line as unknown as NetSocket, true).watch(INTERVAL_MS)
})

afterEach(() => {
  vi.useRealTimers()
})

/** Lets intervals pass, with `act` in each. Returns after how many of them the socket was given up. */
function livesFor(count: number, act: () => void): number {
  for (let passed = 1; passed <= count; passed++) {
    act()
    vi.advanceTimersByTime(INTERVAL_MS + 1)
    if (line.readyState !== line.OPEN) return passed
  }
  return Number.POSITIVE_INFINITY
}

it('A socket is given up when nothing comes for a whole interval', () => {
  expect(livesFor(10, () => {})).toBe(2)
})

it('A socket is kept while parts of one large frame come, however long that takes', () => {
  const receive = () => {
    line.bytesRead += 100_000
  }
  expect(livesFor(100, receive)).toBe(Number.POSITIVE_INFINITY)
})

it('A socket gets more time while a large frame leaves, since the other end can only answer behind it', () => {
  line.bufferedAmount = 16 * MIB
  expect(livesFor(100, () => {})).toBe(18)
})

it('A socket is given up after half a minute, however much the other end has not read', () => {
  line.bufferedAmount = 1_000 * MIB
  expect(livesFor(100, () => {})).toBe(32)
})
