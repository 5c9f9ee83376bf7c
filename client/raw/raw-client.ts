/**
 * The SDK client as a protocol adapter uses it. The adapter's clients encode their own messages and settle them at
 * their own pace, so this class does not encode bodies, retry deliveries or dispatch by pattern.
 */

import { MeshError } from '../../wire/errors.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'
import { isDeletion } from '../../wire/frames/deletions.ts'
import type { PublishFrameBuilder } from '../../wire/frames/publish.ts'
import type { QueryAnswer, QueryKind, QueryRequest } from '../../wire/frames/queries.ts'
import type { ReplyItem } from '../../wire/frames/requests.ts'
import type { DeliveryAck } from '../../wire/frames/transaction-acks.ts'
import { limits } from '../../wire/limits.ts'
import type { MessageAttributes } from '../../wire/message/attributes.ts'
import { checkQueueName, checkTopic } from '../../wire/model/name-checks.ts'
import type { Definitions } from '../admin/definitions/definitions.ts'
import { importDefinitions } from '../admin/definitions/import.ts'
import { readDefinitions } from '../admin/definitions/schema.ts'
import { sleep, within } from '../base/timeouts.ts'
import { Client } from '../client.ts'
import { type ReceivedMessage, type SqsReceiveOptions, SqsReceives } from '../consume/sqs-receives.ts'
import type { Delivery } from '../message/delivery.ts'
import { checkSize } from '../message/encode.ts'
import type { ForwardedDelivery } from '../message/forwarded-delivery.ts'
import { LazyContent } from '../message/lazy-content.ts'
import type { Message } from '../message/message.ts'
import type { RequestReplyMessage } from '../message/request-reply-message.ts'
import type { BatchAck } from '../publish/pending-batch.ts'
import type { OnResult, Packed, PubAck, Result } from '../publish/pending-items.ts'
import { contentOf, type TransactionContent, type TransactionResult } from '../publish/pending-transaction.ts'
import { ChunkReceiver } from '../request/chunk-receiver.ts'
import type { PreparedRequest } from '../request/requester.ts'
import type { Session } from '../session.ts'
import { type RawConsumeOptions, RawConsumer, type RawConsumerCallbacks } from './raw-consumer.ts'
import { RawDelivery } from './raw-delivery.ts'
import { type RawHandler, RawResponder, type RawRespondOptions } from './raw-responder.ts'

const QUERY_RETRY_MS = 100

/** Returns a promise if a deletion must wait. A rejection keeps it from being sent. */
type DeletionGuard = () => Promise<void> | undefined

const guards = new WeakMap<Session, DeletionGuard>()

export class RawClient {
  readonly #session: Session
  readonly #context: ReturnType<Session['context']>

  private constructor(session: Session) {
    this.#session = session
    this.#context = session.context()
  }

  static of(client: Client): RawClient {
    return new RawClient(Client.sessionOf(client))
  }

  /**
   * Sends an encoded message (wire/message/message.ts). The calls of one event-loop turn share a frame, in order.
   * Rejects as `publish` does.
   */
  send(destination: string, bytes: Uint8Array, attributes?: MessageAttributes): Promise<PubAck> {
    return this.#session.publisher.forward({ destination, bytes, attributes })
  }

  /**
   * Sends a Kafka record batch for one partition (wire/frames/batch.ts). Batches and commands keep the order of the
   * calls.
   */
  sendBatch(builder: PublishFrameBuilder, timeoutMs: number): Promise<BatchAck> {
    return this.#session.publisher.sendBatch(builder, timeoutMs, 'batch')
  }

  /**
   * Sends a frame of Redis operations (wire/frames/pipeline.ts), and resolves when it is applied. Its results are not
   * returned here: the gateway of the client's node gets them as the effect `pipelineResult`. The deadline is later by
   * `stallMs`, for a frame that may take long to apply.
   */
  async sendPipeline(builder: PublishFrameBuilder, stallMs = 0): Promise<void> {
    await this.#session.publisher.sendBatch(builder, this.#context.commandTimeoutMs + stallMs, 'pipeline')
  }

