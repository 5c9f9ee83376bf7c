/** The consuming side of a channel: its consumers, `basic.get`, and its unacknowledged deliveries. */

import {
  accepted,
  ForwardedDelivery,
  type RawClient,
  type RawConsumer,
  type RawDelivery,
  type Settlement,
} from '../../../../client/raw/index.ts'
import type { MeshError } from '../../../../wire/errors.ts'
import { SettleOutcome } from '../../../../wire/frames/settle.ts'
import { limits } from '../../../../wire/limits.ts'
import type { QueueSettings } from '../../../../wire/model/queue-settings.ts'
import type { StreamCounts } from '../../../../wire/model/stream.ts'
import type { AdapterHost } from '../../shared/adapter.ts'
import { isStillEmpty, looksEmpty } from '../../shared/empty-polls.ts'
import type { SessionView } from '../../shared/session-view.ts'
import type { ChannelContext } from '../channel-context.ts'
import { AmqpError } from '../codec/errors.ts'
import type { Content, Method, Methods } from '../codec/types.ts'
import { hasCode, named, notForStreams, notFound, ofQueue } from '../errors.ts'
import { ackTimeoutOf, priorityIn } from '../mapping/consumer-arguments.ts'
import { deliveredContent, hasDeliveryCount, originOf } from '../mapping/delivery.ts'
import { generatedName } from '../mapping/generated-name.ts'
import type { RequestQueues } from '../mapping/request-names.ts'
import { readStreamConsumer } from '../mapping/stream-arguments.ts'
import { AckTimeouts } from './ack-timeouts.ts'
import { JobReports } from './job-reports.ts'
import type { LocalReplies } from './local-replies.ts'
import type { PendingWrites } from './pending-writes.ts'
import { REPLY_TO, type ReplyAddress } from './reply-address.ts'
import type { ReplyStream } from './reply-stream.ts'
import { RequestConsumer, RequestDelivery, WORKER_LEFT } from './request-consumer.ts'
import type { StreamBuffers } from './stream-buffers.ts'
import { StreamConsumer, type StreamDelivery } from './stream-consumer.ts'
import { StreamReader, streamBehind } from './stream-reader.ts'
import { streamRegistration } from './stream-registration.ts'
import { Unacknowledged } from './unacknowledged.ts'
import type { ReplyStreams } from './worker-replies.ts'

/**
 * How a delivery is settled. `requeue` returns the message to its position in the queue. `retry` is a requeue that the
 * client has asked for, which first waits if the queue has the setting `retry`.
 */
export type AmqpSettlement = 'ack' | 'reject' | 'requeue' | 'retry'

export type OpenDelivery = ForwardedDelivery | StreamDelivery | RequestDelivery

const settlements: Readonly<Record<AmqpSettlement, Settlement>> = {
  ack: accepted,
  reject: { outcome: SettleOutcome.rejected, ms: 0 },
  // A requeue counts as a failed attempt, so it counts toward `x-delivery-limit` (meshmq's `maxAttempts`).
  requeue: { outcome: SettleOutcome.released, ms: 0 },
  retry: { outcome: SettleOutcome.failed, ms: 0 },
}

const NO_ACK_PREFETCH = 1_000

interface DeliverySettings {
  readonly consumerTag: string
  readonly noAck: boolean
  /** The queue's full name in the cluster, including the prefix of its virtual host. */
  readonly queue: string
  readonly withCount: boolean
  /** The acknowledgement timeout; infinity if there is none. */
  readonly ackTimeoutMs: number
}

export interface ConsumerServices extends Pick<AdapterHost, 'viewOf' | 'cluster' | 'config'> {
  readonly localReplies: LocalReplies
  readonly streamBuffers: StreamBuffers
  readonly pendingWrites: PendingWrites
  readonly replyStreams: ReplyStreams
}

