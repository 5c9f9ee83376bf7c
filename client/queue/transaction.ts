/**
 * Implements `client.transaction`. The application's callback only collects messages and acknowledgements. All of them
 * are sent when it returns.
 */

import { MeshError } from '../../wire/errors.ts'
import { SettleOutcome } from '../../wire/frames/settle.ts'
import type { DeliveryAck } from '../../wire/frames/transaction-acks.ts'
import { queueDestination } from '../../wire/model/destination.ts'
import { checkQueueName, checkStreamName, checkTopic } from '../../wire/model/name-checks.ts'
import { bindOnAccess } from '../base/bound-methods.ts'
import type { Settings } from '../base/connect-options.ts'
import { callersTrace } from '../base/handler-context.ts'
import { isOptions, rejectUnknown, warnOfUnknown } from '../base/options.ts'
import { isThenable } from '../base/timeouts.ts'
import type { QueueContract } from '../message/contracts.ts'
import { Delivery } from '../message/delivery.ts'
import { encodeChecked } from '../message/encode.ts'
import type { Body, FlowMessage, Message } from '../message/message.ts'
import { allValid, type StandardSchema, type ValidationResult, validateOutgoing } from '../message/schema.ts'
import {
  type AckOptions,
  acceptedWith,
  handlerError,
  type RejectOptions,
  type Settlement,
} from '../message/settlement.ts'
import { type EventTopic, type Exactly, partsOf, type Topic } from '../message/topic.ts'
import type { Packed } from '../publish/pending-items.ts'
import { contentOf, type TransactionOptions, type TransactionResult } from '../publish/pending-transaction.ts'
import {
  APPEND_OPTIONS,
  type AppendOptions,
  attributesOf,
  MESSAGE_OPTIONS,
  type MessageOptions,
} from '../publish/publish-options.ts'
import {
  appendAttributes,
  type SetOptions,
  storeWrite,
  type Typed,
  validateAppend,
  validateValue,
} from '../publish/stream-writes.ts'
import type { Session } from '../session.ts'
import { Queue } from './queue.ts'

/**
 * Collects the operations of one transaction. Its methods may be called only within the callback of
 * `client.transaction`. They throw `Validation` for invalid arguments, which fails the whole transaction.
 */
export interface Transaction {
  /**
   * Acknowledges a message that this client got from a queue. Throws a `TypeError` if it is already settled, and
   * `LeaseLost` if its lease has ended.
   */
  ack(message: Message): void
  /**
   * Acknowledges a message, and reports its job's `result`. `queue.returning` sets the type of the result. The result
   * is stored only if the transaction commits. The handler's later return value is not stored.
   */
  ack<Result = unknown>(
    message: Message | FlowMessage<Body, Body, Result>,
    options: { readonly result?: Exactly<Result> | undefined },
  ): void
  /** Dead-letters a message that this client got from a queue, as `message.reject` does. Throws like `ack`. */
  reject(message: Message, options?: Pick<RejectOptions, 'error'>): void
  /** Publishes a message to all queues that are bound to the topic, as `client.publish` does. */
  publish<Given = unknown>(
    topic: string | EventTopic<Body, Given>,
    body: Exactly<Given>,
    options?: MessageOptions,
  ): void
  /**
   * Publishes a message to this queue alone, as `queue.send` does. With a contract or the handle of `client.queue` in
   * place of a name, the queue's type and schema apply.
   */
  send<Given = unknown>(
    queue: string | Queue<Body, Given> | QueueContract<Body, Given>,
    body: Exactly<Given>,
    options?: MessageOptions,
  ): void
  /** Appends a message to a stream, as `stream.append` does. A `Conflict` fails the whole transaction. */
  append<Given = unknown>(
    stream: string | { readonly name: string },
    topic: string | EventTopic<Body, Given>,
    body: Exactly<Given>,
    options?: Omit<AppendOptions, 'signal' | 'timeoutMs'>,
  ): void
  /** Gives a key of a store a value, as `store.set` does. A `Conflict` fails the whole transaction. */
  set(store: string | { readonly name: string }, key: string, value: unknown, options?: SetOptions): void
}

const TRANSACTION_OPTIONS: readonly (keyof TransactionOptions)[] = ['signal', 'timeoutMs']
const TRANSACTION_APPEND_OPTIONS = APPEND_OPTIONS.filter((name) => name !== 'signal' && name !== 'timeoutMs')

export function transact(
  collect: (transaction: Transaction) => void,
  options: TransactionOptions | undefined,
  session: Session,
  settings: Settings,
): Promise<TransactionResult> {
  const collected = new Collector(session, settings)
  try {
    rejectUnknown('transaction', options, TRANSACTION_OPTIONS, 'second')
    if (typeof collect !== 'function') throw new MeshError('Validation', 'transaction takes a function')
    const returned: unknown = collect(collected)
    if (isThenable(returned)) {
      returned.then(undefined, () => {})
      throw new MeshError(
        'Validation',
        'the function of a transaction must not be async: it only collects the operations',
      )
    }
    return collected.commit(options)
  } catch (error) {
    collected.decided(error as MeshError)
    return Promise.reject(error)
  }
}

class Collector implements Transaction {
  readonly #session: Session
  readonly #settings: Settings
  readonly #messages: Packed[] = []
  readonly #deliveries: Delivery[] = []
  readonly #acks: DeliveryAck[] = []
  /** The settlement of each delivery in `#deliveries`, in the same order. */
  readonly #settlements: Settlement[] = []
  readonly #validations: (Promise<ValidationResult> | undefined)[] = []
  #isClosed = false

