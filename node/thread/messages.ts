/** The messages between a node's thread and its host. Values of the type `unknown` are packed (values.ts). */
import type { MessagePort } from 'node:worker_threads'
import type { LogLevel } from '../logging/logger.ts'
import type { PortEnd } from './frame-port.ts'

/** The indexes of the shared counters: the last status request that was answered, and the log lines in transit. */
export const ANSWERED = 0
export const LINES = 1

export interface ThreadData {
  readonly options: unknown
  /** Whether the host has a logger object, which gets the log lines. */
  readonly forwardsLog: boolean
  readonly blockedMsMax: number
  readonly counters: Int32Array
  /** Carries the node's status, which the host reads synchronously. */
  readonly statuses: MessagePort
}

export interface Started {
  /** The fields of the node's interface (node/embedded-node.ts), and the names of its methods. */
  readonly fields: unknown
  readonly methods: readonly string[]
  /** The token with which the host's clients log in by default. */
  readonly token: string
}

/** The answer to the request with the number `call`. */
export interface Result {
  readonly type: 'result'
  readonly call: number
  readonly value?: unknown
  readonly error?: unknown
}

export type ToThread =
  | { readonly type: 'connect'; readonly end: PortEnd }
  | { readonly type: 'status'; readonly call: number; readonly stateHash: boolean }
  | { readonly type: 'call'; readonly call: number; readonly method: string; readonly values: unknown }
  | { readonly type: 'stop' | 'pong' }
  | Result

export type ToHost =
  | { readonly type: 'started'; readonly node: Started }
  | { readonly type: 'log'; readonly level: LogLevel; readonly message: string; readonly fields: unknown }
  /** The host keeps the claims on data directories for all nodes of the process (node/storage/store/process-lock.ts). */
  | { readonly type: 'claim'; readonly call: number; readonly directory: string }
  | { readonly type: 'endClaim' | 'ping' }
  /** The node has stopped itself. */
  | { readonly type: 'failed'; readonly error: unknown }
  /** The thread's last message, with the error of `startNode` or of `stop`. */
  | { readonly type: 'ended'; readonly error?: unknown }
  | Result
