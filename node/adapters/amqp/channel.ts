/**
 * Executes the methods of one AMQP channel, in the order of their arrival. A synchronous method completes before the
 * next method starts. Publishes and acknowledgements are pipelined: the cluster applies them in order, and before any
 * command that is sent later.
 */

import { RawClient } from '../../../client/raw/index.ts'
import { Deque } from '../../../wire/collections/deque.ts'
import type { AdapterHost } from '../shared/adapter.ts'
import type { ChannelContext, ReceivingChannel } from './channel-context.ts'
import { AmqpError } from './codec/errors.ts'
import type { Content, Method, Methods } from './codec/types.ts'
import { asAmqpError, errorCodeOf } from './errors.ts'
import { RequestQueues } from './mapping/request-names.ts'
import type { UnknownArguments } from './mapping/unknown-arguments.ts'
import { type ConsumerServices, Consumers } from './methods/consumers.ts'
import { Exchanges } from './methods/exchanges.ts'
import { Publisher } from './methods/publisher.ts'
import { Queues } from './methods/queues.ts'
import { ReplyAddress } from './methods/reply-address.ts'
import { AmqpTransaction } from './methods/transaction.ts'
import { UnstoredPublishes } from './methods/unstored-publishes.ts'
import { hostRemoved } from './virtual-host.ts'

type Publish = Methods['basic.publish']

export interface ChannelServices
  extends ConsumerServices,
    Pick<AdapterHost, 'auditOf' | 'countRefused' | 'publicFacts'> {
  readonly unknown: UnknownArguments
  /** The option `amqp.requests`. */
  readonly requestPatterns: readonly string[]
  /** False while the disks or the memory are full. */
  readonly hasRoom: () => boolean
}

/**
 * The AMQP methods that can change routing: they may delete an exchange (also by auto-delete), or connect it to a
 * headers exchange. After such a method, the channel clears its cache of checked exchanges.
 */
const changingRoutes: ReadonlySet<Method['name']> = new Set([
  'exchange.declare',
  'exchange.delete',
  'exchange.bind',
  'exchange.unbind',
  'queue.delete',
  'queue.unbind',
  'basic.cancel',
])

export class Channel implements ReceivingChannel {
  readonly #context: ChannelContext
  readonly #countRefused: ChannelServices['countRefused']
  readonly #pendingWrites: ChannelServices['pendingWrites']
  readonly #raw: RawClient
  readonly #replies: ReplyAddress
  readonly #queues: Queues
  readonly #exchanges: Exchanges
  readonly #consumers: Consumers
  readonly #publisher: Publisher
  readonly #unstored: UnstoredPublishes
  /** The channel's transaction. Undefined until the client selects transaction mode with `tx.select`. */
  #transaction: AmqpTransaction | undefined
  /** The AMQP methods that have arrived while a synchronous method was running. They run after it has completed. */
  readonly #waiting = new Deque<() => void>()
  #isBusy = false
  #hasConsumed = false
  /** The channel is closed, or its connection is about to close it because of an error. */
  #isClosed = false

  constructor(context: ChannelContext, number: number, services: ChannelServices) {
    const { publicFacts, unknown, localReplies, auditOf } = services
    this.#countRefused = services.countRefused
    this.#pendingWrites = services.pendingWrites
    const { host } = context
    this.#context = context
    this.#raw = RawClient.of(context.client)
    this.#replies = new ReplyAddress(host, this.#raw, localReplies)
    const requestQueues = new RequestQueues(host, services.requestPatterns, publicFacts)
    this.#queues = new Queues(host, this.#raw, services, unknown, context.deletions, requestQueues)
    this.#exchanges = new Exchanges(host, this.#raw, publicFacts, auditOf)
    this.#consumers = new Consumers(context, this.#raw, services, number, this.#replies, requestQueues)
    const mayWrite = (queue: string) => services.viewOf(this.#raw.session).may('write', queue)
    this.#publisher = new Publisher(context, this.#raw, publicFacts, this.#replies, localReplies, mayWrite)
    const parts = { publisher: this.#publisher, consumers: this.#consumers, replyAddress: this.#replies, requestQueues }
    this.#unstored = new UnstoredPublishes(context, this.#raw, services.replyStreams, {
      ...parts,
      hasRoom: services.hasRoom,
    })
  }

