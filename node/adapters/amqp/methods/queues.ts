/** The AMQP methods that declare, bind, purge and delete queues. A queue of the type `stream` is a stream. */

import type { RawClient } from '../../../../client/raw/index.ts'
import { VALUE_STORE } from '../../../../wire/model/names.ts'
import { amqpDefaultsOf, Protocol } from '../../../../wire/model/protocol-defaults.ts'
import type { QueueSettings } from '../../../../wire/model/queue-settings.ts'
import { messageCount, RETENTION_LIMITS, type StreamCounts } from '../../../../wire/model/stream.ts'
import type { Namespace } from '../../../../wire/model/virtual-host.ts'
import { recoverable } from '../../../logging/audit.ts'
import type { AdapterHost } from '../../shared/adapter.ts'
import { joinQueue, keepQueue } from '../../shared/keep-queue.ts'
import { reportNameConflict, VALUE_STORE_IS_RESERVED } from '../../shared/names.ts'
import type { PublicFacts, SessionView } from '../../shared/session-view.ts'
import type { PendingDeletions } from '../channel-context.ts'
import { AmqpError } from '../codec/errors.ts'
import type { Method, Methods } from '../codec/types.ts'
import { hasCode, locked, named, notForStreams, notFound, ofQueue, reserved } from '../errors.ts'
import { generatedName } from '../mapping/generated-name.ts'
import {
  checkCompatible,
  checkEquivalence,
  checkStream,
  chosenSettings,
  readDeclaration,
} from '../mapping/queue-arguments.ts'
import { isRequestReplyAddress, type RequestQueues } from '../mapping/request-names.ts'
import { isStream, retentionOf } from '../mapping/stream-arguments.ts'
import type { UnknownArguments } from '../mapping/unknown-arguments.ts'
import { checkNotDefault, sourceOf } from './bindings.ts'
import { type Conditions, streamDeletion } from './deletion.ts'
import { isReplyAddress, REPLY_TO } from './reply-address.ts'
import { streamBehind } from './stream-reader.ts'

interface Counts {
  readonly ready: number
  readonly consumers: number
}

type Services = Pick<AdapterHost, 'auditOf' | 'cluster' | 'config' | 'publicFacts' | 'viewOf'>

const none: Counts = { ready: 0, consumers: 0 }

export class Queues {
  readonly #host: Namespace
  readonly #raw: RawClient
  readonly #services: Services
  readonly #publicFacts: PublicFacts
  readonly #view: SessionView
  readonly #unknown: UnknownArguments
  readonly #deletions: PendingDeletions
  readonly #requestQueues: RequestQueues | undefined
  /** The queue that this channel declared last. An empty queue name in a method refers to it. */
  #last = ''

  constructor(
    host: Namespace,
    raw: RawClient,
    services: Services,
    unknown: UnknownArguments,
    deletions: PendingDeletions,
    requestQueues?: RequestQueues,
  ) {
    this.#requestQueues = requestQueues
    this.#host = host
    this.#services = services
    this.#publicFacts = services.publicFacts
    this.#view = services.viewOf(raw.session)
    this.#raw = raw
    this.#unknown = unknown
    this.#deletions = deletions
  }

