/**
 * Handles incoming requests. Each request goes to a responder whose pattern matches, and the replies of one event-loop
 * turn are batched.
 */

import { ShuffledRoundRobin } from '../../wire/collections/shuffled-round-robin.ts'
import { errorText } from '../../wire/error-text.ts'
import { MeshError } from '../../wire/errors.ts'
import { FrameKind } from '../../wire/frame.ts'
import { encodeRowFrame } from '../../wire/frames/rows.ts'
import type { ReplyItem, RequestedItem } from '../../wire/frames/session.ts'
import { rowBytes, splitIntoFrames } from '../../wire/frames/split.ts'
import { checkPattern } from '../../wire/model/name-checks.ts'
import { topicMatches } from '../../wire/model/topic-match.ts'
import { onAbort } from '../base/abort.ts'
import type { Clock } from '../base/clock.ts'
import { ClosedPromise } from '../base/closed-promise.ts'
import { closedFor, runFor, type Task, Tasks } from '../base/handler-context.ts'
import { readThrown } from '../base/serialize-error.ts'
import { isThenable, within } from '../base/timeouts.ts'
import { SessionResource } from '../consume/session-resource.ts'
import { encodeRequestOrReply } from '../message/encode.ts'
import type { Message } from '../message/message.ts'
import { RequestReplyMessage } from '../message/request-reply-message.ts'
import type { StandardSchema } from '../message/schema.ts'
import type { Topic } from '../message/topic.ts'
import type { OnResult } from '../publish/pending-items.ts'
import type { SessionContext } from '../publish/session-context.ts'
import type { CloseOptions, Handler, Subscription } from '../subscribe/subscription.ts'
import { traceOf } from '../tracing/trace-context.ts'
import { withValidAnswer } from './answer-schema.ts'
import type { PermissionWatch } from './permission-watch.ts'
import { Reply } from './reply.ts'

/**
 * The maximum number of requests that are handled at the same time. Further ones are rejected, so that their requesters
 * fail fast.
 */
const RUNNING_MAX = 16_384
const CLOSE_TIMEOUT_MS = 30_000
/**
 * The exclusive upper bound of the random integers that pick a responder for a request. It is far larger than the
 * number of responders, so that the choice has no noticeable bias.
 */
const DRAWS = 2 ** 30
/** The maximum number of topics whose matching responders are cached. A full cache is cleared. */
const TOPICS_MAX = 1_024
/** How long a closing responder waits for the cluster to unregister it (the command `unlisten`), milliseconds. */
const UNLISTEN_TIMEOUT_MS = 2_000

interface Running {
  readonly message: RequestReplyMessage
  readonly task: Task
  readonly pattern: string
  /** The request's index in the array `Responders.#running`, so that it can be removed without a search. */
  at: number
}

export class Responders {
  readonly #context: SessionContext
  readonly #responders: Responder[] = []
  #replies: ReplyItem[] = []
  readonly #running: Running[] = []
  /** Tracks the running handlers of all responders, so that `close` and `drain` can wait for them. */
  readonly tasks: Tasks
  /**
   * Caches the responders whose patterns match each topic, with the state of their round robin. Topics without a
   * responder are not cached.
   */
  readonly #byTopic = new Map<string, ShuffledRoundRobin<Responder>>()
  #onDrained: (() => void)[] = []
  readonly #permissions: PermissionWatch

  constructor(context: SessionContext, permissions: PermissionWatch) {
    this.#permissions = permissions
    this.#context = context
    this.tasks = new Tasks(context.client)
  }

  async respond(
    { name: pattern, schema, answerSchema }: Topic,
    handler: Handler,
    signal: AbortSignal | undefined,
  ): Promise<Subscription> {
    checkPattern(pattern)
    if (typeof handler !== 'function') throw new MeshError('Validation', 'respond needs a function that answers')
    const answer = answerSchema === undefined ? handler : withValidAnswer(handler, answerSchema)
    const responder = new Responder(
      pattern,
      schema === undefined ? answer : validating(schema, answer),
      this,
      this.#context.clock,
    )
    this.#responders.push(responder)
    this.#byTopic.clear()
    responder.signal = signal
    try {
      await responder.resource.create()
    } catch (error) {
      this.#remove(responder)
      throw error
    }
    responder.signal = undefined
    const fail = (error: MeshError) => {
      this.lost(responder, error)
      void this.#unlisten(responder, Number.POSITIVE_INFINITY)
    }
    this.#permissions.add({ permission: 'respond', pattern: responder.pattern, outcome: responder.outcome, fail })
    if (signal !== undefined) {
      const unwatch = onAbort(signal, () => void responder.close())
      responder.outcome.promise.then(unwatch, unwatch)
    }
    return responder
  }

