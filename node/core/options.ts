/** The dependencies of a node's core: clock, disk, network and settings. The simulator passes simulated ones. */

import type { Clock } from '../../raft/index.ts'
import type { NodeResources } from '../../wire/model/management/member.ts'
import type { AdapterStatus } from '../admin/index.ts'
import type { FetchDocument } from '../auth/fetch-document.ts'
import type { ObjectStore } from '../bucket/store.ts'
import type { NodeConfig } from '../config/config.ts'
import type { DurationObserver } from '../gateway/traffic.ts'
import type { HeapWatch } from '../memory/heap-watch.ts'
import type { Mesh } from '../peers/mesh.ts'
import type { RecoveredState } from '../replica/replica.ts'
import type { NodeStorage } from '../storage/open-storage.ts'
import type { CertificateReport } from './status-report.ts'

export interface NodeCoreOptions {
  readonly config: NodeConfig
  readonly storage: NodeStorage
  /** The replicated state that `readCheckpoint` restored from disk at startup. Undefined if there is no checkpoint. */
  readonly recovered: RecoveredState | undefined
  /** The connections to the other nodes. The mesh must not be started yet; the core starts it. */
  readonly mesh: Mesh
  readonly clock: Clock
  readonly wallNow: () => number
  /** How far the wall clock is ahead of the other members' clocks, milliseconds; undefined while unknown. */
  readonly clockAheadMs?: () => number | undefined
  /** The enabled protocol adapters, by name. Default: none. */
  readonly adapters?: () => Readonly<Record<string, AdapterStatus>>
  /** The expiry date of the node's TLS certificate, and warnings about it. Undefined if the node has no TLS. */
  readonly certificate?: CertificateReport | undefined
  /** Returns a random number in [0, 1). */
  readonly random: () => number
  readonly generateClusterId: () => string
  /** Generates an unpredictable safe integer. */
  readonly generateNonce: () => number
  /** Returns the client for the bucket with this name. Default: the node can use no bucket. */
  readonly openObjectStore?: ((bucket: string) => ObjectStore) | undefined
  /** Fetches the keys of identity providers. Default: the node can reach no provider. */
  readonly fetchDocument?: FetchDocument
  /** A secret token for in-process clients. */
  readonly ownToken?: string
  /** True if the holder of `ownToken` is the only operator, as in a test. The first user then need not be an admin. */
  readonly hasOwnOperator?: boolean
  /** How long all members must support a newer machine version before the leader activates it. Default: one hour. */
  readonly raiseAfterMs?: number
  /** How long a learner that has joined by itself may be unreachable before it is removed. Default: ten minutes. */
  readonly vanishedAfterMs?: number
  /** Whether founders skip their wait for the members of an earlier cluster, since there can be none. Default: they wait. */
  readonly bootstrapsAtOnce?: boolean
  /** Whether a node with `join` asks to vote while the cluster has fewer than three voters. Default: it does not. */
  readonly votesIfNeeded?: boolean
  /** Whether a removal from the cluster is a fatal error. Default: the node waits to be stopped, or added again. */
  readonly failsWhenRemoved?: boolean
  /** Whether a write to the log is stalled. Default: not checked. */
  readonly isWriteStalled?: () => boolean
  /** The memory use of the process. Default: not measured. */
  readonly memoryBytes?: () => number
  /** Describes the process for the list of members. Default: no description. */
  readonly describeProcess?: () => NodeResources['process']
  /** Measures the heap of the process. Without it, the node never raises the memory alarm. */
  readonly heap?: HeapWatch | undefined
  /** Records the latencies from publish to confirm, and from delivery to acknowledgement. Default: not recorded. */
  readonly durations?: DurationObserver
  /** Called at most once, after a fatal error. The caller must stop the node. */
  readonly onFailed: (failure: Error) => void
}
