/** The responders of a client. It registers them with the cluster, and finds the one that a request is for. */

import { MeshError } from '../../wire/errors.ts'
import type { RequestedItem } from '../../wire/frames/requests.ts'
import { checkPattern } from '../../wire/model/name-checks.ts'
import { type CallOptions, onAbort } from '../base/abort.ts'
import type { Clock } from '../base/clock.ts'
import { ClosedPromise } from '../base/closed-promise.ts'
import { closedFor, type Tasks } from '../base/handler-context.ts'
import { wholeNumber } from '../base/option-values.ts'
import { rejectUnknown } from '../base/options.ts'
import { within } from '../base/timeouts.ts'
import { SessionResource } from '../consume/session-resource.ts'
import type { Message } from '../message/message.ts'
import type { RequestReplyMessage } from '../message/request-reply-message.ts'
import { asAnswer, type StandardSchema } from '../message/schema.ts'
import type { Topic } from '../message/topic.ts'
import type { OnResult } from '../publish/pending-items.ts'
import type { SessionContext } from '../publish/session-context.ts'
import type { CloseOptions, Subscription } from '../subscribe/subscription.ts'
import { AdmissionQueue } from './admission-queue.ts'
import { checksAnswers, withValidAnswer } from './answer-schema.ts'
import { IncomingRequests, OPEN_MAX } from './incoming-requests.ts'
import type { OpenRequest, Served } from './open-requests.ts'
import type { PermissionWatch } from './permission-watch.ts'
import type { RequestHandler } from './reply.ts'

const CLOSE_TIMEOUT_MS = 30_000
/** How long a closing responder waits for the cluster to unregister it (the command `unlisten`), milliseconds. */
const UNLISTEN_TIMEOUT_MS = 2_000

/** Options of `client.respond`. */
export interface RespondOptions extends CallOptions {
  /**
   * The most handlers that run at the same time, up to 16,384. Further requests wait in their order, or are declined
   * if they could not be answered in time. Default: no limit, until the handlers keep missing their deadlines.
   */
  readonly concurrency?: number | undefined
}

export class Responders {
  readonly incoming: IncomingRequests
  readonly #context: SessionContext
  readonly #responders = new Set<Responder>()
  /** A closing responder stays here until the cluster has unregistered it, since requests may still arrive. */
  readonly #byListener = new Map<number, Responder>()
  /** The listeners of closed responders whose `unlisten` could not be sent. They would stay as long as the session. */
  readonly #stillRegistered: number[] = []
  readonly #permissions: PermissionWatch

  constructor(context: SessionContext, permissions: PermissionWatch) {
    this.#permissions = permissions
    this.#context = context
    this.incoming = new IncomingRequests(context)
  }

  get tasks(): Tasks {
    return this.incoming.tasks
  }

