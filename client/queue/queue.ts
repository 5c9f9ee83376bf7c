/** The handle of a queue: its commands, messages and stats. The handle itself has no state. */

import { MeshError } from '../../wire/errors.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'
import type { DeadLetterCount, QueryAnswer, QueryKind, QueryRequest, QueueConsumer } from '../../wire/frames/queries.ts'
import { limits } from '../../wire/limits.ts'
import { checkOldPattern, checkPattern, checkQueueName } from '../../wire/model/name-checks.ts'
import { type FixedSettings, type QueueSettings, queueSettings } from '../../wire/model/queue-settings.ts'
import type { QueueStats } from '../../wire/model/queue-stats.ts'
import { aborted, type CallOptions } from '../base/abort.ts'
import { throwWithCaller } from '../base/caller-stack.ts'
import type { Settings } from '../base/connect-options.ts'
import { endable, type WithEnd } from '../base/endable-iterator.ts'
import { flag, integer } from '../base/option-values.ts'
import { rejectUnknown } from '../base/options.ts'
import type { ReceiveOptions } from '../consume/receive.ts'
import { isQueueContract, type QueueContract } from '../message/contracts.ts'
import type { FlowStatus } from '../message/flow-reads.ts'
import { validated } from '../message/lazy-content.ts'
import type { Body, Message } from '../message/message.ts'
import { checkSchema, type StandardSchema } from '../message/schema.ts'
import { type EventTopic, type Exactly, nameOf } from '../message/topic.ts'
import { type BatchResult, type PublishBatchOptions, publishBatch, type SendBatchMessage } from '../publish/batch.ts'
import type { PubAck, Result } from '../publish/pending-items.ts'
import type { PublishOptions } from '../publish/publish-options.ts'
import { closedError, type Session } from '../session.ts'
import { HandlerSubscription } from '../subscribe/handler-subscription.ts'
import { IterableSubscription } from '../subscribe/iterable-subscription.ts'
import {
  type ConsumeBatchOptions,
  type ConsumeOptions,
  readConsumeOptions,
  readHandlerOptions,
} from '../subscribe/subscribe-options.ts'
import type { BatchHandler, FlowHandler, Handler, MessageIterator, Subscription } from '../subscribe/subscription.ts'
import { type HeldMessage, heldMessage, type InFlightOptions, readInFlightOptions } from './in-flight.ts'
import { isDedupId, type Job, JobQueries, type JobSchemas, type JobsOptions, type ResultOptions } from './jobs.ts'
import type { ListedMessage, ListOptions, MessagePage } from './list.ts'
import { move, purgeDeadLetters, redrive, resumeFlow } from './operations.ts'
import { type PeekOptions, readPeekOptions, Stored, type StoredMessage } from './peek.ts'
import type { PurgeDeadLettersOptions } from './purge-dead-letters.ts'
import type { MoveOptions, RedriveOptions } from './redrive.ts'
import type { ResumedFlow } from './resume-flow.ts'
import { type GivenSettings, readSettings, untilSettingsApply } from './setting-checks.ts'
import {
  type MessageSelector,
  type RemoveOptions,
  SingleMessageCall,
  type SingleMessageOptions,
} from './single-messages.ts'
import { type JobStatus, statusOf, unlessInvisible } from './status.ts'
import { watchJob } from './watch.ts'

/** The settings of a queue. */
export interface QueueOptions extends QueueSettings {}

/** The settings for `declare`. Null unsets a setting that can change, so that its default applies again. */
export type QueueChanges = FixedSettings & GivenSettings

/** Options of `queue.stats` and `admin.queues`. */
export interface StatsOptions {
  /**
   * With `true` the read is linearizable: a majority confirms it first, so the stats include everything that was
   * confirmed before the call. Default `false`: the connected node's local state, which may lag.
   */
  readonly consistent?: boolean | undefined
  /** Aborts the call with `Aborted`. */
  readonly signal?: AbortSignal | undefined
}

