/**
 * Tracks pending requests. Each gets one reply, or fails at its deadline. The requests of one event-loop turn are
 * batched.
 */

import { SequenceMap } from '../../wire/collections/sequence-map.ts'
import { MeshError } from '../../wire/errors.ts'
import { FrameKind } from '../../wire/frame.ts'
import {
  Ending,
  FEEDBACK_MS,
  type Feedback,
  type FeedbackItem,
  RESPONDER_SILENCE_MS,
  type RepliedItem,
  type RequestItem,
} from '../../wire/frames/requests.ts'
import { encodeRowFrame } from '../../wire/frames/rows.ts'
import { rowBytes, splitIntoFrames } from '../../wire/frames/split.ts'
import { limits } from '../../wire/limits.ts'
import { checkTopic } from '../../wire/model/name-checks.ts'
import { aborted, onAbort } from '../base/abort.ts'
import { rejectWithCaller } from '../base/caller-stack.ts'
import { Deadlines } from '../base/deadlines.ts'
import { meshErrorOf } from '../base/errors.ts'
import { callersRequest, callersTrace, type ParentRequest, requestOf } from '../base/handler-context.ts'
import { flag, positive } from '../base/option-values.ts'
import { rejectUnknown } from '../base/options.ts'
import { thrownError } from '../base/serialize-error.ts'
import type { Pacer } from '../connection/pacer.ts'
import { encodeRequestOrReply } from '../message/encode.ts'
import type { Message } from '../message/message.ts'
import { RequestReplyMessage } from '../message/request-reply-message.ts'
import { awaitValidation, type StandardSchema, type ValidationResult, validateOutgoing } from '../message/schema.ts'
import type { SessionContext } from '../publish/session-context.ts'
import { TopicCheckCache } from '../publish/topic-check-cache.ts'
import type { ChunkReceiver } from './chunk-receiver.ts'
import { StreamedReplies } from './streamed-replies.ts'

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

/** Options of `client.request`, `requestStream` and `requestAll`. An unknown option or an invalid value fails with `Validation`. */
export interface RequestOptions {
  /** Metadata beside the body. Values can have any type that a body can have. */
  // biome-ignore lint/suspicious/noExplicitAny: the same type as in messages
  readonly headers?: Readonly<Record<string, any>> | undefined
  /** The MIME type of a body that is bytes, as in `publish`. */
  readonly contentType?: string | undefined
  /** Passed to the responder, and copied to the reply. */
  readonly correlationId?: string | undefined
  /**
   * Aborts the call with `Aborted`. The responder's `signal` aborts too, but its handler may have run. The `signal` of
   * a request that is being handled also carries that request's deadline.
   */
  readonly signal?: AbortSignal | undefined
  /**
   * How long to wait for the reply, or for each chunk of a stream, in milliseconds. Values above a day, including
   * `Infinity`, count as a day. Default: the client's `requestTimeoutMs`. By default, a stream that has begun also waits
   * for up to 30 seconds more while a node is silent.
   */
  readonly timeoutMs?: number | undefined
  /**
   * With `false`, a request that a responder's handler makes inherits the deadline and the cancellation of the request
   * that is being handled, without being given its `signal`. That relies on Node's async context. Default `true`.
   */
  readonly detached?: boolean | undefined
}

const REQUEST_OPTIONS: readonly (keyof RequestOptions)[] = [
  'detached',
  'headers',
  'contentType',
  'correlationId',
  'signal',
  'timeoutMs',
]

/** A request's timeout is corrected if the request has waited this long to be sent, milliseconds. */
const AGED_MS = 5
/** A responder answers each credit. After this many milliseconds without an answer, the way to it counts as broken. */
const OUTAGE_MS = 2.5 * FEEDBACK_MS
const nothing = new Uint8Array(0)