  requested(items: readonly RequestedItem[]): void {
    const wallMs = this.#context.clock.wallMs()
    for (const item of items) this.#take(item, wallMs)
  }

  #take([token, topic, bytes]: RequestedItem, wallMs: number): void {
    const responder = this.#responderFor(topic)
    if (responder === undefined) return this.#reject(token, `no responder for '${topic}' here`)
    if (this.#running.length >= RUNNING_MAX) return this.#reject(token, 'the responder is overloaded')
    const message = new RequestReplyMessage({ id: token, topic, wallMs, bytes })
    const { problem } = message
    if (problem !== undefined)
      return this.#reply([token, null, `the request cannot be decoded: ${errorText(problem.cause)}`])
    const processing = this.#context.telemetry?.process(message, undefined)
    const task = this.tasks.begin(processing === undefined ? traceOf(message) : processing.trace)
    const running: Running = { message, task, pattern: responder.pattern, at: this.#running.length }
    this.#running.push(running)
    let returned: unknown
    let isPromised: boolean
    try {
      const run = () => runFor(task, responder.handler, message)
      returned = processing === undefined ? run() : processing.run(run)
      isPromised = isThenable(returned)
    } catch (error) {
      return this.#failed(running, error)
    }
    if (!isPromised) return this.#answered(running, returned)
    // The handler may return a non-native promise that calls back twice or throws. A native wrapper does neither.
    Promise.resolve(returned).then(
      (answer) => this.#answered(running, answer),
      (error: unknown) => this.#failed(running, error),
    )
  }

  /** Only allowed while attached. */
  flush(send: (frame: Uint8Array) => void): void {
    if (this.#replies.length === 0) return
    const replies = this.#replies
    this.#replies = []
    for (const rows of splitIntoFrames(replies, replyBytes)) send(encodeRowFrame(FrameKind.reply, rows))
  }

  sessionLost(): void {
    // Drop the unsent replies. Their requests came through the lost session, so the replies cannot be routed.
    this.#replies = []
    for (const responder of this.#responders) {
      responder.listener = undefined
      responder.resource.sessionLost()
    }
  }

  get running(): number {
    return this.#running.length
  }

  /** Stops accepting requests. Resolves when the running requests are answered, or at the deadline. */
  async drain(timeoutMs: number): Promise<void> {
    await Promise.all(this.#responders.map((responder) => responder.close({ timeoutMs })))
  }

  async drained(): Promise<void> {
    if (this.#running.length > 0) await new Promise<void>((resolve) => this.#onDrained.push(resolve))
  }

  abandon(error: MeshError): void {
    this.#byTopic.clear()
    for (const responder of this.#responders.splice(0)) responder.end(undefined)
    for (const { message } of this.#running) message.abort(error)
  }

  async close(responder: Responder, timeoutMs: number): Promise<void> {
    if (responder.listener !== undefined) await this.#unlisten(responder, Math.min(timeoutMs, UNLISTEN_TIMEOUT_MS))
    this.#remove(responder)
    await within(this.#context.clock, timeoutMs, this.drained())
    responder.end(undefined)
  }

  async #unlisten(responder: Responder, timeoutMs: number): Promise<void> {
    const { listener } = responder
    responder.listener = undefined
    if (listener !== undefined) await this.#context.command({ type: 'unlisten', listener }, timeoutMs).catch(() => {})
  }

  async listen(responder: Responder): Promise<void> {
    const { pattern, resource, signal } = responder
    const begin: OnResult = ({ listener }, isLate) => {
      if (typeof listener !== 'number') throw new MeshError('Protocol', 'the answer to listen names no listener')
      if (!isLate && !resource.isOver) responder.listener = listener
      else this.#context.command({ type: 'unlisten', listener }, this.#context.commandTimeoutMs).catch(() => {})
    }
    await this.#context.command({ type: 'listen', pattern }, this.#context.commandTimeoutMs, begin, signal)
  }

  /** Ends a responder that could not be registered again after a lost session, or whose access was revoked. */
  lost(responder: Responder, error: MeshError): void {
    this.#remove(responder)
    this.#context.feed.emit({ type: 'responderEnded', pattern: responder.pattern, error })
    responder.end(error)
  }

  /** All responders that match a topic share its requests. */
  #responderFor(topic: string): Responder | undefined {
    let rounds = this.#byTopic.get(topic)
    if (rounds === undefined) {
      const matching = this.#responders.filter(({ pattern }) => topicMatches(pattern, topic))
      if (matching.length === 0) return undefined
      rounds = new ShuffledRoundRobin(matching)
      if (this.#byTopic.size >= TOPICS_MAX) this.#byTopic.clear()
      this.#byTopic.set(topic, rounds)
    }
    return rounds.next(Math.floor(this.#context.clock.random() * DRAWS))
  }

  #answered(running: Running, answer: unknown): void {
    const { message } = running
    let bytes: Uint8Array
    try {
      const { body, headers, contentType } = answer instanceof Reply ? answer : new Reply(answer, {})
      bytes = encodeRequestOrReply(body, { headers, contentType, correlationId: message.correlationId })
    } catch (error) {
      return this.#failed(running, error, 'the reply cannot be sent: ')
    }
    this.#reply([message.id, bytes])
    this.#done(running)
  }

  #failed(running: Running, error: unknown, prefix = ''): void {
    const { message, pattern } = running
    const { text, info } = readThrown(error)
    this.#reply([message.id, null, `${prefix}${text}`, info])
    this.#done(running)
    this.#context.logger.error('a handler failed', { error, pattern })
  }

  /** Declines a request before any handler has seen it, so that the cluster can try another responder. */
  #reject(token: string, problem: string): void {
    this.#reply([token, null, problem, { unseen: true }])
  }

  #reply(item: ReplyItem): void {
    // If no other request is being handled, there are no replies to batch with this one. So send it early, instead of
    // waiting until the end of the event-loop turn.
    if (this.#replies.length === 0) this.#context.scheduleFlush(this.#running.length <= 1)
    this.#replies.push(item)
  }

  #remove(responder: Responder): void {
    const at = this.#responders.indexOf(responder)
    if (at >= 0) this.#responders.splice(at, 1)
    this.#byTopic.clear()
  }

  #done({ task, at }: Running): void {
    this.tasks.end(task)
    const last = this.#running.pop()!
    if (at < this.#running.length) {
      this.#running[at] = last
      last.at = at
    }
    if (this.#running.length > 0 || this.#onDrained.length === 0) return
    for (const resolve of this.#onDrained.splice(0)) resolve()
  }
}

/** Wraps a handler with schema validation. An invalid request fails, and its requester gets the error. */
function validating(schema: StandardSchema, handler: Handler): Handler {
  const answer = (message: Message) => {
    const { problem } = message as RequestReplyMessage
    if (problem !== undefined) throw problem
    return handler(message)
  }
  return (message) => (message as RequestReplyMessage).validate(schema)?.then(() => answer(message)) ?? answer(message)
}

class Responder implements Subscription {
  readonly pattern: string
  readonly handler: Handler
  readonly outcome = new ClosedPromise()
  readonly #responders: Responders
  /** The number under which the cluster has registered this responder; undefined while it is not registered. */
  listener: number | undefined
  readonly resource: SessionResource
  /** The caller's abort signal. It applies only to the responder's first registration, and is cleared afterwards. */
  signal: AbortSignal | undefined
  #closing: Promise<void> | undefined

  constructor(pattern: string, handler: Handler, responders: Responders, clock: Clock) {
    this.pattern = pattern
    this.handler = handler
    this.#responders = responders
    this.resource = new SessionResource(
      clock,
      () => responders.listen(this),
      (error) => responders.lost(this, error),
    )
  }

  get closed(): Promise<void> {
    return this.outcome.observe()
  }

  close({ timeoutMs = CLOSE_TIMEOUT_MS }: CloseOptions = {}): Promise<void> {
    this.resource.end()
    this.#closing ??= this.#responders.close(this, timeoutMs)
    return closedFor(this.#closing, [this.#responders.tasks], undefined)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  end(error: MeshError | undefined): void {
    this.resource.end()
    this.outcome.settle(error)
  }
}

function replyBytes([token, message, error, about]: ReplyItem): number {
  return rowBytes(message, token, error) + rowBytes(undefined, about?.name)
}
