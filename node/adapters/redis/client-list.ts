/** Describes connections for CLIENT INFO and CLIENT LIST. Each node describes its own (ADR 57). */

import { userNameOf } from '../../../wire/model/permissions/principal.ts'
import { systemClock } from '../../base/clock.ts'
import { inSlices } from '../../base/time-slice.ts'
import { formatHostPort } from '../../config/address.ts'
import type { Connection } from './command.ts'
import { heldBytesOf } from './held-memory.ts'

/** The maximum size of one node's CLIENT LIST output, which must fit into one message to a peer. */
const LIST_BYTES_MAX = 16 * 1024 * 1024

/** Lists all connections if `user` is null. Returns null if the output would be too long. */
export async function listClients(connections: Iterable<Connection>, user: string | null): Promise<string | null> {
  let text = ''
  await inSlices(systemClock, [...connections], (connection) => {
    const isListed = !connection.details.socket.destroyed && (user === null || principalOf(connection) === user)
    if (isListed && text.length <= LIST_BYTES_MAX) text += describeClient(connection)
  })
  return text.length <= LIST_BYTES_MAX ? text : null
}

/**
 * Two clients constrain the fields: go-redis rejects fields that Redis does not have, and redis-py before 6.3 requires
 * all the fields about buffers.
 */
export function describeClient(connection: Connection): string {
  const { details, subscriptions, queued } = connection
  const { socket } = details
  const secondsSince = (ms: number) => Math.floor((systemClock.now() - ms) / 1000)
  const patterns = subscriptions.list('pattern').length
  const fields = {
    id: connection.id,
    addr: addressOf(socket.remoteAddress, socket.remotePort),
    laddr: addressOf(socket.localAddress, socket.localPort),
    name: connection.name ?? '',
    age: secondsSince(details.openedMs),
    idle: secondsSince(details.activeMs),
    flags: `${subscriptions.size > 0 ? 'P' : ''}${queued ? 'x' : ''}${connection.isBlocked ? 'b' : ''}` || 'N',
    db: connection.database,
    sub: subscriptions.countFor('channel') - patterns,
    psub: patterns,
    ssub: subscriptions.countFor('shard'),
    multi: queued?.requests.length ?? -1,
    qbuf: socket.readableLength,
    'qbuf-free': 0,
    'argv-mem': 0,
    'multi-mem': queued?.bytes ?? 0,
    obl: 0,
    oll: 0,
    omem: socket.writableLength,
    'tot-mem': socket.readableLength + (queued?.bytes ?? 0) + heldBytesOf(connection) + socket.writableLength,
    cmd: details.command?.toLowerCase() ?? 'NULL',
    user: (userNameOf(principalOf(connection) ?? '') || 'default').replace(/[^!-~]/g, '?'),
    resp: connection.version,
    'lib-name': details.library['LIB-NAME'],
    'lib-ver': details.library['LIB-VER'],
  }
  const pairs = Object.entries(fields).map((field) => field.join('='))
  return `${pairs.join(' ')}\n`
}

function principalOf({ login, services }: Connection): string | undefined {
  return login.raw && services.host.principalOf(login.raw.session)
}

function addressOf(host = '', port = 0): string {
  return formatHostPort({ host: host.replace(/^::ffff:/, ''), port })
}
