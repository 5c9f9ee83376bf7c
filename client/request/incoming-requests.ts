/**
 * The requests that this client's responders have got, from their arrival until they are answered, declined or
 * cancelled. It runs their handlers, and batches the replies of one event-loop turn.
 */

import { errorText } from '../../wire/error-text.ts'
import { MeshError } from '../../wire/errors.ts'
import { FrameKind } from '../../wire/frame.ts'
import {
  Ending,
  FEEDBACK_MS,
  isAnswer,
  type NoReply,
  RESPONDER_SILENCE_MS,
  type RelayedFeedbackItem,
  type ReplyItem,
  type RequestedItem,
  UNKNOWN_STREAM,
} from '../../wire/frames/requests.ts'
import { encodeRowFrame } from '../../wire/frames/rows.ts'
import { rowBytes, splitIntoFrames } from '../../wire/frames/split.ts'
import { Deadlines } from '../base/deadlines.ts'
import { runFor, Tasks } from '../base/handler-context.ts'
import { readThrown, type Thrown } from '../base/serialize-error.ts'
import { isThenable } from '../base/timeouts.ts'
import { ReceivedRequest } from '../message/request-reply-message.ts'
import type { SessionContext } from '../publish/session-context.ts'
import { traceOf } from '../tracing/trace-context.ts'
import { ChunkSender, SLICE_MS } from './chunk-sender.ts'
import { OpenRequest, OpenRequests, type Served } from './open-requests.ts'
import { chunkOf, discard, encodeAnswer, isStreamed, iteratorOf, repliedElsewhere } from './reply.ts'
import { streamsToEnd } from './streams-to-end.ts'

/** The maximum number of requests that run or wait. Further ones are declined. */
export const OPEN_MAX = 16_384
/**
 * After a gap this long, requests may have aged in the socket while the process was stalled. So they wait for one turn
 * of the event loop, in which their cancellations are read.
 */
const GAP_MS = 50
/** A request is declined when it has waited for this share of its time, so that its requester still learns of that. */
const WAIT_SHARE_MAX = 0.95
/** Each check of the deadlines visits all requests, so checks are at least this far apart. */
const CHECK_GAP_MS = 10

/**
 * A request waits this long for a customer that is over its share, or this part of its own time if that is less. Then
 * one of that customer's streams is ended.
 */
const CLAIM_MS = 500
const CLAIM_SHARE = 0.25

/** A customer's cancelled stream loses its slot after this many checks, since a generator that waits cannot be ended. */
const CANCELLED_CHECKS_MAX = 3

const BUSY: NoReply = { unseen: true, busy: true }

export class IncomingRequests {
  /** Tracks the running handlers of all responders, so that `close` and `drain` can wait for them. */
  readonly tasks: Tasks
  readonly open = new OpenRequests()
  readonly #context: SessionContext
  readonly #deadlines: Deadlines
  #replies: ReplyItem[] = []
  /** The streams that have a part to send. */
  readonly #unflushed = new Set<OpenRequest>()
  /** The responders with queued requests. */
  readonly #backlogged = new Set<Served>()
  #blockedMs = 0
  #isPaused = false
  #arrivedMs = Number.NEGATIVE_INFINITY
  /** When the streams are next checked for silence. */
  #silenceCheckMs = 0

  constructor(context: SessionContext) {
    this.#context = context
    this.tasks = new Tasks(context.client)
    this.#deadlines = new Deadlines(context.clock, (nowMs) => this.#check(nowMs))
  }

