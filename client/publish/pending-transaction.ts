/** A transaction that waits for its outcome. Its messages and acks are sent in one frame, and applied atomically. */
import { MeshError } from '../../wire/errors.ts'
import { FrameKind } from '../../wire/frame.ts'
import { isStoreWrite } from '../../wire/frames/deletions.ts'
import { PublishFrameBuilder } from '../../wire/frames/publish.ts'
import { headerBytesOf } from '../../wire/frames/publish-header.ts'
import type { DeliveryAck } from '../../wire/frames/transaction-acks.ts'
import { limits } from '../../wire/limits.ts'
import { columnBytes, DEADLINE_BIT } from '../../wire/message/attributes.ts'
import type { SessionIdentity } from '../connection/session-identity.ts'
import { exemptFromFailure } from '../message/settlement.ts'
import { ackOf, type Packed, PendingCall, type Result } from './pending-items.ts'
import { orderKeysOf } from './publish-options.ts'
import type { Outgoing } from './sequencer.ts'

/** Options of `client.transaction`. */
export interface TransactionOptions {
  /** Aborts the call with `Aborted`. A transaction that was already sent may still be applied (outcome `unknown`). */
  readonly signal?: AbortSignal | undefined
  /** How long to wait for the outcome, in milliseconds. Default: the client's `publishTimeoutMs`. */
  readonly timeoutMs?: number | undefined
}

/** The result of a committed transaction. */
export interface TransactionResult {
  /** The ids of the published messages, in the order of the calls. */
  readonly ids: readonly string[]
}

export interface TransactionContent {
  readonly builder: PublishFrameBuilder
  /** The number of messages that the transaction publishes. If it is 0, the frame has one empty placeholder message. */
  readonly messages: number
  readonly keys: readonly string[]
  /** The index of the first write to a store, which carries the transaction's deadline. */
  readonly firstStoreWrite?: number
  /** True for a flow, which is sent like a transaction. Its result has `duplicate` if its root job was deduplicated. */
  readonly isFlow?: boolean
  /**
   * Called once, when the transaction is applied or can no longer be applied. In the second case, `rejection` is the
   * reason.
   */
  readonly decided: (rejection: MeshError | undefined) => void
}

/** A frame with a deadline has the longer header. */
const DEADLINE_HEADER_BYTES = headerBytesOf(FrameKind.publish, DEADLINE_BIT) - headerBytesOf(FrameKind.publish, 0)

/** Throws MeshError PayloadTooLarge if one frame cannot hold the transaction. */
export function contentOf(
  messages: readonly Packed[],
  acks: readonly DeliveryAck[],
  decided: TransactionContent['decided'],
): TransactionContent {
  const builder = new PublishFrameBuilder(acks)
  for (const { destination, bytes, attributes } of messages) builder.add(destination, bytes, attributes)
  if (messages.length === 0) builder.add('', new Uint8Array(0))
  const { frameBytesMax, frameMessagesMax, frameTopicsMax } = limits
  const firstStoreWrite = messages.findIndex(({ destination, attributes }) => isStoreWrite(destination, attributes))
  const length = builder.length + (firstStoreWrite < 0 ? 0 : DEADLINE_HEADER_BYTES + columnBytes(builder.count))
  if (length > frameBytesMax) {
    const problem = `the transaction has ${length} bytes, above the limit of ${frameBytesMax}`
    throw new MeshError('PayloadTooLarge', problem)
  }
  if (messages.length > frameMessagesMax || new Set(messages.map((each) => each.destination)).size > frameTopicsMax) {
    const most = `${frameMessagesMax} messages on ${frameTopicsMax} topics`
    throw new MeshError('PayloadTooLarge', `the transaction has more than ${most}`)
  }
  const keys = messages.flatMap(({ attributes }) => orderKeysOf(attributes))
  return { builder, messages: messages.length, keys, decided, ...(firstStoreWrite >= 0 && { firstStoreWrite }) }
}

