/**
 * Tracks pending requests and queries. Each gets one response, or fails at its deadline. The requests of one event-loop
 * turn are batched.
 */

import { SequenceMap } from '../../wire/collections/sequence-map.ts'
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
import { encodeRowFrame } from '../../wire/frames/rows.ts'
import { encodeSessionFrame, type RepliedItem, type RequestItem } from '../../wire/frames/session.ts'
import { rowBytes, splitIntoFrames } from '../../wire/frames/split.ts'
import { limits } from '../../wire/limits.ts'
import { checkTopic } from '../../wire/model/name-checks.ts'
import { aborted, onAbort } from '../base/abort.ts'
import { rejectWithCaller } from '../base/caller-stack.ts'
import { Deadlines } from '../base/deadlines.ts'
import { meshErrorOf, unencodable } from '../base/errors.ts'
import { callersTrace } from '../base/handler-context.ts'
import { positive } from '../base/option-values.ts'
import { rejectUnknown } from '../base/options.ts'
import { thrownError } from '../base/serialize-error.ts'
import { encodeRequestOrReply } from '../message/encode.ts'
import type { Message } from '../message/message.ts'
import { RequestReplyMessage } from '../message/request-reply-message.ts'
import { awaitValidation, type StandardSchema, type ValidationResult, validateOutgoing } from '../message/schema.ts'
import type { SessionContext } from '../publish/session-context.ts'
import { TopicCheckCache } from '../publish/topic-check-cache.ts'

/** The maximum number of pending requests. A node has the same limit for each session. */
const REQUESTS_MAX = 65_536
/**
 * Requests that have timed out or were aborted stay in the send queue for a while. They are removed when the queue is
 * longer than twice the number of pending calls plus this margin.
 */
const UNSENT_OVER_MAX = 1024
/**
 * Once this many requests are waiting, they are sent before the event-loop turn ends. The node and the responders can
 * then work while the application makes more requests. The threshold doubles with each frame of the same turn, so a
 * long burst needs few writes.
 */
const EARLY_REQUESTS = 16
/**
 * The maximum number of queries in flight, not counting long polls. Further queries wait in the client. The node's own
 * limit is twice as high, but also counts the queries that the client has stopped waiting for.
 */
const OPEN_QUERIES_MAX = 512

/** Options of `client.request`. An unknown option or an invalid value fails with `Validation`. */
export interface RequestOptions {
  /** Metadata beside the body. Values can have any type that a body can have. */
  // biome-ignore lint/suspicious/noExplicitAny: the same type as in messages
  readonly headers?: Readonly<Record<string, any>> | undefined
  /** The MIME type of a body that is bytes, as in `publish`. */
  readonly contentType?: string | undefined
  /** Passed to the responder, and copied to the reply. */
  readonly correlationId?: string | undefined
  /** Aborts the call with `Aborted`. The responder may still handle the request. */
  readonly signal?: AbortSignal | undefined
  /**
   * How long to wait for the reply, in milliseconds. Values above a day, including `Infinity`, count as a day. Default:
   * the client's `requestTimeoutMs`.
   */
  readonly timeoutMs?: number | undefined
}

const REQUEST_OPTIONS: readonly (keyof RequestOptions)[] = [
  'headers',
  'contentType',
  'correlationId',
  'signal',
  'timeoutMs',
]

/** The maximum number of aborted requests that one request frame tells the node to forget. */
const WITHDRAWN_AT_ONCE_MAX = 1_024
const nothing = new Uint8Array(0)

interface Waiting {
  readonly what: string
  readonly topic: string
  readonly deadlineMs: number
  isSent: boolean
  readonly resolve: (value: never) => void
  readonly reject: (error: MeshError) => void
}

