/** The public `Client` class. */

import { MeshError } from '../wire/errors.ts'
import type { ResponderInfo } from '../wire/model/management/services.ts'
import { checkText } from '../wire/model/name-checks.ts'
import { placeholdersOf } from '../wire/model/permissions/principal.ts'
import type { Permissions } from '../wire/model/permissions/types.ts'
import type { UserUsage } from '../wire/model/quotas.ts'
import type { Admin } from './admin/admin.ts'
import { type CallOptions, onAbort } from './base/abort.ts'
import { throwWithCaller } from './base/caller-stack.ts'
import type { Clock } from './base/clock.ts'
import type { Settings } from './base/connect-options.ts'
import { callers, closedFor, handlerDone, type Task, type Tasks } from './base/handler-context.ts'
import type { OnDemand } from './base/on-demand.ts'
import { positive } from './base/option-values.ts'
import { isOptions, rejectUnknown } from './base/options.ts'
import type { Status } from './base/status.ts'
import { within } from './base/timeouts.ts'
import type { OpenSocket } from './connection/socket.ts'
import type { QueueContract } from './message/contracts.ts'
import type { Body, Message } from './message/message.ts'
import { type StandardSchema, schemaArgument } from './message/schema.ts'
import { type EventTopic, type Exactly, partsOf, type Topic } from './message/topic.ts'
import { type BatchMessage, type BatchResult, type PublishBatchOptions, publishBatch } from './publish/batch.ts'
import type { PubAck } from './publish/pending-items.ts'
import type { TransactionOptions, TransactionResult } from './publish/pending-transaction.ts'
import type { PublishOptions } from './publish/publish-options.ts'
import {
  countDeadLetters,
  type DeadLetterCountOptions,
  type LocatedDeadLetterCount,
} from './queue/dead-letter-counts.ts'
import { findMessage, type MessageWhereabouts } from './queue/find.ts'
import { type CheckedFlowJob, type FlowAck, type FlowJob, sendFlow } from './queue/flow.ts'
import { type QueueOperations, queueOperations } from './queue/operations.ts'
import { Queue } from './queue/queue.ts'
import type { readTimeline, Timeline } from './queue/timeline.ts'
import { type Transaction, transact } from './queue/transaction.ts'
import { checksAnswers, validAnswer } from './request/answer-schema.ts'
import type { BroadcastOptions, Listener, ListenOptions } from './request/broadcaster.ts'
import type { RequestHandler } from './request/reply.ts'
import type { ResponderResult } from './request/request-calls.ts'
import type { RequestOptions } from './request/requester.ts'
import type { RespondOptions } from './request/responders.ts'
import type { Schedule, ScheduleMessage, ScheduleRule } from './schedule/schedule.ts'
import type { Schedules } from './schedule/schedules.ts'
import { closedError, Session } from './session.ts'
import { Store } from './stream/store.ts'
import { Stream } from './stream/stream.ts'
import { HandlerSubscription } from './subscribe/handler-subscription.ts'
import { IterableSubscription } from './subscribe/iterable-subscription.ts'
import { readSubscribeOptions, type SubscribeOptions } from './subscribe/subscribe-options.ts'
import type { FlowHandler, Handler, MessageIterator, Subscription } from './subscribe/subscription.ts'

/** Options of `client.usage`. */
export interface UsageOptions extends CallOptions {
  /** The user to report on. Default: the user of this client. */
  readonly user?: string | undefined
}

/** The result of `client.whoami`. `rights` and `denied` have their placeholders filled in. */
export interface WhoAmI extends Permissions {
  /** The name of the user that the client has logged in as. */
  readonly user: string
  /** The words that placeholders stand for: `user`, and each usable claim that the user's permissions name. */
  readonly placeholders: Readonly<Record<string, string>>
}

/** Options of `client.drain`. */
export interface DrainOptions {
  /** How long to wait for running handlers and pending outcomes together, in milliseconds. Default 30,000. */
  readonly timeoutMs?: number | undefined
}

/** Options of `client.close`. */
export interface ClientCloseOptions {
  /** How long to wait for publishes and acknowledgements without an outcome, in milliseconds. Default 2,000. */
  readonly timeoutMs?: number | undefined
}

/** The result of `client.drain`. */
export interface DrainReport {
  /**
   * The number of messages and requests that were still being handled at the deadline, plus unsettled messages of
   * `receive`.
   */
  readonly unfinished: number
}

