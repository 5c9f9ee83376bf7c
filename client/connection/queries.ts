/**
 * Tracks the client's pending queries. Each gets one answer, or fails at its deadline. Queries change nothing in the
 * cluster, so those without an answer are sent again on each new attachment.
 *
 * Only a page of a stream can announce a further answer to its query. That answer is not waited for after a reconnect.
 *
 * A query of a burst waits in the backlog. It is either sent while it has time left for its answer, or refused.
 */

import { Deque } from '../../wire/collections/deque.ts'
import { MeshError } from '../../wire/errors.ts'
import { FrameKind } from '../../wire/frame.ts'
import {
  type Answer,
  isLongPoll,
  type Query,
  type QueryAnswer,
  type QueryKind,
  type QueryRequest,
} from '../../wire/frames/queries.ts'
import { encodeSessionFrame } from '../../wire/frames/session.ts'
import type { StreamPage } from '../../wire/model/stream.ts'
import { aborted, onAbort } from '../base/abort.ts'
import { rejectWithCaller } from '../base/caller-stack.ts'
import type { Clock } from '../base/clock.ts'
import { Deadlines } from '../base/deadlines.ts'
import { meshErrorOf, unencodable } from '../base/errors.ts'
import type { Pacer } from './pacer.ts'

/**
 * The maximum number of queries in flight, not counting long polls. Further queries wait in the client. The node's own
 * limit is twice as high, but also counts the queries that the client has stopped waiting for.
 */
const OPEN_QUERIES_MAX = 512
/** The node's speed is known once it has answered `OPEN_QUERIES_MAX` queries this many times, over this share of the timeout. */
const ROUNDS_MIN = 2
const MEASURED_SHARE_MIN = 1 / 4
/** The speed is the median of this many recent rounds. It follows a node that slows down, and ignores a single stall. */
const ROUNDS_MAX = 7
/** A query may wait in the backlog for this share of its timeout. The rest is the node's time to answer. */
const BACKLOG_SHARE_MAX = 3 / 4
/** Of the queries that fail together, this many get an error with their own caller's stack. */
const OWN_ERRORS_MAX = 100
/** The application's handlers of more refusals at once would keep the client from reading the answers in time. */
const REFUSALS_PER_FLUSH_MAX = 4_096

export interface QueryOptions {
  readonly timeoutMsMax?: number | undefined
  /** Is added to the client's `requestTimeoutMs`, for a long poll that outlasts it. */
  readonly extraMs?: number
  readonly signal?: AbortSignal | undefined
}

/** The services of the session that queries use. `SessionContext` describes them. */
export interface QueriesContext {
  readonly clock: Clock
  scheduleFlush(): number
  scheduleCall(): number
  problem(isPaced: boolean): Pick<MeshError, 'code' | 'message'>
}

/** `next` is set if the page has `pushesNext`. It resolves with undefined if the next page does not come, for any reason. */
export interface PushedPage extends StreamPage {
  next?: Promise<PushedPage | undefined> | undefined
}

interface Waiting {
  readonly query: Query
  readonly timeoutMs: number
  deadlineMs: number
  /** The last moment at which the query may be sent from the backlog. */
  readonly sendByMs: number
  isSent: boolean
  isInBacklog: boolean
  /** Stops watching the signal. */
  readonly unwatch: (() => void) | undefined
  resolve: (value: never) => void
  /** True once the query has had an answer with `pushesNext`. */
  isContinued?: true
}

