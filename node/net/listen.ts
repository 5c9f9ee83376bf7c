/** Opens a TCP port, for the main port and the adapters alike. */
import type { AddressInfo, Server } from 'node:net'
import { MeshError } from '../../wire/errors.ts'
import { formatHostPort, type HostPort } from '../config/address.ts'

/**
 * How many connections may wait to be accepted. The system lowers it to its own maximum (`net.core.somaxconn` on Linux).
 * With Node's default of 511, clients that connect together are delayed by seconds, or reset.
 */
const LISTEN_BACKLOG = 65_535

/**
 * Resolves with the bound address. Rejects with MeshError `Precondition` if the port cannot be opened, for example
 * because it is in use. The error's message begins with `prefix`.
 */
export function openPort(server: Server, address: HostPort, prefix = ''): Promise<AddressInfo> {
  return new Promise((resolve, reject) => {
    server.once('error', (cause: NodeJS.ErrnoException) => {
      const problem = cause.code === 'EADDRINUSE' ? `${formatHostPort(address)} is in use` : cause.message
      reject(new MeshError('Precondition', `${prefix}${problem}`, { cause }))
    })
    server.listen(address.port, address.host, LISTEN_BACKLOG, () => resolve(server.address() as AddressInfo))
  })
}
