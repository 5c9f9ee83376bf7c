/**
 * The surroundings of a node's core: clock, disk, network and settings. The simulator gives the core simulated ones.
 */
import type { Clock } from '../../raft/index.ts'
import type { NodeConfig } from '../config/config.ts'
import type { DurationObserver } from '../gateway/traffic.ts'
import type { RecoveredState } from '../group/group.ts'
import type { Mesh } from '../peers/mesh.ts'
import type { NodeStorage } from '../storage/open-storage.ts'
import type { CertificateReport } from './status-report.ts'

export interface NodeCoreOptions {
  readonly config: NodeConfig
  readonly storage: NodeStorage
  /** The state in the storage's checkpoint (`readCheckpoint`), if there is one. */
  readonly recovered: RecoveredState | undefined
  /** Not started yet. */
  readonly mesh: Mesh
  readonly clock: Clock
  readonly wallNow: () => number
  /** How far the wall clock is ahead of the other members', milliseconds; undefined while that is not known. */
  readonly clockAheadMs?: () => number | undefined
  /** Connections of programs that speak AMQP; undefined if the node has no door for them. */
  readonly amqpConnections?: () => number | undefined
  /** Undefined: the node does not speak TLS. */
  readonly certificate?: CertificateReport | undefined
  /** In [0, 1). */
  readonly random: () => number
  readonly mintClusterId: () => string
  /** Draws a safe integer that nobody can guess. */
  readonly mintNonce: () => number
  /** A token for clients within this process. Nobody else can know it. */
  readonly ownToken?: string
  /**
   * How long all members must have known newer rules before the leader raises the machine version. Default: an hour.
   */
  readonly raiseAfterMs?: number
  /** A write of the log does not come back. Default: nobody checks. */
  readonly standsStill?: () => boolean
  /** The memory of the process. Default: nobody measures it. */
  readonly memoryBytes?: () => number
  /** Takes the durations of publishes and deliveries. Default: nobody needs them. */
  readonly durations?: DurationObserver
  /** Called at most once: the node cannot go on and has to be stopped. */
  readonly onFailed: (failure: Error) => void
}
