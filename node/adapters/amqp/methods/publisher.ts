/**
 * The publishing side of a channel. An unroutable message is returned to the client if it is `mandatory`. In confirm
 * mode, a message is confirmed when a majority has stored it.
 */

import type { ForwardedDelivery, Packed, RawClient } from '../../../../client/raw/index.ts'
import { type ErrorCode, MeshError } from '../../../../wire/errors.ts'
import { limits } from '../../../../wire/limits.ts'
import type { MessageAttributes } from '../../../../wire/message/attributes.ts'
import { DELAY_HEADER } from '../../../../wire/message/delay-header.ts'
import { headersText } from '../../../../wire/message/header-text.ts'
import { exchangeDestination, queueDestination } from '../../../../wire/model/destination.ts'
import { streamNameProblem } from '../../../../wire/model/names.ts'
import { userNameOf } from '../../../../wire/model/permissions/principal.ts'
import type { Namespace } from '../../../../wire/model/virtual-host.ts'
import type { PublicFacts } from '../../shared/session-view.ts'
import type { ChannelContext } from '../channel-context.ts'
import { AmqpError } from '../codec/errors.ts'
import { editHeaders, editProperties, readProperties, withPortableLongs } from '../codec/properties.ts'
import type { Content, Methods, Properties, Table } from '../codec/types.ts'
import { hasCode, notFound } from '../errors.ts'
import { delayOf, withElapsedDelay } from '../mapping/delay.ts'
import { hashedProperties } from '../mapping/exchange-arguments.ts'
import { messageOf } from '../mapping/message.ts'
import { encodeKey, keysOfList } from '../mapping/routing-keys.ts'
import { hostRemoved } from '../virtual-host.ts'
import { Confirms } from './confirms.ts'
import type { LocalReplies } from './local-replies.ts'
import { isReplyAddress, REPLY_TO, type ReplyAddress } from './reply-address.ts'

export interface Publication {
  readonly method: Methods['basic.publish']
  /** The message as the client sent it. */
  readonly content: Content
  /** The message as consumers get it, after edits such as removing the header `BCC`. */
  readonly forwarded: Content
  /** The routing key, and the keys in the headers `CC` and `BCC`. */
  readonly keys: readonly string[]
  /** The decoded properties of `content`. */
  readonly properties: Properties
  readonly bytes: Uint8Array
  readonly attributes: MessageAttributes | undefined
}

const temporary: readonly ErrorCode[] = ['QueueFull', 'DiskFull', 'Overloaded', 'NoQuorum', 'Timeout', 'Connection']
/**
 * The maximum size of a channel's cache of checked exchanges. A publish to an exchange that is not in the cache delays
 * the channel's later methods until it has finished.
 */
const KNOWN_MAX = 1_000

const noConfirm = () => {}

export class Publisher {
  readonly #context: ChannelContext
  readonly #raw: RawClient
  readonly #publicFacts: PublicFacts
  readonly #replies: ReplyAddress
  readonly #localReplies: LocalReplies
  readonly #mayWrite: (queue: string) => boolean
  #confirms: Confirms | undefined
  /**
   * The exchanges that have accepted a message from this channel. The value is true if routing needs the message's
   * headers.
   */
  #known = new Map<string, boolean>([['', false]])
  /** The first failure of a publish outside confirm mode. The client is told about it only when the channel closes. */
  #loss: MeshError | undefined

  constructor(
    context: ChannelContext,
    raw: RawClient,
    publicFacts: PublicFacts,
    replies: ReplyAddress,
    localReplies: LocalReplies,
    mayWrite: (queue: string) => boolean,
  ) {
    this.#mayWrite = mayWrite
    this.#publicFacts = publicFacts
    this.#context = context
    this.#raw = raw
    this.#replies = replies
    this.#localReplies = localReplies
  }

  get isConfirming(): boolean {
    return this.#confirms !== undefined
  }

  confirm(): void {
    this.#confirms ??= new Confirms((method) => this.#context.send(method))
  }

  isKnown(exchange: string): boolean {
    return this.#known.has(exchange)
  }

  /** Whether the message may reach a durable queue or a stream, as far as its exchange and routing key tell. */
  addsToBacklog(method: Methods['basic.publish']): boolean {
    return this.#publicFacts.addsToBacklog(this.#destinationFor(method.exchange, [method.routingKey]))
  }