  /** Sends an encoded request, and resolves with the encoded reply. Rejects as `request` does. */
  async request(
    topic: string,
    message: Uint8Array,
    timeoutMs: number,
    signal: AbortSignal | undefined,
    caller?: string,
  ): Promise<Uint8Array> {
    const request = prepare(topic, message, timeoutMs, signal, caller)
    return bytesOf(await this.#session.requests.send(request, request.timeoutMs))
  }

  /** Sends an encoded request, and yields the encoded chunks of its reply. Throws as `requestStream` does. */
  async *requestStream(
    topic: string,
    message: Uint8Array,
    timeoutMs: number,
    signal: AbortSignal,
    caller?: string,
  ): AsyncGenerator<Uint8Array, void> {
    const request = prepare(topic, message, timeoutMs, signal, caller)
    const send = () => this.#session.requests.send(request, request.timeoutMs, 0, stream)
    const stream: ChunkReceiver = new ChunkReceiver(topic, signal, send)
    for await (const chunk of stream) yield bytesOf(chunk)
  }

  /** Registers a responder whose requests stay encoded. Rejects as `respond` does. */
  respond(pattern: string, options: RawRespondOptions, handler: RawHandler): Promise<RawResponder> {
    return RawResponder.open(this.#session.responders, pattern, options, handler)
  }

  /** Whether a responder of this client has a stream that its caller is still reading. */
  get hasUnreadStreams(): boolean {
    return this.#session.responders.incoming.open.all().some(({ stream, cancelledBy }) => stream && !cancelledBy)
  }

  /** Resolves when the responders have no open request, as after the client has closed, or after `timeoutMs`. */
  untilAnswered(timeoutMs: number): Promise<void> {
    return within(this.#context.clock, timeoutMs, this.#session.responders.incoming.open.drained())
  }

  /** The time until a request's deadline, by the clock that has set the deadline. */
  msUntil(deadline: Date): number {
    return Math.floor(deadline.getTime() - this.#context.clock.wallMs())
  }

  /** Answers the request with this token, whichever client has got it. An answer that comes too late is dropped. */
  answer(item: ReplyItem): void {
    this.#session.responders.incoming.answer(item)
  }

  /** Sends the requests and replies of this turn now, since closing the client would drop them. */
  flush(): void {
    this.#context.sendNow()
  }

  /** True if so many bytes are waiting for their outcome that the adapter should delay further batches. */
  get isBusy(): boolean {
    return this.#session.publisher.isBusy
  }

  /** Resolves when `isBusy` is false. Rejects at the command deadline, after an abort, or when the client is closed. */
  async untilIdle(signal: AbortSignal): Promise<void> {
    const problem = await this.#session.publisher.untilIdle(this.#context.commandTimeoutMs, signal)
    if (problem !== undefined) throw problem
  }

  get session(): number {
    return this.#context.identity.session
  }

  /** Imports without a plan, which would take as much of the node's heap as all definitions of the cluster. */
  importDefinitions(definitions: Definitions): Promise<void> {
    const timeouts = { publishTimeoutMs: this.#context.commandTimeoutMs }
    return importDefinitions(readDefinitions(definitions), this.#session, timeouts, { skipsPlan: true })
  }

  get idPrefix(): string {
    return this.#session.settles.idPrefix
  }

  /** `onResult` is called when the command is applied, before any later incoming frame is processed. */
  command(command: ControlCommand, onResult?: OnResult): Promise<Result> {
    const send = () => this.#session.publisher.command(command, this.#context.commandTimeoutMs, onResult)
    return (isDeletion(command) ? guards.get(this.#session)?.() : undefined)?.then(send) ?? send()
  }

  /** Applies to every `RawClient` of this client. */
  guardDeletions(guard: DeletionGuard): void {
    guards.set(this.#session, guard)
  }

  /** If the node rejects the query with Overloaded, it is retried until the command deadline. */
  async query<Kind extends QueryKind>(what: Kind, fields: QueryRequest<Kind>): Promise<QueryAnswer<Kind>> {
    const { clock, commandTimeoutMs } = this.#context
    const deadlineMs = clock.now() + commandTimeoutMs
    for (;;) {
      try {
        return await this.#session.queries.ask(what, fields)
      } catch (error) {
        if (!(error instanceof MeshError) || error.code !== 'Overloaded' || clock.now() >= deadlineMs) throw error
      }
      await sleep(clock, QUERY_RETRY_MS)
    }
  }

  /** Creates a consumer whose messages go only to `callbacks`. Rejects with the cluster's error. */
  async consume(queue: string, options: RawConsumeOptions, callbacks: RawConsumerCallbacks): Promise<RawConsumer> {
    this.#session.checkOpen()
    checkQueueName(queue)
    const consumer = new RawConsumer(queue, options, this.#context, callbacks)
    await consumer.begin()
    return consumer
  }

  /** Receives the queue's next message, if there is one. It stays in flight until the adapter settles it. */
  async receive(queue: string): Promise<RawDelivery | undefined> {
    const untilSettled = { visibilityTimeoutMs: limits.delayMsMax, autoExtend: { maxMs: Number.POSITIVE_INFINITY } }
    const [message] = await this.#session.receives.receive(queue, undefined, untilSettled)
    if (message === undefined) return undefined
    const delivery = message as Delivery
    const raw = new RawDelivery(delivery)
    // Release the message's bytes from the `delivery` object, which the SDK keeps until the message is settled.
    delivery.releaseBytes()
    return raw
  }

  /**
   * Receives messages for SQS, as deliveries that outlive this session. An abort ends the long poll. Messages that were
   * assigned by then are requeued, unless the receive has a `requestId`: it then resolves with them.
   */
  sqsReceive(options: SqsReceiveOptions, signal: AbortSignal): Promise<ReceivedMessage[]> {
    this.#session.sqsReceives ??= new SqsReceives(this.#context)
    return this.#session.sqsReceives.receive(options, signal)
  }

  /** Resolves when all publishes, commands and settlements so far have their outcomes. Rejects like `settled`. */
  async answered(): Promise<void> {
    if (!this.isIdle) await Promise.all([this.#session.publisher.barrier(), this.settled()])
  }

  /** Whether the cluster has answered all publishes, commands and settlements so far. */
  get isIdle(): boolean {
    return this.#session.publisher.sequencer.isIdle && this.#context.settles.isIdle
  }

  /** Resolves when the cluster has applied all settlements so far. Rejects with Timeout at the command deadline. */
  async settled(): Promise<void> {
    const { clock, commandTimeoutMs, settles } = this.#context
    let isApplied = false
    const applied = settles.barrier().then(() => {
      isApplied = true
    })
    await within(clock, commandTimeoutMs, applied)
    if (!isApplied) throw new MeshError('Timeout', 'settle: no answer before the deadline', { outcome: 'unknown' })
  }

  /**
   * Acknowledges deliveries and sends messages atomically. If the cluster rejects the transaction, the deliveries stay
   * open. Throws a TypeError or LeaseLost if one of them is not open.
   */
  async transaction(acks: readonly ForwardedDelivery[], messages: readonly Packed[]): Promise<TransactionResult> {
    if (acks.length === 0 && messages.length === 0) return { ids: [] }
    return await this.#session.publisher.transact(enlist(acks, messages), undefined, undefined)
  }
}

function prepare(
  topic: string,
  message: Uint8Array,
  givenMs: number,
  signal: AbortSignal | undefined,
  caller?: string,
): PreparedRequest {
  checkTopic(topic)
  checkSize(message, limits.smallMessageBytesMax)
  const timeoutMs = Math.min(givenMs, limits.delayMsMax)
  return { topic, message, timeoutMs, signal, parent: undefined, validation: undefined, isRaw: true, caller }
}

function bytesOf(reply: Message): Uint8Array {
  return LazyContent.bytesOf(reply as RequestReplyMessage)
}

function enlist(deliveries: readonly ForwardedDelivery[], messages: readonly Packed[]): TransactionContent {
  const rows: DeliveryAck[] = []
  const decided = (rejection: MeshError | undefined) => {
    for (const delivery of deliveries.slice(0, rows.length)) delivery.decided(rejection)
  }
  try {
    for (const delivery of deliveries) rows.push(delivery.enlist())
    return contentOf(messages, rows, decided)
  } catch (error) {
    decided(error as MeshError)
    throw error
  }
}
