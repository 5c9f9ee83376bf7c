/** Creates a client from its options, on any kind of socket. */

import { type Clock, systemClock } from './base/clock.ts'
import {
  type Connectable,
  type ConnectOptions,
  type PartialConnectOptions,
  readOptions,
  withOptions,
} from './base/connect-options.ts'
import type { ClientTlsOptions } from './base/tls-options.ts'
import { Client, type Platform } from './client.ts'
import { clientUrl } from './connection/server-url.ts'
import type { OpenSocket } from './connection/socket.ts'

/** @internal */
export async function connectBySocket(
  openSocket: OpenSocket,
  options: string | readonly string[] | ConnectOptions,
  clock: Clock,
  platform: Platform,
): Promise<Client> {
  return Client.open(readOptions(options, clock), openSocket, clock, platform)
}

/** The addresses of the cluster that `meshmq dev` starts. */
export const localServers = ['ws://127.0.0.1:7101', 'ws://127.0.0.1:7102', 'ws://127.0.0.1:7103']

/**
 * All addresses are validated at once, not only when they are tried. `byDefault` is used if no servers are given.
 *
 * @internal
 */
export async function connectByUrl(
  socketsWith: (tls: ClientTlsOptions | undefined) => OpenSocket,
  target: Connectable | undefined,
  options: PartialConnectOptions | undefined,
  byDefault: readonly string[],
  platform: Platform,
): Promise<Client> {
  const settings = readOptions(withOptions(target, options), systemClock, byDefault)
  const servers = settings.servers.map(clientUrl)
  return Client.open({ ...settings, servers }, socketsWith(settings.tls), systemClock, platform)
}
