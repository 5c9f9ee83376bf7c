/** The entry point for services that embed a node: `import { startNode } from 'meshmq/node'`. */
import type { Client, ConnectOptions } from '../client/index.ts'
import { MeshError } from '../wire/errors.ts'
import type { OptionsByAdapter } from './adapters/options.ts'
import type { NodeStatus } from './base/node-status.ts'
import type { BaseNodeOptions } from './config/options.ts'
import { embeddedNodeOf } from './embedded-node.ts'
import { startOnThread } from './thread/host.ts'
import { fieldsOf } from './thread/values.ts'

export type { Role } from '../raft/index.ts'
export type {
  AmqpOptions,
  KafkaExternalOptions,
  KafkaOptions,
  OptionsByAdapter,
  RedisOptions,
  RedisSentinelOptions,
  SqsOptions,
} from './adapters/options.ts'
export type {
  BackupVerification,
  BucketReference,
  MissingMessages,
  RestoreNodeOptions,
  RestoreReport,
} from './backup/reports.ts'
export type { AdapterStatus, MemberProgress, MemberStatus, NodeStatus } from './base/node-status.ts'
export type { AdapterOptions, BucketOptions, IssuerOptions, TlsOptions } from './config/options.ts'
export type { LogFields, Logger, LogLevel } from './logging/logger.ts'
export { backupNode, repairNode, restoreNode, verifyBackup } from './offline/on-demand.ts'
export type { RepairReport } from './storage/repair/report.ts'

/**
 * The options of `startNode`, and the keys of the JSON file of `meshmq start --config`. The end of a name gives the
 * unit: `Ms` for milliseconds, `Bytes` for bytes. Unknown options and values out of range are rejected.
 *
 * The limits of messages, queues and clients are the same on all nodes and cannot be configured.
 */
export interface NodeOptions extends BaseNodeOptions, OptionsByAdapter {
  /**
   * Only for `startNode`. With `false` the node shares the event loop and the heap of the service, which suits tests and
   * services that never block. Default: true, so the node runs on a worker thread.
   */
  readonly thread?: boolean | undefined
  /**
   * Only for `startNode`. If the service's event loop is blocked for this long, the node's thread disconnects the
   * service's clients, so that their messages go to other consumers. Default: 600,000.
   */
  readonly blockedMsMax?: number | undefined
}

/** A node that runs in this process. */
export interface MeshNode extends AsyncDisposable {
  /** The name of this node in its cluster, as given in the option `id`. */
  readonly id: string
  /** The URL for clients on this machine: `ws://host:port`, or `wss://host:port` with TLS. */
  readonly url: string
  /** The bound port for clients, peers and HTTP. */
  readonly port: number
  /** The bound port of each protocol adapter that the options enable, by the name of its option. */
  readonly adapterPorts: { readonly [Name in keyof OptionsByAdapter]?: number }
  /** The bound port of the AMQP adapter, if it is enabled. The same as `adapterPorts.amqp`. */
  readonly amqpPort: number | undefined
  /**
   * Resolves when the node serves clients: it knows a leader and has caught up with it. Rejects if the node fails or
   * stops first.
   */
  ready(): Promise<void>
  /**
   * Connects an SDK client to this node in process, without TCP. Unless the options give a user or a token, the client
   * has all permissions.
   */
  connect(options?: Omit<ConnectOptions, 'servers'>): Promise<Client>
  /**
   * Returns the node's status, as `/status` does. `stateHash` adds a hash of the replicated state, for comparing nodes.
   * Computing it blocks the node while it reads the whole state; `GET /status` computes it without blocking.
   *
   * The call waits for the node's thread: up to 50 ms, or a minute for the hash. Without an answer it returns an earlier
   * status, which has `stale: true` and no hash. A thread that has stopped computes no hash.
   */
  status(wants?: { readonly stateHash?: boolean }): NodeStatus
  /**
   * Stops the node gracefully: moves its clients to other nodes, disconnects its peers and closes its files.
   * Idempotent.
   */
  stop(): Promise<void>
  /** The same as `stop()`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>
  /**
   * Removes this node from its cluster for good, and then stops it. Its directory never joins by itself again. Rejects
   * with MeshError, and the node keeps running: `Precondition` if the quorum or the only copy of a stream's pages would
   * be at risk, and `NoQuorum` if no leader has confirmed the removal within 30 seconds.
   */
  leave(): Promise<void>
  /**
   * Rejects when the node has stopped itself after a disk failure, corruption, a full heap or a violated invariant, or
   * because the cluster has removed it. An unhandled rejection ends the process. Never resolves.
   */
  readonly failed: Promise<never>
}

/**
 * Starts a node in this process, on a thread of its own. Resolves when the node listens. Members may start in any order
 * (see `ready`).
 *
 * Rejects with MeshError: `Validation` for invalid options, `Precondition` for a port in use. Rejects with a storage
 * error if the data directory is corrupt, is in use, or belongs to another node.
 */
export async function startNode(options: NodeOptions): Promise<MeshNode> {
  const { thread = true, blockedMsMax = 600_000, ...others } = fieldsOf(options ?? {})
  if (typeof thread !== 'boolean') throw new MeshError('Validation', 'thread: must be true or false')
  if (!Number.isSafeInteger(blockedMsMax) || blockedMsMax < 1)
    throw new MeshError(
      'Validation',
      'blockedMsMax: must be a whole number of milliseconds, at least 1, without a unit',
    )
  const node = thread
    ? await startOnThread(others, blockedMsMax)
    : embeddedNodeOf(await (await import('./server.ts')).Node.start(others))
  return { ...node, [Symbol.asyncDispose]: node.stop }
}
