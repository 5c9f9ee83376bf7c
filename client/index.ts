/** The client's entry point for Node. */

import { type Clock, systemClock } from './base/clock.ts'
import type { Connectable, ConnectOptions, PartialConnectOptions } from './base/connect-options.ts'
import type { ClientTlsOptions } from './base/tls-options.ts'
import type { Client, Platform } from './client.ts'
import { connectBySocket, connectByUrl, localServers } from './connect.ts'
import type { OpenSocket } from './connection/socket.ts'
import { openWebSocket } from './connection/ws-socket.ts'
import * as code from './operations.ts'

export * from './public-api.ts'

const platform: Platform = {
  operationsOf: (session, settings) => ({
    admin: new code.Admin(session, settings),
    operations: (_, call) => call(code),
  }),
}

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
  return connectByUrl(socketsWith, target, options, serversByDefault(), platform)
}

/**
 * The same as `connect`, over a custom transport, for example to a node in this process or in a test. `openSocket`
 * interprets the addresses in `servers`. `clock` replaces the system's time and randomness.
 */
export function connectWith(
  openSocket: OpenSocket,
  options: string | readonly string[] | ConnectOptions,
  clock: Clock = systemClock,
): Promise<Client> {
  return connectBySocket(openSocket, options, clock, platform)
}

function serversByDefault(): readonly string[] {
  // White space separates addresses as well as commas do, since scripts often build `MESHMQ_SERVERS` from a list.
  const servers = (process.env.MESHMQ_SERVERS ?? '').split(/[\s,]+/).filter((server) => server !== '')
  return servers.length === 0 ? localServers : servers
}
