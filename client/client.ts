/** The client, as programs use it. */

import { MeshError } from '../wire/errors.ts'
import { Admin } from './admin/admin.ts'
import { countDeadLetters, type LocatedDeadLetterCount } from './admin/dead-letter-counts.ts'
import { type CallOptions, onAbort, signalOf } from './base/abort.ts'
import { throwWithCaller } from './base/caller-stack.ts'
import type { Clock } from './base/clock.ts'
import { callers, closedFor, handlerDone, type Task, type Tasks } from './base/handler-context.ts'
import { isOptions, positive, refuseUnknown, type Settings } from './base/options.ts'
import type { Status } from './base/status.ts'
import { within } from './base/timeouts.ts'
import type { OpenSocket } from './connection/socket.ts'
import type { Body, Message } from './message/message.ts'
import { checkSchema, type StandardSchema } from './message/schema.ts'
import { type Exactly, partsOf, type Topic } from './message/topic.ts'
import { type BatchMessage, type BatchResult, type PublishBatchOptions, publishBatch } from './publish/batch.ts'
import type { PubAck } from './publish/pending-items.ts'
import type { TransactionOptions, TransactionResult } from './publish/pending-transaction.ts'
import type { PublishOptions } from './publish/publish-options.ts'
import { findMessage, type MessageWhereabouts } from './queue/find.ts'
import { Queue } from './queue/queue.ts'
import { type Transaction, transact } from './queue/transaction.ts'
import type { RequestOptions } from './request/requester.ts'
import { closedError, Session } from './session.ts'
import { HandlerSubscription } from './subscribe/handler-subscription.ts'
import { IterableSubscription } from './subscribe/iterable-subscription.ts'
import { readSubscribeOptions, type SubscribeOptions } from './subscribe/subscribe-options.ts'
import type { Handler, MessageIterator, Subscription } from './subscribe/subscription.ts'

export interface DrainOptions {
  /** How long handlers and the cluster may take. Default 30 000. */
  readonly timeoutMs?: number
}

export interface ClientCloseOptions {
  /** How long published messages may take to be stored. Default 2 000. */
  readonly timeoutMs?: number
}

export interface DrainReport {
  /** Messages and requests whose handlers had not finished at the deadline, and received messages that were not settled. */
  readonly unfinished: number
}

const DRAIN_TIMEOUT_MS = 30_000
/** How long a closing client waits for the calls that are under way, unless its user says otherwise, milliseconds. */
const CLOSE_MS = 2_000
/** The part of that time in which responders may finish their answers. */
const ANSWER_SHARE = 0.75
/** After this time `connect` logs what it is waiting for, milliseconds. */
const WAITING_NOTICE_MS = 1_500

/**
 * A connection to a cluster that repairs itself. Every promise settles: with a result, or at its deadline with a
 * MeshError whose `outcome` says whether the operation may have taken effect.
 */
export class Client implements AsyncDisposable {
  readonly admin: Admin
  readonly #session: Session
  readonly #settings: Settings
  readonly #clock: Clock
  #draining: Promise<DrainReport> | undefined
  #closing: Promise<void> | undefined

  private constructor(session: Session, settings: Settings, clock: Clock) {
    this.#session = session
    this.#settings = settings
    this.#clock = clock
    this.admin = new Admin(session, settings)
  }

  /** The messages and requests that handlers and loops are busy with. `meshmq/testing` waits for them. */
  static workOf(client: Client): readonly { readonly title: string; readonly tasks: Tasks }[] {
    const { responders, subscriptions } = client.#session
    const handled = [...subscriptions].filter((each) => !(each instanceof IterableSubscription) || each.isLooped)
    return [{ title: 'the responders', tasks: responders.tasks }, ...handled]
  }

  /** The session of the client. A door of a node works with it (client/raw/raw-client.ts). */
  static sessionOf(client: Client): Session {
    return client.#session
  }

