/** The interfaces between a channel and its connection. */

import type { Client } from '../../../client/index.ts'
import type { Namespace } from '../../../wire/model/virtual-host.ts'
import type { MemoryBudget } from '../../base/memory-budget.ts'
import type { Clock } from '../shared/adapter.ts'
import type { AmqpError } from './codec/errors.ts'
import type { Content, Method, Methods } from './codec/types.ts'
import type { RequestMemory } from './request-memory.ts'

/** The number of queue deletions that the channels of one connection await. */
export interface PendingDeletions {
  count: number
}

export interface ChannelContext {
  readonly clock: Clock
  /** The SDK client of this connection, logged in as its user. */
  readonly client: Client
  /** The name with which the client has logged in. */
  readonly user: string
  /** The virtual host of the connection. It converts between the client's names and the cluster's. */
  readonly host: Namespace
  /** The client expects `basic.cancel` when a consumer's queue is deleted. */
  readonly supportsCancelNotify: boolean
  /** The memory budget for uncommitted messages and the results of unsettled jobs, shared by all channels. */
  readonly uncommitted: MemoryBudget
  readonly requestMemory: RequestMemory
  readonly deletions: PendingDeletions
  /** Aborts when all channels have closed with their connection. */
  readonly connectionClosed: AbortSignal
  /** Whether the connection can still send data to the client. */
  readonly isConnected: boolean
  /** True if the channel is about to close or the client has disconnected, so a delivery would only be discarded. */
  readonly isClosing: boolean
  /** The client reads too slowly: a channel should send no more messages until `onDrain` calls back. */
  readonly isCongested: boolean
  /** Calls back once, when the connection is no longer congested. */
  onDrain(callback: () => void): void
  send(method: Method, content?: Content): void
  /**
   * Closes the channel, or the whole connection for what AMQP calls a hard error. Use it for errors that were not
   * caused by one of the client's methods.
   */
  fail(error: AmqpError): void
}

/**
 * The connection itself handles `channel.open`, `channel.close` and `channel.close-ok`. It creates a channel for
 * `channel.open`, and calls `close` for the other two. All other methods go to `receive`, in the order of their
 * arrival.
 */
export interface ReceivingChannel {
  /** Whether this publish is a request, a worker's reply or a report on a job. No alarm holds those back. */
  isUnstored?(publish: Methods['basic.publish']): boolean
  /**
   * Whether this publish is allowed during a memory alarm, because a worker may need it to keep consuming. That is true
   * if it is part of a consumer's transaction. It is also true if it reaches only temporary queues, as replies and
   * Celery's events do.
   */
  isPartOfDraining?(publish: Methods['basic.publish']): boolean
  /**
   * Executes one AMQP method. For a publish, the promise resolves when the cluster has answered. The connection passes
   * the next method without waiting for the promise, but pauses reading while too many bytes are pending.
   *
   * On failure, throws or rejects with an AmqpError. The connection then sends the client a close that names the
   * method, and calls `close`. Any other error counts as 541 (internal error), which closes the connection.
   */
  receive(method: Method, content?: Content): void | Promise<void>
  /** Counts a message that the connection has rejected for its size, and so never passes to `receive`. */
  countOversized?(): void
  /**
   * Requeues the channel's unacknowledged messages. Called when all promises of `receive` have settled. Resolves when
   * the cluster has applied the requeues and the client's settlements. Rejects if one of the client's earlier methods
   * may have had no effect.
   */
  close(): Promise<void>
}

export type OpenChannel = (context: ChannelContext, number: number) => ReceivingChannel