  requested(items: readonly RequestedItem[], responderFor: (item: RequestedItem) => Served | undefined): void {
    const { clock } = this.#context
    const [wallMs, arrivedMs] = [clock.wallMs(), clock.now()]
    if (arrivedMs - this.#arrivedMs > GAP_MS) this.#pause()
    this.#arrivedMs = arrivedMs
    let nowMs = arrivedMs
    for (const item of items) {
      const responder = responderFor(item)
      if (responder === undefined) this.#reply([item[0], null, `no responder for '${item[1]}' here`, { unseen: true }])
      else {
        const request = this.#admit(item, responder, wallMs, arrivedMs)
        if (request !== undefined) nowMs = this.#start(request, nowMs)
      }
    }
  }

  /** Returns the request if its handler may start now. Otherwise queues or declines it. */
  #admit(item: RequestedItem, responder: Served, wallMs: number, nowMs: number): OpenRequest | undefined {
    const [id, topic, bytes, leftMs, , caller, windowBytes] = item
    if (this.open.size >= OPEN_MAX || responder.raw?.budget.fits(bytes.length) === false)
      return void this.#reply([id, null, 'the responder is overloaded', BUSY])
    // The time of a stream applies only until its handler starts.
    const timeMs = windowBytes > 0 ? Number.POSITIVE_INFINITY : leftMs
    const message = new ReceivedRequest({ id, topic, wallMs, bytes }, timeMs, caller)
    const request = new OpenRequest(message, responder, nowMs, leftMs, nowMs + timeMs)
    this.open.add(request)
    const { admission } = responder
    const customer = admission.customers.enter(caller)
    request.customer = customer
    // A customer gets at most half of the open requests that the others leave.
    if (customer !== undefined && customer.open > OPEN_MAX - this.open.size) return void this.#decline(request, BUSY)
    if (windowBytes > 0) this.#addStream(request, windowBytes, nowMs)
    if (!this.#isPaused && admission.queued === 0 && !admission.isFull) return request
    if (!admission.offer(request, leftMs, nowMs)) return void this.#decline(request, BUSY)
    this.#backlogged.add(responder)
    this.#deadlines.add(admission.claimsSlot(request) ? claimMsOf(request) : nowMs + WAIT_SHARE_MAX * leftMs)
    return undefined
  }

  #addStream(request: OpenRequest, windowBytes: number, nowMs: number): void {
    request.stream = new ChunkSender(windowBytes, this.#context.clock, (isUrgent) => {
      if (this.#unflushed.size === 0) this.#context.scheduleFlush(false)
      this.#unflushed.add(request)
      if (isUrgent) this.#context.sendNow()
    })
    this.#deadlines.add(nowMs + FEEDBACK_MS)
  }

  feedback(items: readonly RelayedFeedbackItem[]): void {
    for (const [token, ...feedback] of items) {
      const request = this.open.get(token)
      if (feedback[0] === Ending.timedOut) this.#cancel(request, timedOut)
      else if (feedback[0] !== 0) this.#cancel(request, callerLeft)
      else if (request !== undefined && request.cancelledBy === undefined) request.stream?.credited(feedback)
      else this.#reply([token, null, UNKNOWN_STREAM, { lost: true }])
    }
  }