  /** Resolves when a session is attached. Rejects after `connectTimeoutMs`, when aborted, or when no retry can help. */
  static open(settings: Settings, openSocket: OpenSocket, clock: Clock): Promise<Client> {
    const opening = new Promise<Client>((resolve, reject) => {
      const { signal, connectTimeoutMs } = settings
      const done = (error?: MeshError) => {
        cancelTimer()
        cancelNotice()
        cancelAbort()
        if (error === undefined) return resolve(new Client(session, settings, clock))
        session.end(error)
        reject(error)
      }
      const session = new Session(settings, openSocket, clock, done)
      const abort = () =>
        done(new MeshError('Aborted', 'connect was aborted', { outcome: 'not-applied', cause: signal?.reason }))
      const cancelTimer = clock.setTimer(connectTimeoutMs, () => {
        const { problem } = session
        const message = `no server answered within ${connectTimeoutMs} ms; ${problem.message}`
        done(new MeshError(problem.code, message, { outcome: 'not-applied', cause: problem }))
      })
      const cancelNotice = clock.setTimer(WAITING_NOTICE_MS, () => {
        settings.logger.warn('still connecting', { problem: session.problem.message })
      })
      const cancelAbort = signal === undefined ? () => {} : onAbort(signal, abort)
      if (signal?.aborted) return abort()
      session.start()
    })
    return opening.catch(throwWithCaller)
  }