/** A request that is checked and encoded. */
export interface PreparedRequest {
  readonly topic: string
  readonly message: Uint8Array
  readonly timeoutMs: number
  readonly signal: AbortSignal | undefined
  readonly parent: ParentRequest | undefined
  /** Set while an asynchronous validator runs. */
  readonly validation: Promise<ValidationResult> | undefined
  /** True if the application has not chosen the timeout of this call. */
  readonly hasDefaultTimeout?: boolean
  /** Set by an adapter, which passes the reply on without decoding it. */
  readonly isRaw?: true
  /** The `Caller` as JSON, if several logins share the node's own client. */
  readonly caller?: string | undefined
}

interface Waiting {
  readonly topic: string
  /** Infinity while the application does not wait for a stream's next chunk. */
  deadlineMs: number
  isSent: boolean
  readonly isRaw: boolean
  stream: ChunkReceiver | undefined
  /** Called with each part of a stream, and at its deadline. Moves the deadline if there is, or has just been, an outage. */
  excuse?: (isHeard: boolean) => void
  /** Stops watching the signal and the parent request. */
  unwatch: (() => void) | undefined
  readonly resolve: (value: never) => void
}

export class Requester {
  readonly #timeoutMs: number
  readonly #context: SessionContext
  readonly #deadlines: Deadlines
  readonly #topics = new TopicCheckCache(checkTopic)
  readonly #waiting = new SequenceMap<Waiting>()
  #unsentRequests: RequestItem[] = []
  /** Once this many requests are unsent, they are flushed without waiting for the end of the event-loop turn. */
  #earlyCount = EARLY_REQUESTS
  /** Cancellations and credit for requests that were sent. */
  #unsentFeedback: FeedbackItem[] = []
  readonly #streams: StreamedReplies
  /** True while the client is leaving a stopping node. New requests then wait for the next attachment. */
  #isHeld = false
  #onDrained: (() => void)[] = []
  #lastNumber = 0
  #closed: MeshError | undefined

  constructor(context: SessionContext, timeoutMs: number) {
    this.#timeoutMs = timeoutMs
    this.#context = context
    this.#deadlines = new Deadlines(context.clock, (nowMs) => this.#expire(nowMs))
    this.#streams = new StreamedReplies(context.clock, (number, credit) => this.#sendFeedback(number, credit))
  }

  get pending(): number {
    return this.#waiting.size
  }

