/** The client's entry point for Node. */

import type { Connectable, PartialConnectOptions } from './base/connect-options.ts'
import type { ClientTlsOptions } from './base/tls-options.ts'
import type { Client } from './client.ts'
import { connectByUrl, localServers } from './connect.ts'
import type { OpenSocket } from './connection/socket.ts'
import { openWebSocket } from './connection/ws-socket.ts'

export * from './public-api.ts'

/**
 * Connects to a cluster through any of its nodes. `target` is one address, a list of addresses, or the options. The
 * options may also follow the addresses, as the second argument. If no argument gives servers, the environment variable
 * `MESHMQ_SERVERS` names them. Without that variable, the client connects to the cluster that `meshmq dev` starts on
 * this machine.
 *
 * Rejects at once with `Validation`, `Unauthorized`, `UnsupportedVersion`, `LimitExceeded` or `Aborted`, or after
 * `connectTimeoutMs` with `NoQuorum` or `Connection`.
 */
export function connect(target?: Connectable, options?: PartialConnectOptions): Promise<Client> {
  const socketsWith = (tls?: ClientTlsOptions): OpenSocket => {
    return (url, handlers) => openWebSocket(url, handlers, tls)
  }
  return connectByUrl(socketsWith, target, options, serversByDefault())
}

function serversByDefault(): readonly string[] {
  // White space separates addresses as well as commas do, since scripts often build `MESHMQ_SERVERS` from a list.
  const servers = (process.env.MESHMQ_SERVERS ?? '').split(/[\s,]+/).filter((server) => server !== '')
  return servers.length === 0 ? localServers : servers
}