export class Requester {
  readonly #timeoutMs: number
  readonly #context: SessionContext
  readonly #deadlines: Deadlines
  readonly #topics = new TopicCheckCache(checkTopic)
  readonly #waiting = new SequenceMap<Waiting>()
  /** The queries that have no response yet, by id. They are read-only, so they are resent on each new attachment. */
  readonly #queries = new Map<number, Query>()
  #unsentRequests: RequestItem[] = []
  /** Once this many requests are unsent, they are flushed without waiting for the end of the event-loop turn. */
  #earlyCount = EARLY_REQUESTS
  #unsentQueries: Query[] = []
  /** The ids of the queries that count toward `OPEN_QUERIES_MAX`. */
  readonly #openQueries = new Set<number>()
  /** The numbers of sent requests that were aborted. The next request frame tells the node to forget them. */
  #withdrawn: number[] = []
  /** True while the client is leaving a stopping node. New requests and queries then wait for the next attachment. */
  #isHeld = false
  #onDrained: (() => void)[] = []
  #lastNumber = 0
  #closed: MeshError | undefined

  constructor(context: SessionContext, timeoutMs: number) {
    this.#timeoutMs = timeoutMs
    this.#context = context
    this.#deadlines = new Deadlines(context.clock, (nowMs) => this.#expire(nowMs))
  }

  request(
    topic: string,
    body: unknown,
    options: RequestOptions | undefined,
    schema: StandardSchema | undefined,
  ): Promise<Message> {
    const { telemetry } = this.#context
    if (telemetry === undefined) return this.#request(topic, body, options, schema)
    const request = (traced: RequestOptions | undefined) => this.#request(topic, body, traced, schema)
    return telemetry.send('request', topic, options, callersTrace(), request)
  }