  /** The number of pending requests, and of streams whose credit is being repeated. */
  get open(): number {
    return this.#waiting.size + this.#streams.size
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
    let request: PreparedRequest
    try {
      request = this.prepare('request', topic, body, options, schema)
    } catch (error) {
      return Promise.reject(error)
    }
    const { validation, timeoutMs, signal } = request
    if (validation === undefined) return this.send(request, timeoutMs)
    const validated = awaitValidation(validation, this.#context.clock, timeoutMs, signal)
    return validated.then((leftMs) => this.send(request, leftMs))
  }

  /** Throws MeshError if an argument is invalid, or the client is closed. */
  prepare(
    call: string,
    topic: string,
    body: unknown,
    options: RequestOptions | undefined,
    schema: StandardSchema | undefined,
  ): PreparedRequest {
    if (this.#closed !== undefined) throw this.#closed
    const signal = rejectUnknown(call, options, REQUEST_OPTIONS, 'third')
    this.#topics.check(topic)
    const validation = schema && validateOutgoing(schema, body, `the request to '${topic}'`)
    const message = encodeRequestOrReply(body, options, callersTrace())
    const timeoutMs = Math.min(positive('timeoutMs', options?.timeoutMs, this.#timeoutMs), limits.delayMsMax)
    const parent = (flag('detached', options?.detached, true) ? undefined : callersRequest()) ?? requestOf(signal)
    return { topic, message, timeoutMs, signal, parent, validation, hasDefaultTimeout: !options?.timeoutMs }
  }

  /**
   * Sends a request to any responder, or only to `listener`. With a `stream`, the promise settles when that has ended,
   * and has no value.
   */
  send(request: PreparedRequest, leftMs: number, listener = 0, stream?: ChunkReceiver): Promise<Message> {
    const { topic, message, signal, parent } = request
    if (this.#closed !== undefined) return Promise.reject(this.#closed)
    if (this.#waiting.size >= REQUESTS_MAX) {
      return Promise.reject(new MeshError('Overloaded', 'too many requests wait for replies'))
    }
    const timeoutMs = parent === undefined ? leftMs : Math.min(leftMs, parent.deadlineMs - this.#context.clock.now())
    if (parent !== undefined && (parent.cancelledBy !== undefined || timeoutMs <= 0)) {
      return Promise.reject(parentEnded(parent, 'not-applied'))
    }
    if (signal?.aborted) return Promise.reject(aborted(signal, 'not-applied'))
    const number = ++this.#lastNumber
    const replied = this.#wait(number, request, timeoutMs)
    const windowBytes = stream === undefined ? 0 : this.#open(number, stream, request)
    const row = [number, topic, timeoutMs, message] as const
    if (request.caller) this.#pushUnsent([...row, windowBytes, listener, request.caller])
    else this.#pushUnsent(windowBytes + listener === 0 ? row : [...row, windowBytes, listener])
    if (this.#unsentRequests.length === this.#earlyCount) this.#sendEarly()
    return replied
  }

  /** Connects a stream with its pending request. Returns its first window. */
  #open(number: number, stream: ChunkReceiver, { timeoutMs, hasDefaultTimeout }: PreparedRequest): number {
    const waiting = this.#waiting.get(number)!
    const { clock } = this.#context
    let [heardMs, latestMs] = [0, 0]
    waiting.stream = stream
    waiting.excuse = (isHeard) => {
      const nowMs = clock.now()
      if (hasDefaultTimeout && nowMs - heardMs > OUTAGE_MS)
        waiting.deadlineMs = Math.max(waiting.deadlineMs, Math.min(latestMs, nowMs + timeoutMs))
      if (isHeard) heardMs = nowMs
    }
    return this.#streams.add(number, stream, {
      setWaiting: (isWaiting) => {
        waiting.deadlineMs = isWaiting ? clock.now() + timeoutMs : Number.POSITIVE_INFINITY
        latestMs = waiting.deadlineMs + RESPONDER_SILENCE_MS
        if (this.#waiting.get(number) === waiting) this.#deadlines.add(waiting.deadlineMs)
      },
      end: (how, error) => {
        this.#sendFeedback(number, [Ending[how]])
        if (error === undefined) this.#take(number)?.resolve(undefined as never)
        else this.#reject(number, error)
      },
    })
  }

  #sendEarly(): void {
    const count = this.#earlyCount
    this.#context.sendNow()
    this.#earlyCount = 2 * count
  }

  /** Only allowed while attached. */
  flush(send: (frame: Uint8Array) => void, pacer?: Pacer): void {
    this.#earlyCount = EARLY_REQUESTS
    // Feedback is not held back, since a stream that the client waits for needs its credit.
    if (this.#unsentFeedback.length > 0) {
      for (const rows of splitIntoFrames(this.#unsentFeedback.splice(0), requestBytes))
        send(encodeRowFrame(FrameKind.request, rows))
    }
    if (this.#isHeld || this.#unsentRequests.length === 0) return
    const requests = this.#unsentRequests
    this.#unsentRequests = []
    const nowMs = this.#context.clock.now()
    const pending: RequestItem[] = []
    for (const row of requests) {
      const waiting = this.#waiting.get(row[0])
      if (waiting === undefined) continue
      // The responder gets the time that is left, which is less after an outage or a blocked event loop.
      const leftMs = Math.ceil(waiting.deadlineMs - nowMs)
      if (pacer?.isTooLate(waiting.deadlineMs)) {
        this.#reject(row[0], this.#notSent(waiting))
        continue
      }
      if (leftMs <= 0) {
        const text = `${describe(waiting)}: the timeout passed before it could be sent`
        this.#reject(row[0], new MeshError('Timeout', text, { outcome: 'not-applied' }))
        continue
      }
      if (pacer?.admits(1, row[1].length + row[3].length) === false) {
        this.#unsentRequests = requests.slice(requests.indexOf(row))
        break
      }
      waiting.isSent = true
      pending.push(row[2] - leftMs < AGED_MS ? row : (row.with(2, leftMs) as unknown as RequestItem))
    }
    for (const rows of splitIntoFrames(pending, requestBytes)) send(encodeRowFrame(FrameKind.request, rows))
  }

  /** Holds back new requests until the next attachment, because the connected node is stopping. */
  hold(): void {
    this.#isHeld = true
  }

  /** Resolves when no request that was sent still waits for its reply. */
  async drained(): Promise<void> {
    if (this.#awaitsReply()) await new Promise<void>((resolve) => this.#onDrained.push(resolve))
  }

  attached(): void {
    this.#isHeld = false
    this.#streams.sendCredit()
  }

  replied(items: readonly RepliedItem[]): void {
    const wallMs = this.#context.clock.wallMs()
    for (const [number, bytes, code, text, thrown] of items) {
      const waiting = this.#waiting.get(number)
      if (waiting === undefined) continue
      if (bytes === null) {
        const error = code ?? 'Remote'
        // Only an error that a responder threw (`Remote`) becomes the `cause`. All other errors come from the cluster.
        const cause = error === 'Remote' ? thrownError(text ?? '', thrown) : undefined
        this.#reject(number, meshErrorOf(error, `${describe(waiting)}: ${text ?? error}`, { cause }))
      } else if (waiting.stream === undefined) this.#resolve(number, waiting, bytes, wallMs)
      else if (code === true) {
        waiting.excuse!(true)
        waiting.stream.arrived(bytes, wallMs, text)
      }
    }
  }

  #resolve(number: number, { topic, isRaw, resolve }: Waiting, bytes: Uint8Array, wallMs: number): void {
    const reply = new RequestReplyMessage({ id: `reply-${number}`, topic, wallMs, bytes })
    const problem = isRaw ? undefined : reply.problem
    if (problem !== undefined) {
      return this.#reject(number, new MeshError('Protocol', problem.message, { outcome: 'applied', cause: problem }))
    }
    this.#take(number)
    resolve(reply as never)
  }

  /** Fails the requests that were sent in the lost session, because their replies cannot reach a new session. */
  sessionLost(error: MeshError): void {
    this.#unsentFeedback = []
    for (const [number, { isSent }] of this.#waiting.entries()) if (isSent) this.#reject(number, error)
  }

  close(error: (isSent: boolean) => MeshError): void {
    this.#closed ??= error(false)
    this.#deadlines.stop()
    for (const [number, { isSent }] of this.#waiting.entries()) this.#reject(number, error(isSent))
  }

  #pushUnsent(row: RequestItem): void {
    // Remove unsent requests that have timed out. A flush also drops them, but no flush runs during a long outage.
    if (this.#unsentRequests.length > 2 * this.#waiting.size + UNSENT_OVER_MAX) {
      this.#unsentRequests = this.#unsentRequests.filter(([number]) => this.#waiting.get(number) !== undefined)
    }
    this.#unsentRequests.push(row)
  }

  #wait(number: number, { topic, signal, parent, isRaw }: PreparedRequest, timeoutMs: number): Promise<Message> {
    const deadlineMs = this.#context.scheduleCall() + timeoutMs
    this.#deadlines.add(deadlineMs)
    const unwatch = signal === undefined && parent === undefined ? undefined : this.#watch(number, signal, parent)
    return new Promise((resolve) => {
      const waiting = { topic, deadlineMs, isSent: false, isRaw: isRaw === true, stream: undefined, unwatch, resolve }
      this.#waiting.set(number, waiting)
    })
  }

  #watch(number: number, signal: AbortSignal | undefined, parent: ParentRequest | undefined): () => void {
    const unwatchSignal = signal && onAbort(signal, () => this.#cancel(number, (outcome) => aborted(signal, outcome)))
    const unwatchParent = parent?.onCancel(() => this.#cancel(number, (outcome) => parentEnded(parent, outcome)))
    return () => {
      unwatchSignal?.()
      unwatchParent?.()
    }
  }

  /** Fails a pending call, and tells the responder of a request to stop. */
  #cancel(number: number, errorOf: (outcome: 'unknown' | 'not-applied') => MeshError): void {
    const waiting = this.#waiting.get(number)
    if (waiting === undefined) return
    const error = errorOf(waiting.isSent ? 'unknown' : 'not-applied')
    if (waiting.isSent) this.#sendFeedback(number, [error.code === 'Timeout' ? Ending.timedOut : Ending.aborted])
    this.#reject(number, error)
  }

  #sendFeedback(number: number, feedback: Feedback): void {
    const waiting = this.#waiting.get(number)
    if (!waiting?.isSent) return
    const isCredit = feedback[0] === 0
    // Credit would pile up during an outage. It is repeated anyway.
    if (isCredit && this.#unsentFeedback.length > 2 * this.#waiting.size + UNSENT_OVER_MAX) return
    this.#unsentFeedback.push([number, '', 0, waiting.stream?.ticket ?? nothing, ...feedback])
    this.#context.scheduleFlush(isCredit)
  }

  #reject(number: number, error: MeshError): void {
    const waiting = this.#take(number)
    if (waiting !== undefined) rejectWithCaller(waiting.resolve as (rejected: Promise<never>) => void, error)
  }

  #take(number: number): Waiting | undefined {
    const waiting = this.#waiting.delete(number)
    if (waiting === undefined) return undefined
    waiting.unwatch?.()
    if (waiting.stream !== undefined) this.#streams.delete(number)
    if (this.#onDrained.length > 0 && !this.#awaitsReply()) for (const notify of this.#onDrained.splice(0)) notify()
    return waiting
  }

  #awaitsReply(): boolean {
    return this.#waiting.some((_, { isSent }) => isSent)
  }

  #notSent(waiting: Waiting): MeshError {
    const { code, message } = this.#context.problem(true)
    return new MeshError(code, `${describe(waiting)}: not sent in time; ${message}`, { outcome: 'not-applied' })
  }

  #expire(nowMs: number): number {
    let earliestMs = Number.POSITIVE_INFINITY
    for (const [number, waiting] of this.#waiting.entries()) {
      if (waiting.deadlineMs <= nowMs) waiting.excuse?.(false)
      if (waiting.deadlineMs > nowMs) {
        earliestMs = Math.min(earliestMs, waiting.deadlineMs)
        continue
      }
      this.#cancel(number, (outcome) =>
        waiting.isSent
          ? new MeshError('Timeout', `${describe(waiting)}: no answer in time`, { outcome })
          : this.#notSent(waiting),
      )
    }
    return earliestMs
  }
}

function describe({ topic }: Waiting): string {
  return `request to '${topic}'`
}

function parentEnded({ cancelledBy }: ParentRequest, outcome: 'unknown' | 'not-applied'): MeshError {
  const code = cancelledBy === undefined || cancelledBy.code === 'Timeout' ? 'Timeout' : 'Aborted'
  const text = `the request that is being handled ${code === 'Timeout' ? 'has timed out' : 'was cancelled'}`
  return new MeshError(code, text, { outcome, cause: cancelledBy })
}

function requestBytes(row: RequestItem | FeedbackItem): number {
  return rowBytes(row[3], row[1], typeof row[6] === 'string' ? row[6] : '')
}