  /** Starts no handler until the next turn of the event loop. */
  #pause(): void {
    if (this.#isPaused) return
    this.#isPaused = true
    this.#context.clock.defer(() => {
      this.#isPaused = false
      this.#blockedMs = 0
      this.#startQueued()
    })
  }

  /** Starts queued requests, one for each responder in turn. */
  #startQueued(): void {
    let nowMs = this.#context.clock.now()
    for (const responder of this.#backlogged) {
      const { admission } = responder
      if (this.#isPaused) return
      if (admission.queued > 0 && admission.isFull) continue
      this.#backlogged.delete(responder)
      if (admission.queued === 0) continue
      const request = admission.take()
      if (admission.queued > 0) this.#backlogged.add(responder)
      const waitedMs = nowMs - request.arrivedMs
      const leftMs = request.leftMs - waitedMs
      const isInTime =
        request.stream === undefined ? admission.isWorthStarting(request, leftMs, waitedMs, nowMs) : leftMs > 0
      if (isInTime) nowMs = this.#start(request, nowMs)
      else this.#decline(request, BUSY)
    }
  }

  /** Runs the synchronous part of a handler, and returns the time after it. */
  #start(request: OpenRequest, nowMs: number): number {
    const { admission } = request.responder
    if (admission.learned !== undefined && request.stream === undefined) {
      request.load = admission.learned.start(request.deadlineMs - nowMs, nowMs, request.customer?.running)
      if (request.load === 0) {
        this.#decline(request, BUSY)
        return nowMs
      }
    }
    request.startMs = nowMs
    request.hasSlot = true
    admission.started(request, nowMs)
    const isDone = this.#run(request)
    const afterMs = this.#context.clock.now()
    admission.blocked(afterMs - nowMs)
    if (isDone) this.#free(request, afterMs)
    else this.#deadlines.add(request.deadlineMs)
    this.#blockedMs += afterMs - nowMs
    if (this.#blockedMs > SLICE_MS) {
      this.#pause()
      this.#context.sendNow()
    }
    return afterMs
  }

  /** Returns true if the request is done with at once. */
  #run(request: OpenRequest): boolean {
    const { message, responder, stream } = request
    const problem = responder.raw !== undefined && message.areHeadersReadable ? undefined : message.problem
    if (problem !== undefined) {
      this.#reply([message.id, null, `the request cannot be decoded: ${errorText(problem.cause)}`])
      return true
    }
    const processing = this.#context.telemetry?.process(message, undefined)
    const task = this.tasks.begin(processing === undefined ? traceOf(message) : processing.trace, request)
    request.task = task
    // The body of a generator runs in the context of the code that iterates it.
    const handler = stream === undefined ? responder.handler : () => produce(request, stream)
    let returned: unknown
    try {
      const run = () => runFor(task, handler, message)
      returned = processing === undefined ? run() : processing.run(run)
      if (!isThenable(returned)) return this.#returned(request, returned)
    } catch (error) {
      return this.#threw(request, error)
    }
    // The handler may return a non-native promise that calls back twice or throws. A native wrapper does neither.
    Promise.resolve(returned).then(
      (answer) => this.#returned(request, answer) && this.#finish(request),
      (error: unknown) => this.#threw(request, error) && this.#finish(request),
    )
    return false
  }

  /** Returns false if the request stays open: a stream does until its requester has all parts. */
  #returned(request: OpenRequest, answer: unknown): boolean {
    const { message, stream } = request
    this.tasks.end(request.task!)
    if (stream !== undefined && request.cancelledBy === undefined) {
      stream.end(true)
      request.responder.admission.progressed(this.#context.clock.now())
      return false
    }
    if (answer === repliedElsewhere) return true
    try {
      if (isStreamed(answer)) {
        discard(answer)
        throw new MeshError('Validation', 'it is a stream, which only requestStream can read')
      }
      if (request.cancelledBy === undefined) this.#reply([message.id, encodeAnswer(answer, message.correlationId)])
      return true
    } catch (error) {
      return this.#threw(request, error, 'the reply cannot be sent: ')
    }
  }

  #threw(request: OpenRequest, error: unknown, prefix = ''): boolean {
    const { message, responder, stream, cancelledBy } = request
    this.tasks.end(request.task!)
    const { text, info } = readError(error)
    // A handler that stops because it was cancelled has not failed.
    const isAbort =
      info.name === 'AbortError' || info.code === 'ERR_STREAM_PREMATURE_CLOSE' || info.name === 'MeshError'
    const isStopped = cancelledBy !== undefined && isAbort
    if (!isStopped && !isAnswer(info))
      this.#context.logger.error('a handler failed', { error, pattern: responder.pattern })
    if (cancelledBy !== undefined) return true
    if (stream !== undefined && stream.produced > 0) {
      stream.end([text, info])
      return false
    }
    this.#reply([message.id, null, `${prefix}${text}`, info])
    return true
  }

  /** Frees the slot of a request whose handler did not end at once. */
  #finish(request: OpenRequest): void {
    this.#free(request, this.#context.clock.now())
    if (request.responder.admission.queued > 0) this.#startQueued()
  }

  #free(request: OpenRequest, nowMs: number): void {
    const { responder, startMs, load, cancelledBy } = request
    let { deadlineMs } = request
    if (cancelledBy !== undefined)
      deadlineMs = cancelledBy.code === 'Timeout' ? Math.min(deadlineMs, nowMs) : Number.POSITIVE_INFINITY
    // The duration of a stream depends on its reader, and says nothing about the next one.
    if (request.hasSlot) responder.admission.ended(request, request.stream === undefined ? startMs : undefined, nowMs)
    if (load > 0) responder.admission.learned!.ended(startMs, load, deadlineMs, nowMs)
    this.open.remove(request)
  }

  /** Gives back a request that no handler has seen, so that the cluster can try another responder. */
  #decline(request: OpenRequest, why: NoReply): void {
    this.#reply([request.message.id, null, 'the responder cannot answer in time', why])
    this.open.remove(request)
  }

  /** A handler that has begun keeps its slot until it returns, except for that of a customer's stream (`#takeSlot`). */
  #cancel(request: OpenRequest | undefined, reason: () => MeshError): void {
    if (request === undefined || !request.isOpen || request.cancelledBy !== undefined) return
    if (request.task === undefined) this.open.remove(request)
    else if (request.stream?.hasEnded) this.#finish(request)
    else {
      if (request.stream !== undefined) request.stream.silentChecks = 0
      request.cancel(reason())
    }
  }

  #check(nowMs: number): number {
    let nextMs = Number.POSITIVE_INFINITY
    // Silence is counted in checks, so that a stall of this process does not look like one of the requester.
    const checksSilence = nowMs >= this.#silenceCheckMs
    if (checksSilence) this.#silenceCheckMs = nowMs + FEEDBACK_MS
    const claims = new Map<Served, number>()
    for (const request of this.open.all()) {
      const { stream, isQueued } = request
      if (!request.isOpen) continue
      if (request.cancelledBy !== undefined) {
        if (stream === undefined || request.customer === undefined || !request.hasSlot) continue
        if (checksSilence) this.#takeSlot(request, stream, nowMs)
        nextMs = Math.min(nextMs, this.#silenceCheckMs)
        continue
      }
      const dueMs = isQueued ? request.arrivedMs + WAIT_SHARE_MAX * request.leftMs : request.deadlineMs
      if (dueMs <= nowMs && isQueued) this.#decline(request, BUSY)
      else if (dueMs <= nowMs) this.#cancel(request, timedOut)
      else {
        if (stream && checksSilence && ++stream.silentChecks * FEEDBACK_MS > RESPONDER_SILENCE_MS)
          this.#cancel(request, callerLeft)
        nextMs = Math.min(nextMs, dueMs, stream ? this.#silenceCheckMs : dueMs)
      }
      const { responder } = request
      if (!responder.admission.claimsSlot(request)) continue
      if (claimMsOf(request) <= nowMs) {
        request.claimedMs = nowMs
        claims.set(responder, (claims.get(responder) ?? 0) + 1)
      }
      nextMs = Math.min(nextMs, claimMsOf(request))
    }
    for (const [responder, count] of claims) this.#reclaim(responder, count, nowMs)
    return Math.max(nextMs, nowMs + CHECK_GAP_MS)
  }

  /** The request stays open until its handler ends, so the limit on open requests bounds the handlers without a slot. */
  #takeSlot(request: OpenRequest, stream: ChunkSender, nowMs: number): void {
    if (++stream.silentChecks < CANCELLED_CHECKS_MAX) return
    request.hasSlot = false
    request.responder.admission.ended(request, undefined, nowMs)
    this.#startQueued()
  }

  /** Ends up to `count` streams of customers, for the requests that wait. Their other handlers end by themselves. */
  #reclaim(responder: Served, count: number, nowMs: number): void {
    const holders = this.open.all().filter((each) => each.responder === responder && each.customer && each.hasSlot)
    for (const request of streamsToEnd(responder.admission, holders, count, nowMs))
      this.#endStream(
        request,
        'Aborted',
        "the stream was ended, since others wait and its caller had more than its share of the responder's slots",
      )
  }

  #endStream(request: OpenRequest, code: 'Aborted' | 'Closed', reason: string): void {
    this.#reply([request.message.id, null, reason, { lost: true }])
    this.#cancel(request, () => new MeshError(code, reason))
  }

  /** Gives back the queued requests of a responder that has closed, and ends its streams. */
  release(responder: Served): void {
    for (const request of this.open.all()) {
      if (request.responder !== responder || !request.isOpen) continue
      if (request.isQueued) this.#decline(request, { unseen: true })
      else if (request.stream !== undefined && request.cancelledBy === undefined)
        this.#endStream(request, 'Closed', 'the responder was closed')
    }
  }

  /** Cancels all requests, and drops the unsent replies, which could not be routed without their session. */
  abandon(error: MeshError): void {
    this.#deadlines.stop()
    // The queued requests go first, since the end of a stream would start them.
    for (const request of this.open.all()) if (request.isQueued) this.open.remove(request)
    for (const request of this.open.all()) this.#cancel(request, () => error)
    this.#replies = []
    this.#unflushed.clear()
  }

  /** Has each stream send a part, from which its requester sees what was lost with the previous socket. */
  attached(): void {
    for (const request of this.open.all()) if (request.stream !== undefined) this.#unflushed.add(request)
  }

  /** Answers a request by its token, whichever client of the cluster has got it. */
  answer(item: ReplyItem): void {
    this.#reply(item)
  }

  #reply(item: ReplyItem): void {
    // If no other request is being handled, there are no replies to batch with this one. So send it early, instead of
    // waiting until the end of the event-loop turn.
    if (this.#replies.length === 0) this.#context.scheduleFlush(this.open.size <= 1)
    this.#replies.push(item)
  }

  /** Only allowed while attached. */
  flush(send: (frame: Uint8Array) => void): void {
    if (this.#unflushed.size > 0) {
      for (const { stream, message, isOpen } of this.#unflushed) {
        if (isOpen) stream!.flush((part) => this.#replies.push([message.id, part, true]))
      }
      this.#unflushed.clear()
    }
    if (this.#replies.length === 0) return
    const replies = this.#replies
    this.#replies = []
    for (const rows of splitIntoFrames(replies, replyBytes)) send(encodeRowFrame(FrameKind.reply, rows))
  }
}

/** Runs the handler of a request for a stream. An answer that is no stream becomes the only chunk. */
async function produce({ responder, message }: OpenRequest, stream: ChunkSender): Promise<void> {
  const answer = await responder.handler(message)
  const iterator = isStreamed(answer) ? iteratorOf(answer) : [answer].values()
  const { correlationId } = message
  await stream.produce(iterator, (chunk) => encodeAnswer(chunkOf(chunk), correlationId))
}

/** If a handler lets the answer of a nested request through, such as "out of stock", its caller gets that answer. */
function readError(error: unknown): Thrown {
  const thrown = readThrown(error)
  const isNested = thrown.info.name === 'MeshError' && thrown.info.code === 'Remote'
  const nested = isNested ? readThrown((error as MeshError).cause) : undefined
  return nested !== undefined && isAnswer(nested.info) ? nested : thrown
}

function claimMsOf({ claimedMs, leftMs }: OpenRequest): number {
  return claimedMs + Math.min(CLAIM_MS, CLAIM_SHARE * leftMs)
}

function timedOut(): MeshError {
  return new MeshError('Timeout', 'the deadline of the request has passed')
}

function callerLeft(): MeshError {
  return new MeshError('Aborted', 'the caller no longer waits for the reply')
}

function replyBytes([token, message, error, about]: ReplyItem): number {
  return message === null ? rowBytes(about?.data, token, error) + rowBytes(null, about?.name) : rowBytes(message, token)
}
