/** The public types of the `Message` that handlers and iterators get. */

import type { Caller } from '../../wire/frames/requests.ts'
import type { Headers } from '../../wire/message/message.ts'
import type { CallOptions } from '../base/abort.ts'
import type { DeadLetter } from './dead-letter.ts'
import type { ChildOutcome } from './flow-reads.ts'
import type { StandardSchema } from './schema.ts'
import type { AckOptions, NackOptions, RejectOptions } from './settlement.ts'

/** The default type of a message body. Like the result of `JSON.parse`, it allows any use without a type check. */
// biome-ignore lint/suspicious/noExplicitAny: programs that name no type could do nothing with an `unknown` body
export type Body = any

/**
 * A delivered message, a request or a reply. Queues deliver at-least-once: the same message may arrive again, with the
 * same `id` and a higher `attempt`.
 */
export interface Message<T = unknown> {
  /**
   * The id that `publish` returned. It is the same for each attempt and in each queue, so it can serve as an
   * idempotency key. Treat it as opaque.
   */
  readonly id: string
  /** The topic that the message was published to. For `queue.send` it is the name of the queue. */
  readonly topic: string
  /** The AMQP exchange that the message was published to, with `topic` as its routing key. Otherwise undefined. */
  readonly exchange: string | undefined
  /**
   * The value that was published. Bytes with a `contentType` of JSON, text or MessagePack arrive decoded.
   * Byte arrays in the body are views of `raw`.
   *
   * Reading it throws `Protocol` if the body cannot be decoded, and `Validation` if it does not match the schema.
   * Subscriptions never deliver such a message; `receive` and `peek` do.
   */
  readonly body: T
  /** The body as it was sent, still encoded. With a `contentType` these are the publisher's bytes. */
  readonly raw: Uint8Array
  /** The headers as published, or an empty object. Values can have any type that a body can have. */
  readonly headers: Headers
  /**
   * The MIME type that the publisher named, such as `application/json`. Only bodies that were sent as bytes have one.
   */
  readonly contentType: string | undefined
  /** The number of this delivery from this queue, starting at 1. Above 1, a handler may have had the message before. */
  readonly attempt: number
  /** The message's dead-letter records, the latest first. Empty if it never was a dead letter. */
  readonly deadLetters: readonly DeadLetter[]
  /** The ordering key that the message was published with. */
  readonly key: string | undefined
  /** The priority that the message was published with, from 0 to 255. Default 4. */
  readonly priority: number
  /** Only for the message of a group: its partition in the stream. */
  readonly partition?: number | undefined
  /** The message's offset in its partition of the stream. Set only if a stream group has delivered the message. */
  readonly offset?: number | undefined
  /**
   * Only for queues with `singleActive`: a number that rises each time another consumer becomes active. A database can
   * use it to reject late writes of a previous consumer.
   */
  readonly fencingToken: number | undefined
  /** When the cluster accepted the message. Timestamps go back if the cluster's clock is set back by more than 2 s. */
  readonly timestamp: Date
  /** Only for the message of a schedule: the due time of its run. */
  readonly scheduledFor?: Date | undefined
  /** The `correlationId` that the message was published with. */
  readonly correlationId: string | undefined
  /** The `replyTo` that the message was published with. */
  readonly replyTo: string | undefined
  /**
   * Aborted when the handler should stop: the message's lease is lost, the message was removed with `queue.remove`, or
   * the subscription's `timeoutMs` has passed. Unless it was removed, another consumer may then get the message.
   */
  readonly signal: AbortSignal
  /**
   * Acknowledges the message, which removes it from the queue.
   *
   * These rules also apply to `nack`, `reject` and `extend`:
   * - The call resolves when the cluster has applied it. It need not be awaited; a failure is then logged.
   * - It rejects with `LeaseLost` if the lease has ended, with `SessionLost` if the session has, and with `NoQuorum` or
   *   `Connection` after the client's `publishTimeoutMs`.
   * - A message can be settled only once. A further call rejects with a `TypeError`.
   * - For requests and replies the call does nothing and resolves at once. The same holds for settling a message whose
   *   `signal` was aborted by `queue.remove`.
   */
  ack(): Promise<void>
  /** Acknowledges the message like `ack()`, with the `result` of the job, or with a `signal` that stops the waiting. */
  ack(options: AckOptions): Promise<void>
  /**
   * Requeues the message at its original position, to be redelivered after `delayMs` or the usual backoff. This counts
   * as a failure, as if the handler had thrown, unless `failed` is false. Rejects like `ack`, and with `Validation` for
   * invalid options.
   */
  nack(options?: NackOptions): Promise<void>
  /** Makes the message a dead letter, so that this queue does not deliver it again. Rejects like `ack`. */
  reject(): Promise<void>
  /** Rejects the message like `reject()`, with a reason that is stored with the dead letter, or with a `signal`. */
  reject(options: RejectOptions): Promise<void>
  /**
   * Extends the lease to at least `ms` milliseconds from now, up to a day. It then lasts even if the connection is
   * lost. A lease is never shortened. Most handlers need no such call, because of `autoExtend`. Rejects like `ack`, and
   * with `Validation` for an invalid `ms`.
   */
  extend(ms: number, options?: CallOptions): Promise<void>
  /**
   * Reports the progress of the job, as `JobMessage` describes. Every message of the SDK has this method. It is
   * optional in this type, so that an application's tests can build messages without it.
   */
  progress?(value: unknown): Promise<void>
  /** Returns the results of the job's children (see `FlowMessage`). Like `progress`, this method is optional. */
  childResults?<R = Body>(schema?: StandardSchema<R, Body>): Promise<R[]>
  /** Returns the result or error of each child job (see `FlowMessage`). Like `progress`, this method is optional. */
  childOutcomes?<R = Body>(schema?: StandardSchema<R, Body>): Promise<ChildOutcome<R>[]>
}

