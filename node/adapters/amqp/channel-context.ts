/** What a channel and its connection ask of each other. */
import type { Client } from '../../../client/index.ts'
import type { Clock } from '../shared/adapter.ts'
import type { AmqpError } from './codec/errors.ts'
import type { Content, Method } from './codec/types.ts'

/** The connection, as one of its channels sees it. */
export interface ChannelHost {
  readonly clock: Clock
  /** The SDK client of this connection, logged in as its user. */
  readonly client: Client
  /** The name with which the client has logged in. */
  readonly user: string
  /** The client expects `basic.cancel` when a queue of its consumers is gone. */
  readonly hearsOfCancels: boolean
  /** What is sent can still reach the client. */
  readonly isConnected: boolean
  /** The channel is about to close, or the client is gone. The client would discard a delivery. */
  readonly isClosing: boolean
  /** The other end reads too slowly: a channel should send no more messages before `onDrain` calls back. */
  readonly isCongested: boolean
  /** Calls back once, when the connection is no longer congested. */
  onDrain(callback: () => void): void
  send(method: Method, content?: Content): void
  /** Closes the channel, or the connection if the error is a hard one. For errors that no method has caused. */
  fail(error: AmqpError): void
}

/**
 * The connection itself answers `channel.open`, `channel.close` and `channel.close-ok`. It makes a channel for the first,
 * and calls `close` for the others. All other methods go to `receive`, in the order in which they came.
 */
export interface ReceivingChannel {
  /**
   * A method that fails throws an AmqpError or rejects with one. The connection then closes the channel, or itself, names
   * the method, and calls `close`. Other errors count as 541, which closes the connection.
   *
   * A publish resolves when the cluster has decided. The connection reads no more while too many bytes of messages are
   * undecided. The next method comes without waiting for the promise.
   */
  receive(method: Method, content?: Content): void | Promise<void>
  /**
   * Called when all promises of `receive` have settled. Requeues unacknowledged messages, and resolves when the cluster
   * has applied that and all settlements. Rejects if something that the client sent may have had no effect.
   */
  close(): Promise<void>
}

export type OpenChannel = (host: ChannelHost, number: number) => ReceivingChannel
