/** The entry point for services that embed a node: `import { startNode } from 'meshmq/node'`. */
import type { Client, ConnectOptions } from '../client/index.ts'
import type { NodeStatus } from './admin/index.ts'
import type { NodeOptions } from './config/config.ts'
import { Node } from './server.ts'

export type { NodeStatus } from './admin/index.ts'
export type { NodeOptions } from './config/config.ts'
export type { Logger, LogLevel } from './logging/logger.ts'
export { type BackupVerification, backupNode, verifyBackup } from './offline/backups.ts'
export { repairNode } from './offline/repair.ts'
export { restoreNode } from './offline/restore.ts'

export interface MeshNode {
  readonly id: string
  /** The URL under which clients on this machine reach the node: `ws://host:port`. */
  readonly url: string
  readonly port: number
  /** Where programs that speak AMQP 0-9-1 connect. Undefined without the option `amqp`. */
  readonly amqpPort: number | undefined
  /**
   * Resolves once the node serves clients: it knows a leader and has caught up with it. Rejects when the node fails or stops before
   * that.
   */
  ready(): Promise<void>
  /** Connects an SDK client to this node, without TCP in between. It has the same API as `connect`. */
  connect(options?: Omit<ConnectOptions, 'servers'>): Promise<Client>
  status(wants?: { readonly stateHash?: boolean }): NodeStatus
  /** Sends the node's clients elsewhere, leaves the mesh and closes the files. May be called again. */
  stop(): Promise<void>
  /**
   * Rejects when the node has stopped itself because of a failed disk, damage or a broken invariant. If nobody handles the rejection,
   * it ends the process. Never resolves.
   */
  readonly failed: Promise<never>
}

/**
 * Starts a node in this process. Resolves when the node listens. Members may start in any order (see `ready`).
 *
 * Rejects with MeshError: `Validation` for bad options, `Precondition` for a port in use. Rejects with the storage's errors when the
 * directory is damaged, in use or another node's.
 */
export async function startNode(options: NodeOptions): Promise<MeshNode> {
  const node = await Node.start(options)
  return {
    id: node.config.id,
    url: node.url,
    port: node.address.port,
    amqpPort: node.amqpAddress?.port,
    ready: () => node.ready(),
    connect: (clientOptions) => node.connect(clientOptions),
    status: (wants) => node.status(wants),
    stop: () => node.stop(),
    failed: node.failed,
  }
}