export class Consumers {
  readonly unacknowledged = new Unacknowledged<OpenDelivery>()
  readonly reports: JobReports
  readonly #context: ChannelContext
  readonly #raw: RawClient
  readonly #services: ConsumerServices
  readonly #view: SessionView
  readonly #number: number
  readonly #replies: ReplyAddress
  readonly #consumers = new Map<string, RawConsumer>()
  readonly #streamConsumers = new Map<string, StreamConsumer>()
  readonly #requestQueues: RequestQueues
  readonly #requestConsumers = new Map<string, RequestConsumer>()
  readonly #replyStreams = new Set<ReplyStream>()
  /** The tag of a consumer without acknowledgements, by the full name of its queue. */
  readonly #noAckTags = new Map<string, string>()
  /** By consumer tag, the function that stops offering that consumer the replies that cannot be stored. */
  readonly #stopReplies = new Map<string, () => void>()
  readonly #ackTimeouts: AckTimeouts<OpenDelivery>
  /** The number of such replies that are not settled. */
  #unsettledReplies = 0
  /** The prefetch for new consumers. 0 means no limit. */
  #prefetch = 0
  #lastTag = 0
  /** The prefetch limit that the consumers of the channel share (`basic.qos` with `global`), or 0. */
  #sharedPrefetch = 0