  isUnstored(publish: Publish): boolean {
    return this.#unstored.takes(publish)
  }

  isPartOfDraining(publish: Publish): boolean {
    return (this.#hasConsumed && this.#transaction !== undefined) || !this.#publisher.addsToBacklog(publish)
  }

  receive(method: Method, content?: Content): void | Promise<void> {
    if (!this.#isBusy) return this.#perform(method, content)
    return new Promise((resolve, reject) => {
      this.#waiting.push(() => {
        try {
          resolve(this.#perform(method, content))
        } catch (error) {
          reject(error)
        }
      })
    })
  }

  countOversized(): void {
    this.#countRefused('PayloadTooLarge', 1)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#transaction?.rollBack()
    this.#unstored.close()
    await this.#consumers.close().finally(() => this.#pendingWrites.remove(this.#raw))
    this.#publisher.checkNoneLost()
  }

  #perform(method: Method, content: Content | undefined): void | Promise<void> {
    if (this.#isClosed) return undefined
    try {
      switch (method.name) {
        case 'basic.publish':
          return this.#publish(method, content!)
        case 'basic.ack':
          return this.#settle(method.deliveryTag, method.multiple, 'ack')
        case 'basic.nack':
          return this.#settle(method.deliveryTag, method.multiple, method.requeue ? 'retry' : 'reject')
        case 'basic.reject':
          return this.#settle(method.deliveryTag, false, method.requeue ? 'retry' : 'reject')
        default:
          return this.#synchronously(this.#reply(method))
      }
    } catch (error) {
      throw this.#failed(error)
    }
  }

  /** Holds back the channel's later AMQP methods until `done`, the work of a synchronous method, has settled. */
  async #synchronously(done: Promise<void>): Promise<void> {
    this.#isBusy = true
    try {
      await done
    } catch (error) {
      throw this.#failed(error)
    } finally {
      this.#isBusy = false
      this.#runWaiting()
    }
  }

  #runWaiting(): void {
    while (this.#waiting.size > 0 && !this.#isBusy) this.#waiting.shift()!()
  }