  /**
   * Resolves when a majority has the message on disk, and the message is in every queue with a binding that matches the
   * topic.
   *
   * The body arrives as the value that was published: objects, arrays, dates, bytes, typed arrays, Map, Set, errors and
   * more. A value that cannot be sent, such as a function, is refused with MeshError Validation, which names its place.
   * A BigInt that a number can hold exactly arrives as a number (`5n` as 5).
   *
   * You need not await this call before `close`, which waits for it. But if it fails and nobody handles the rejection,
   * a Node process ends, as with every promise.
   *
   * A body that does not fit the schema of its topic is refused with Validation. If the validator is asynchronous, later
   * messages with the same `key` wait while this one is checked. Others may overtake it.
   */
  publish<Given = unknown>(
    topic: string | Topic<Body, Given>,
    body: Exactly<Given>,
    options?: PublishOptions,
  ): Promise<PubAck> {
    if (this.#session.phase === 'closing') return Promise.reject(closedError())
    const { publisher } = this.#session
    // Most topics are strings, and no call is made more often.
    if (typeof topic === 'string') return publisher.publish('publish', topic, body, options, undefined)
    const { name, schema } = partsOf(topic)
    return publisher.publish('publish', name, body, options, schema)
  }

  /**
   * Publishes messages in their order. Resolves with one result for each: its id, or the error with which `publish` would
   * have failed. A batch is no transaction: the others are stored all the same. If it is larger than the client's buffer,
   * the rest waits. So leave the messages unchanged until the call resolves. Rejects only with Validation, for arguments
   * that are no batch, and with Closed.
   */
  publishBatch<const Topics extends readonly (string | Topic)[]>(
    messages: { readonly [Place in keyof Topics]: BatchMessage<Topics[Place]> },
    options?: PublishBatchOptions,
  ): Promise<BatchResult[]> {
    if (this.#session.phase === 'closing') return Promise.reject(closedError())
    const { publisher } = this.#session
    return publisher.prepared(publishBatch(publisher, messages, options, this.#settings.publishTimeoutMs))
  }

  /**
   * Acknowledges messages and publishes others, all together or not at all:
   * `transaction((tx) => { tx.ack(order); tx.publish('orders.paid', body) })`. The function only says what to do, so it
   * must not be async. Everything is sent in one frame when it returns.
   *
   * If the cluster refuses the transaction, nothing has happened, and its messages can be settled as before. A handler
   * that throws the error gets its message again. That is no failure if the disks or a queue were full.
   */
  transaction(collect: (transaction: Transaction) => void, options?: TransactionOptions): Promise<TransactionResult> {
    if (this.#session.phase === 'closing') return Promise.reject(closedError())
    return transact(collect, options, this.#session, this.#settings).catch(throwWithCaller)
  }

  /**
   * With a handler: resolves when messages may come, and calls the handler only after that. Without a handler: returns
   * an iterator of messages. Messages that this client publishes after the call arrive.
   *
   * With `{ queue }`, each message of the queue goes to one subscription. Within this client that is a subscription
   * whose pattern matches. If several match (`orders.#` and `orders.created`, or the same pattern twice), they take
   * turns, as the members of a queue group do. If none matches, the message goes to any of them if it came through an
   * exchange of AMQP, or if this client itself bound the queue to the topic with `queue.bind`. Otherwise it goes back to
   * the queue and comes again after a pause. In the last two cases a warning names the binding that brings the message.
   *
   * With a schema, a message that does not fit goes back to its queue, like one that cannot be decoded, and the logger
   * gets an error that names the place.
   *
   * Messages come in the order of the queue. But if a subscription makes no progress for some seconds, its messages
   * make way for those of the others.
   */
  subscribe<T = Body>(
    pattern: string | Topic<T, Body>,
    handler: Handler<T>,
    options?: SubscribeOptions,
  ): Promise<Subscription>
  subscribe<T = Body>(pattern: string | Topic<T, Body>, options?: SubscribeOptions): MessageIterator<T>
  subscribe(
    pattern: string | Topic,
    second?: Handler | SubscribeOptions,
    options?: SubscribeOptions,
  ): Promise<Subscription> | MessageIterator<Body> {
    if (typeof second === 'function') {
      return this.#session.mayFloat('subscribe', this.#subscribeHandler(pattern, second, options), true)
    }
    this.#session.checkOpen()
    if (typeof options === 'function')
      throw new MeshError('Validation', 'subscribe takes the handler before the options')
    const settings = readSubscribeOptions(partsOf(pattern), second ?? options ?? {})
    return new IterableSubscription(settings, this.#session.claimHost())
  }

  /**
   * Finds a message by its id: the id of a publish, or `message.id` of a consumer. Tells the queues that have the message,
   * and who holds it there, or what is known of a message that no queue has. For a message
   * that is gone this may take a while, since the cluster then looks through all that it has stored since the publisher
   * connected.
   *
   * Rejects with Validation for an id that this cluster has not given, and with Unsupported at the deadline if nodes of an
   * older release keep the cluster from this.
   */
  find(id: string, options?: CallOptions): Promise<MessageWhereabouts> {
    return findMessage(id, signalOf(options), this.#session, this.#settings.publishTimeoutMs)
  }

  /**
   * Counts the dead letters in all queues that the user may see: by the queue in which they wait, the queue that they came
   * from, and reason. It takes one query for each queue with waiting messages. Rejects like `find`.
   */
  deadLetterCounts(options?: CallOptions): Promise<LocatedDeadLetterCount[]> {
    const signal = signalOf(options)
    return countDeadLetters(this, signal === undefined ? {} : { signal })
  }

  /** Sends a request to one of those who respond to the topic. Rejects with NoResponders at once if there is nobody. */
  request<Answer = Body, Given = unknown>(
    topic: string | Topic<Body, Given>,
    body: Exactly<Given>,
    options?: RequestOptions,
  ): Promise<Message<Answer>> {
    if (this.#session.phase === 'closing') return Promise.reject(closedError())
    const { name, schema } = partsOf(topic)
    return this.#session.requests.request(name, body, options, schema) as Promise<Message<Answer>>
  }

  /**
   * Answers requests with the return value of the handler. All responders of a topic share its requests. Resolves when
   * requests may come. A request that does not fit the schema of its topic is answered with the error. The `signal` ends
   * the waiting, and closes the responder when it is aborted later.
   */
  respond<Ask = Body, Answer = unknown>(
    pattern: string | Topic<Ask, Body>,
    handler: Handler<Ask, Answer | Promise<Answer>>,
    options?: CallOptions,
  ): Promise<Subscription> {
    const responding = this.#respond(pattern, handler as Handler, signalOf(options))
    return this.#session.mayFloat('respond', responding, true)
  }

  /**
   * Returns a handle for the queue of this name. It does not declare the queue. With a schema, `send` checks bodies, and
   * `consume` and `receive` check them again.
   */
  queue<T = Body, Given = T>(name: string, schema?: StandardSchema<T, Given>): Queue<T, Given> {
    checkSchema('queue', schema)
    return new Queue(name, schema, this.#session, this.#settings)
  }

  /** The events of this client from now on, until it is closed or the loop is left. */
  status(): AsyncIterableIterator<Status> {
    return this.#session.feed.follow()
  }

  /**
   * Takes no new messages or requests. Waits until handlers have finished and everything that was sent has its outcome.
   * Publishing and requesting remain possible until `close`. Within a handler or a loop this call does not wait for the
   * current message, just as `close` of a subscription does not. Rejects only with Validation, for unknown options.
   */
  drain(options?: DrainOptions): Promise<DrainReport> {
    // If this method is an event listener, its argument is the event and not an object with options.
    const { timeoutMs } = isOptions(options) ? (options as DrainOptions) : {}
    try {
      if (isOptions(options)) refuseUnknown('drain', options, ['timeoutMs'])
      this.#draining ??= this.#drain(positive('timeoutMs', timeoutMs, DRAIN_TIMEOUT_MS))
    } catch (error) {
      return Promise.reject(error)
    }
    const { subscriptions, responders } = this.#session
    const tasks = [responders.tasks, ...[...subscriptions].map((subscription) => subscription.tasks)]
    return closedFor(this.#draining, tasks, { unfinished: 0 })
  }

  /**
   * Ends the session once everything that was published and settled has its outcome, but after `timeoutMs` at the
   * latest (default: two seconds). Publishes that have no outcome by then fail with Closed, and their `outcome` says
   * whether they may have been stored. Requests that still wait for their replies fail too.
   *
   * This call does not wait for handlers; use `drain` for that. But if the handler of a message makes this call, its
   * message is acknowledged as usual, and the session ends after that. Rejects only with Validation, for unknown
   * options.
   */
  close(options?: ClientCloseOptions): Promise<void> {
    // If this method is an event listener, its argument is the event and not an object with options.
    const { timeoutMs } = isOptions(options) ? (options as ClientCloseOptions) : {}
    const own = callers().filter(({ tasks, isLooped }) => tasks.client === this.#session && !isLooped)
    try {
      if (isOptions(options)) refuseUnknown('close', options, ['timeoutMs'])
      const closeMs = positive('timeoutMs', timeoutMs, CLOSE_MS)
      this.#closing ??= this.#close(closeMs, own)
      return own.length === 0 ? this.#closing : within(this.#clock, closeMs, this.#outcomes())
    } catch (error) {
      return Promise.reject(error)
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #respond(pattern: string | Topic, handler: Handler, signal: AbortSignal | undefined): Promise<Subscription> {
    this.#session.checkOpen()
    const { name, schema } = partsOf(pattern)
    return this.#session.responders.respond(name, handler, schema, signal)
  }

  async #subscribeHandler(
    pattern: string | Topic,
    handler: Handler,
    options: SubscribeOptions = {},
  ): Promise<Subscription> {
    this.#session.checkOpen()
    const settings = readSubscribeOptions(partsOf(pattern), options)
    return HandlerSubscription.start(settings, handler, this.#session.claimHost())
  }

  async #drain(timeoutMs: number): Promise<DrainReport> {
    if (this.#session.phase === 'open') this.#session.phase = 'draining'
    const { subscriptions, receives, responders } = this.#session
    const counts = await Promise.all([
      ...[...subscriptions].map((subscription) => subscription.finish(timeoutMs)),
      receives.finish(timeoutMs),
      responders.drain(timeoutMs).then(() => responders.running),
    ])
    await within(this.#clock, timeoutMs, this.#outcomes())
    return { unfinished: counts.reduce((sum, count) => sum + count, 0) }
  }

  /** Resolves when everything that was published and settled so far has its outcome. */
  #outcomes(): Promise<unknown> {
    const { machineVersion, publisher, settles } = this.#session
    const barriers = () => Promise.all([settles.barrier(), publisher.barrier()])
    // Calls that wait for newer rules publish only after that.
    return machineVersion.isWaitedFor ? machineVersion.rested().then(barriers) : barriers()
  }

  async #close(timeoutMs: number, callers: readonly Task[]): Promise<void> {
    this.#session.phase = 'closing'
    const { publisher, responders, subscriptions } = this.#session
    for (const subscription of subscriptions) subscription.stop()
    if (callers.length > 0) await within(this.#clock, DRAIN_TIMEOUT_MS, Promise.all(callers.map(handlerDone)))
    const untilMs = this.#clock.now() + timeoutMs
    // Requests may arrive until the cluster knows that this client no longer answers them.
    const answerMs = ANSWER_SHARE * timeoutMs
    const answered = this.#session.isAttached
      ? within(this.#clock, answerMs, responders.drain(answerMs))
      : Promise.resolve()
    // Without a connection, only publishes are worth waiting for. If settles are lost, their messages come again.
    if (this.#session.isAttached || publisher.hasPublishes) {
      await within(this.#clock, timeoutMs, Promise.all([answered, this.#outcomes()]))
    }
    const leftMs = untilMs - this.#clock.now()
    if (this.#session.isAttached && leftMs > 0) {
      this.#session.cancelConsumers()
      await within(this.#clock, leftMs, publisher.command({ type: 'closeSession' }, leftMs))
    }
    this.#session.end()
  }
}