export class Queries {
  readonly #context: QueriesContext
  readonly #timeoutMs: number
  readonly #deadlines: Deadlines
  readonly #waiting = new Map<number, Waiting>()
  #unsent: Query[] = []
  /** The queries that wait for room below `OPEN_QUERIES_MAX`. */
  readonly #backlog = new Deque<Waiting>()
  /** How many of them have not failed meanwhile. */
  #backlogCount = 0
  /** The progress of the backlog, in rounds of `OPEN_QUERIES_MAX` queries. */
  #progress = { sent: 0, startMs: 0, roundStartMs: 0, roundsMs: [] as number[] }
  /** The queries that cannot be sent in time, and are yet to be rejected. */
  readonly #refused = new Set<Waiting>()
  /** The ids of the queries that count toward `OPEN_QUERIES_MAX`. */
  readonly #open = new Set<number>()
  /** True while the client is leaving a stopping node. New queries then wait for the next attachment. */
  #isHeld = false
  #lastId = 0
  #closed: MeshError | undefined

  constructor(context: QueriesContext, timeoutMs: number) {
    this.#context = context
    this.#timeoutMs = timeoutMs
    this.#deadlines = new Deadlines(context.clock, (nowMs) => this.#expire(nowMs))
  }

  get pending(): number {
    return this.#waiting.size
  }

