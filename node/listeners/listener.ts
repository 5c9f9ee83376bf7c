/**
 * A door lets one kind of caller into a node: clients, peers, people and probes with HTTP. Each door is a file, and
 * server.ts has all doors in one list, so another protocol is one more file and one more line.
 */
import type { HttpPort } from './http-port.ts'

export interface Listener {
  /**
   * Lets callers in: at the node's port, which opens when all doors have started, or at a port of the door's own.
   * Rejects with MeshError when that port cannot be opened.
   */
  start(port: HttpPort): void | Promise<void>
  /**
   * Lets nobody in any more, and resolves when all callers have left. Only for a door with a port of its own, since the
   * node's port does this for the others. Also called when the node could not start.
   */
  stop?(): Promise<void>
}
