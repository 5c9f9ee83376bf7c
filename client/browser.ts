/** The client's entry point for browsers. It has the same API as client/index.ts, on the browser's own WebSocket. */
import { MeshError } from '../wire/errors.ts'
import { lazyAdmin } from './admin/lazy-admin.ts'
import { type Clock, systemClock } from './base/clock.ts'
import type { Connectable, ConnectOptions, PartialConnectOptions } from './base/connect-options.ts'
import { onDemand } from './base/on-demand.ts'
import type { ClientTlsOptions } from './base/tls-options.ts'
import type { Client, Platform } from './client.ts'
import { connectBySocket, connectByUrl, localServers } from './connect.ts'
import { openBrowserSocket } from './connection/browser-socket.ts'
import type { OpenSocket } from './connection/socket.ts'

export * from './public-api.ts'

const platform: Platform = {
  operationsOf(session, settings) {
    const operations = onDemand(() => import('./operations.ts'), session.clock, settings.requestTimeoutMs)
    const admin = lazyAdmin((options, call) => operations(options, ({ Admin }) => call(new Admin(session, settings))))
    return { admin, operations }
  },
}

/**
 * Connects to a cluster from a browser, with the same arguments and errors as `connect` in Node. A browser has no
 * environment variables: without servers the client connects to the cluster that `meshmq dev` starts on this machine.
 */
export function connect(target?: Connectable, options?: PartialConnectOptions): Promise<Client> {
  const socketsWith = (tls?: ClientTlsOptions): OpenSocket => {
    if (tls === undefined) return openBrowserSocket
    throw new MeshError('Validation', 'a browser has no option tls: it uses its own trust store')
  }
  return connectByUrl(socketsWith, target, options, localServers, platform)
}

/** The same as `connectWith` in Node. */
export function connectWith(
  openSocket: OpenSocket,
  options: string | readonly string[] | ConnectOptions,
  clock: Clock = systemClock,
): Promise<Client> {
  return connectBySocket(openSocket, options, clock, platform)
}