  #request(
    topic: string,
    body: unknown,
    options: RequestOptions | undefined,
    schema: StandardSchema | undefined,
  ): Promise<Message> {
    if (this.#closed !== undefined) return Promise.reject(this.#closed)
    const { signal } = options ?? {}
    let timeoutMs: number
    let message: Uint8Array
    let validation: Promise<ValidationResult> | undefined
    try {
      rejectUnknown('request', options, REQUEST_OPTIONS, 'third')
      this.#topics.check(topic)
      if (schema !== undefined) validation = validateOutgoing(schema, body, `the request to '${topic}'`)
      message = encodeRequestOrReply(body, options, callersTrace())
      timeoutMs = Math.min(positive('timeoutMs', options?.timeoutMs, this.#timeoutMs), limits.delayMsMax)
    } catch (error) {
      return Promise.reject(error)
    }
    if (validation === undefined) return this.#enqueue(topic, message, timeoutMs, signal)
    const validated = awaitValidation(validation, this.#context.clock, timeoutMs, signal)
    return validated.then((leftMs) => this.#enqueue(topic, message, leftMs, signal))
  }

  #enqueue(topic: string, message: Uint8Array, timeoutMs: number, signal: AbortSignal | undefined): Promise<Message> {
    if (this.#closed !== undefined) return Promise.reject(this.#closed)
    if (this.#waiting.size >= REQUESTS_MAX) {
      return Promise.reject(new MeshError('Overloaded', 'too many requests wait for replies'))
    }
    if (signal?.aborted) return Promise.reject(aborted(signal, 'not-applied'))
    const number = ++this.#lastNumber
    this.#pushUnsent([number, topic, timeoutMs, message])
    const replied = this.#wait<Message>(number, `request to '${topic}'`, topic, timeoutMs)
    if (this.#unsentRequests.length === this.#earlyCount) this.#sendEarly()
    return signal === undefined ? replied : this.#abortable(number, replied, signal)
  }

  #sendEarly(): void {
    const count = this.#earlyCount
    this.#context.sendNow()
    this.#earlyCount = 2 * count
  }

  query<Kind extends QueryKind>(
    what: Kind,
    options: QueryRequest<Kind>,
    {
      timeoutMsMax = Number.POSITIVE_INFINITY,
      signal,
    }: { timeoutMsMax?: number; signal?: AbortSignal | undefined } = {},
  ): Promise<QueryAnswer<Kind>> {
    if (this.#closed !== undefined) return Promise.reject(this.#closed)
    if (signal?.aborted) return Promise.reject(aborted(signal, 'not-applied'))
    const query: Query = { id: ++this.#lastNumber, what, ...options }
    this.#queries.set(query.id, query)
    this.#unsentQueries.push(query)
    const name = options.name === undefined ? '' : ` '${options.name}'`
    const answered = this.#wait<QueryAnswer<Kind>>(
      query.id,
      `query of ${what}${name}`,
      '',
      Math.min(this.#timeoutMs, timeoutMsMax),
    )
    return signal === undefined ? answered : this.#abortable(query.id, answered, signal)
  }

  /** Only allowed while attached. */
  flush(send: (frame: Uint8Array) => void): void {
    this.#earlyCount = EARLY_REQUESTS
    if (this.#isHeld) return
    const queries = this.#unsentQueries
    this.#unsentQueries = []
    for (const query of queries) {
      // Mark the query as sent even if the limit on open queries delays it. At its deadline it then fails with a
      // timeout, and not with a connection error.
      if (!this.#markSent(query.id)) continue
      if (!isLongPoll(query)) {
        if (this.#openQueries.size >= OPEN_QUERIES_MAX) {
          this.#unsentQueries.push(query)
          continue
        }
        this.#openQueries.add(query.id)
      }
      const frame = this.#encodeQuery(query)
      if (frame !== undefined) send(frame)
    }
    if (this.#unsentRequests.length === 0) return
    const requests = this.#unsentRequests
    this.#unsentRequests = []
    for (const rows of splitIntoFrames(requests, requestBytes)) {
      const waiting = rows.filter(([number]) => this.#markSent(number))
      if (waiting.length > 0) send(encodeRowFrame(FrameKind.request, this.#withWithdrawn(waiting)))
    }
  }

  #encodeQuery(query: Query): Uint8Array | undefined {
    try {
      return encodeSessionFrame(FrameKind.query, query)
    } catch (cause) {
      return void this.#take(query.id)?.reject(unencodable(`query of ${query.what}`, cause))
    }
  }

  /** Holds back new requests and queries until the next attachment, because the connected node is stopping. */
  hold(): void {
    this.#isHeld = true
  }

  /**
   * Resolves when no request that was sent still waits for its reply. Queries do not count, since they are sent again
   * anyway.
   */
  async drained(): Promise<void> {
    if (this.#awaitsReply()) await new Promise<void>((resolve) => this.#onDrained.push(resolve))
  }

  attached(): void {
    this.#isHeld = false
    this.#openQueries.clear()
    this.#unsentQueries = [...this.#queries.values()]
  }

  replied(items: readonly RepliedItem[]): void {
    const wallMs = this.#context.clock.wallMs()
    for (const [number, bytes, code, text, thrown] of items) {
      const waiting = this.#take(number)
      if (waiting === undefined) continue
      if (bytes === null) {
        const error = code ?? 'Remote'
        // Only an error that a responder threw (`Remote`) becomes the `cause`. All other errors come from the cluster.
        const cause = error === 'Remote' ? thrownError(text ?? '', thrown) : undefined
        waiting.reject(meshErrorOf(error, `${waiting.what}: ${text ?? error}`, { cause }))
      } else {
        const fields = { id: `reply-${number}`, topic: waiting.topic, wallMs, bytes }
        const reply = new RequestReplyMessage(fields)
        if (reply.problem === undefined) waiting.resolve(reply as never)
        else
          waiting.reject(new MeshError('Protocol', reply.problem.message, { outcome: 'applied', cause: reply.problem }))
      }
    }
  }

  answered({ id, code, message, value }: Answer): void {
    const waiting = this.#take(id)
    if (code === undefined) waiting?.resolve(value as never)
    else if (code === 'Protocol' && message?.startsWith('there is no query '))
      waiting?.reject(new MeshError('Unsupported', `${message} in the release of this node: upgrade the node`))
    else waiting?.reject(meshErrorOf(code, message))
  }

  /** Fails the requests that were sent in the lost session, because their replies cannot reach a new session. */
  sessionLost(error: MeshError): void {
    this.#withdrawn = []
    for (const [number, { isSent }] of this.#waiting.entries()) {
      if (isSent && !this.#queries.has(number)) this.#take(number)?.reject(error)
    }
  }

  failQueries(error: MeshError): void {
    this.#unsentQueries = []
    for (const number of [...this.#queries.keys()]) this.#take(number)?.reject(error)
  }

  close(error: (isSent: boolean) => MeshError): void {
    this.#closed ??= error(false)
    this.#deadlines.stop()
    for (const [number, { isSent }] of this.#waiting.entries()) this.#take(number)?.reject(error(isSent))
  }

  #pushUnsent(row: RequestItem): void {
    // Remove unsent requests that have timed out. A flush also drops them, but no flush runs during a long outage.
    if (this.#unsentRequests.length > 2 * this.#waiting.size + UNSENT_OVER_MAX) {
      this.#unsentRequests = this.#unsentRequests.filter(([number]) => this.#waiting.get(number) !== undefined)
    }
    this.#unsentRequests.push(row)
  }

  #wait<T>(number: number, what: string, topic: string, timeoutMs: number): Promise<T> {
    // If no other request or query is pending, more are unlikely to follow in this event-loop turn. So send this one
    // early, instead of waiting until the end of the turn to batch it.
    const deadlineMs = this.#context.scheduleFlush(this.#waiting.size === 0) + timeoutMs
    this.#deadlines.add(deadlineMs)
    return new Promise<T>((resolve) => {
      this.#waiting.set(number, {
        what,
        topic,
        deadlineMs,
        isSent: false,
        resolve: resolve as Waiting['resolve'],
        reject: (error) => rejectWithCaller(resolve, error),
      })
    })
  }

  #abortable<T>(number: number, answered: Promise<T>, signal: AbortSignal): Promise<T> {
    const cancel = onAbort(signal, () => {
      const isQuery = this.#queries.has(number)
      const waiting = this.#take(number)
      if (waiting === undefined) return
      const mayApply = waiting.isSent && !isQuery
      waiting.reject(aborted(signal, mayApply ? 'unknown' : 'not-applied'))
      if (mayApply) this.#withdrawn.push(number)
    })
    return answered.finally(cancel)
  }

  /**
   * Tells the node to forget aborted requests, which frees its capacity for new ones. To do so, this method prepends a
   * row for each aborted request, with its number, an empty topic and no timeout.
   */
  #withWithdrawn(requests: readonly RequestItem[]): readonly RequestItem[] {
    if (this.#withdrawn.length === 0) return requests
    const rows = this.#withdrawn.splice(0, WITHDRAWN_AT_ONCE_MAX).map((number): RequestItem => [number, '', 0, nothing])
    return [...rows, ...requests]
  }

  #markSent(number: number): boolean {
    const waiting = this.#waiting.get(number)
    if (waiting === undefined) return false
    waiting.isSent = true
    return true
  }

  #take(number: number): Waiting | undefined {
    const waiting = this.#waiting.delete(number)
    const wasOpen = this.#queries.delete(number) && this.#openQueries.delete(number)
    if (wasOpen && this.#unsentQueries.length > 0) this.#context.scheduleFlush(false)
    if (this.#onDrained.length > 0 && !this.#awaitsReply()) for (const notify of this.#onDrained.splice(0)) notify()
    return waiting
  }

  #awaitsReply(): boolean {
    return this.#waiting.some((number, { isSent }) => isSent && !this.#queries.has(number))
  }

  #expire(nowMs: number): number {
    let earliestMs = Number.POSITIVE_INFINITY
    for (const [number, { what, deadlineMs, isSent, reject }] of this.#waiting.entries()) {
      if (deadlineMs > nowMs) {
        if (deadlineMs < earliestMs) earliestMs = deadlineMs
        continue
      }
      const isQuery = this.#queries.has(number)
      this.#take(number)
      const { code, message } = this.#context.problem()
      if (isSent) {
        reject(new MeshError('Timeout', `${what}: no answer in time`, { outcome: isQuery ? 'not-applied' : 'unknown' }))
      } else reject(new MeshError(code, `${what}: not sent in time; ${message}`, { outcome: 'not-applied' }))
    }
    return earliestMs
  }
}

function requestBytes([, topic, , message]: RequestItem): number {
  return rowBytes(message, topic)
}