  /**
   * Clears the channel's cache of checked exchanges, because exchanges or bindings may have changed. The next publish
   * to each exchange checks it again, and the channel's later methods wait for that publish.
   */
  forgetExchanges(): void {
    if (this.#known.size > 1) this.#known = new Map([['', false]])
  }

  /** Checks and encodes a message. Throws AmqpError. */
  prepare(method: Methods['basic.publish'], content: Content): Publication {
    if (method.immediate) throw new AmqpError(540, 'immediate=true')
    const longs: number[] = []
    const properties = readProperties(content.properties, (position) => longs.push(position))
    const { userId, headers = {} } = properties
    if (userId !== undefined && userId !== userNameOf(this.#context.user)) {
      throw new AmqpError(406, `user_id property set to '${userId}' but authenticated user was '${this.#context.user}'`)
    }
    const keys = [method.routingKey, ...keysIn(headers, 'CC'), ...keysIn(headers, 'BCC')]
    const { host } = this.#context
    const delayMs = this.#delayOf(method.exchange, headers)
    const visible = this.#forwarded(withPortableLongs(content.properties, longs), properties)
    const forwarded = {
      body: content.body,
      properties: delayMs === undefined ? visible : withElapsedDelay(visible, delayMs),
    }
    const attributes = attributesOf(method, properties, delayMs)
    return { method, content, forwarded, keys, properties, bytes: messageOf(host, forwarded), attributes }
  }

  /** Encodes the reply to a call of this channel. Its properties are the responder's, so none of them routes it. */
  prepareReply(queue: string, content: Content): Publication {
    const method = { exchange: '', routingKey: queue, mandatory: false, immediate: false }
    const [properties, bytes] = [readProperties(content.properties), messageOf(this.#context.host, content)]
    return { method, content, forwarded: content, keys: [queue], properties, bytes, attributes: undefined }
  }

  /**
   * Like `send`, without a confirm. While the disks or the memory are full, a consumer on this node gets the reply
   * directly. Without one, this resolves with false. A reply that is refused for another reason is lost.
   */
  async sendReply(publication: Publication): Promise<boolean> {
    try {
      if (!this.#replyLocally(publication)) await this.#store(publication, false)
      return true
    } catch (error) {
      if (!isTemporary(error)) throw publishError(this.#context.host, error, '')
      const queue = this.#context.host.fullName(publication.method.routingKey)
      if (error.code !== 'DiskFull') return true
      return this.#mayWrite(queue) && this.#localReplies.passToConsumer(queue, publication.forwarded)
    }
  }

  /** Numbers a publish that is not stored, and returns the function that confirms it. */
  nextConfirm(): () => void {
    const confirms = this.#confirms
    if (confirms === undefined) return noConfirm
    const number = confirms.next()
    return () => confirms.store(number)
  }

  /** Resolves when the cluster has stored or rejected the message. Rejects with AmqpError if the channel must close. */
  async send(publication: Publication): Promise<void> {
    const number = this.#confirms?.next()
    try {
      if (!this.#replyLocally(publication)) {
        await this.#store(publication, this.#needsHeaders(publication.method.exchange))
      }
      if (number !== undefined) this.#confirms!.store(number)
    } catch (error) {
      if (!isTemporary(error)) throw publishError(this.#context.host, error, publication.method.exchange)
      if (number !== undefined) this.#confirms!.reject(number)
      // Without publisher confirms, remember the error as a lost message. `QueueFull` does not count, since the queue
      // was declared to reject messages at its limit.
      else if (error.code !== 'QueueFull') this.#loss ??= error
    }
  }

  /**
   * Stores the messages and acknowledges the deliveries atomically. Then returns the unroutable mandatory messages to
   * the client.
   */
  async sendAll(publications: readonly Publication[], acknowledged: readonly ForwardedDelivery[]): Promise<void> {
    const mandatory = publications.filter(({ method }) => method.mandatory)
    const unroutable = await this.#unroutable(mandatory)
    const commit = (withHeaders: (exchange: string) => boolean) => {
      const messages = publications.map((each) => this.#packed(each, withHeaders(each.method.exchange)))
      return this.#raw.transaction(acknowledged, messages)
    }
    await commit((exchange) => this.#known.get(exchange) === true).catch(async (error: unknown) => {
      if (!hasCode(error, 'HeadersNeeded')) throw error
      await commit(() => true)
    })
    for (const publication of unroutable) this.return(publication)
  }

  async #unroutable(publications: readonly Publication[]): Promise<Publication[]> {
    const isRouted = (each: Publication) =>
      this.#raw.query('isRouted', { name: this.#destinationOf(each, true), consistent: true })
    const routed = await Promise.all(publications.map(isRouted))
    return publications.filter((_, i) => routed[i] !== true)
  }

  /**
   * Called when the channel closes. Throws AmqpError if a publish has failed outside confirm mode. A normal
   * `channel.close-ok` would make the client believe that all its publishes have taken effect.
   */
  checkNoneLost(): void {
    if (this.#loss === undefined) return
    const text = `messages that were published without confirms may be lost: ${this.#loss.message}`
    throw new AmqpError(320, text, { cause: this.#loss })
  }

  return({ method: { exchange, routingKey }, forwarded }: Publication): void {
    const fields = { replyCode: 312, replyText: 'NO_ROUTE', exchange, routingKey }
    this.#context.send({ name: 'basic.return', ...fields }, forwarded)
  }

  /**
   * Whether routing through this exchange depends on message headers. If so, the headers must be sent as part of the
   * publish's destination.
   *
   * The answer can be wrongly false, but only if another channel has changed the route. The publish is then sent again
   * with the headers, and the channel's later methods overtake it.
   */
  #needsHeaders(exchange: string): boolean {
    return this.#known.get(exchange) ?? this.#publicFacts.mayReachHeaders(this.#context.host.fullName(exchange))
  }

  /** Passes a direct reply to a requester on this node. Returns false if the message must go through the log. */
  #replyLocally({ method: { exchange, routingKey }, keys, forwarded }: Publication): boolean {
    if (exchange !== '' || keys.length > 1 || !isReplyAddress(routingKey)) return false
    return this.#localReplies.pass(this.#context.user, this.#context.host.fullName(routingKey), forwarded)
  }

  /** Resolves when the message is stored, or is known to be unroutable. */
  async #store(publication: Publication, withHeaders: boolean): Promise<void> {
    const { method, bytes, attributes } = publication
    const { exchange } = method
    try {
      await this.#raw.send(this.#destinationOf(publication, withHeaders), bytes, attributes)
    } catch (error) {
      if (hasCode(error, 'HeadersNeeded') && !withHeaders) {
        this.#learn(exchange, true)
        return await this.#store(publication, true)
      }
      // The message was addressed to a queue by name, but a stream has replaced that queue. Send it again.
      if (exchange === '' && hasCode(error, 'NotFound') && this.#isStream(method.routingKey)) {
        return await this.#store(publication, withHeaders)
      }
      // Whether a publish to the default exchange of `/` has failed because its routing key names no queue. That
      // includes keys that are not valid queue names, such as the empty key.
      const isNoQueue =
        exchange === '' &&
        this.#context.host.prefix === undefined &&
        (hasCode(error, 'NotFound') || hasCode(error, 'Validation'))
      const isUnroutable = isNoQueue || hasCode(error, 'Unroutable')
      if (!isUnroutable) throw error
      // As in RabbitMQ, a direct reply gets no `basic.return` if its requester has gone.
      if (method.mandatory && !(exchange === '' && isReplyAddress(method.routingKey))) this.return(publication)
    }
    if (!this.#known.has(exchange)) this.#learn(exchange, withHeaders)
  }

  #learn(exchange: string, needsHeaders: boolean): void {
    if (this.#known.size < KNOWN_MAX || this.#known.has(exchange)) this.#known.set(exchange, needsHeaders)
  }

  #destinationOf(publication: Publication, withHeaders: boolean): string {
    const { method, keys } = publication
    return this.#destinationFor(method.exchange, keys, withHeaders ? publication : undefined)
  }

  #destinationFor(exchange: string, keys: readonly string[], withHeadersOf?: Publication): string {
    const { host } = this.#context
    if (exchange === '' && host.prefix === undefined) {
      const name = keys.length === 1 ? host.fullName(keys[0]!) : undefined
      return name === undefined || this.#mayBeStream(name) ? queuesDestination(host, keys) : queueDestination(name)
    }
    const headers = withHeadersOf && headersText(this.#routedHeaders(withHeadersOf))
    return exchangeDestination({ exchange: host.fullExchange(exchange), keys: keys.map(encodeKey), headers })
  }

  /**
   * Whether this queue name may refer to a stream. That matters because a message sent directly to a queue never
   * reaches a stream. Also true for an unknown name, since a new stream may not be in the local replica yet.
   */
  #mayBeStream(name: string): boolean {
    return this.#publicFacts.kindOf(name) !== 'queue' && streamNameProblem(name) === undefined
  }

  #isStream(queue: string): boolean {
    const { host } = this.#context
    return host.prefix === undefined && this.#publicFacts.kindOf(host.fullName(queue)) === 'stream'
  }

  /**
   * Returns the headers by which exchanges route the message: its own, plus one for each property (such as the message
   * id) that a consistent-hash exchange hashes.
   */
  #routedHeaders({ properties }: Publication): Table {
    const { headers = {} } = properties
    const hashed = hashedProperties.filter(({ header }) => this.#publicFacts.hashesHeader(header))
    if (hashed.length === 0) return headers
    return {
      ...headers,
      ...Object.fromEntries(hashed.map(({ header, property }) => [header, properties[property] ?? null])),
    }
  }

  /**
   * Prepares a publish for a transaction. An unroutable message must not fail the whole transaction. So the attribute
   * `requireQueue` is removed, and a queue is addressed through the default exchange instead of directly.
   */
  #packed(publication: Publication, withHeaders: boolean): Packed {
    const { host } = this.#context
    const { attributes, bytes, keys, method } = publication
    const isByName = method.exchange === '' && host.prefix === undefined
    const destination = isByName ? queuesDestination(host, keys) : this.#destinationOf(publication, withHeaders)
    return { destination, bytes, attributes: attributes && { ...attributes, requireQueue: undefined } }
  }

  #delayOf(exchange: string, headers: Table): number | undefined {
    const delay = headers[DELAY_HEADER]
    if (delay === undefined) return undefined
    return this.#publicFacts.exchangeSettings(this.#context.host.fullName(exchange))?.delayed
      ? delayOf(delay)
      : undefined
  }

  /** Returns the properties that consumers get: without `BCC`, and with the real address for direct reply-to. */
  #forwarded(bytes: Uint8Array, { headers, replyTo }: Properties): Uint8Array {
    const visible = headers !== undefined && 'BCC' in headers ? editHeaders(bytes, { BCC: undefined }) : bytes
    if (replyTo !== REPLY_TO) return visible
    const { address } = this.#replies
    if (address === undefined) throw new AmqpError(406, 'fast reply consumer does not exist')
    return editProperties(visible, { replyTo: address })
  }
}

/**
 * Returns a copy of a published message that is safe to keep for a long time. The original points into the socket's
 * read buffers, and would keep them all in memory.
 */
export function detached(publication: Publication): Publication {
  const bytes = new Uint8Array(publication.bytes)
  const body = bytes.subarray(bytes.length - publication.content.body.length)
  const content = { properties: new Uint8Array(publication.content.properties), body }
  const isEdited = publication.forwarded.properties !== publication.content.properties
  const forwarded = isEdited ? { properties: new Uint8Array(publication.forwarded.properties), body } : content
  return { ...publication, bytes, content, forwarded, properties: readProperties(content.properties) }
}

/** Returns a publish destination that reaches the named queues and streams in the virtual host `/`. */
function queuesDestination(host: Namespace, names: readonly string[]): string {
  return exchangeDestination({ exchange: '', keys: names.map((name) => host.fullName(name)) })
}

/**
 * Whether a publish has failed for a temporary reason. The client then gets a `basic.nack`, and the channel stays open.
 * After a timeout or a lost connection, the message may have been stored nevertheless.
 */
function isTemporary(error: unknown): error is MeshError {
  return error instanceof MeshError && temporary.includes(error.code)
}

function publishError(host: Namespace, error: unknown, exchange: string): unknown {
  if (!hasCode(error, 'NotFound')) return error
  return host.exists ? notFound(host, 'exchange', exchange) : hostRemoved(host)
}

function keysIn(headers: Table, name: 'CC' | 'BCC'): readonly string[] {
  const keys = headers[name]
  if (keys === undefined) return []
  if (Array.isArray(keys)) return keysOfList(keys)
  throw new AmqpError(406, `invalid message: the header ${name} is not a list of routing keys`)
}

function attributesOf(
  { mandatory }: Methods['basic.publish'],
  properties: Properties,
  delayMs: number | undefined,
): MessageAttributes | undefined {
  const { expiration, priority } = properties
  if (expiration === undefined && priority === undefined && delayMs === undefined && !mandatory) return undefined
  return {
    ttlMs: expiration === undefined ? undefined : ttlOf(expiration),
    priority,
    delayMs,
    requireQueue: mandatory ? 1 : undefined,
  }
}

function ttlOf(expiration: string): number {
  const ttlMs = /^\d+$/.test(expiration) ? Number(expiration) : Number.NaN
  if (ttlMs <= limits.ttlMsMax) return ttlMs
  const wanted = `a number of milliseconds up to ${limits.ttlMsMax}`
  throw new AmqpError(406, `invalid expiration '${expiration}': it must be ${wanted}`)
}
