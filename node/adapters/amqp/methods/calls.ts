/** The calls of a channel. A publish to a request queue is a request, and its `reply_to` gets exactly one reply. */
import type { RawClient } from '../../../../client/raw/index.ts'
import { MeshError } from '../../../../wire/errors.ts'
import { pause } from '../../../base/clock.ts'
import { errorFieldsOf } from '../../shared/call-errors.ts'
import { jsonOf } from '../../shared/json.ts'
import type { ChannelContext } from '../channel-context.ts'
import { AmqpError } from '../codec/errors.ts'
import { editProperties, writeProperties } from '../codec/properties.ts'
import type { Content } from '../codec/types.ts'
import { contentOf } from '../mapping/message.ts'
import type { Publication } from './publisher.ts'
import { isReplyAddress, REPLY_TO, type ReplyAddress } from './reply-address.ts'

/** The timeout of a request without `expiration`, milliseconds. */
const TIMEOUT_MS = 30_000
/** The estimated heap of an open call, with the errors that end it. The node bounds the messages by itself. */
const CALL_BYTES = 4 * 1024
/** A connection may hold this much although the budget is full, so that streams that stall do not stop its calls. */
const ASSURED_BYTES = 64 * CALL_BYTES
/** How often a reply that waits looks for room in the cluster, milliseconds. */
const ROOM_CHECK_MS = 500
/** It is no type of JSON, since Spring's converters would make an empty answer of the error. */
const ERROR_CONTENT_TYPE = 'application/x-meshmq-error'

/** The two ways to a caller's reply queue. */
export interface ReplyRoutes {
  /** Returns false unless the channel itself consumes the queue, without acknowledgements. */
  deliver(queue: string, reply: Content): boolean
  /**
   * Publishes as the caller, so that a `reply_to` gives no permission. Resolves with false if the reply must wait, since the
   * disks or the memory are full. Never rejects.
   */
  publish(queue: string, reply: Content): Promise<boolean>
  hasRoom(): boolean
}

export class Calls {
  readonly #context: ChannelContext
  readonly #raw: RawClient
  readonly #address: ReplyAddress
  readonly #routes: ReplyRoutes
  #closing: AbortController | undefined
  #room: Promise<void> | undefined

  constructor(context: ChannelContext, raw: RawClient, address: ReplyAddress, routes: ReplyRoutes) {
    this.#context = context
    this.#raw = raw
    this.#address = address
    this.#routes = routes
  }

  /** Returns the function that makes the call. Throws AmqpError 406 if the message has no `reply_to`. */
  prepare(topic: string, { method, properties, attributes, bytes }: Publication): () => void {
    const { replyTo, correlationId } = properties
    if (!replyTo)
      throw new AmqpError(406, `the request queue '${method.routingKey}' stores nothing, so a message needs reply_to`)
    const queue = replyTo === REPLY_TO ? this.#address.address! : replyTo
    return () => {
      this.#closing ??= new AbortController()
      const signal = replyTo === REPLY_TO ? this.#closing.signal : this.#context.connectionClosed
      void this.#answer(this.#call(topic, bytes, attributes?.ttlMs || TIMEOUT_MS, signal), queue, correlationId)
    }
  }

  /** Cancels the calls with direct reply-to. Another channel may consume a real queue, so the other calls go on. */
  close(): void {
    this.#closing?.abort()
  }

  #call(topic: string, message: Uint8Array, timeoutMs: number, signal: AbortSignal): Promise<Uint8Array> {
    const memory = this.#context.requestMemory
    if (memory.bytes >= ASSURED_BYTES && !memory.fits(CALL_BYTES)) {
      const text = `request to '${topic}': too many calls over AMQP are open on this node`
      return Promise.reject(new MeshError('Overloaded', text, { outcome: 'not-applied' }))
    }
    memory.add(CALL_BYTES)
    return this.#raw.request(topic, message, timeoutMs, signal).finally(() => memory.add(-CALL_BYTES))
  }

  async #answer(replying: Promise<Uint8Array>, queue: string, correlationId: string | undefined): Promise<void> {
    let reply: Content
    try {
      reply = this.#resultOf(await replying, correlationId)
    } catch (error) {
      reply = errorReply(error as MeshError, correlationId)
    }
    const isClosed = this.#closing!.signal.aborted
    if (isClosed ? !this.#context.isConnected || isReplyAddress(queue) : this.#routes.deliver(queue, reply)) return
    const memory = this.#context.requestMemory
    // A small reply, such as the refusal of a call, takes no more than the error that would replace it.
    if (sizeOf(reply) > CALL_BYTES && !memory.fits(sizeOf(reply))) {
      const text = 'the reply was dropped, since too many others wait to be stored'
      reply = errorReply(new MeshError('Connection', text, { outcome: 'unknown' }), correlationId)
    }
    const bytes = CALL_BYTES + sizeOf(reply)
    const mayWait = memory.fits(bytes)
    memory.add(bytes)
    while (!(await this.#routes.publish(queue, reply)) && mayWait) {
      // The reply may share its buffer with others.
      reply = { properties: new Uint8Array(reply.properties), body: new Uint8Array(reply.body) }
      this.#room ??= this.#untilRoom()
      await this.#room
      if (!this.#context.isConnected) break
    }
    memory.add(-bytes)
  }

  /** Also resolves when the caller has disconnected. */
  async #untilRoom(): Promise<void> {
    do await pause(this.#context.clock, ROOM_CHECK_MS)
    while (this.#context.isConnected && !this.#routes.hasRoom())
    this.#room = undefined
  }

  #resultOf(message: Uint8Array, correlationId: string | undefined): Content {
    const { host } = this.#context
    try {
      const { properties, body } = contentOf(host, { row: { message, topic: '' } })
      return { properties: editProperties(properties, { correlationId, type: 'result' }), body }
    } catch (cause) {
      throw new MeshError('Protocol', 'the AMQP properties of the reply are malformed', { outcome: 'applied', cause })
    }
  }
}

/** NestJS raises the field `err`. */
function errorReply(error: MeshError, correlationId: string | undefined): Content {
  const properties = writeProperties({ correlationId, type: 'error', contentType: ERROR_CONTENT_TYPE })
  return { properties, body: Buffer.from(jsonOf({ err: errorFieldsOf(error) })) }
}

function sizeOf({ properties, body }: Content): number {
  return properties.length + body.length
}
