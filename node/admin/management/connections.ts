/**
 * `/api/connections`: lists and closes the AMQP connections of all nodes. The replica knows their sessions, and each
 * member is asked for the details of its own sockets.
 */

import { MeshError } from '../../../wire/errors.ts'
import type { ConnectionRow } from '../../../wire/frames/queries.ts'
import { userNameOf } from '../../../wire/model/permissions/principal.ts'
import { actorOf, principalOf } from '../../auth/access.ts'
import { parseHostPort } from '../../config/address.ts'
import { logAudit } from '../../logging/audit.ts'
import { notFound, notPermitted, unavailable } from './errors.ts'
import type { Named } from './lists.ts'
import { visitAll } from './slices.ts'
import type { Call } from './source.ts'
import { View } from './view.ts'

/** The number of sessions about which the members are asked at a time. */
const BATCH = 500

interface Selection {
  readonly name?: string
  readonly user?: string
  readonly vhost?: string | undefined
}

/** A user without `observe` sees only its own connections, as in RabbitMQ. */
export async function listConnections(call: Call, selection: Selection = {}): Promise<Named[]> {
  const view = new View(call)
  const { user = view.observes ? undefined : call.user.name, vhost } = selection
  if (!view.observes && user !== call.user.name) throw notPermitted('Not monitor user')
  if (vhost !== undefined) view.checkHost(vhost)
  const rows: Named[] = []
  await visitAll(await find(call, selection.name, user), (connection) => {
    if (!view.observes && connection.user !== principalOf(call.user)) return
    const isWanted = vhost === undefined || connection.amqp?.virtualHost === vhost
    if (isWanted && connection.address !== undefined) rows.push(rowOf(connection))
  })
  return rows
}

export async function showConnection(call: Call, name: string): Promise<object> {
  const [row] = await listConnections(call, { name })
  if (row === undefined) throw notFound()
  return row
}

/** Closes one connection or all of a user, with the permission and the audit lines of `admin.closeConnection`. */
export async function closeConnections(call: Call, { name, user }: Selection): Promise<void> {
  const { access, address: from, source, user: caller } = call
  const audit = (subject: string, result: string) =>
    logAudit(source.logger, { ...actorOf(caller), from, action: 'closeConnection', subject, result })
  if (!access.may(caller, 'manage')) {
    audit((name ?? user ?? '').slice(0, 255), 'Forbidden')
    throw notPermitted("closing connections needs the permission 'manage'")
  }
  const connections = await find(call, name, user)
  if (name !== undefined && connections.length === 0) throw notFound()
  /** The error of each node that has failed to close a connection. Its other connections would wait for it in vain. */
  const failures = new Map<string, MeshError>()
  for (const { node, session } of connections) {
    if (failures.has(node)) continue
    try {
      await source.members.close(session)
      audit(String(session), 'done')
    } catch (error) {
      if (!(error instanceof MeshError)) throw error
      audit(String(session), error.code)
      if (error.code !== 'NotFound') failures.set(node, error)
    }
  }
  for (const { message } of failures.values()) throw unavailable(message)
}

/**
 * Finds the AMQP connections with this name or user. Only its node knows a session's protocol. So the result also has the
 * matching sessions of a node that does not answer, which have no `address`.
 */
async function find({ source }: Call, name: string | undefined, user: string | undefined): Promise<ConnectionRow[]> {
  const { sessions } = source.replica.machine
  const [candidates, found]: [ConnectionRow[], ConnectionRow[]] = [[], []]
  const add = (rows: ConnectionRow[], info: ReturnType<typeof sessions.get>) => {
    if (info?.attachment === undefined || (user !== undefined && user !== userOf(info))) return
    const { session, name: client, attachment, consumers, listeners, unsettled } = info
    rows.push({ session, client, user: info.user, node: attachment.node, consumers, listeners, unsettled })
  }
  if (name !== undefined) add(candidates, sessions.get(Number(/\((\d{1,16})\)$/.exec(name)?.[1])))
  else {
    for (const { node, bootId } of [...sessions.boots()]) {
      const amqp = await source.members.amqpSessions(node)
      await visitAll(sessions.attachedTo(node, bootId), (info) => {
        if (amqp === undefined) add(found, info)
        else if (amqp.has(info.session)) add(candidates, info)
      })
    }
  }
  for (let at = 0; at < candidates.length; at += BATCH) {
    for (const each of await source.members.describe(candidates.slice(at, at + BATCH))) {
      // The session of a request to this API belongs to the adapter too, but has no AMQP connection.
      const isMatch = each.amqp !== undefined && (name === undefined || nameOf(each) === name)
      if (isMatch || each.protocol === undefined) found.push(each)
    }
  }
  return found
}

/** RabbitMQ names a connection by its two addresses, which repeat among nodes and over time. A session does not. */
function nameOf({ address, node, session }: ConnectionRow): string {
  return `${address} -> ${node} (${session})`
}

/** A connection without a user has logged in as `guest`, or with a node's token. */
function userOf({ user }: Pick<ConnectionRow, 'user'>): string {
  return userNameOf(user) || 'guest'
}

function rowOf(connection: ConnectionRow) {
  const { address = '', ageMs = 0, amqp, node } = connection
  const peer = parseHostPort(address)
  return {
    name: nameOf(connection),
    node,
    user: userOf(connection),
    vhost: amqp?.virtualHost,
    protocol: 'AMQP 0-9-1',
    type: 'network',
    state: amqp?.isBlocked ? 'blocked' : 'running',
    ssl: amqp?.hasTls,
    host: amqp?.socket?.host,
    port: amqp?.socket?.port,
    recv_oct: amqp?.socket?.bytesRead,
    send_oct: amqp?.socket?.bytesWritten,
    peer_host: peer?.host,
    peer_port: peer?.port,
    connected_at: Date.now() - ageMs,
    channels: amqp?.channels,
    user_provided_name: amqp?.properties.connection_name,
    client_properties: amqp?.properties ?? {},
  }
}
