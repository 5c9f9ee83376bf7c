/**
 * A consumer of a request queue, which is a responder. Its prefetch is the responder's `concurrency`, and a request keeps
 * its slot until the worker has settled it. Nothing is redelivered.
 */
import { randomUUID } from 'node:crypto'
import {
  OPEN_REQUESTS_MAX,
  type RawClient,
  type RawHandler,
  type RawRequest,
  type RawResponder,
} from '../../../../client/raw/index.ts'
import { Deque } from '../../../../wire/collections/deque.ts'
import type { ChannelContext } from '../channel-context.ts'
import { CALLER_HEADER } from '../codec/fit-headers.ts'
import { editHeaders, editProperties, readProperties } from '../codec/properties.ts'
import type { Content } from '../codec/types.ts'
import { tableOf } from '../mapping/headers.ts'
import { contentOf } from '../mapping/message.ts'
import { replyAddressOf } from '../mapping/request-names.ts'
import { ReplyStream } from './reply-stream.ts'
import { failRequest, type ReplyStreams } from './worker-replies.ts'

/** `lost` means that the worker has given the request up without a verdict, by closing its channel or by `recover`. */
export type RequestSettlement = 'ack' | 'reject' | 'lost'

export class RequestDelivery {
  readonly end: (settlement: RequestSettlement) => void

  constructor(end: (settlement: RequestSettlement) => void) {
    this.end = end
  }
}

export interface RequestConsumerOptions {
  readonly pattern: string
  /** 0 means no limit. */
  readonly prefetch: number
  readonly streams: ReplyStreams
  /** The streams of the channel that have not ended. They outlive their consumer, but not their channel. */
  readonly ofChannel: Set<ReplyStream>
  deliver(routingKey: string, content: Content, delivery: RequestDelivery): void
  /** Called when the cluster has ended the consumer. */
  cancelled(): void
}

export const WORKER_LEFT = 'the worker has left before it answered'

export class RequestConsumer {
  readonly #context: ChannelContext
  readonly #raw: RawClient
  readonly #options: RequestConsumerOptions
  /**
   * The requests that have a slot, but must not be delivered yet. Either the client has not got `basic.consume-ok`, or
   * it has not settled a stream that has ended.
   */
  readonly #held = new Deque<() => void>()
  #responder: RawResponder | undefined
  /** How many more requests may be unsettled. */
  #credit = 0
  #isCancelled = false

  constructor(context: ChannelContext, raw: RawClient, options: RequestConsumerOptions) {
    this.#context = context
    this.#raw = raw
    this.#options = options
  }

  async begin(): Promise<void> {
    const { pattern, prefetch, cancelled } = this.#options
    const { clock, requestMemory: budget } = this.#context
    const concurrency = prefetch === 0 ? undefined : Math.min(prefetch, OPEN_REQUESTS_MAX)
    this.#responder = await this.#raw.respond(pattern, { concurrency, budget }, this.#handle)
    clock.defer(() => this.#addCredit(concurrency ?? OPEN_REQUESTS_MAX))
    this.#responder.closed.catch(() => {
      if (this.#isCancelled) return
      this.cancel()
      cancelled()
    })
  }

  /** The requests that the worker has got stay open. All others go to other responders. */
  cancel(): void {
    this.#isCancelled = true
    this.#responder!.cancel()
    while (this.#held.size > 0) this.#held.shift()!()
  }

  #addCredit(count: number): void {
    this.#credit += count
    while (this.#credit > 0 && this.#held.size > 0) this.#held.shift()!()
  }

  readonly #handle: RawHandler = (request, message) => {
    const memory = this.#context.requestMemory
    const { promise: settled, resolve: free } = Promise.withResolvers<void>()
    const stream = request.deadline === undefined ? this.#openStream(request.id, settled) : undefined
    if (this.#credit > 0) this.#deliver(request, message, stream, free)
    else {
      memory.add(message.length)
      this.#held.push(() => {
        memory.add(-message.length)
        if (request.signal.aborted) free()
        else this.#deliver(request, message, stream, free)
      })
    }
    return stream ?? settled
  }

  #openStream(token: string, settled: Promise<void>): ReplyStream {
    const { streams, ofChannel } = this.#options
    const memory = this.#context.requestMemory
    const stream: ReplyStream = new ReplyStream({
      settled,
      ended: () => {
        streams.open.delete(token)
        ofChannel.delete(stream)
        memory.openRequests--
      },
      lose: (reason) => this.#lose(token, reason),
    })
    streams.open.set(token, stream)
    ofChannel.add(stream)
    memory.openRequests++
    return stream
  }

  #lose(token: string, reason: string): void {
    this.#responder!.lose(token, reason)
  }

  #deliver(request: RawRequest, message: Uint8Array, stream: ReplyStream | undefined, free: () => void): void {
    const { id: token, topic } = request
    if (this.#isCancelled || this.#context.isClosing) {
      this.#responder!.giveBack(token)
      return free()
    }
    const content = this.#contentOf(request, message)
    if (content === undefined) {
      this.#fail(token, stream, 'the request cannot be decoded: its AMQP properties are malformed')
      return free()
    }
    this.#options.deliver(this.#context.host.localName(topic), content, this.#track(token, stream, free))
  }

  /** The delivery must not refer to the request's message, which can be collected once it is sent. */
  #track(token: string, stream: ReplyStream | undefined, free: () => void): RequestDelivery {
    const memory = this.#context.requestMemory
    this.#credit--
    if (stream === undefined) memory.openRequests++
    return new RequestDelivery((settlement) => {
      if (settlement === 'reject') this.#fail(token, stream, 'the worker has rejected the request')
      else if (settlement === 'lost' && stream?.hasEnded !== true) this.#lose(token, WORKER_LEFT)
      if (stream === undefined) memory.openRequests--
      free()
      this.#addCredit(1)
    })
  }

  #fail(token: string, stream: ReplyStream | undefined, message: string): void {
    if (stream === undefined) failRequest(this.#raw, token, { message })
    else stream.end({ message })
  }

  /** Returns undefined for malformed properties, which a client of the SDK's protocol can send. */
  #contentOf({ id: token, topic, deadline, caller }: RawRequest, message: Uint8Array): Content | undefined {
    const { host } = this.#context
    const [id, isStream] = [randomUUID(), deadline === undefined]
    try {
      const { properties, body } = contentOf(host, { id, row: { message, topic } })
      const { correlationId = id, userId } = readProperties(properties)
      const addressed = editProperties(properties, {
        replyTo: replyAddressOf({ token, node: isStream ? this.#options.streams.node : undefined }),
        // Some frameworks reply only with a correlation id. The token would show a node's name to the caller.
        correlationId,
        // Workers trust this property, and only the AMQP port has checked it.
        userId: caller === undefined || userId === caller.user ? userId : undefined,
        expiration: deadline && String(Math.max(1, this.#raw.msUntil(deadline))),
      })
      const headers = { [CALLER_HEADER]: caller && tableOf({ ...caller }), 'x-stream': isStream || undefined }
      return { properties: editHeaders(addressed, headers), body }
    } catch {
      return undefined
    }
  }
}
