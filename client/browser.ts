/** The client's entry point for browsers. It has the same API as client/index.ts, on the browser's own WebSocket. */
import { MeshError } from '../wire/errors.ts'
import type { Connectable, PartialConnectOptions } from './base/connect-options.ts'
import type { ClientTlsOptions } from './base/tls-options.ts'
import type { Client } from './client.ts'
import { connectByUrl, localServers } from './connect.ts'
import { openBrowserSocket } from './connection/browser-socket.ts'
import type { OpenSocket } from './connection/socket.ts'

export * from './public-api.ts'

/**
 * Connects to a cluster from a browser, with the same arguments and errors as `connect` in Node. A browser has no
 * environment variables: without servers the client connects to the cluster that `meshmq dev` starts on this machine.
 */
export function connect(target?: Connectable, options?: PartialConnectOptions): Promise<Client> {
  const socketsWith = (tls?: ClientTlsOptions): OpenSocket => {
    if (tls === undefined) return openBrowserSocket
    throw new MeshError('Validation', 'a browser has no option tls: it uses its own trust store')
  }
  return connectByUrl(socketsWith, target, options, localServers)
}