  static {
    bindOnAccess(Collector.prototype, ['ack', 'reject', 'publish', 'send', 'append', 'set'])
  }

  constructor(session: Session, settings: Settings) {
    this.#session = session
    this.#settings = settings
  }

  /** Ignores `options` if it is not an options object, as in `messages.forEach(tx.ack)`. */
  ack(message: Message, options?: Pick<AckOptions, 'result'>): void {
    warnOfUnknown('ack', options, ['result'], this.#settings.logger)
    const settlement = acceptedWith(isOptions(options) ? options.result : undefined)
    this.#acks.push(this.#enlist(message, 'acknowledges', settlement))
  }

  reject(message: Message, options?: Pick<RejectOptions, 'error'>): void {
    rejectUnknown('reject', options, ['error'], 'second')
    const rejected = options?.error === undefined ? {} : handlerError(options.error)
    this.#acks.push({
      ...this.#enlist(message, 'rejects', { outcome: SettleOutcome.rejected, ms: 0, ...rejected }),
      rejected,
    })
  }

  publish(topic: string | Topic, body: unknown, options?: MessageOptions): void {
    const { name, schema } = partsOf(topic)
    checkTopic(name)
    this.#add(name, body, options, this.#settings.requireQueue, schema, `the message to '${name}'`)
  }

  send(queue: string | Queue | QueueContract, body: unknown, options?: MessageOptions): void {
    const { name, schema } = Queue.partsOf(queue)
    checkQueueName(name)
    this.#add(queueDestination(name), body, options, false, schema, `the message to the queue '${name}'`)
  }

  append(
    stream: string | { readonly name: string },
    topic: string | Topic,
    body: unknown,
    options?: AppendOptions,
  ): void {
    this.#checkOpen()
    rejectUnknown('append', options, TRANSACTION_APPEND_OPTIONS)
    const [target, to] = [typed(stream), partsOf(topic)]
    checkStreamName(target.name)
    checkTopic(to.name)
    this.#validations.push(validateAppend(target, to, body))
    this.#messages.push({
      destination: to.name,
      bytes: this.#encode(body, options),
      attributes: appendAttributes(target.name, options),
    })
  }

  set(store: string | { readonly name: string }, key: string, value: unknown, options?: SetOptions): void {
    this.#checkOpen()
    rejectUnknown('set', options, ['ttlMs', 'ifRevision'])
    const target = typed(store)
    this.#validations.push(validateValue(target, key, value))
    this.#messages.push(storeWrite(target.name, 'set', key, value, options))
  }

  /** Sends the collected messages and settlements atomically. Throws PayloadTooLarge if they exceed one frame. */
  commit(options: TransactionOptions | undefined): Promise<TransactionResult> {
    this.#isClosed = true
    const messages = this.#messages.length
    if (messages === 0 && this.#acks.length === 0) return Promise.resolve({ ids: [] })
    const content = contentOf(this.#messages, this.#acks, (rejection) => this.decided(rejection))
    const validation = allValid(this.#validations)
    return this.#session.publisher.transact(content, options, validation, this.#reportResults())
  }

  /**
   * Sends the results of jobs ahead of the transaction, since only settle frames can carry results. A failed report is
   * ignored: it means that the delivery or the connection was lost, which the transaction detects by itself.
   */
  #reportResults(): Promise<unknown> | undefined {
    const reports = this.#deliveries.flatMap((each, i) => each.holder.reportAhead(each, this.#settlements[i]!) ?? [])
    return reports.length === 0 ? undefined : Promise.allSettled(reports)
  }

  /**
   * Reports the transaction's outcome to the messages that it settles. After a rejection, they can be settled again.
   */
  decided(rejection: MeshError | undefined): void {
    this.#isClosed = true
    for (const delivery of this.#deliveries) delivery.decided(rejection)
  }

  #enlist(message: Message, verb: string, settlement: Settlement): DeliveryAck {
    this.#checkOpen()
    if (!(message instanceof Delivery) || !message.holder.isOf(this.#session.settles)) {
      throw new MeshError('Validation', `a transaction ${verb} only messages that this client got from a queue`)
    }
    const ack = message.enlist(settlement)
    this.#deliveries.push(message)
    this.#settlements.push(settlement)
    return ack
  }

  #add(
    destination: string,
    body: unknown,
    options: MessageOptions | undefined,
    requiresQueue: boolean,
    schema: StandardSchema | undefined,
    subject: string,
  ): void {
    this.#checkOpen()
    rejectUnknown('a message of a transaction', options, MESSAGE_OPTIONS, 'third')
    this.#validations.push(schema && validateOutgoing(schema, body, subject))
    this.#messages.push({
      destination,
      bytes: this.#encode(body, options),
      attributes: attributesOf(options, requiresQueue),
    })
  }

  #encode(body: unknown, options: MessageOptions | undefined): Uint8Array {
    const from = callersTrace()
    return encodeChecked(body, options, this.#settings.telemetry?.activeTrace?.(from) ?? from)
  }

  #checkOpen(): void {
    if (this.#isClosed) throw new MeshError('Validation', 'the transaction is sent already: its function has returned')
  }
}

function typed(named: string | Typed): Typed {
  if (typeof named === 'string') return { name: named }
  return named?.schema?.['~standard'] === undefined ? { name: named?.name } : named
}