/** Options of `queue.pause`. */
export interface PauseOptions {
  /**
   * The queue resumes by itself after this many milliseconds, from 1 to a year. Default: it stays paused until
   * `resume`.
   */
  readonly forMs?: number | undefined
  /** Aborts the call with `Aborted`. */
  readonly signal?: AbortSignal | undefined
}

/** The result of `purge`: how many ready messages and how many delayed messages it has deleted. */
export interface Purged {
  /** The number of deleted ready messages. */
  readonly ready: number
  /** The number of deleted delayed messages. */
  readonly delayed: number
  /** The number of deleted parents that waited for their children in a flow. Undefined if there were none. */
  readonly blocked?: number
}

/** The maximum number of consumers that a node returns for one query. */
const CONSUMERS_MAX = 1_000

export const STATS_OPTIONS: readonly (keyof StatsOptions)[] = ['consistent', 'signal']

/**
 * The handle of a queue, returned by `client.queue(name)`. `declare`, `bind`, `unbind` and `delete` are idempotent, and
 * need not be awaited: a failure is then logged.
 *
 * Every call rejects with `Validation` for an invalid name or option, and with `Forbidden` if the user lacks the
 * permission. Changes wait for the client's `publishTimeoutMs`, and queries for its `requestTimeoutMs`. A setting that
 * needs a newer release waits for a rolling upgrade to finish, and rejects with `Unsupported` at the deadline.
 *
 * Consumers get a `T`. Publishers pass a `Given`, which is another type only if the schema transforms values. The
 * other type parameters do the same for the results and the progress of jobs, and come from a contract or from
 * `returning`.
 */
export class Queue<
  T = Body,
  Given = T,
  Output = Body,
  Progress = Body,
  OutputGiven = Output,
  ProgressGiven = Progress,