/** A request, as the handler of `respond` gets it. */
export interface RequestMessage<T = unknown> extends Message<T> {
  /**
   * Aborted when nobody waits for the reply any more: the caller has aborted, has timed out or is gone, or this client
   * is closed. Pass it to slow work, so that the work stops too. A request that gets it also inherits the deadline.
   */
  readonly signal: AbortSignal
  /** When the caller gives up, by this machine's clock. Undefined for a stream, whose timeout applies between chunks. */
  readonly deadline?: Date | undefined
  /**
   * Who has sent the request. The caller's node sets it from the login, and no client can. Undefined unless the caller
   * has logged in as a user of the cluster.
   */
  readonly caller?: Caller | undefined
}

/** A message as a handler gets it: a `Message` whose method `progress` is always present. */
export interface JobMessage<T = unknown, P = unknown> extends Message<T> {
  /**
   * Reports the progress of the job, which `queue.job` shows until this delivery ends. The value can be anything that a
   * body can be, up to 64 KiB. The call need not be awaited, and of calls in quick succession only the first and the
   * latest are sent. It does nothing unless the queue has the setting `results`. Rejects like `ack`, and with
   * `Validation` or `PayloadTooLarge` for a value that cannot be sent.
   */
  progress(value: P): Promise<void>
}

/** What the handler of a queue gets: a job, which may be a parent in a flow. */
export interface FlowMessage<T = unknown, P = unknown, Output = unknown> extends JobMessage<T, P> {
  /** Acknowledges the message, as `Message` describes. */
  ack(): Promise<void>
  /** Acknowledges the message, and reports its job's `result`. `queue.returning` sets the type of the result. */
  ack(options: AckOptions & { readonly result?: Output | undefined }): Promise<void>
  /**
   * Returns the results of the job's children in a flow, in the order of `children`. The array is empty for a message
   * without children. With `onChildFailure: 'continue'`, a failed child's result is undefined.
   *
   * Rejects with `ResultOmitted` if a result could not be stored, and with `NoResult` after the message was
   * acknowledged. For a dead letter, it rejects with `Remote` while a child is failed, and with
   * `Precondition` while a child has not ended.
   *
   * A schema validates each result, also the undefined one of a failed child. A mismatch rejects with `Validation`.
   */
  childResults<R = Body>(schema?: StandardSchema<R, Body>): Promise<R[]>
  /**
   * Returns the result or the error of each child, as `Promise.allSettled` does, in the order of `children`. Use it with
   * `onChildFailure: 'continue'`. A schema validates the results of the completed children. Rejects with `NoResult` after
   * the message was acknowledged.
   */
  childOutcomes<R = Body>(schema?: StandardSchema<R, Body>): Promise<ChildOutcome<R>[]>
}