  async respond(
    topic: Topic,
    handler: RequestHandler,
    options: RespondOptions | undefined,
    raw?: Served['raw'],
  ): Promise<Subscription> {
    const { name: pattern, schema } = topic
    const signal = rejectUnknown('respond', options, ['concurrency', 'signal'])
    const given = options ? options.concurrency : undefined
    const concurrency = given === undefined ? undefined : wholeNumber('concurrency', given, 1, OPEN_MAX)
    checkPattern(pattern)
    if (typeof handler !== 'function') throw new MeshError('Validation', 'respond needs a function that answers')
    const answer = checksAnswers(topic) ? withValidAnswer(handler, topic) : handler
    const responder = new Responder(
      pattern,
      schema === undefined ? answer : validating(schema, answer),
      concurrency,
      this,
      this.#context.clock,
    )
    responder.raw = raw
    this.#responders.add(responder)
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
      void this.#unregister(responder)
    }
    this.#permissions.add({ permission: 'respond', pattern: responder.pattern, outcome: responder.outcome, fail })
    if (signal !== undefined) {
      const unwatch = onAbort(signal, () => void responder.close())
      responder.outcome.promise.then(unwatch, unwatch)
    }
    return responder
  }

  requested(items: readonly RequestedItem[]): void {
    this.incoming.requested(items, this.#responderFor)
  }

  readonly #responderFor = ([, , , , listener]: RequestedItem) => {
    const responder = this.#byListener.get(listener)
    return responder?.raw?.isCancelled ? undefined : responder
  }

  sessionLost(error: MeshError): void {
    this.incoming.abandon(error)
    this.#byListener.clear()
    this.#stillRegistered.length = 0
    for (const responder of this.#responders) {
      responder.listener = undefined
      responder.resource.sessionLost()
    }
  }

  /**
   * Stops accepting requests. Resolves when all requests are answered, or at the deadline, with the number of those that
   * are not.
   */
  async drain(timeoutMs: number): Promise<number> {
    const { open } = this.incoming
    const closing = Promise.all([...this.#responders].map((responder) => responder.close({ timeoutMs })))
    // Responders that were closed before may still have requests.
    await Promise.all([closing, open.size > 0 && within(this.#context.clock, timeoutMs, open.drained())])
    return open.size
  }

  abandon(error: MeshError): void {
    for (const responder of this.#responders) {
      this.#remove(responder)
      responder.end(undefined)
    }
    this.incoming.abandon(error)
  }

  async close(responder: Responder, timeoutMs: number): Promise<void> {
    const { clock } = this.#context
    const untilMs = clock.now() + timeoutMs
    if (responder.listener !== undefined) await this.#unregister(responder, Math.min(timeoutMs, UNLISTEN_TIMEOUT_MS))
    this.#remove(responder)
    await within(clock, Math.max(0, untilMs - clock.now()), this.incoming.open.drained(responder))
    this.incoming.release(responder)
    responder.end(undefined)
  }

  async #unregister(responder: Responder, timeoutMs?: number): Promise<void> {
    const { listener } = responder
    responder.listener = undefined
    if (listener !== undefined) await this.#unlisten(listener, timeoutMs)
  }

  #unlisten(listener: number, timeoutMs = this.#context.commandTimeoutMs): Promise<unknown> {
    return this.#context.command({ type: 'unlisten', listener }, timeoutMs).catch(({ code, outcome }: MeshError) => {
      if (outcome === 'not-applied' && code !== 'NotFound') this.#stillRegistered.push(listener)
    })
  }

  attached(): void {
    this.incoming.attached()
    for (const listener of this.#stillRegistered.splice(0)) void this.#unlisten(listener)
  }

  async listen(responder: Responder): Promise<void> {
    const { pattern, resource, signal } = responder
    const begin: OnResult = ({ listener }, isLate) => {
      if (typeof listener !== 'number') throw new MeshError('Protocol', 'the answer to listen names no listener')
      if (isLate || resource.isOver) return void this.#unlisten(listener)
      responder.listener = listener
      this.#byListener.set(listener, responder)
    }
    await this.#context.command({ type: 'listen', pattern }, this.#context.commandTimeoutMs, begin, signal)
  }

  /** Ends a responder that could not be registered again after a lost session, or whose access was revoked. */
  lost(responder: Responder, error: MeshError): void {
    this.#remove(responder)
    this.incoming.release(responder)
    this.#context.feed.emit({ type: 'responderEnded', pattern: responder.pattern, error })
    responder.end(error)
  }

  #remove(responder: Responder): void {
    this.#responders.delete(responder)
    for (const [listener, each] of this.#byListener) if (each === responder) this.#byListener.delete(listener)
  }
}

/** Wraps a handler with schema validation. An invalid request fails, and its requester gets the error. */
function validating(schema: StandardSchema, handler: RequestHandler): RequestHandler {
  const answer = (message: Message) => {
    const { problem } = message as RequestReplyMessage
    if (problem !== undefined) throw asAnswer(problem)
    return handler(message)
  }
  // By default the error would have the request's id, which names a node.
  return (message) =>
    (message as RequestReplyMessage).validate(schema, 'the request')?.then(() => answer(message)) ?? answer(message)
}

class Responder implements Subscription, Served {
  readonly pattern: string
  readonly handler: RequestHandler
  readonly admission: AdmissionQueue<OpenRequest>
  readonly outcome = new ClosedPromise()
  raw: Served['raw']
  readonly #responders: Responders
  /** The number under which the cluster has registered this responder; undefined while it is not registered. */
  listener: number | undefined
  readonly resource: SessionResource
  /** The caller's abort signal. It applies only to the responder's first registration, and is cleared afterwards. */
  signal: AbortSignal | undefined
  #closing: Promise<void> | undefined

  constructor(
    pattern: string,
    handler: RequestHandler,
    concurrency: number | undefined,
    responders: Responders,
    clock: Clock,
  ) {
    this.admission = new AdmissionQueue(concurrency)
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
