// @needs processes
// @isolated
/**
 * Tests that a socket detects a dead connection, and keeps one that is only slow. The test simulates the connections.
 */
import { EventEmitter } from 'node:events'
import type { Socket as NetSocket } from 'node:net'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import type { WebSocket } from 'ws'
import { WebFrameSocket } from '../../node/net/frame-socket.ts'

const INTERVAL_MS = 1_000
const MIB = 1024 * 1024

/** A TCP connection and the WebSocket on it, as far as `watch` uses them. */
class Connection extends EventEmitter {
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

let connection: Connection

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'setImmediate'] })
  connection = new Connection()
  new WebFrameSocket(connection as unknown as WebSocket, connection as unknown as NetSocket, true).watch(INTERVAL_MS)
})

afterEach(() => {
  vi.useRealTimers()
})

/** Lets intervals pass, with `act` in each. Returns after how many of them the socket was closed. */
function livesFor(count: number, act: () => void): number {
  for (let passed = 1; passed <= count; passed++) {
    act()
    vi.advanceTimersByTime(INTERVAL_MS + 1)
    if (connection.readyState !== connection.OPEN) return passed
  }
  return Number.POSITIVE_INFINITY
}

it('A socket is closed when nothing comes for a whole interval', () => {
  expect(livesFor(10, () => {})).toBe(2)
})

it('A socket is kept while parts of one large frame come, however long that takes', () => {
  const receive = () => {
    connection.bytesRead += 100_000
  }
  expect(livesFor(100, receive)).toBe(Number.POSITIVE_INFINITY)
})

it('A socket gets more time while a large frame leaves, since the other end can only answer after it', () => {
  connection.bufferedAmount = 16 * MIB
  expect(livesFor(100, () => {})).toBe(18)
})

it('A socket is closed after half a minute, however much the other end has not read', () => {
  connection.bufferedAmount = 1_000 * MIB
  expect(livesFor(100, () => {})).toBe(32)
})