  constructor(
    context: ChannelContext,
    raw: RawClient,
    services: ConsumerServices,
    number: number,
    replies: ReplyAddress,
    requestQueues: RequestQueues,
  ) {
    this.reports = new JobReports(context.uncommitted)
    this.#requestQueues = requestQueues
    this.#services = services
    this.#view = services.viewOf(raw.session)
    this.#number = number
    this.#context = context
    this.#raw = raw
    this.#replies = replies
    this.#ackTimeouts = new AckTimeouts(
      context.clock,
      () => this.unacknowledged.deliveries(),
      (timeoutMs) => this.#ackTimedOut(timeoutMs),
    )
  }

  get #isLimited(): boolean {
    return this.#sharedPrefetch > 0
  }

  async limit({ prefetchSize, prefetchCount, global }: Methods['basic.qos']): Promise<Method> {
    if (prefetchSize !== 0) throw new AmqpError(540, `prefetch_size!=0 (${prefetchSize})`)
    if (!global) this.#prefetch = prefetchCount
    // As in RabbitMQ, setting a per-consumer prefetch removes an earlier prefetch limit for the whole channel.
    if (global || this.#isLimited) await this.#limitChannel(global ? prefetchCount : 0)
    return { name: 'basic.qos-ok' }
  }

  /** `queue` is the method's queue name, or the last declared queue if that name was empty. */
  async consume(queue: string, method: Methods['basic.consume']): Promise<Method> {
    const consumerTag = method.consumerTag === '' ? generatedName('amq.ctag') : method.consumerTag
    if ([this.#consumers, this.#streamConsumers, this.#requestConsumers].some((each) => each.has(consumerTag)))
      throw new AmqpError(530, `attempt to reuse consumer tag '${consumerTag}'`)
    if (this.#requestQueues.has(queue)) return await this.#consumeRequests(queue, consumerTag, method)
    const { noAck } = method
    const source = queue === REPLY_TO ? await this.#openReplies(noAck) : queue
    const most = limits.consumerPrefetchMax
    const prefetch = noAck ? NO_ACK_PREFETCH : Math.min(this.#prefetch || most, most)
    const name = this.#context.host.fullName(source)
    const settings = this.#view.queueInfo(name) ?? (await this.#awaitSettings(source))
    if ('retention' in settings) return await this.#consumeStream(source, settings, consumerTag, method)
    const { priority, ackTimeoutMs } = await this.#readOptions(source, settings, method)
    const deliverySettings = { consumerTag, noAck, queue: name, withCount: hasDeliveryCount(settings), ackTimeoutMs }
    const callbacks = {
      isClosing: () => this.#context.isClosing,
      deliver: (delivery: RawDelivery) => this.#deliver(deliverySettings, delivery),
      cancelled: (error: MeshError) => this.#cancelled(consumerTag, error),
    }
    // Deliveries in no-ack mode do not count toward the channel's prefetch.
    const options = {
      exclusive: method.exclusive,
      priority,
      ...(!noAck && { channel: this.#number }),
    }
    const consuming = this.#raw.consume(name, { prefetch, ...options }, callbacks)
    const consumer = await consuming.catch((error: unknown) => {
      throw ofQueue(this.#context.host, error, source)
    })
    this.#consumers.set(consumerTag, consumer)
    if (noAck) this.#noAckTags.set(name, consumerTag)
    if (queue === REPLY_TO) this.#receiveLocalReplies(consumerTag, source)
    // A worker would report on a reply as on a job, and only the cluster knows which consumer is the active one.
    else if (!settings.results && !settings.singleActive) this.#receiveUnstorableReplies(deliverySettings, source)
    return { name: 'basic.consume-ok', consumerTag }
  }

  /** The consumer's deliveries stay unacknowledged. An unknown consumer tag is not an error. */
  async cancel({ consumerTag }: Methods['basic.cancel']): Promise<Method> {
    this.#requestConsumers.get(consumerTag)?.cancel()
    this.#requestConsumers.delete(consumerTag)
    this.#streamConsumers.get(consumerTag)?.close()
    this.#streamConsumers.delete(consumerTag)
    const consumer = this.#consumers.get(consumerTag)
    await consumer?.cancel()
    this.#forget(consumerTag)
    return { name: 'basic.cancel-ok', consumerTag }
  }

  async get(queue: string, { noAck }: Methods['basic.get']): Promise<Method | undefined> {
    const name = this.#context.host.fullName(queue)
    if (await this.#isEmpty(name)) return { name: 'basic.get-empty' }
    const delivery = await this.#raw.receive(name).catch((error: unknown) => {
      if (streamBehind(this.#view, name, error)) throw notForStreams(this.#context.host, 'basic.get', queue)
      throw ofQueue(this.#context.host, error, queue)
    })
    if (delivery === undefined) return { name: 'basic.get-empty' }
    // The queue may have been deleted since the message was received. It then counts as empty.
    const found = this.#view.queueInfo(name) ?? { ready: 0 }
    // With `no-ack`, a message for a client that has disconnected is not acknowledged. It stays in flight until the
    // channel closes, so that a later `basic.get` of that client does not get it again.
    const taken = this.#take(delivery, noAck && this.#context.isConnected, ackTimeoutOf(found))
    const fields = { ...taken, ...originOf(this.#context.host, delivery, name), messageCount: found.ready }
    this.#passOn({ name: 'basic.get-ok', ...fields }, delivery, hasDeliveryCount(found))
    return undefined
  }

  settle(delivery: OpenDelivery, settlement: AmqpSettlement): void {
    if (delivery instanceof RequestDelivery)
      return delivery.end(settlement === 'ack' ? 'ack' : settlement === 'requeue' ? 'lost' : 'reject')
    this.#services.pendingWrites.add(this.#raw)
    // The cluster would also back off for a queue that has only `maxAttempts`, but RabbitMQ's clients expect no delay.
    const isPrompt = settlement === 'retry' && !this.#hasRetry(delivery)
    delivery.end(this.reports.complete(delivery, settlements[isPrompt ? 'requeue' : settlement]))
    this.reports.forget(delivery)
  }

  #hasRetry(delivery: OpenDelivery): boolean {
    return delivery instanceof ForwardedDelivery && this.#view.queueInfo(delivery.queue)?.retry !== undefined
  }

  /** Gives the reply of a call to this channel's consumer of the queue, if it has one without acknowledgements. */
  deliverReply(queue: string, reply: Content): boolean {
    const consumerTag = this.#noAckTags.get(this.#context.host.fullName(queue))
    if (consumerTag !== undefined) this.#deliverUnstored(consumerTag, queue, reply)
    return consumerTag !== undefined
  }

  /** Resolves when the cluster has applied all settlements so far. */
  settled(): Promise<void> {
    return this.#raw.settled()
  }

  /** Ends all consumers. Unacknowledged messages return to their positions in their queues. */
  async close(): Promise<void> {
    this.#ackTimeouts.stop()
    this.#replies.close()
    for (const stop of this.#stopReplies.values()) stop()
    for (const consumer of this.#streamConsumers.values()) consumer.close()
    this.#streamConsumers.clear()
    for (const consumer of this.#requestConsumers.values()) consumer.cancel()
    this.#requestConsumers.clear()
    for (const stream of this.#replyStreams) stream.abandon(WORKER_LEFT)
    const consumers = [...this.#consumers.values()]
    this.#consumers.clear()
    await Promise.all(consumers.map((consumer) => consumer.close()))
    // Requeue the remaining deliveries. They came from `basic.get`, or from consumers that were cancelled earlier.
    for (const [, delivery] of this.unacknowledged.takeAll()) this.settle(delivery, 'requeue')
    this.#raw.flush()
    await this.#raw.settled()
    // The channel's prefetch limit is removed, since a later channel may reuse the channel number.
    if (this.#isLimited) await this.#limitChannel(0).catch(() => {})
  }

  /** Answers a poll without a log entry. False leaves the answer to the log, which can also wait for a new leader. */
  async #isEmpty(name: string): Promise<boolean> {
    const { cluster, pendingWrites } = this.#services
    // A connection that has just written often polls for the result, and the log gives it that in one round.
    if (!this.#raw.isIdle || !looksEmpty(this.#view, name)) return false
    await pendingWrites.applied()
    return await isStillEmpty(cluster, this.#view, name).catch(() => false)
  }

  async #consumeRequests(queue: string, consumerTag: string, method: Methods['basic.consume']): Promise<Method> {
    const { noAck, exclusive, arguments: table } = method
    if (exclusive)
      throw new AmqpError(
        406,
        `exclusive consumers not supported by request ${named(this.#context.host, 'queue', queue)}`,
      )
    const ackTimeoutMs = ackTimeoutOf({}, table)
    const consumer = new RequestConsumer(this.#context, this.#raw, {
      pattern: this.#requestQueues.patternOf(queue),
      prefetch: noAck ? 0 : Math.min(this.#prefetch || this.#sharedPrefetch, this.#sharedPrefetch || this.#prefetch),
      streams: this.#services.replyStreams,
      ofChannel: this.#replyStreams,
      deliver: (routingKey, content, delivery) => {
        const deliveryTag = this.#deliverUnstored(consumerTag, routingKey, content)
        if (noAck) delivery.end('ack')
        else this.#track(deliveryTag, delivery, ackTimeoutMs)
      },
      cancelled: () => {
        this.#requestConsumers.delete(consumerTag)
        if (this.#context.supportsCancelNotify) this.#context.send({ name: 'basic.cancel', consumerTag, noWait: true })
      },
    })
    await consumer.begin()
    this.#requestConsumers.set(consumerTag, consumer)
    return { name: 'basic.consume-ok', consumerTag }
  }

  /** Returns the delivery tag. */
  #deliverUnstored(consumerTag: string, routingKey: string, content: Content): number {
    const deliveryTag = ++this.#lastTag
    const method = {
      name: 'basic.deliver',
      consumerTag,
      deliveryTag,
      redelivered: false,
      exchange: '',
      routingKey,
    } as const
    this.#context.send(method, content)
    this.#context.requestMemory.sent(content, this.#dropped)
    return deliveryTag
  }

  readonly #dropped = (reason: string): void => {
    this.#services.config.logger.warn('an AMQP client was disconnected', { user: this.#context.user, reason })
  }

  async #consumeStream(
    queue: string,
    stream: StreamCounts,
    consumerTag: string,
    { noAck, arguments: table }: Methods['basic.consume'],
  ): Promise<Method> {
    const { host } = this.#context
    const what = named(host, 'queue', queue)
    const given = readStreamConsumer(what, table, this.#services.cluster.now())
    const ackTimeoutMs = ackTimeoutOf(stream, table)
    if (this.#prefetch === 0) throw new AmqpError(406, `consumer prefetch count is not set for stream ${what}`)
    if (noAck) throw notForStreams(host, 'automatic acknowledgement', queue)
    if (this.#isLimited) throw notForStreams(host, 'global qos', queue)
    const reader = new StreamReader(this.#view, this.#raw.idPrefix, stream.name, what)
    const consumer = new StreamConsumer(this.#context, reader, this.#services.streamBuffers, given, this.#prefetch, {
      registration: streamRegistration(this.#context.client, this.#raw, stream.name, consumerTag),
      deliver: (message, content, delivery) => {
        const fields = { consumerTag, deliveryTag: ++this.#lastTag, redelivered: false }
        this.#track(fields.deliveryTag, delivery, ackTimeoutMs)
        this.#context.send({ name: 'basic.deliver', ...fields, ...originOf(host, message, stream.name) }, content)
      },
      cancelled: () => {
        this.#streamConsumers.delete(consumerTag)
        if (this.#context.supportsCancelNotify) this.#context.send({ name: 'basic.cancel', consumerTag, noWait: true })
      },
    })
    await consumer.begin().catch((error: unknown) => {
      // `NotFound` and `Precondition` mean that the stream was deleted meanwhile, and perhaps created again.
      throw hasCode(error, 'NotFound') || hasCode(error, 'Precondition') ? notFound(host, 'queue', queue) : error
    })
    this.#streamConsumers.set(consumerTag, consumer)
    return { name: 'basic.consume-ok', consumerTag }
  }

  /**
   * Looks up the settings of a queue or stream again, after a first lookup in the session's view has found nothing.
   * Returns empty settings if the user may not see the name. The attempt to consume then reaches the cluster, which
   * rejects and audits it.
   */
  async #awaitSettings(queue: string): Promise<QueueSettings | StreamCounts> {
    const name = this.#context.host.fullName(queue)
    // Catch up before refusing, since the user may just have got the permission through another node.
    if (!this.#view.may('see', name)) await this.#services.cluster.catchUp()
    return this.#view.may('see', name) ? await this.#awaitQueue(queue) : {}
  }

  /**
   * Waits until the replica is up to date, and throws AmqpError if the queue or stream does not exist. Waiting has two
   * reasons. The queue may have just been declared through another node. And a stream consumer's start offset must take
   * all earlier publishes of the connection into account.
   */
  async #awaitQueue(queue: string): Promise<QueueSettings | StreamCounts> {
    const { host } = this.#context
    const name = host.fullName(queue)
    try {
      await this.#raw.command({ type: 'countQueue', queue: name })
    } catch (error) {
      const stream = streamBehind(this.#view, name, error)
      if (stream === undefined) throw ofQueue(host, error, queue)
      return stream
    }
    return this.#view.queueInfo(name) ?? {}
  }

  /** A missing permission is reported first, since any other error would reveal that the queue exists. */
  async #readOptions(
    queue: string,
    settings: QueueSettings,
    { exclusive, arguments: table }: Methods['basic.consume'],
  ): Promise<{ readonly priority: number; readonly ackTimeoutMs: number }> {
    try {
      if (exclusive && settings.singleActive === true) {
        const what = named(this.#context.host, 'queue', queue)
        throw new AmqpError(403, `${what} has x-single-active-consumer, so no consumer can be exclusive`)
      }
      return { priority: priorityIn(table), ackTimeoutMs: ackTimeoutOf(settings, table) }
    } catch (error) {
      await this.#awaitQueue(queue)
      throw error
    }
  }

  async #limitChannel(prefetch: number): Promise<void> {
    this.#sharedPrefetch = prefetch
    await this.#raw.command({ type: 'limitChannel', channel: this.#number, prefetch })
  }

  #deliver({ consumerTag, noAck, queue, withCount, ackTimeoutMs }: DeliverySettings, delivery: RawDelivery): void {
    const { deliveryTag, redelivered } = this.#take(delivery, noAck, ackTimeoutMs)
    const { exchange, routingKey } = originOf(this.#context.host, delivery, queue)
    const method = { name: 'basic.deliver', consumerTag, deliveryTag, redelivered, exchange, routingKey } as const
    this.#passOn(method, delivery, withCount)
  }

  #passOn(method: Method, delivery: RawDelivery, withCount: boolean): void {
    this.#context.send(method, deliveredContent(this.#context.host, delivery, withCount))
  }

  #take(
    { forwarded, attempt }: RawDelivery,
    noAck: boolean,
    ackTimeoutMs: number,
  ): { readonly deliveryTag: number; readonly redelivered: boolean } {
    const deliveryTag = ++this.#lastTag
    if (!noAck) this.#track(deliveryTag, forwarded, ackTimeoutMs)
    else if (!this.#context.isCongested) forwarded.end(accepted)
    // In no-ack mode the adapter acknowledges for the client. If the client is slow, wait until its socket has drained.
    // The delivery occupies a prefetch slot meanwhile, which keeps the cluster from sending ever more.
    else this.#context.onDrain(() => forwarded.end(accepted))
    return { deliveryTag, redelivered: attempt > 1 }
  }

  #track(deliveryTag: number, delivery: OpenDelivery, ackTimeoutMs: number): void {
    this.unacknowledged.add(deliveryTag, delivery)
    if (ackTimeoutMs !== Number.POSITIVE_INFINITY) this.#ackTimeouts.begin(delivery, ackTimeoutMs)
  }

  #ackTimedOut(timeoutMs: number): void {
    const what = `delivery acknowledgement on channel ${this.#number} timed out`
    this.#context.fail(new AmqpError(406, `${what}. Timeout value used: ${timeoutMs} ms (x-consumer-timeout)`))
  }

  /**
   * Called when the cluster has ended a consumer. If its queue was deleted, the client is told with `basic.cancel`. A
   * lost session closes the whole connection instead.
   */
  #cancelled(consumerTag: string, { code }: MeshError): void {
    if (!this.#forget(consumerTag) || code !== 'Cancelled' || !this.#context.supportsCancelNotify) return
    this.#context.send({ name: 'basic.cancel', consumerTag, noWait: true })
  }

  /** Returns false if the channel has no such consumer of a queue. */
  #forget(consumerTag: string): boolean {
    const queue = this.#consumers.get(consumerTag)?.queue
    if (this.#replies.isQueue(queue)) this.#replies.close()
    if (queue !== undefined && this.#noAckTags.get(queue) === consumerTag) this.#noAckTags.delete(queue)
    this.#stopReplies.get(consumerTag)?.()
    this.#stopReplies.delete(consumerTag)
    return this.#consumers.delete(consumerTag)
  }

  /** Such a reply can neither wait for the consumer's prefetch nor be requeued. */
  #receiveUnstorableReplies({ consumerTag, noAck, queue, ackTimeoutMs }: DeliverySettings, routingKey: string): void {
    const stop = this.#services.localReplies.registerConsumer(queue, (reply) => {
      if (this.#context.isClosing || this.#unsettledReplies >= limits.consumerPrefetchMax) return false
      const deliveryTag = this.#deliverUnstored(consumerTag, routingKey, reply)
      if (noAck) return true
      this.#unsettledReplies++
      this.#track(deliveryTag, new RequestDelivery(() => this.#unsettledReplies--), ackTimeoutMs)
      return true
    })
    this.#stopReplies.set(consumerTag, stop)
  }

  #receiveLocalReplies(consumerTag: string, address: string): void {
    let isSlow = false
    this.#replies.begin((reply) => {
      // Once the requester's socket has been congested, all further direct replies go through its reply queue. That
      // keeps them in order.
      isSlow ||= this.#context.isCongested
      if (!isSlow) this.#deliverUnstored(consumerTag, address, reply)
      return !isSlow
    })
  }

  async #openReplies(noAck: boolean): Promise<string> {
    if (!noAck) throw new AmqpError(406, 'reply consumer cannot acknowledge')
    if (this.#replies.address !== undefined) throw new AmqpError(406, 'reply consumer already set')
    return await this.#replies.open()
  }
}
