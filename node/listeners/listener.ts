/**
 * A listener accepts one kind of connection to a node: SDK clients, peers or plain HTTP. server.ts starts all
 * listeners. Other protocols are adapters (node/adapters/).
 */
import type { HttpPort } from './http-port.ts'

export interface Listener {
  /**
   * Starts accepting connections: on the node's main port, which opens after all listeners have started, or on a port
   * of its own. Rejects with MeshError if that port cannot be opened.
   */
  start(port: HttpPort): void | Promise<void>
  /**
   * Stops accepting connections, and resolves when all are closed. Only a listener with its own port needs this. Also
   * called after a failed start of the node.
   */
  stop?(): Promise<void>
}