type Operations = OnDemand<
  QueueOperations & { readonly Schedules: typeof Schedules; readonly readTimeline: typeof readTimeline }
>

/**
 * What differs between the entry points for Node and for browsers, apart from the socket.
 *
 * @internal
 */
export interface Platform {
  /** Provides the code of client/operations.ts. Only the entry points import it, so that a page can load it later. */
  operationsOf(session: Session, settings: Settings): { readonly admin: Admin; readonly operations: Operations }
}

const DRAIN_TIMEOUT_MS = 30_000
const CLOSE_MS = 2_000
/** How long `close` waits for the end of its session, if the cluster has already let earlier calls time out. */
const UNANSWERED_MS = 250
/** The share of the `close` timeout in which responders may finish their replies. */
const ANSWER_SHARE = 0.75
/** If `connect` takes longer than this many milliseconds, it logs what it is waiting for. */
const WAITING_NOTICE_MS = 1_500

/**
 * A connection to a cluster, returned by `connect`. It reconnects by itself, resends unconfirmed publishes without
 * creating duplicates, and restores its subscriptions and responders.
 *
 * Every promise settles: with a result, or at the latest at its deadline with a `MeshError`, whose `outcome` says
 * whether the operation may have taken effect. Any call may reject with `Validation` for invalid arguments, `Forbidden`
 * if the user lacks the permission, `Aborted` after its `signal`, and `Closed` after `close`.
 */
export class Client implements AsyncDisposable {
  /** Queries and settings for operators. */
  readonly admin: Admin
  readonly #session: Session
  readonly #settings: Settings
  readonly #clock: Clock
  readonly #operations: Operations
  #draining: Promise<DrainReport> | undefined
  #closing: Promise<void> | undefined

  private constructor(session: Session, settings: Settings, clock: Clock, platform: Platform) {
    this.#session = session
    this.#settings = settings
    this.#clock = clock
    const { admin, operations } = platform.operationsOf(session, settings)
    this.#operations = operations
    this.admin = admin
    queueOperations.set(session, operations)
  }

  /**
   * The messages and requests that handlers and loops are processing. `meshmq/testing` waits for them.
   *
   * @internal
   */
  static workOf(client: Client): readonly { readonly title: string; readonly tasks: Tasks }[] {
    const { broadcaster, responders, subscriptions } = client.#session
    const handled = [...subscriptions].filter((each) => !(each instanceof IterableSubscription) || each.isLooped)
    return [
      { title: 'the responders', tasks: responders.tasks },
      { title: 'the listeners', tasks: broadcaster.tasks },
      ...handled,
    ]
  }

  /**
   * The session of the client, for protocol adapters (client/raw/raw-client.ts).
   *
   * @internal
   */
  static sessionOf(client: Client): Session {
    return client.#session
  }

  /**
   * The settings of the client, for the runner of a link.
   *
   * @internal
   */
  static settingsOf(client: Client): Settings {
    return client.#settings
  }