> {
  /** The name of the queue. */
  readonly name: string
  readonly #schema: StandardSchema<T, Given> | undefined
  readonly #session: Session
  readonly #settings: Settings
  #jobSchemas: JobSchemas = {}

  constructor(name: string, schema: StandardSchema<T, Given> | undefined, session: Session, settings: Settings) {
    this.name = name
    this.#schema = schema
    this.#session = session
    this.#settings = settings
  }

  /**
   * Creates the handle for the arguments of `client.queue`.
   *
   * @internal
   */
  static of(
    given: string | QueueContract,
    schema: StandardSchema | undefined,
    session: Session,
    settings: Settings,
  ): Queue {
    checkSchema('queue', schema)
    if (!isQueueContract(given)) return new Queue(given, schema, session, settings)
    if (schema !== undefined) throw new MeshError('Validation', 'queue takes no schema beside a contract')
    const queue = new Queue(given.name, given.schema, session, settings)
    return Queue.withJobSchemas(queue, { result: given.resultSchema, progress: given.progressSchema })
  }

  /**
   * Returns the name and schema of a queue that is given as a handle, a contract or a name.
   *
   * @internal
   */
  static partsOf(given: string | Queue | QueueContract): Pick<QueueContract, 'name' | 'schema'> {
    if (isQueueContract(given)) return given
    return given instanceof Queue ? { name: given.name, schema: given.#schema } : { name: given }
  }

  /**
   * Returns a handle of the same queue whose jobs have typed results and progress: `returning<Report, number>()`, or
   * `returning(Report, Percent)` with schemas. The schemas validate the values when they are read.
   */
  returning<R = Body, P = Body, RGiven = R, PGiven = P>(
    result?: StandardSchema<R, RGiven>,
    progress?: StandardSchema<P, PGiven>,
  ): Queue<T, Given, R, P, RGiven, PGiven> {
    const queue = new Queue<T, Given, R, P, RGiven, PGiven>(this.name, this.#schema, this.#session, this.#settings)
    return Queue.withJobSchemas(queue, { result, progress })
  }

  /**
   * Sets the schemas for job results and progress on a newly created queue handle.
   *
   * @internal
   */
  static withJobSchemas<Handle extends Queue>(queue: Handle, schemas: JobSchemas): Handle {
    checkSchema('returning', schemas.result)
    checkSchema('returning', schemas.progress)
    queue.#jobSchemas = schemas
    return queue
  }

  /**
   * Creates the queue, or changes the settings that are named. Other settings stay as they are. `durable`, `exclusive`,
   * `maxPriority` and `amqp` cannot change: another value rejects with `Precondition`, which names the difference.
   */
  declare(settings?: QueueChanges, options?: CallOptions): Promise<void> {
    return this.#session.allowUnawaited('declare', this.#declare(settings ?? {}, options))
  }

  /**
   * Publishes a message to this queue alone. Everything else is as in `client.publish`. Consumers see the name of the
   * queue as `message.topic`. Rejects with `NotFound` if there is no such queue.
   */
  send(body: Given, options?: PublishOptions): Promise<PubAck> {
    if (this.#session.phase === 'closing') return Promise.reject(closedError())
    return this.#session.publisher.publish('send', this.name, body, options, this.#schema)
  }

  /**
   * Sends messages to this queue in their order: `sendBatch([{ body }, { body, delayMs }])`. Resolves with one id for
   * each, and rejects with `BatchError` if any message fails. Everything else is as in `client.publishBatch`.
   */
  sendBatch(messages: readonly SendBatchMessage<Given>[], options?: PublishBatchOptions): Promise<BatchResult[]> {
    if (this.#session.phase === 'closing') return Promise.reject(closedError())
    const { publisher } = this.#session
    const queue = { name: this.name, schema: this.#schema }
    return publisher.prepared(publishBatch(publisher, messages, options, this.#settings.publishTimeoutMs, queue))
  }

  /** Calls the handler with several messages at a time. Leases, retries and `drain` work as for single messages. */
  consume(handler: BatchHandler<T, OutputGiven, ProgressGiven>, options: ConsumeBatchOptions): Promise<Subscription>
  /**
   * Calls the handler for each message of this queue, whatever its topic. It neither declares nor binds the queue.
   * Resolves when the consumer is set up, and rejects with `NotFound` if there is no such queue. Everything else is as
   * in `client.subscribe`.
   */
  consume(handler: FlowHandler<T, OutputGiven, ProgressGiven>, options?: ConsumeOptions): Promise<Subscription>
  /**
   * Returns the messages of this queue for a `for await` loop, which must settle each message. The loop throws
   * `NotFound` if there is no such queue.
   */
  consume(options?: ConsumeOptions): MessageIterator<T>
  consume(
    first?: FlowHandler<T, OutputGiven, ProgressGiven> | BatchHandler<T, OutputGiven, ProgressGiven> | ConsumeOptions,
    options: ConsumeOptions = {},
  ): Promise<Subscription> | MessageIterator<T> {
    if (typeof first === 'function') {
      return this.#session.allowUnawaited('consume', this.#consume(first as Handler, options), true)
    }
    this.#session.checkOpen()
    if (typeof options === 'function') throw new MeshError('Validation', 'consume takes the handler before the options')
    const settings = readConsumeOptions(this.name, this.#schema, first ?? {})
    return new IterableSubscription(settings, this.#session.context()) as MessageIterator<Body>
  }

  /**
   * Binds the queue to a pattern: from now on it gets the messages of matching topics. Rejects with `NotFound` if there
   * is no such queue, and with `LimitExceeded` beyond 50,000 bindings. The bodies of a typed topic must have the queue's
   * type.
   */
  bind(pattern: string | EventTopic<Body, Given>, options?: CallOptions): Promise<void> {
    return this.#session.allowUnawaited('bind', this.#bind(nameOf(pattern), options))
  }

  /**
   * Removes a binding. Messages that are already in the queue stay. Also resolves if there is no such binding or queue.
   */
  unbind(pattern: string | EventTopic, options?: CallOptions): Promise<void> {
    return this.#session.allowUnawaited('unbind', this.#unbind(nameOf(pattern), options))
  }

  /** Deletes the queue with its messages, and cancels its consumers. Also resolves if there is no such queue. */
  delete(options?: CallOptions): Promise<void> {
    return this.#session.allowUnawaited('delete', this.#delete(options))
  }

  async #delete(options: CallOptions | undefined): Promise<void> {
    const signal = rejectUnknown('delete', options)
    if (!signal?.aborted) this.#session.ownBindings.forget(this.name)
    await unlessAbsent(this.#command({ type: 'deleteQueue', queue: this.name }, signal))
  }

  /**
   * Deletes the ready, delayed and blocked messages, and resolves with their numbers. Messages in flight stay. Rejects with
   * `NotFound` if there is no such queue.
   */
  async purge(options?: CallOptions): Promise<Purged> {
    const signal = rejectUnknown('purge', options, ['signal'])
    const command = { type: 'purgeQueue', queue: this.name } as const
    return (await this.#command(command, signal)) as unknown as Purged
  }

  /**
   * Stops deliveries from the queue, for `forMs` or until `resume`. Messages in flight stay with their consumers, and
   * the queue still accepts new ones. If the queue is already paused, this call replaces the end of the pause. `stats`
   * shows `paused`. Rejects with `NotFound` if there is no such queue.
   */
  async pause(options?: PauseOptions): Promise<void> {
    rejectUnknown('pause', options, ['forMs', 'signal'])
    const { forMs, signal } = options ?? {}
    const time = forMs === undefined ? {} : { forMs: integer('forMs', forMs, 1, limits.ageMsMax) }
    await this.#command({ type: 'pauseQueue', queue: this.name, ...time }, signal)
  }

  /** Ends a pause. Also resolves if the queue is not paused. Rejects with `NotFound` if there is no such queue. */
  async resume(options?: CallOptions): Promise<void> {
    await this.#command({ type: 'resumeQueue', queue: this.name }, rejectUnknown('resume', options))
  }

  /**
   * Receives up to `max` messages, and waits up to `waitMs` for the first one. The application must settle each
   * message. An empty result is linearizable: the queue had no message to deliver at some moment during the call.
   *
   * A message that does not match the schema is returned too, and reading its `body` throws the error. Rejects with
   * `NotFound` if there is no such queue. After any other rejection, messages that the call may have received are
   * redelivered.
   */
  receive<Received = T>(options: ReceiveOptions = {}): Promise<Message<Received>[]> {
    const receiving = this.#session.receives.receive(this.name, this.#schema, options)
    return receiving.catch(throwWithCaller) as Promise<Message<Received>[]>
  }

  /**
   * Returns the queue's numbers of ready, in-flight (`unsettled`) and delayed messages, its consumers, bindings,
   * settings and counters. Rejects with `NotFound` if there is no such queue.
   */
  async stats(options?: StatsOptions): Promise<QueueStats> {
    checkQueueName(this.name)
    const signal = rejectUnknown('stats', options, STATS_OPTIONS)
    const consistent = flag('consistent', options?.consistent, false)
    return await this.#session.queries.ask('queue', { name: this.name, consistent }, { signal })
  }

  /**
   * Returns the first ready messages without removing them. The read is linearizable. The result may be shorter than
   * `max`, since a node sends about 1 MiB at once. Rejects with `NotFound` if there is no such queue.
   */
  async peek(options?: PeekOptions): Promise<StoredMessage<T>[]> {
    const { signal, ...query } = readPeekOptions(options)
    const rows = await this.#query('peek', query, signal)
    const { idPrefix } = this.#session.settles
    const messages = rows.map((row) => new Stored(row, idPrefix))
    return (await validated(messages, this.#schema)) as StoredMessage<Body>[]
  }

  /**
   * Returns one page of the queue's ready, delayed or in-flight messages, without removing them. Each page is a
   * linearizable read. Rejects with `NotFound` if there is no such queue.
   */
  async list(options?: ListOptions): Promise<MessagePage<T>> {
    const { messages, next } = await this.#singleMessages().list(options)
    return { messages: (await validated(messages, this.#schema)) as ListedMessage<Body>[], next }
  }

  /**
   * Returns one message in whatever state, without removing it, or undefined if the queue does not have it. Rejects
   * with `NotFound` if there is no such queue. Like `remove` and `status`, it also finds a unique or debounced job that
   * holds its `dedupId` in a Redis worker's processing list.
   */
  async get(id: MessageSelector, options?: SingleMessageOptions): Promise<ListedMessage<T> | undefined> {
    const [message] = await validated(await this.#singleMessages().getOrFollow(id, options), this.#schema)
    return message as ListedMessage<Body> | undefined
  }

  /**
   * Cancels a message: deletes it from this queue in whatever state, without a dead letter. If a handler has the
   * message, the message's `signal` is aborted. Resolves with whether the message was there, and rejects with
   * `NotFound` if there is no such queue.
   *
   * Removing a parent in a flow cancels its descendants. Those that are running may finish, but are not retried. If the
   * parent has failed in this queue, its dead letter is removed.
   */
  async remove(id: MessageSelector, options?: RemoveOptions): Promise<boolean> {
    if (await this.#singleMessages().remove(id, options)) return true
    const { origin, reason, signal } = options || {}
    if ((origin ?? reason) !== undefined) return false
    // Ignore a missing permission here. A user may remove its own dead letters from a queue that it cannot read.
    const job = isDedupId(id) ? (await this.status(id, { signal }).catch(unlessInvisible))?.id : id
    const holder = job && (await this.#jobs().holderOfFailedParent(job, signal).catch(unlessInvisible))
    return holder ? await this.#singleMessages(holder).remove(job, options) : false
  }

  /**
   * Makes a delayed message due now, also one that waits for a retry. Resolves with whether the queue had it as a
   * delayed message, and rejects with `NotFound` if there is no such queue. A group rejects with `Precondition` if the
   * message is delayed in its stream.
   */
  promote(id: MessageSelector, options?: SingleMessageOptions): Promise<boolean> {
    return this.#singleMessages().promote(id, options)
  }

  /**
   * Waits until the message with this id has been handled, and resolves with what its handler returned. The queue needs
   * the setting `results`; without it the call rejects with `Precondition`.
   *
   * Rejects with `Remote` if the message was rejected or has reached `maxAttempts`; the handler's error is the `cause`.
   * Rejects with `ResultOmitted` if the job has completed and its value could not be stored, with `Timeout` if there is
   * no result in time, and with `NotFound` if there is no such queue. Rejects with `NoResult` if the message has left
   * the queue without a result, or if its result was deleted before the call.
   */
  async result<R = Output>(id: MessageSelector, options?: ResultOptions): Promise<Exactly<R>> {
    return (await this.#jobs().result(id, options)) as Exactly<R>
  }

  /**
   * Returns the progress of a running job or the outcome of one that has ended, without waiting. Undefined if the
   * message is waiting in the queue, or if the queue has no result for it. The read is linearizable. Rejects with
   * `NotFound` and `Precondition` like `result`.
   */
  async job<R = Output>(id: MessageSelector, options?: CallOptions): Promise<Job<Exactly<R>, Progress> | undefined> {
    return await this.#jobs().get(id, options)
  }

  /**
   * Returns the state of a job, without waiting. It works in any queue. A completed job is known only if the queue has
   * the setting `results`, or if the job's flow has not ended. Rejects with `NotFound` if there is no such queue.
   */
  async status(id: MessageSelector, options?: CallOptions): Promise<JobStatus<Output, Progress>> {
    return await statusOf(this.#jobs(), id, options, this.#session, this.#settings)
  }

  /**
   * Yields the status of a job, and then its changes and its progress, also through an outage. The last status is
   * `completed`, `failed`, or `unknown` if the job has left the queue without a trace. Of changes in quick succession,
   * only the latest may be yielded.
   *
   * The loop fails with `NotFound` and `Precondition` like `result`, with `Aborted`, and with `Closed`. Leaving it does
   * not affect the job.
   *
   * @example
   * ```ts
   * for await (const { state, progress } of queue.watch(id)) console.log(state, progress)
   * ```
   */
  watch(id: MessageSelector, options?: CallOptions): AsyncGenerator<JobStatus<Output, Progress>, void> {
    return endable((withEnd) => this.#watch(id, options, withEnd))
  }

  async *#watch(id: MessageSelector, options: CallOptions | undefined, withEnd: WithEnd) {
    const signal = withEnd(rejectUnknown('watch', options, ['signal'], 'second'))
    yield* watchJob(this.#jobs(), id, signal, this.#session, this.#settings)
  }

  /**
   * Returns the flow that a job of this queue belongs to, as a tree from its root, with the state of each job. Undefined
   * if the message is not part of a flow, or the flow has ended.
   */
  async flowOf(id: MessageSelector, options?: CallOptions): Promise<FlowStatus | undefined> {
    if (!isDedupId(id)) return await this.#jobs().flowOf(id, options)
    const root = await this.status(id, options)
    return root.id === undefined ? undefined : await this.#jobs().flowOf(root.id, options)
  }

  /**
   * Retries the failed jobs of the flow that a job of this queue belongs to. Their parents wait for them again, and
   * completed jobs keep their results. The call is safe to repeat.
   *
   * Rejects with `NotFound` if the message is not part of a flow or the flow has ended, and with `QueueFull` if a job's
   * queue has no room for it.
   */
  async resumeFlow(id: MessageSelector, options?: CallOptions): Promise<ResumedFlow> {
    const signal = rejectUnknown('resumeFlow', options, ['signal'], 'second')
    const job = isDedupId(id) ? (await this.status(id, options)).id : id
    return await resumeFlow(this.#jobs(), job, this.#session, this.#settings.publishTimeoutMs, signal)
  }

  /**
   * Lists running jobs, and then the latest results, the newest first. The list ends after about 1 MiB of values.
   * Rejects like `job`.
   */
  async jobs<R = Output>(options?: JobsOptions): Promise<Job<Exactly<R>, Progress>[]> {
    return await this.#jobs().list(options)
  }

  /**
   * Lists the messages in flight with their consumers and leases, the oldest delivery first. Rejects with `NotFound` if
   * there is no such queue.
   */
  async inFlight(options?: InFlightOptions): Promise<HeldMessage[]> {
    const { max, signal } = readInFlightOptions(options)
    const rows = await this.#query('inFlight', { max }, signal)
    const { idPrefix } = this.#session.settles
    return rows.map((row) => heldMessage(row, idPrefix))
  }

  /**
   * Lists up to 1,000 consumers of the queue, both subscriptions and calls of `receive`, each with its client, node,
   * prefetch and number of unsettled messages. Rejects with `NotFound` if there is no such queue.
   */
  async consumers(options?: CallOptions): Promise<QueueConsumer[]> {
    checkQueueName(this.name)
    const query = { name: this.name, max: CONSUMERS_MAX }
    return await this.#session.queries.ask('consumers', query, {
      signal: rejectUnknown('consumers', options),
    })
  }

  /** Counts the dead letters in this queue by origin and reason. Rejects with `NotFound` if there is no such queue. */
  async deadLetterCounts(options?: CallOptions): Promise<DeadLetterCount[]> {
    return await this.#query('deadLetters', {}, rejectUnknown('deadLetterCounts', options))
  }

  /**
   * Deletes the ready dead letters that are now in this queue, and resolves with their number. With `own: true`, it
   * deletes those that have failed in this queue instead. A user without the
   * permission for this queue deletes only the dead letters from origin queues that the user may read and may also
   * write or configure. A failed flow ends when the dead letters of its parent jobs are deleted and its other jobs have
   * ended.
   *
   * Rejects with `NotFound` if there is no such queue, and with `Forbidden` if the user may not delete the dead letters
   * of `origin`.
   */
  purgeDeadLetters(options?: PurgeDeadLettersOptions): Promise<number> {
    return purgeDeadLetters(this.name, options, this.#session, this.#settings.publishTimeoutMs)
  }

  /**
   * Moves the dead letters that are now in this queue back to the queues that they came from, or to the queue `to`.
   * With `own: true`, it moves those that have failed in this queue instead.
   * Resolves with the number of moved messages. Dead letters whose queue no longer exists stay.
   *
   * Without `ids`, the redrive runs in the cluster, so it continues when this client disconnects or is closed. Abort
   * the `signal` to stop it; messages that are already moved stay moved.
   *
   * Rejects with `NotFound` if there is no such queue. If a target queue is full or is deleted meanwhile, the call
   * rejects with `QueueFull` or `NotFound`, and `error.moved` is the number of moved messages.
   */
  redrive(options?: RedriveOptions): Promise<number> {
    return redrive(this.name, options, this.#session, this.#settings.publishTimeoutMs)
  }

  /**
   * Moves the messages that are now ready in this queue to the end of another one, in their order, and resolves with
   * their number. Delayed and in-flight messages stay, and so do the later messages of their keys. In the other queue
   * the count of attempts starts anew, and only that queue's `ttlMs` applies. Like `redrive`, the move runs in the
   * cluster, and it rejects with the same errors.
   */
  move(options: MoveOptions): Promise<number> {
    return move(this.name, options, this.#session, this.#settings.publishTimeoutMs)
  }

  #jobs(): JobQueries {
    return new JobQueries(this.name, this.#session, this.#settings, this.#jobSchemas)
  }

  #singleMessages(queue = this.name): SingleMessageCall {
    return new SingleMessageCall(queue, this.#session, this.#settings.publishTimeoutMs)
  }

  async #consume(handler: Handler, options: ConsumeOptions): Promise<Subscription> {
    this.#session.checkOpen()
    const settings = readHandlerOptions(this.name, this.#schema, options)
    return HandlerSubscription.start(settings, handler, this.#session.context())
  }

  async #declare(options: QueueChanges, callOptions: CallOptions | undefined): Promise<void> {
    const signal = rejectUnknown('declare', callOptions)
    rejectUnknown('declare', options, Object.keys(queueSettings))
    checkQueueName(this.name)
    const settings = readSettings(options)
    const waiting = untilSettingsApply(this.#session, Object.keys(settings), this.#settings.publishTimeoutMs, signal)
    await this.#command({ type: 'configureQueue', queue: this.name, settings }, signal, waiting && (await waiting))
  }

  /** Sends a linearizable query about this queue. */
  async #query<Kind extends QueryKind>(
    what: Kind,
    fields: QueryRequest<Kind>,
    signal: AbortSignal | undefined,
  ): Promise<QueryAnswer<Kind>> {
    checkQueueName(this.name)
    return await this.#session.queries.ask(what, { ...fields, name: this.name, consistent: true }, { signal })
  }

  async #bind(pattern: string, options: CallOptions | undefined): Promise<void> {
    const signal = rejectUnknown('bind', options)
    checkPattern(pattern)
    if (signal?.aborted) throw aborted(signal, 'not-applied')
    const send = () => this.#command({ type: 'bind', queue: this.name, pattern, mergesDefaults: true }, signal)
    await this.#session.ownBindings.add(this.name, pattern, send)
  }

  async #unbind(pattern: string, options: CallOptions | undefined): Promise<void> {
    const signal = rejectUnknown('unbind', options)
    checkOldPattern(pattern)
    const send = () => unlessAbsent(this.#command({ type: 'unbind', queue: this.name, pattern }, signal))
    await this.#session.ownBindings.remove(this.name, pattern, send)
  }

  async #command(
    command: ControlCommand,
    signal: AbortSignal | undefined,
    timeoutMs = this.#settings.publishTimeoutMs,
  ): Promise<Result> {
    checkQueueName(this.name)
    return await this.#session.publisher.command(command, timeoutMs, undefined, signal)
  }
}

/** Ignores NotFound, which makes deletions idempotent. */
async function unlessAbsent(command: Promise<unknown>): Promise<void> {
  try {
    await command
  } catch (error) {
    if (!(error instanceof MeshError) || error.code !== 'NotFound') throw error
  }
}
