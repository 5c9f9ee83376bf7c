/**
 * The messages between the runner and the worker processes. They are sent as JSON over Node's channel between parent
 * and child, in order.
 */

import type { ConnectOptions } from '../../client/index.ts'
import type { Completion, Json, Operation } from '../history.ts'
import type { AdapterUrls } from '../workload.ts'

/** The SDK's connect options that can be serialized and sent to a worker process. */
export type SentConnectOptions = Omit<ConnectOptions, 'signal' | 'logger'>

export type ToWorker =
  /** The first message. `module` is a file that exports `workloads`. */
  | {
      readonly type: 'begin'
      readonly module: string
      readonly workload: string
      readonly connectOptions: SentConnectOptions
      readonly adapterUrls?: AdapterUrls
      readonly concurrency: number
    }
  | { readonly type: 'open'; readonly process: number; readonly slot: number }
  | { readonly type: 'invoke'; readonly process: number; readonly operation: Operation }
  | { readonly type: 'close'; readonly process: number }

export type FromWorker =
  | { readonly type: 'begun' }
  /** The client is connected, or `error` says why not. */
  | { readonly type: 'opened'; readonly process: number; readonly error?: string }
  | { readonly type: 'completed'; readonly process: number; readonly completion: Completion }
  | { readonly type: 'closed'; readonly process: number }
  /** `at` is the worker's `process.hrtime` in nanoseconds. */
  | {
      readonly type: 'emitted'
      readonly name: string
      readonly f: string
      readonly value: Json
      readonly at: number
    }
  /** An error that escaped from a workload. The worker exits after reporting it. */
  | { readonly type: 'thrown'; readonly error: string }