  /**
   * Resolves when a session is attached. Rejects after `connectTimeoutMs`, when aborted, or when no retry can help.
   *
   * @internal
   */
  static open(settings: Settings, openSocket: OpenSocket, clock: Clock, platform: Platform): Promise<Client> {
    const opening = new Promise<Client>((resolve, reject) => {
      const { signal, connectTimeoutMs } = settings
      const done = (error?: MeshError) => {
        cancelTimer()
        cancelNotice()
        cancelAbort()
        if (error === undefined) return resolve(new Client(session, settings, clock, platform))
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
   * Publishes a message to every queue with a binding that matches the topic. Resolves when a majority of the nodes has
   * the message on disk. From then on each of these queues delivers it at least once.
   *
   * The body arrives as the value that was published: objects, arrays, dates, bytes, typed arrays, Map, Set, errors and
   * more. If the topic's schema is
   * asynchronous, later messages with the same `key` wait while this one is validated. Others may overtake it.
   *
   * You need not await this call before `close`, which waits for it. But an unhandled rejection ends a Node process, as
   * with every promise. It rejects with:
   * - `Validation` if the body cannot be encoded or does not match the schema. The error names the path of the value.
   * - `PayloadTooLarge` if the body is larger than 16 MiB.
   * - `Overloaded` if the client's buffer is full (`maxBufferedBytes`).
   * - `Unroutable` if no queue or stream is bound to the topic, unless `requireQueue` is `false`.
   * - `QueueFull` or `DiskFull` if a queue or the cluster is at its limit.
   * - `NoQuorum` or `Connection` at the deadline, or `SessionLost`. If the `outcome` is `unknown`, the message may be
   *   stored; a `dedupId` makes a retry idempotent.
   */
  publish<Given = unknown>(
    topic: string | EventTopic<Body, Given>,
    body: Exactly<Given>,
    options?: PublishOptions,
  ): Promise<PubAck> {
    if (this.#session.phase === 'closing') return Promise.reject(closedError())
    const { publisher } = this.#session
    // A fast path for the common case of a plain string, which avoids allocating an object.
    if (typeof topic === 'string') return publisher.publish('publish', topic, body, options, undefined)
    const { name, schema } = partsOf(topic)
    return publisher.publish('publish', name, body, options, schema)
  }

  /**
   * Publishes messages in their order. Resolves with one id for each. If any message fails, it rejects with
   * `BatchError`, which has the results of all. A batch is not atomic, so the others are still stored.
   *
   * A batch that is larger than the client's buffer waits for space, so leave the messages unchanged until the call
   * ends.
   */
  publishBatch<const Topics extends readonly (string | EventTopic)[]>(
    messages: { readonly [Place in keyof Topics]: BatchMessage<Topics[Place]> },
    options?: PublishBatchOptions,
  ): Promise<BatchResult[]> {
    if (this.#session.phase === 'closing') return Promise.reject(closedError())
    const { publisher } = this.#session
    return publisher.prepared(publishBatch(publisher, messages, options, this.#settings.publishTimeoutMs))
  }

  /**
   * Settles messages and publishes others atomically: `transaction((tx) => { tx.ack(order);
   * tx.publish('orders.paid', body) })`. The function only collects the operations, so it must not be async. They are
   * sent in one frame when it returns.
   *
   * Rejects like `publish`, with `LeaseLost` if the lease of an acknowledged message has ended, and with
   * `PayloadTooLarge` beyond 8,192 messages, 4,096 topics or about 16 MiB in total.
   *
   * If the cluster rejects the transaction, nothing is applied, and its messages can be settled as before. If a handler
   * throws that error, its message is redelivered. After `DiskFull` or `QueueFull` that attempt does not count as a
   * failure.
   */
  transaction(collect: (transaction: Transaction) => void, options?: TransactionOptions): Promise<TransactionResult> {
    if (this.#session.phase === 'closing') return Promise.reject(closedError())
    return transact(collect, options, this.#session, this.#settings).catch(throwWithCaller)
  }

  /**
   * Stores a tree of jobs atomically. A job with `children` becomes ready when they have completed, and its handler gets
   * their results from `message.childResults()`. A tree has up to 10,000 jobs, 32 levels and 16 MiB.
   *
   * Needs the permission `write` for all queues of the tree, and `read` for those of the children. Rejects like
   * `queue.send`.
   */
  flow<Root extends FlowJob>(root: Root & CheckedFlowJob<Root>, options?: TransactionOptions): Promise<FlowAck> {
    if (this.#session.phase === 'closing') return Promise.reject(closedError())
    return sendFlow(root, options, this.#session, this.#settings).catch(throwWithCaller)
  }

  /**
   * Calls the handler for each message whose topic matches the pattern, with at-least-once delivery. In a pattern, `*`
   * matches one word and `#` any number of words. Resolves when the subscription is set up, and calls the handler only
   * after that. Messages that this client publishes after the call arrive, even if the call is not awaited.
   *
   * With `{ queue }`, each message of the queue goes to one subscription. Within this client that is a subscription
   * whose pattern matches. If several match (`orders.#` and `orders.created`, or the same pattern twice), they share
   * the messages in round-robin order. If none matches, the message goes to any of them if it came through an AMQP
   * exchange, or if this client itself bound the queue to the topic with `queue.bind`. Otherwise it is requeued with a
   * backoff. In the last two cases a warning names the binding that routes the message.
   *
   * A message that cannot be decoded or does not match the topic's schema is requeued with a backoff, and the logger
   * gets an error with the path of the invalid value.
   *
   * Each subscription gets its messages in the order of the queue, but does not wait for the others. Only a `key` orders
   * messages across subscriptions, and while one closes. If a subscription makes no progress for some seconds, its
   * buffered messages are requeued, so that it does not starve the others.
   *
   * Rejects with `Precondition` if the queue is exclusive to another client, and with `NoQuorum` or `Connection` after
   * `publishTimeoutMs`.
   */
  subscribe<T = Body>(
    pattern: string | EventTopic<T, Body>,
    handler: FlowHandler<T>,
    options?: SubscribeOptions,
  ): Promise<Subscription>
  /**
   * Subscribes without a handler, for a `for await` loop, which must settle each message. Invalid arguments throw at
   * once. If the cluster rejects the subscription, `ready` rejects and the loop throws.
   */
  subscribe<T = Body>(pattern: string | EventTopic<T, Body>, options?: SubscribeOptions): MessageIterator<T>
  subscribe(
    pattern: string | Topic,
    second?: FlowHandler | SubscribeOptions,
    options?: SubscribeOptions,
  ): Promise<Subscription> | MessageIterator<Body> {
    if (typeof second === 'function') {
      return this.#session.allowUnawaited(
        'subscribe',
        this.#subscribeHandler(pattern, second as Handler, options),
        true,
      )
    }
    this.#session.checkOpen()
    if (typeof options === 'function')
      throw new MeshError('Validation', 'subscribe takes the handler before the options')
    const settings = readSubscribeOptions(partsOf(pattern), second ?? options ?? {})
    return new IterableSubscription(settings, this.#session.context())
  }

  /**
   * Creates or replaces a schedule, which publishes a message once for each due time of its rule. The cluster stores
   * it, so it fires without this client. The same call again changes nothing, and only a changed rule moves the next
   * due time. The id has the form of a queue name.
   *
   * Rejects with `Validation` for an invalid rule or one that is never due, with `PayloadTooLarge` above 64 KiB, and
   * with `LimitExceeded` beyond 10,000 schedules or 16 MiB of their messages.
   */
  async schedule<Given = unknown>(
    id: string,
    rule: ScheduleRule,
    message: ScheduleMessage<Given> & (undefined extends Given ? unknown : { readonly body: unknown }),
    options?: CallOptions,
  ): Promise<void> {
    return await this.#schedules('schedule', options, (schedules, signal) => schedules.set(id, rule, message, signal))
  }

  /** Removes a schedule, and resolves with whether it existed. Messages that it has published stay in their queues. */
  async unschedule(id: string, options?: CallOptions): Promise<boolean> {
    return await this.#schedules('unschedule', options, (schedules, signal) => schedules.remove(id, signal))
  }

  /** Lists the user's own schedules, or all with the permission `observe`, in the order of their ids. */
  async schedules(options?: CallOptions): Promise<Schedule[]> {
    return await this.#schedules('schedules', options, (schedules, signal) => schedules.list(signal))
  }

  /** Returns one schedule with its `message`, or undefined if there is none that the user may see. */
  async getSchedule(id: string, options?: CallOptions): Promise<Schedule | undefined> {
    return await this.#schedules('getSchedule', options, (schedules, signal) => schedules.get(id, signal))
  }

  /**
   * Adds one run of a schedule now, and leaves its next due time as it is. Resolves with the id of the message, which
   * the cluster publishes a moment later. Rejects with `NotFound` if there is no such schedule, and with `Unroutable`
   * or `QueueFull` if no queue or stream would take the message.
   */
  async runSchedule(id: string, options?: CallOptions): Promise<PubAck> {
    return await this.#schedules('runSchedule', options, (schedules, signal) => schedules.run(id, signal))
  }

  /**
   * Stops the runs of a schedule until `resumeSchedule`. Setting it again does not end the pause, and `runSchedule`
   * still works. Rejects with `NotFound` if there is no such schedule.
   */
  async pauseSchedule(id: string, options?: CallOptions): Promise<void> {
    await this.#schedules('pauseSchedule', options, (schedules, signal) => schedules.setPaused(id, true, signal))
  }

  /**
   * Ends the pause of a schedule, without the runs that fell due meanwhile. If its owner was removed, your user becomes
   * the owner, which needs the permission `manage`, and the schedule's `missed` applies to those runs.
   */
  async resumeSchedule(id: string, options?: CallOptions): Promise<void> {
    await this.#schedules('resumeSchedule', options, (schedules, signal) => schedules.setPaused(id, false, signal))
  }

  /**
   * Finds a message by its id: the id of a publish, or `message.id` of a consumer. Returns the queues that have the
   * message and its state in each, or what is known of a message that no queue has. For a message that is gone this may
   * take a while, since the cluster then scans everything that it has stored since the publisher connected.
   * `timeline` tells what became of it.
   *
   * Rejects with `Validation` for a malformed id or one of another cluster.
   */
  async find(id: string, options?: CallOptions): Promise<MessageWhereabouts> {
    return await findMessage(id, rejectUnknown('find', options), this.#session)
  }

  /**
   * Tells what has happened to the messages that have `text` as their id, `correlationId`, `dedupId` or key: who has
   * published them, and their attempts and their end in each queue that you may read. A message id also finds the
   * messages with the same `correlationId`. The answer comes from the journal of the client's node, and says how far
   * back that goes. An empty answer does not prove that nothing was published.
   *
   * Rejects with `Precondition` if the node's journal is disabled, and with `Unsupported` if its release has none.
   */
  timeline(text: string, options?: CallOptions): Promise<Timeline> {
    return this.#operations(options, (code) => code.readTimeline(text, options, this.#session))
  }

  /**
   * Counts the dead letters in all queues that the user may see, by dead-letter queue, origin and reason. It takes one
   * query for each queue that holds some.
   */
  async deadLetterCounts(options?: DeadLetterCountOptions): Promise<LocatedDeadLetterCount[]> {
    const signal = rejectUnknown('deadLetterCounts', options, ['origin', 'signal'])
    return await countDeadLetters(this.#session, { origin: options?.origin, signal })
  }

  /**
   * Returns this client's user, the words that its placeholders stand for, and its permissions. Rejects with
   * `Precondition` if the client has no user, as with a node's token.
   *
   * @example
   * ```ts
   * const { placeholders } = await client.whoami()
   * await client.subscribe(`inbox.${placeholders.sub}.#`, (message) => console.log(message.body))
   * ```
   */
  async whoami(options?: CallOptions): Promise<WhoAmI> {
    const signal = rejectUnknown('whoami', options)
    const { login, permissions } = await this.#session.queries.ask('cluster', {}, { signal })
    if (!login || !permissions) throw new MeshError('Precondition', 'this client is not logged in as a user')
    return { user: login.user, placeholders: login.placeholders ?? placeholdersOf(login.user), ...permissions }
  }

  /**
   * Returns the quotas of this client's user, and the queues and streams that hold its messages. Naming another `user`
   * needs the permission `observe`. Rejects with `NotFound` if there is no such user, and with `Validation` if the
   * client has no user and names none.
   */
  async usage(options?: UsageOptions): Promise<UserUsage> {
    rejectUnknown('usage', options, ['user', 'signal'])
    const query = { consistent: true, ...(options?.user !== undefined && { name: checkText('user', options.user) }) }
    return await this.#session.queries.ask('usage', query, { signal: options?.signal })
  }

  /**
   * Sends a request to one responder of the topic, and resolves with its reply. Requests are not stored, and the client
   * does not retry them. It rejects with:
   * - `NoResponders`, at once, if the topic has no responder.
   * - `Remote` if the responder's handler threw. That error is the `cause`, with its `name`, `code` and `data`.
   * - `Validation` if the request does not match its schema, or with the `outcome` `applied` the reply or an error's `data`.
   * - `Timeout` after `timeoutMs`. The responder's `signal` then aborts, but its handler may have run.
   * - `Overloaded` if the responders could not answer in time, and beyond 65,536 pending requests. No handler has run.
   * - `PayloadTooLarge` above 1 MiB.
   */
  request<Answer = Body, Given = unknown>(
    topic: string | Topic<Body, Given, Answer, Body, 'call'>,
    body: Exactly<Given>,
    options?: RequestOptions,
  ): Promise<Message<Answer>> {
    if (this.#session.phase === 'closing') return Promise.reject(closedError())
    const parts = partsOf(topic)
    const replying = this.#session.requests.request(parts.name, body, options, parts.schema)
    if (!checksAnswers(parts)) return replying as Promise<Message<Answer>>
    const timeoutMs = options?.timeoutMs ?? this.#settings.requestTimeoutMs
    return validAnswer(replying, parts, this.#clock, timeoutMs, options?.signal) as Promise<Message<Answer>>
  }

  /**
   * Sends a request to one responder, and yields what its handler yields, in order and each chunk once. The request is
   * sent when the loop begins. The handler is at most 1,024 chunks or 1 MiB ahead of the loop, and leaving the loop
   * ends it. `timeoutMs` limits the wait for each chunk.
   *
   * The loop ends only when the stream is complete. Otherwise it throws like `request`, after the chunks that came
   * before the error: `Connection` if the responder was lost. A stream outlasts the death of either client's node.
   */
  requestStream<Answer = Body, Given = unknown>(
    topic: string | Topic<Body, Given, Answer, Body, 'streamed-call'>,
    body: Exactly<Given>,
    options?: RequestOptions,
  ): AsyncIterableIterator<Message<Answer>> & AsyncDisposable {
    if (this.#session.phase === 'closing') throw closedError()
    const chunks = this.#session.requestCalls.stream(partsOf(topic), body, options)
    return chunks as AsyncIterableIterator<Message<Answer>> & AsyncDisposable
  }

  /**
   * Sends a request to every responder of the topic. Resolves when each has answered or failed, at the latest after
   * `timeoutMs`, with one result for each. Without responders the list is empty.
   */
  async requestAll<Answer = Body, Given = unknown>(
    topic: string | Topic<Body, Given, Answer, Body, 'call'>,
    body: Exactly<Given>,
    options?: RequestOptions,
  ): Promise<ResponderResult<Answer>[]> {
    if (this.#session.phase === 'closing') throw closedError()
    return (await this.#session.requestCalls.all(partsOf(topic), body, options)) as ResponderResult<Answer>[]
  }

  /**
   * Lists the connected clients that respond to any topic of the pattern, by default to any at all. Needs the permission
   * `observe`, or `publish` for the whole pattern.
   */
  async responders(
    pattern: string | Topic<Body, Body, Body, Body> = '#',
    options?: CallOptions,
  ): Promise<ResponderInfo[]> {
    return await this.#session.requestCalls.responders(partsOf(pattern).name, rejectUnknown('responders', options))
  }

  /**
   * Replies to requests with the return value of the handler, up to 1 MiB; use `reply` to add headers. A handler that
   * is an async generator streams its reply to `requestStream`. The responders of a topic share its requests by their
   * load and health. Resolves when the responder is registered.
   *
   * If the handler throws, or the request or the reply does not match its schema, the requester gets `Remote`. An error
   * with a `code` and `data` counts as an answer, and is not logged. The `signal` aborts the call, and closes the
   * responder when it is aborted later.
   */
  respond<Ask = Body, Answer = unknown, Kind extends 'call' | 'streamed-call' = 'call' | 'streamed-call'>(
    pattern: string | Topic<Ask, Body, Body, Answer, Kind>,
    handler: RequestHandler<Ask, Exactly<Answer>, Exactly<Kind>>,
    options?: RespondOptions,
  ): Promise<Subscription> {
    const responding = this.#respond(pattern, handler as RequestHandler, options)
    return this.#session.allowUnawaited('respond', responding, true)
  }

  /**
   * Sends a message of up to 1 MiB to the listeners that exist now, and resolves with their number. It is never stored,
   * and never sent again. The broadcasts of one client arrive in their order, unless it changes its node meanwhile.
   */
  broadcast<Given = unknown>(
    topic: string | EventTopic<Body, Given>,
    body: Exactly<Given>,
    options?: BroadcastOptions,
  ): Promise<number> {
    return this.#session.allowUnawaited('broadcast', this.#broadcast(topic, body, options))
  }

  async #broadcast(topic: string | Topic, body: unknown, options: BroadcastOptions = {}): Promise<number> {
    if (this.#session.phase === 'closing') throw closedError()
    rejectUnknown('broadcast', options, ['headers'])
    return await this.#session.broadcaster.send(partsOf(topic), body, options)
  }

  /**
   * Calls the handler with each broadcast on a matching topic, one at a time. Resolves when later broadcasts reach it.
   * A listener that is too slow holds nobody up: it misses messages, and `onMissed` says so. A message that does not
   * match the topic's schema is skipped, and logged.
   */
  listen<T = Body>(
    pattern: string | EventTopic<T, Body>,
    handler: (message: Message<T>) => unknown,
    options?: ListenOptions,
  ): Promise<Listener> {
    return this.#session.allowUnawaited(
      'listen',
      this.#listen(pattern, handler as (message: Message) => unknown, options),
      true,
    )
  }

  async #listen(
    pattern: string | Topic,
    handler: (message: Message) => unknown,
    options: ListenOptions = {},
  ): Promise<Listener> {
    this.#session.checkOpen()
    rejectUnknown('listen', options, ['onMissed', 'signal'])
    return await this.#session.broadcaster.listen(partsOf(pattern), handler, options)
  }

  /** Returns a handle for the queue of a contract, with its types and schemas. It does not declare the queue. */
  queue<T, Given, Output, Progress, OutputGiven, ProgressGiven>(
    contract: QueueContract<T, Given, Output, Progress, OutputGiven, ProgressGiven>,
  ): Queue<T, Given, Output, Progress, OutputGiven, ProgressGiven>
  /**
   * Returns a handle for the queue of this name. It does not declare the queue. With a schema, `send` validates bodies,
   * and `consume` and `receive` validate them again. Throws `Validation` for a schema without `~standard`.
   */
  queue<T = Body, Given = T>(name: string, schema?: StandardSchema<T, Given>): Queue<T, Given>
  queue(given: string | QueueContract, schema?: StandardSchema): Queue {
    return Queue.of(given, schema, this.#session, this.#settings)
  }

  /** Returns the handle of a stream. Nothing is sent until one of its methods is called. */
  stream<T = Body>(name: string): Stream<T>
  /** Returns a handle whose schema validates each body. Throws `Validation` for a schema without `~standard`. */
  stream<T = Body, Given = T>(name: string, schema: StandardSchema<T, Given>): Stream<T, Given>
  stream(name: string, given?: StandardSchema): Stream {
    return new Stream(name, this.#session, this.#settings, schemaArgument('stream', given))
  }

  /** Returns the handle of a key-value store. Nothing is sent until one of its methods is called. */
  store<T = Body>(name: string): Store<T>
  /** Returns a handle whose schema validates each value. Throws `Validation` for a schema without `~standard`. */
  store<T = Body, Given = T>(name: string, schema: StandardSchema<T, Given>): Store<T, Given>
  store(name: string, given?: StandardSchema): Store {
    return new Store(name, this.#session, this.#settings, schemaArgument('store', given))
  }

  /**
   * Iterates over the events of this client from now on, until it is closed or the loop is left. A reader that falls
   * more than 256 events behind loses the oldest ones.
   */
  status(): AsyncIterableIterator<Status> & AsyncDisposable {
    return this.#session.feed.follow()
  }

  /**
   * The first step of a graceful shutdown. Stops taking messages and requests, and waits until running handlers have
   * finished and everything that was sent has its outcome. Publishing and requesting remain possible until `close`.
   * The listeners of broadcasts and the readers of streams also go on until then, and this call does not wait for them.
   *
   * Within a handler or a loop this call does not wait for the current message. Rejects only with `Validation`, for
   * invalid options.
   */
  drain(options?: DrainOptions): Promise<DrainReport> {
    // If this method is used as an event listener, its argument is the event and not an options object.
    const { timeoutMs } = isOptions(options) ? (options as DrainOptions) : {}
    try {
      if (isOptions(options)) rejectUnknown('drain', options, ['timeoutMs'])
      this.#draining ??= this.#drain(positive('timeoutMs', timeoutMs, DRAIN_TIMEOUT_MS))
    } catch (error) {
      return Promise.reject(error)
    }
    const { subscriptions, responders } = this.#session
    const tasks = [responders.tasks, ...[...subscriptions].map((subscription) => subscription.tasks)]
    return closedFor(this.#draining, tasks, { unfinished: 0 })
  }

  /**
   * Closes the client once every publish, broadcast and settle has its outcome, but after `timeoutMs` at the latest.
   * Publishes without an outcome then fail with `Closed`, and their `outcome` says whether they may have been stored.
   * Pending requests fail too, and unsettled messages are redelivered.
   *
   * This call does not wait for handlers; use `drain` for that. But if a handler makes this call, its message is
   * acknowledged as usual, and the session ends after that. Rejects only with `Validation`, for invalid options.
   */
  close(options?: ClientCloseOptions): Promise<void> {
    // If this method is used as an event listener, its argument is the event and not an options object.
    const { timeoutMs } = isOptions(options) ? (options as ClientCloseOptions) : {}
    const own = callers().filter(({ tasks, isLooped }) => tasks.client === this.#session && !isLooped)
    try {
      if (isOptions(options)) rejectUnknown('close', options, ['timeoutMs'])
      const closeMs = positive('timeoutMs', timeoutMs, CLOSE_MS)
      this.#closing ??= this.#close(closeMs, own)
      return own.length === 0 ? this.#closing : within(this.#clock, closeMs, this.#outcomes())
    } catch (error) {
      return Promise.reject(error)
    }
  }

  /** The same as `close()`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #schedules<T>(
    name: string,
    options: CallOptions | undefined,
    call: (schedules: Schedules, signal: AbortSignal | undefined) => Promise<T>,
  ): Promise<T> {
    const signal = rejectUnknown(name, options)
    const { publishTimeoutMs } = this.#settings
    return this.#operations(options, (code) => call(new code.Schedules(this.#session, publishTimeoutMs), signal))
  }

  async #respond(pattern: string | Topic, handler: RequestHandler, options?: RespondOptions): Promise<Subscription> {
    this.#session.checkOpen()
    return this.#session.responders.respond(partsOf(pattern), handler, options)
  }

  async #subscribeHandler(
    pattern: string | Topic,
    handler: Handler,
    options: SubscribeOptions = {},
  ): Promise<Subscription> {
    this.#session.checkOpen()
    const settings = readSubscribeOptions(partsOf(pattern), options)
    return HandlerSubscription.start(settings, handler, this.#session.context())
  }

  async #drain(timeoutMs: number): Promise<DrainReport> {
    if (this.#session.phase === 'open') this.#session.phase = 'draining'
    const { subscriptions, receives, responders } = this.#session
    const untilMs = this.#clock.now() + timeoutMs
    const counts = await Promise.all([
      ...[...subscriptions].map((subscription) => subscription.finish(timeoutMs)),
      receives.finish(timeoutMs),
      responders.drain(timeoutMs),
    ])
    await within(this.#clock, Math.max(0, untilMs - this.#clock.now()), this.#outcomes())
    return { unfinished: counts.reduce((sum, count) => sum + count, 0) }
  }

  /** Resolves when everything that was published, broadcast and settled so far has its outcome. */
  #outcomes(): Promise<unknown> {
    const { broadcaster, machineVersion, publisher, settles } = this.#session
    const barriers = () => Promise.all([settles.barrier(), publisher.barrier(), broadcaster.barrier()])
    // First wait for the calls that need a newer machine version, because the publisher does not track them yet.
    return machineVersion.isWaitedFor ? machineVersion.drained().then(barriers) : barriers()
  }

  async #close(timeoutMs: number, callers: readonly Task[]): Promise<void> {
    this.#session.phase = 'closing'
    const { publisher, responders, subscriptions } = this.#session
    for (const subscription of subscriptions) subscription.stop()
    if (callers.length > 0) await within(this.#clock, DRAIN_TIMEOUT_MS, Promise.all(callers.map(handlerDone)))
    const untilMs = this.#clock.now() + timeoutMs
    // Give the responders a part of the timeout to finish. Requests may keep arriving until the cluster has
    // unregistered the responders.
    const answerMs = ANSWER_SHARE * timeoutMs
    const answered = this.#session.isAttached
      ? within(this.#clock, answerMs, responders.drain(answerMs))
      : Promise.resolve()
    // Without a connection, only publishes are worth waiting for. A lost settle only causes a redelivery.
    if (this.#session.isAttached || publisher.hasPublishes) {
      await within(this.#clock, timeoutMs, Promise.all([answered, this.#outcomes()]))
    }
    const leftMs = Math.min(untilMs - this.#clock.now(), publisher.sequencer.isUnanswered ? UNANSWERED_MS : timeoutMs)
    if (this.#session.isAttached && leftMs > 0) {
      this.#session.cancelConsumers()
      await within(this.#clock, leftMs, publisher.command({ type: 'closeSession' }, leftMs))
    }
    this.#session.end()
  }
}
