/**
 * Decides when a session's socket is read. Reading pauses while the router is full, while the client's broadcasts find
 * too many others waiting, and while a frame waits for the quotas on its identity's rates.
 * Only that frame and the rest of its chunk are in memory meanwhile. Large
 * frames share a budget, beyond which they are dropped.
 */
import { isInvariantError } from '../../raft/index.ts'
import { Deque } from '../../wire/collections/deque.ts'
import { MeshError } from '../../wire/errors.ts'
import { FrameKind, LOG_HEADER_BYTES, logHeader, viewOf } from '../../wire/frame.ts'
import { isPublishKind } from '../../wire/frames/publish-header.ts'
import type { Query } from '../../wire/frames/queries.ts'
import { pacedHeartbeatFrame, type RatesNotice } from '../../wire/frames/session.ts'
import type { Throttle, TrafficKind } from '../auth/rate-quotas.ts'
import type { MemoryBudget } from '../base/memory-budget.ts'
import type { FrameSocket } from '../net/frame-socket.ts'
import { checkFrameSize, readBroadcastCalls, readRequests, readValue } from './client-frames.ts'
import { receiveLastFrames } from './last-frames.ts'

/** A frame up to this size may always wait. It takes no more memory than the socket's own buffers. */
const SMALL_BYTES_MAX = 64 * 1024

type Cost = readonly [kind: TrafficKind, messages: number, bytes: number]

export interface InputSession {
  readonly socket: FrameSocket
  readonly throttle: Throttle
  receive(frame: Uint8Array): void
  tellRates(notice: RatesNotice): void
}

export class ClientInput {
  readonly #session: InputSession
  /** False for an adapter's session. The adapter applies the quotas to its own socket. */
  readonly #isDirect: boolean
  #isRouterFull = false
  #areBroadcastsFull = false
  /** The frames that are not handled yet. The first one waits for the quotas. */
  readonly #held = new Deque<Uint8Array>()
  /** The cost of that frame, which is already counted. */
  #cost: Cost | undefined
  readonly #budget: MemoryBudget
  /** The part of `#budget` that the waiting frame takes. */
  #budgetBytes = 0
  /**
   * Whether the waiting frame did not fit, and was dropped with all later ones. The connection is closed only when its
   * turn has come, since the client sends them again as soon as it has reconnected.
   */
  #hasDropped = false

  constructor(session: InputSession, budget: MemoryBudget) {
    this.#budget = budget
    this.#session = session
    this.#isDirect = session.socket.protocol === undefined
  }

  /** Throws like `ClientSession.receive`. */
  receive(frame: Uint8Array): void {
    if (this.#hasDropped) return
    if (this.#held.size === 0 && this.#admits(frame)) this.#session.receive(frame)
    else if (!this.#hasDropped) this.#held.push(frame)
  }

  setRouterFull(isFull: boolean): void {
    this.#isRouterFull = isFull
    this.#controlFlow()
  }

  setBroadcastsFull(isFull: boolean): void {
    this.#areBroadcastsFull = isFull
    this.#controlFlow()
  }

  #controlFlow(): void {
    if (this.#isRouterFull || this.#areBroadcastsFull) this.#session.socket.pause()
    else if (this.#held.size === 0 && !this.#hasDropped) this.#session.socket.resume()
  }

  /** Called after a change of users. */
  updateRates(): void {
    const { throttle } = this.#session
    if (throttle.update() && this.#isDirect)
      this.#session.tellRates({ ...(throttle.rates && { rates: throttle.rates }) })
  }

  /** Called when the socket has closed. The waiting frame does not count, since the client will send it again. */
  close(): void {
    const { throttle } = this.#session
    if (this.#cost !== undefined) {
      const [kind, messages, bytes] = this.#cost
      throttle.take(kind, -messages, -bytes)
    }
    const held = Array.from({ length: this.#held.size }, () => this.#held.shift()!)
    receiveLastFrames(held, this.#session, costOf)
    throttle.close()
    this.#useBudget(0)
  }

  #useBudget(bytes: number): void {
    this.#budget.add(bytes - this.#budgetBytes)
    this.#budgetBytes = bytes
  }

  #admits(frame: Uint8Array): boolean {
    const { socket, throttle } = this.#session
    const counted = this.#cost
    this.#cost = undefined
    if (counted !== undefined) this.#useBudget(0)
    if (throttle.rates === undefined || !this.#isDirect) return true
    const cost = counted ?? costOf(frame)
    const waitMs = counted === undefined ? throttle.take(...cost) : 0
    if (frame[0] === FrameKind.heartbeat && frame[1] === pacedHeartbeatFrame[1]) throttle.recordThrottled()
    if (throttle.admits(cost[0], () => this.#resume())) return true
    this.#cost = cost
    if (frame.length > SMALL_BYTES_MAX) {
      if (this.#budget.fits(frame.length)) this.#useBudget(frame.length)
      else this.#hasDropped = true
    }
    socket.pause()
    // The client's pacing cannot know what other connections of its identity send.
    if (cost[0] === 'messages') this.#session.tellRates({ waitMs })
    return false
  }

  #resume(): void {
    const [held, { socket }] = [this.#held, this.#session]
    if (this.#hasDropped) {
      if (socket.open) socket.fail(new MeshError('Overloaded', 'too many large frames have waited for quotas on rates'))
      return socket.resume()
    }
    try {
      while (held.size > 0 && socket.open && this.#admits(held.first!)) this.#session.receive(held.shift()!)
    } catch (error) {
      if (isInvariantError(error)) throw error
      socket.fail(error)
    }
    while (this.#hasDropped && held.size > 0) held.shift()
    this.#controlFlow()
  }
}

function costOf(frame: Uint8Array): Cost {
  checkFrameSize(frame)
  const messages = messagesIn(frame)
  return messages === 0 ? ['upkeep', 1, frame.length] : ['messages', messages, frame.length]
}

/** The number of messages, requests, broadcasts and commands in a client's frame. */
function messagesIn(frame: Uint8Array): number {
  switch (frame[0]) {
    case FrameKind.control:
      return 1
    case FrameKind.request:
      // The rows without a topic are feedback for earlier requests.
      return readRequests(frame).filter(([, topic, timeoutMs]) => topic !== '' || timeoutMs !== 0).length
    case FrameKind.broadcast:
      return readBroadcastCalls(frame).length
    case FrameKind.query:
      return (readValue(frame) as Partial<Query> | null)?.what === 'renewLogin' ? 0 : 1
    default:
      if (!isPublishKind(frame[0]) || frame.length < LOG_HEADER_BYTES) return 0
      // A count that the frame cannot hold must not delay its rejection for hours.
      return Math.min(logHeader.count(viewOf(frame), 0), frame.length)
  }
}