  /**
   * Marks the channel as closed after a method has failed, so that later methods have no effect. Returns the error,
   * converted for AMQP, with which the connection then closes the channel.
   */
  #failed(error: unknown): unknown {
    this.#isClosed = true
    return asAmqpError(error)
  }

  #publish(method: Publish, content: Content): void | Promise<void> {
    if (this.#publisher.isKnown(method.exchange)) return this.#send(method, content)
    // The first publish to an exchange is synchronous: if the exchange does not exist, later methods must have no
    // effect. The message also waits until the replica has the exchange, since the exchange's type decides how the
    // message is encoded.
    const sent = this.#exchanges.isPublishable(method.exchange)
      ? this.#send(method, content)
      : this.#exchanges.checkPublishable(method.exchange).then(
          () => this.#send(method, content),
          (error: unknown) => this.#refuse(error),
        )
    return sent && this.#synchronously(sent)
  }

  #send(method: Publish, content: Content): undefined | Promise<void> {
    try {
      const publication = this.#publisher.prepare(method, content)
      if (this.#unstored.takes(method)) return this.#unstored.send(publication, this.#transaction)
      if (this.#transaction !== undefined) return void this.#transaction.publish(publication)
      this.#pendingWrites.add(this.#raw)
      return this.#publisher.send(publication).catch((error: unknown) => {
        throw this.#failed(error)
      })
    } catch (error) {
      return this.#refuse(error)
    }
  }

  #refuse(error: unknown): never {
    this.#countRefused(errorCodeOf(error), 1)
    throw error
  }

  #settle(tag: number, multiple: boolean, settlement: 'ack' | 'retry' | 'reject'): void {
    const deliveries = this.#consumers.unacknowledged.take(tag, multiple)
    if (this.#transaction !== undefined) this.#transaction.settle(deliveries, settlement)
    else for (const [, delivery] of deliveries) this.#consumers.settle(delivery, settlement)
  }

  async #reply(method: Method): Promise<void> {
    // Once the virtual host is removed, names with its prefix belong to `/`, so this connection must not use them.
    if (!this.#context.host.exists) throw hostRemoved(this.#context.host)
    const reply = await this.#execute(method)
    if (changingRoutes.has(method.name)) this.#publisher.forgetExchanges()
    if (reply !== undefined && !('noWait' in method && method.noWait)) this.#context.send(reply)
  }

  async #execute(method: Method): Promise<Method | undefined> {
    switch (method.name) {
      case 'queue.declare':
        return await this.#queues.declare(method)
      case 'queue.bind':
        return await this.#queues.bind(method)
      case 'queue.unbind':
        return await this.#queues.unbind(method)
      case 'queue.purge':
        return await this.#queues.purge(method)
      case 'queue.delete':
        return await this.#queues.delete(method)
      case 'exchange.declare':
        return await this.#exchanges.declare(method)
      case 'exchange.delete':
        return await this.#exchanges.delete(method)
      case 'exchange.bind':
        return await this.#exchanges.bind(method)
      case 'exchange.unbind':
        return await this.#exchanges.unbind(method)
      case 'basic.qos':
        return await this.#consumers.limit(method)
      case 'basic.consume':
        this.#hasConsumed = true
        return await this.#consumers.consume(this.#queues.resolve(method.queue), method)
      case 'basic.cancel':
        return await this.#consumers.cancel(method)
      case 'basic.get':
        this.#hasConsumed = true
        return await this.#consumers.get(this.#queues.resolveStoring(method.queue, method.name), method)
      case 'basic.recover':
      case 'basic.recover-async':
        return await this.#recover(method)
      case 'channel.flow':
        if (!method.active) throw new AmqpError(540, 'active=false')
        return { name: 'channel.flow-ok', active: true }
      case 'confirm.select':
        if (this.#transaction !== undefined) throw new AmqpError(406, 'cannot switch from tx to confirm mode')
        this.#publisher.confirm()
        return { name: 'confirm.select-ok' }
      case 'tx.select':
        if (this.#publisher.isConfirming) throw new AmqpError(406, 'cannot switch from confirm to tx mode')
        this.#transaction ??= new AmqpTransaction(this.#publisher, this.#consumers, this.#context.uncommitted)
        return { name: 'tx.select-ok' }
      case 'tx.commit':
        this.#pendingWrites.add(this.#raw)
        await this.#transactional().commit()
        return { name: 'tx.commit-ok' }
      case 'tx.rollback':
        this.#transactional().rollBack()
        return { name: 'tx.rollback-ok' }
      default:
        throw new AmqpError(503, `a client cannot send ${method.name} here`)
    }
  }

  #transactional(): AmqpTransaction {
    if (this.#transaction === undefined) throw new AmqpError(406, 'channel is not transactional')
    return this.#transaction
  }

  async #recover({ name, requeue }: Method & { readonly requeue: boolean }): Promise<Method | undefined> {
    if (!requeue) throw new AmqpError(540, 'requeue=false')
    for (const [, delivery] of this.#consumers.unacknowledged.takeAll()) this.#consumers.settle(delivery, 'requeue')
    if (name !== 'basic.recover') return undefined
    // After the reply, a poll at any node must find the messages.
    await this.#consumers.settled()
    return { name: 'basic.recover-ok' }
  }
}