  resolve(queue: string): string {
    if (queue !== '') return queue
    if (this.#last === '') throw new AmqpError(404, 'no previously declared queue')
    return this.#last
  }

  /** Like `resolve`, for a method that needs a queue with messages. Throws AmqpError 406 for a request queue. */
  resolveStoring(given: string, method: Method['name']): string {
    const queue = this.resolve(given)
    if (!this.#standsForRequests(queue)) return queue
    throw new AmqpError(406, `${method} not supported by request ${named(this.#host, 'queue', queue)}`)
  }

  /** False for a name that a real queue still has, so that an operator can empty that queue. */
  #standsForRequests(queue: string): boolean {
    return (
      this.#requestQueues?.has(queue) === true && this.#publicFacts.kindOf(this.#host.fullName(queue)) === undefined
    )
  }

  async declare(method: Methods['queue.declare']): Promise<Method> {
    const given = method.queue.replaceAll(/[\r\n]/g, '')
    // Some frameworks declare the pseudo-queue of direct reply-to at their start. RabbitMQ reports one consumer for it.
    if (given === REPLY_TO) return { name: 'queue.declare-ok', queue: given, messageCount: 0, consumerCount: 1 }
    if (this.#requestQueues?.has(given) || (method.passive && isRequestReplyAddress(given))) {
      this.#requestQueues?.checkUnused(given)
      this.#last = given
      return { name: 'queue.declare-ok', queue: given, messageCount: 0, consumerCount: 0 }
    }
    // Declaring a direct reply-to address is always passive. Responders do it to check that the requester is connected.
    const isPassive = method.passive || isReplyAddress(given)
    const queue = isPassive || given !== '' ? given : generatedName('amq.gen')
    if (!isPassive) await this.#make(queue, given, method)
    // This node has applied the declaration, so its counts are current without a second command.
    const declared = isPassive ? undefined : this.#view.queueStats(this.#host.fullName(queue))
    const { ready, consumers } = declared ?? (await this.#counts(queue))
    this.#last = queue
    return { name: 'queue.declare-ok', queue, messageCount: ready, consumerCount: consumers }
  }

  async bind({ queue, exchange, routingKey, arguments: table }: Methods['queue.bind']): Promise<Method> {
    checkNotDefault(exchange)
    const to = this.resolveStoring(queue, 'queue.bind')
    const key = this.#keyOf(queue, routingKey)
    const binding = { queue: this.#host.fullName(to), ...sourceOf(this.#host, exchange, key, table) }
    await this.#raw.command({ type: 'bindExchange', ...binding }).catch(async (error: unknown) => {
      if (hasCode(error, 'NotFound') && (await this.#exists(to))) throw notFound(this.#host, 'exchange', exchange)
      throw ofQueue(this.#host, error, to)
    })
    return { name: 'queue.bind-ok' }
  }

  async unbind({ queue, exchange, routingKey, arguments: table }: Methods['queue.unbind']): Promise<Method> {
    checkNotDefault(exchange)
    const from = this.resolve(queue)
    const binding = {
      queue: this.#host.fullName(from),
      ...sourceOf(this.#host, exchange, this.#keyOf(queue, routingKey), table),
    }
    await this.#raw.command({ type: 'unbindExchange', ...binding }).catch((error: unknown) => {
      // Removing a binding that does not exist is not an error.
      if (!hasCode(error, 'NotFound')) throw ofQueue(this.#host, error, from)
    })
    return { name: 'queue.unbind-ok' }
  }

  async purge({ queue: name }: Methods['queue.purge']): Promise<Method> {
    const queue = this.resolve(name)
    if (this.#standsForRequests(queue)) return { name: 'queue.purge-ok', messageCount: 0 }
    const purged = await this.#raw
      .command({ type: 'purgeQueue', queue: this.#host.fullName(queue) })
      .catch((error: unknown) => {
        // Use `publicFacts`, which needs no permission, to check whether the name is a stream. A user who has only
        // `manage` may purge, but cannot look the stream up through its session.
        throw hasCode(error, 'NotFound') && this.#publicFacts.kindOf(this.#host.fullName(queue)) === 'stream'
          ? notForStreams(this.#host, 'queue.purge', queue)
          : ofQueue(this.#host, error, queue)
      })
    return { name: 'queue.purge-ok', messageCount: purged.ready as number }
  }

  async delete({ queue: name, ifUnused, ifEmpty }: Methods['queue.delete']): Promise<Method> {
    const queue = this.resolve(name)
    if (this.#standsForRequests(queue)) return { name: 'queue.delete-ok', messageCount: 0 }
    const conditions = { ifEmpty, ifUnused }
    const command = { type: 'deleteQueue', queue: this.#host.fullName(queue), ...conditions } as const
    // `countQueue` and `deleteQueue` are applied back to back, so the count is the number of deleted messages.
    const counting = this.#count(queue).catch((error: unknown) => {
      if (error instanceof AmqpError && error.code === 404) return undefined
      throw error
    })
    // Resolves with true if the name is a stream. Deleting a queue that does not exist is not an error.
    const attempt = this.#raw.command(command).then(
      () => false,
      (error: unknown) => {
        if (!hasCode(error, 'NotFound')) throw error
        return this.#streamOf(queue, error) !== undefined
      },
    )
    const deleting = this.#recoverable('deleteQueue', queue, attempt)
    this.#deletions.count++
    const [counted, deleted] = await Promise.allSettled([counting, deleting])
    this.#deletions.count--
    if (counted.status === 'rejected') throw counted.reason
    const { ready, consumers } = counted.value ?? none
    if (deleted.status === 'fulfilled' && deleted.value) await this.#deleteStream(queue, conditions)
    if (deleted.status === 'rejected') {
      if (!hasCode(deleted.reason, 'Precondition')) throw deleted.reason
      if (ifUnused && consumers > 0) throw new AmqpError(406, `${named(this.#host, 'queue', queue)} in use`)
      if (ifEmpty && ready > 0) throw new AmqpError(406, `${named(this.#host, 'queue', queue)} not empty`)
      throw deleted.reason
    }
    return { name: 'queue.delete-ok', messageCount: ready }
  }

  async #deleteStream(queue: string, conditions: Conditions): Promise<void> {
    await this.#raw
      .command(await streamDeletion(this.#services, this.#raw.session, this.#host.fullName(queue), conditions))
      .catch((error: unknown) => {
        throw hasCode(error, 'Precondition') && (error as Error).message.endsWith('has messages')
          ? new AmqpError(406, `${named(this.#host, 'queue', queue)} not empty`)
          : error
      })
  }

  /**
   * Creates the queue, or checks that the existing one matches. `given` is the client's name for it, possibly empty.
   */
  async #make(queue: string, given: string, method: Methods['queue.declare']): Promise<void> {
    if (given.startsWith('amq.')) throw reserved('queue', given)
    const name = this.#host.fullName(queue)
    if (name === VALUE_STORE && this.#publicFacts.kindOf(name) === undefined)
      throw new AmqpError(403, VALUE_STORE_IS_RESERVED)
    const settings = readDeclaration(this.#host, queue, given === '' ? method : this.#withDefaultType(queue, method))
    this.#unknown.log(name, method.arguments)
    // Report a name conflict without sending the declaration, for which the cluster would write an audit line at each
    // retry. Otherwise do not wait here, since a later publish on another channel would overtake the declaration.
    if (this.#hasOtherKind(name, settings) && this.#view.may('configure', name) && this.#deletions.count === 0) {
      await this.#compare(queue, settings).catch((error: unknown) => {
        // The replica has caught up by now, and the other object may be gone.
        if (this.#hasOtherKind(name, settings)) throw error
      })
    }
    if (isStream(settings.amqp)) return await this.#makeStream(queue, given, settings)
    const command = {
      type: 'configureQueue',
      queue: this.#host.fullName(queue),
      settings,
      defaults: amqpDefaultsOf(settings)!,
      mustMatch: true,
    } as const
    const declaring = this.#raw.command(command).catch(async (error: unknown) => {
      if (!hasCode(error, 'Precondition')) throw error
      // Either the queue has been deleted since, or an in-memory Redis key has the name. A second try tells which.
      if (this.#publicFacts.kindOf(command.queue) === undefined) return void (await this.#raw.command(command))
      await this.#join(command.queue, settings)
      await this.#compare(queue, settings)
      const isGone = !(await keepQueue(this.#raw, this.#view, command.queue))
      if (isGone) await this.#raw.command(command)
    })
    await this.#recoverable('configureQueue', queue, declaring)
  }

  #recoverable<T>(action: string, queue: string, outcome: Promise<T>): Promise<T> {
    const call = { action, subject: this.#host.fullName(queue) }
    return recoverable(this.#services.auditOf(this.#raw.session), call, outcome)
  }

  /** Whether the declaration is of a queue and the replica has a stream of that name, or the reverse. */
  #hasOtherKind(name: string, wanted: QueueSettings): boolean {
    return this.#publicFacts.kindOf(name) === (isStream(wanted.amqp) ? 'queue' : 'stream')
  }

  /** Adds the virtual host's default queue type to a declaration without a type. An existing queue keeps its type. */
  #withDefaultType(queue: string, method: Methods['queue.declare']): Methods['queue.declare'] {
    const type = this.#publicFacts.defaultQueueTypeOf(this.#host.name)
    if (type === 'classic' || !method.durable || method.exclusive || method.autoDelete) return method
    const current = this.#declared(this.#host.fullName(queue))
    if (current !== undefined && current.amqp?.['x-queue-type'] !== type) return method
    return { ...method, arguments: { 'x-queue-type': type, ...method.arguments } }
  }

  /**
   * Applies the arguments of a `queue.declare` to an existing queue, if a client of another protocol has created it.
   */
  async #join(name: string, wanted: QueueSettings): Promise<void> {
    const current = this.#declared(name)
    if (current === undefined || current.amqp !== undefined || wanted.exclusive) return
    await joinQueue(this.#raw, this.#view, Protocol.amqp, name, chosenSettings(current, wanted))
  }

  async #makeStream(queue: string, given: string, settings: QueueSettings): Promise<void> {
    if (given === '') throw new AmqpError(406, 'cannot declare a server-named queue of type stream')
    const amqp = settings.amqp!
    const stream = this.#host.fullName(queue)
    const retention = retentionOf(amqp)
    const defaults = { protocol: Protocol.amqp, names: Object.keys(retention).length === 0 ? RETENTION_LIMITS : [] }
    await this.#raw
      .command({ type: 'declareStream', stream, retention, defaults, amqp, ifAbsent: true })
      .catch((error: unknown) => {
        // Ignore `Precondition` if a queue already has the stream's name. `#compare` reports the clash.
        if (!hasCode(error, 'Precondition') || this.#publicFacts.kindOf(stream) === undefined) throw error
      })
    await this.#compare(queue, settings)
  }

  /** Throws AmqpError if the queue or stream differs from `wanted` in a way that AMQP clients can see. */
  async #compare(queue: string, wanted: QueueSettings): Promise<void> {
    // Counting the queue's messages serves as a check here: it rejects if the queue is exclusive to another connection.
    await this.#counts(queue)
    const name = this.#host.fullName(queue)
    const [stream, current] = [this.#view.streamCounts(name), this.#declared(name)]
    // A conflict between two AMQP declarations keeps RabbitMQ's error about `x-queue-type`.
    if ((stream ?? current)?.amqp === undefined) {
      const conflict = reportNameConflict(this.#services, 'amqp', name, isStream(wanted.amqp) ? 'stream' : 'queue')
      if (conflict !== undefined) throw new AmqpError(wanted.exclusive ? 405 : 406, conflict)
    }
    if (stream !== undefined && wanted.exclusive) throw locked(this.#host, queue)
    if (stream !== undefined) return checkStream(this.#host, queue, stream, wanted)
    if (current === undefined) throw notFound(this.#host, 'queue', queue)
    if (current.exclusive !== wanted.exclusive) throw locked(this.#host, queue)
    if (current.amqp === undefined) checkCompatible(this.#host, queue, current, wanted)
    else checkEquivalence(this.#host, queue, current, wanted)
  }

  /**
   * Returns the current settings that a redeclaration must match. As in RabbitMQ, values set by policies are ignored.
   */
  #declared(name: string): QueueSettings | undefined {
    const info = this.#view.queueInfo(name)
    return info?.withoutPolicies ?? info
  }

  async #exists(queue: string): Promise<boolean> {
    return await this.#counts(queue).then(
      () => true,
      () => false,
    )
  }

  /**
   * Counts the queue's ready messages and consumers, after all earlier methods of the connection have taken effect.
   * Throws AmqpError 404 if the queue is missing, and 405 if it is exclusive to another connection.
   */
  async #counts(queue: string): Promise<Counts> {
    const counted = await this.#count(queue)
    // Prefer the replica's counts: the command `countQueue` counts before its log entry dispatches messages to
    // consumers. Fall back to the command's counts if the queue has been deleted since.
    return this.#view.queueStats(this.#host.fullName(queue)) ?? counted
  }

  async #count(queue: string): Promise<Counts> {
    try {
      return (await this.#raw.command({ type: 'countQueue', queue: this.#host.fullName(queue) })) as unknown as Counts
    } catch (error) {
      const stream = this.#streamOf(queue, error)
      if (stream === undefined) throw ofQueue(this.#host, error, queue)
      const info = await this.#view.countedStream(stream.name)
      return { ready: messageCount(info?.partitions ?? []), consumers: 0 }
    }
  }

  #streamOf(queue: string, error: unknown): StreamCounts | undefined {
    return streamBehind(this.#view, this.#host.fullName(queue), error)
  }

  #keyOf(queue: string, routingKey: string): string {
    return queue === '' && routingKey === '' ? this.#last : routingKey
  }
}