export class PendingTransaction extends PendingCall<TransactionResult> implements Outgoing {
  /** Holds the transaction's messages until they are sent. Undefined once the frame has been built. */
  builder: PublishFrameBuilder | undefined
  readonly parts: readonly Outgoing[]
  readonly firstStoreWrite: number | undefined
  readonly #identity: SessionIdentity
  readonly #messages: number
  readonly #onDecided: TransactionContent['decided']
  readonly #ids: (string | undefined)[]
  /** The log index and position of the transaction's first message, if the cluster reports them (`PositionAck`). */
  #location: Result | undefined
  #isDecided = false
  readonly #isFlow: boolean
  #isDuplicate = false
  #missingIds: number

  constructor(identity: SessionIdentity, content: TransactionContent, bufferUsage: number, deadlineMs: number) {
    super(bufferUsage, deadlineMs)
    this.#identity = identity
    this.#messages = content.messages
    this.#onDecided = content.decided
    this.builder = content.builder
    this.firstStoreWrite = content.firstStoreWrite
    this.#isFlow = content.isFlow === true
    this.#missingIds = content.builder.count
    this.#ids = new Array(content.builder.count).fill(undefined)
    this.parts = this.#ids.map((_, index) => new Part(this, index))
  }

  complete(_sequence: number, error: MeshError | undefined): void {
    if (error !== undefined) this.rejected(error)
  }

  applied(index: number, sequence: number, result: Result | undefined): void {
    if (this.#ids[index] === undefined) this.#missingIds--
    if (this.#isFlow && result?.session !== undefined) this.#isDuplicate = true
    this.#ids[index] ??= ackOf(this.#identity, sequence, result).id
    if (result?.index !== undefined) this.#location = { index: result.index, position: result.position! }
    // The outcomes of deduplicated messages arrive before the confirmation of the others. So the transaction resolves
    // only once every message has its id.
    if (this.#isDecided || this.#missingIds > 0) return
    this.#decide(undefined)
    this.succeed({
      ids: this.#ids.slice(0, this.#messages) as string[],
      ...this.#location,
      ...(this.#isDuplicate && { duplicate: true }),
    })
  }

  /** Called when the cluster has rejected the transaction, or has lost the session. */
  rejected(error: MeshError): void {
    this.#decide(error)
    this.fail(error)
  }

  /**
   * Rejects the transaction's promise, for example after a timeout or an abort. The cluster may still apply the
   * transaction, unless the error's outcome is `not-applied`. Only with that outcome can the messages that the
   * transaction acknowledges be settled again.
   */
  override fail(error: MeshError): void {
    if (error.outcome === 'not-applied') this.#decide(error)
    super.fail(error)
  }

  #decide(rejection: MeshError | undefined): void {
    if (this.#isDecided) return
    this.#isDecided = true
    // Mark a `QueueFull` error, so that a handler can throw it without using up an attempt of its message.
    if (rejection?.code === 'QueueFull') exemptFromFailure(rejection)
    this.#onDecided(rejection)
  }
}

class Part implements Outgoing {
  readonly command = undefined
  readonly topic = ''
  readonly message = undefined
  readonly attributes = undefined
  readonly bufferUsage: number
  readonly #whole: PendingTransaction
  readonly #index: number

  constructor(whole: PendingTransaction, index: number) {
    this.#whole = whole
    this.#index = index
    this.bufferUsage = index === 0 ? whole.bufferUsage : 0
  }

  get deadlineMs(): number {
    return this.#whole.deadlineMs
  }

  get isOver(): boolean {
    return this.#whole.isOver
  }

  get ordinal(): number {
    return this.#whole.ordinal
  }

  complete(sequence: number, error: MeshError | undefined, result: Result | undefined): void {
    if (error === undefined) this.#whole.applied(this.#index, sequence, result)
    else this.#whole.rejected(error)
  }

  fail(error: MeshError): void {
    this.#whole.fail(error)
  }
}