  ask<Kind extends QueryKind>(
    what: Kind,
    fields: QueryRequest<Kind>,
    { timeoutMsMax = Number.POSITIVE_INFINITY, extraMs = 0, signal }: QueryOptions = {},
  ): Promise<QueryAnswer<Kind>> {
    if (this.#closed !== undefined) return Promise.reject(this.#closed)
    if (signal?.aborted) return Promise.reject(aborted(signal, 'not-applied'))
    const id = ++this.#lastId
    const query: Query = { id, what, ...fields }
    this.#unsent.push(query)
    this.#context.scheduleCall()
    // The time at which the flush was scheduled may be seconds old in a burst.
    const [nowMs, timeoutMs] = [this.#context.clock.now(), Math.min(this.#timeoutMs + extraMs, timeoutMsMax)]
    const [deadlineMs, sendByMs] = [nowMs + timeoutMs, nowMs + timeoutMs * BACKLOG_SHARE_MAX]
    this.#deadlines.add(deadlineMs)
    const unwatch = signal && onAbort(signal, () => this.#reject(id, aborted(signal, 'not-applied')))
    return new Promise((resolve) => {
      this.#waiting.set(id, {
        query,
        timeoutMs,
        deadlineMs,
        sendByMs,
        isSent: false,
        isInBacklog: false,
        unwatch,
        resolve,
      })
    })
  }

  /** Only allowed while attached. */
  flush(send: (frame: Uint8Array) => void, pacer?: Pacer): void {
    if (this.#isHeld) return
    if (this.#backlog.size > 0) this.#sendBacklog(send, pacer)
    if (this.#unsent.length > 0) this.#sendNew(send, pacer)
    if (this.#refused.size > 0) this.#rejectRefused()
  }

  #sendNew(send: (frame: Uint8Array) => void, pacer: Pacer | undefined): void {
    const queries = this.#unsent
    this.#unsent = []
    // The first queries of a burst have waited while the application made the others. A paced one waits for its quota.
    const isBurst = queries.length > OPEN_QUERIES_MAX && pacer === undefined
    const nowMs = this.#context.clock.now()
    for (const query of queries) {
      const waiting = this.#waiting.get(query.id)
      if (waiting === undefined) continue
      const takesTurn = !isLongPoll(query) && query.what !== 'renewLogin'
      if (takesTurn && isBurst && waiting.sendByMs < nowMs) this.#refused.add(waiting)
      else if (takesTurn && (this.#backlog.size > 0 || this.#isFull)) {
        waiting.isSent = true
        waiting.isInBacklog = true
        this.#backlog.push(waiting)
        this.#backlogCount++
      } else if (query.what !== 'renewLogin' && pacer?.admits(1, 0) === false) this.#unsent.push(query)
      else this.#send(waiting, send)
    }
  }

  get #isFull(): boolean {
    return this.#open.size >= OPEN_QUERIES_MAX
  }

  #send(waiting: Waiting, send: (frame: Uint8Array) => void): void {
    const { query } = waiting
    waiting.isSent = true
    if (!isLongPoll(query)) this.#open.add(query.id)
    const frame = this.#encode(query)
    if (frame !== undefined) send(frame)
  }

  #sendBacklog(send: (frame: Uint8Array) => void, pacer: Pacer | undefined): void {
    const [backlog, nowMs] = [this.#backlog, this.#context.clock.now()]
    for (let waiting = backlog.first; waiting !== undefined && !this.#isFull; waiting = backlog.first) {
      if (waiting.sendByMs < nowMs) this.#refuse(waiting)
      if (waiting.isInBacklog && pacer?.admits(1, 0) === false) return
      backlog.shift()
      if (!this.#leaveBacklog(waiting)) continue
      this.#send(waiting, send)
      if (this.#progress.sent++ % OPEN_QUERIES_MAX === 0) this.#beginRound(nowMs)
    }
    if (backlog.size === 0) this.#progress.sent = 0
  }

  /** Returns whether the query was in the backlog. Its entry there is dropped when it reaches either end. */
  #leaveBacklog(waiting: Waiting): boolean {
    if (!waiting.isInBacklog) return false
    waiting.isInBacklog = false
    this.#backlogCount--
    return true
  }

  /** Refuses the queries that cannot be sent in time at the node's present speed. */
  #beginRound(nowMs: number): void {
    const [backlog, progress] = [this.#backlog, this.#progress]
    if (progress.sent === 1) Object.assign(progress, { startMs: nowMs, roundsMs: [] })
    // Rejections slow a round down, and say nothing about the node.
    else if (this.#refused.size === 0)
      progress.roundsMs = [...progress.roundsMs, nowMs - progress.roundStartMs].slice(-ROUNDS_MAX)
    progress.roundStartMs = nowMs
    const { roundsMs, startMs } = progress
    if (roundsMs.length < ROUNDS_MIN || nowMs - startMs < this.#timeoutMs * MEASURED_SHARE_MIN) return
    const roundMs = roundsMs.toSorted((a, b) => a - b)[Math.floor((roundsMs.length - 1) / 2)]!
    const lastSendMs = () => nowMs + roundMs * Math.floor(this.#backlogCount / OPEN_QUERIES_MAX)
    while (backlog.size > 0 && (!backlog.last!.isInBacklog || backlog.last!.sendByMs < lastSendMs()))
      this.#refuse(backlog.pop()!)
  }

  #refuse(waiting: Waiting): void {
    if (this.#leaveBacklog(waiting)) this.#refused.add(waiting)
  }

  #rejectRefused(): void {
    const reject = this.#rejecter(overloaded)
    let left = REFUSALS_PER_FLUSH_MAX
    for (const waiting of this.#refused) {
      if (left-- === 0) return void this.#context.scheduleFlush()
      reject(waiting)
    }
  }

  #encode(query: Query): Uint8Array | undefined {
    try {
      return encodeSessionFrame(FrameKind.query, query)
    } catch (cause) {
      return void this.#reject(query.id, unencodable(`query of ${query.what}`, cause))
    }
  }

  /** Holds back new queries until the next attachment, because the connected node is stopping. */
  hold(): void {
    this.#isHeld = true
  }

  attached(): void {
    this.#isHeld = false
    this.#open.clear()
    this.#refused.clear()
    while (this.#backlog.size > 0) this.#leaveBacklog(this.#backlog.shift()!)
    this.#progress.sent = 0
    for (const { query, isContinued } of this.#waiting.values()) if (isContinued) this.answered({ id: query.id })
    this.#unsent = Array.from(this.#waiting.values(), ({ query }) => query)
  }

  answered({ id, code, message, value }: Answer, isPreviousNode?: boolean): void {
    // The new node has been asked for the same page, and the second of the two answers would pass for the next page.
    if (isPreviousNode && this.#waiting.get(id)?.query.what === 'readStream') return
    const waiting = (value as PushedPage | undefined)?.pushesNext && this.#waiting.get(id)
    if (waiting) this.#continue(waiting, value as PushedPage)
    else if (code === undefined) this.#take(id)?.resolve(value as never)
    else if (code === 'Protocol' && message?.startsWith('there is no query '))
      this.#reject(id, new MeshError('Unsupported', `${message} in the release of this node: upgrade the node`))
    else this.#reject(id, meshErrorOf(code, message))
  }

  #continue(waiting: Waiting, page: PushedPage): void {
    waiting.resolve(page as never)
    page.next = new Promise<PushedPage>((resolve) => (waiting.resolve = resolve)).catch(() => undefined)
    waiting.isContinued = true
    waiting.deadlineMs = this.#context.clock.now() + waiting.timeoutMs
  }

  failAll(error: MeshError): void {
    this.#backlog.clear()
    this.#unsent = []
    for (const id of this.#waiting.keys()) this.#reject(id, error)
  }

  close(error: (isSent: boolean) => MeshError): void {
    this.#closed ??= error(false)
    this.#deadlines.stop()
    for (const [id, { isSent }] of this.#waiting) this.#reject(id, error(isSent))
  }

  #reject(id: number, error: MeshError): void {
    const waiting = this.#take(id)
    if (waiting !== undefined) rejectWithCaller(waiting.resolve as (rejected: Promise<never>) => void, error)
  }

  /** Returns a function for rejecting many queries at once. Stack traces are dear, so equal queries soon share an error. */
  #rejecter(errorOf: (waiting: Waiting) => MeshError): (waiting: Waiting) => void {
    const shared = new Map<string, Promise<never>>()
    let count = 0
    return (waiting) => {
      const { query, isSent } = waiting
      if (!this.#waiting.has(query.id)) return
      if (++count <= OWN_ERRORS_MAX) return this.#reject(query.id, errorOf(waiting))
      const key = `${isSent} ${this.#isQueued(waiting)} ${subjectOf(query)}`
      if (!shared.has(key)) shared.set(key, Promise.reject(errorOf(waiting)))
      this.#take(query.id)!.resolve(shared.get(key) as never)
    }
  }

  #take(id: number): Waiting | undefined {
    const waiting = this.#waiting.get(id)
    if (waiting === undefined) return undefined
    this.#waiting.delete(id)
    waiting.unwatch?.()
    this.#leaveBacklog(waiting)
    if (this.#refused.size > 0) this.#refused.delete(waiting)
    if (this.#open.delete(id) && this.#backlog.size > 0) this.#context.scheduleFlush()
    return waiting
  }

  #expire(nowMs: number): number {
    let earliestMs = Number.POSITIVE_INFINITY
    const reject = this.#rejecter((waiting) => this.#timedOut(waiting))
    for (const waiting of this.#waiting.values()) {
      if (waiting.deadlineMs > nowMs) earliestMs = Math.min(earliestMs, waiting.deadlineMs)
      else reject(waiting)
    }
    return earliestMs
  }

  /** Whether other queries have kept this one from being sent. */
  #isQueued(waiting: Waiting): boolean {
    return waiting.isInBacklog || this.#refused.has(waiting)
  }

  #timedOut(waiting: Waiting): MeshError {
    if (this.#isQueued(waiting)) return overloaded(waiting)
    const { query, isSent } = waiting
    const subject = subjectOf(query)
    if (isSent) return new MeshError('Timeout', `${subject}: no answer in time`, { outcome: 'not-applied' })
    const { code, message } = this.#context.problem(true)
    return new MeshError(code, `${subject}: not sent in time; ${message}`, { outcome: 'not-applied' })
  }
}

function overloaded({ query }: Waiting): MeshError {
  const message = `${subjectOf(query)}: more queries are waiting than the node can answer in time`
  return new MeshError('Overloaded', message, { outcome: 'not-applied' })
}

function subjectOf({ what, name }: Query): string {
  return name === undefined ? `query of ${what}` : `query of ${what} '${name}'`
}
