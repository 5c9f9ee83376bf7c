/**
 * Tracks the client's pending queries. Each gets one answer, or fails at its deadline. Queries change nothing in the
 * cluster, so those without an answer are sent again on each new attachment.
 */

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

interface Waiting {
  readonly query: Query
  readonly deadlineMs: number
  isSent: boolean
  /** Stops watching the signal. */
  readonly unwatch: (() => void) | undefined
  readonly resolve: (value: never) => void
}

export class Queries {
  readonly #context: QueriesContext
  readonly #timeoutMs: number
  readonly #deadlines: Deadlines
  readonly #waiting = new Map<number, Waiting>()
  #unsent: Query[] = []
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
    const deadlineMs = this.#context.scheduleCall() + Math.min(this.#timeoutMs + extraMs, timeoutMsMax)
    this.#deadlines.add(deadlineMs)
    const unwatch = signal && onAbort(signal, () => this.#reject(id, aborted(signal, 'not-applied')))
    return new Promise((resolve) => {
      this.#waiting.set(id, { query, deadlineMs, isSent: false, unwatch, resolve })
    })
  }

  /** Only allowed while attached. */
  flush(send: (frame: Uint8Array) => void, pacer?: Pacer): void {
    if (this.#isHeld || this.#unsent.length === 0) return
    const queries = this.#unsent
    this.#unsent = []
    for (const query of queries) {
      const waiting = this.#waiting.get(query.id)
      if (waiting === undefined) continue
      const isCounted = !isLongPoll(query)
      const isFull = isCounted && this.#open.size >= OPEN_QUERIES_MAX
      const isPaced = !isFull && query.what !== 'renewLogin' && pacer?.admits(1, 0) === false
      // Mark the query as sent even if the limit on open queries delays it. At its deadline it then fails with a
      // timeout, and not with a connection error.
      waiting.isSent ||= !isPaced
      if (isFull || isPaced) {
        this.#unsent.push(query)
        continue
      }
      if (isCounted) this.#open.add(query.id)
      const frame = this.#encode(query)
      if (frame !== undefined) send(frame)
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
    this.#unsent = Array.from(this.#waiting.values(), ({ query }) => query)
  }

  answered({ id, code, message, value }: Answer): void {
    if (code === undefined) this.#take(id)?.resolve(value as never)
    else if (code === 'Protocol' && message?.startsWith('there is no query '))
      this.#reject(id, new MeshError('Unsupported', `${message} in the release of this node: upgrade the node`))
    else this.#reject(id, meshErrorOf(code, message))
  }

  failAll(error: MeshError): void {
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

  #take(id: number): Waiting | undefined {
    const waiting = this.#waiting.get(id)
    if (waiting === undefined) return undefined
    this.#waiting.delete(id)
    waiting.unwatch?.()
    if (this.#open.delete(id) && this.#unsent.length > 0) this.#context.scheduleFlush()
    return waiting
  }

  #expire(nowMs: number): number {
    let earliestMs = Number.POSITIVE_INFINITY
    for (const [id, waiting] of this.#waiting) {
      if (waiting.deadlineMs > nowMs) earliestMs = Math.min(earliestMs, waiting.deadlineMs)
      else this.#reject(id, this.#timedOut(waiting))
    }
    return earliestMs
  }

  #timedOut({ query: { what, name }, isSent }: Waiting): MeshError {
    const subject = name === undefined ? `query of ${what}` : `query of ${what} '${name}'`
    if (isSent) return new MeshError('Timeout', `${subject}: no answer in time`, { outcome: 'not-applied' })
    const { code, message } = this.#context.problem(true)
    return new MeshError(code, `${subject}: not sent in time; ${message}`, { outcome: 'not-applied' })
  }
}
