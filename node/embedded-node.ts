/**
 * The interface that a service gets of its node (`MeshNode` in index.ts). If the node has a thread, the host gets copies
 * of these fields, and calls the methods by messages. So a new method must return a promise (node/thread/worker.ts).
 */
import type { ConnectOptions } from '../client/index.ts'
import type { Node } from './server.ts'

export type EmbeddedNode = ReturnType<typeof embeddedNodeOf>

export function embeddedNodeOf(node: Node) {
  const { adapterPorts } = node
  return {
    id: node.config.id,
    url: node.url,
    port: node.address.port,
    adapterPorts,
    amqpPort: adapterPorts.amqp,
    ready: () => node.ready(),
    connect: (options?: Omit<ConnectOptions, 'servers'>) => node.connect(options),
    status: (wants?: { readonly stateHash?: boolean }) => node.status(wants),
    stop: () => node.stop(),
    leave: () => node.leave(),
    failed: node.failed,
  }
}
