/**
 * The part of RabbitMQ's management API that deployment tools use (docs/reference/rabbitmq-management-api.md).
 *
 * node/admin/management/ authenticates each request, and passes it here if the replica alone cannot answer it. The
 * request then runs through the adapter's AMQP methods, with an SDK client that is logged in as the caller. So its
 * checks, errors and audit log entries are the same as for an AMQP client.
 */
import type { Client } from '../../../../client/index.ts'
import { RawClient } from '../../../../client/raw/index.ts'
import { MeshError } from '../../../../wire/errors.ts'
import { AmqpError } from '../codec/errors.ts'
import * as bindings from './bindings.ts'
import type { Call, Reply, Services } from './call.ts'
import { exportDefinitions, importDefinitions } from './definitions.ts'
import * as exchanges from './exchanges.ts'
import * as permissions from './permissions.ts'
import { policyRoutes } from './policies.ts'
import { deleteQueue, purgeQueue, putQueue } from './queues.ts'
import * as users from './users.ts'
import { deleteVirtualHost, putVirtualHost } from './virtual-hosts.ts'

// biome-ignore lint/suspicious/noExplicitAny: each handler takes as many segments as its path has wildcards
type Handler = (call: Call, ...segments: any) => Promise<Reply>

const [policies, operatorPolicies] = [policyRoutes(false), policyRoutes(true)]

/** The handlers by path below `/api/` and by method. A `*` matches one path segment, which the handler gets. */
const routes: Readonly<Record<string, Readonly<Record<string, Handler>>>> = {
  'vhosts/*': { PUT: putVirtualHost, DELETE: deleteVirtualHost },
  'vhosts/*/permissions': { GET: permissions.listPermissionsIn },
  'queues/*/*': { PUT: putQueue, DELETE: deleteQueue },
  'queues/*/*/contents': { DELETE: purgeQueue },
  'queues/*/*/bindings': { GET: bindings.listQueueBindings },
  exchanges: { GET: exchanges.listExchanges },
  'exchanges/*': { GET: exchanges.listExchanges },
  'exchanges/*/*': { GET: exchanges.showExchange, PUT: exchanges.putExchange, DELETE: exchanges.deleteExchange },
  'exchanges/*/*/bindings/*': { GET: bindings.listExchangeBindings },
  bindings: { GET: bindings.listBindings },
  'bindings/*': { GET: bindings.listBindings },
  'bindings/*/e/*/*/*': { GET: bindings.listBindingsBetween, POST: bindings.postBinding },
  'bindings/*/e/*/*/*/*': { GET: bindings.showBinding, DELETE: bindings.deleteBinding },
  policies: { GET: policies.list },
  'policies/*': { GET: policies.list },
  'policies/*/*': { GET: policies.show, PUT: policies.put, DELETE: policies.delete },
  'operator-policies': { GET: operatorPolicies.list },
  'operator-policies/*': { GET: operatorPolicies.list },
  'operator-policies/*/*': { GET: operatorPolicies.show, PUT: operatorPolicies.put, DELETE: operatorPolicies.delete },
  users: { GET: users.listUsers },
  'users/*': { GET: users.showUser, PUT: permissions.putUserWithPermissions, DELETE: users.deleteUser },
  'users/*/permissions': { GET: permissions.listPermissionsOf },
  permissions: { GET: permissions.listPermissions },
  'permissions/*/*': {
    GET: permissions.showPermissions,
    PUT: permissions.putPermissions,
    DELETE: permissions.deletePermissions,
  },
  definitions: { GET: exportDefinitions, POST: importDefinitions },
  'definitions/*': { GET: exportDefinitions, POST: importDefinitions },
}

const table = Object.entries(routes).map(([path, handlers]) => ({ words: path.split('/'), handlers }))

export interface ManagementRequest extends Pick<Call, 'user' | 'query' | 'body'> {
  readonly method: string
  /** The decoded segments of the path below `/api/`. */
  readonly segments: readonly string[]
}

export function methodsFor(segments: readonly string[]): string[] {
  return Object.keys(routeOf(segments)?.handlers ?? {})
}

/**
 * Serves a request whose method is one of `methodsFor`. `connect` logs in as its caller. Errors become replies.
 */
export async function serve(
  services: Services,
  connect: () => Promise<Client>,
  request: ManagementRequest,
): Promise<Reply> {
  const { method, segments, ...fields } = request
  const { words, handlers } = routeOf(segments)!
  let client: Client | undefined
  try {
    client = await connect()
    const call = { ...fields, services, client, raw: RawClient.of(client) }
    return await handlers[method]!(call, ...segments.filter((_, i) => words[i] === '*'))
  } catch (error) {
    if (error instanceof MeshError) return errorReply(statuses[error.code] ?? 503, error.message)
    if (error instanceof AmqpError) return errorReply(amqpStatuses[error.code] ?? 400, error.message)
    // An unexpected error. The node can keep running, since the request made changes only through an SDK client.
    services.config.logger.error('a request to the management API has failed', { method, error: String(error) })
    return errorReply(500, 'the request has failed; the log of the node has the cause')
  } finally {
    // Ignore errors from closing the client. A request that changes its own user may have ended the session.
    await client?.close().catch(() => {})
  }
}

function routeOf(segments: readonly string[]): (typeof table)[number] | undefined {
  return table.find(
    ({ words }) => words.length === segments.length && words.every((word, i) => word === '*' || word === segments[i]),
  )
}

type ErrorStatus = 400 | 401 | 404 | 500 | 503

const statuses: { readonly [Code in MeshError['code']]?: ErrorStatus } = {
  Validation: 400,
  Precondition: 400,
  Conflict: 400,
  LimitExceeded: 400,
  PayloadTooLarge: 400,
  Unsupported: 400,
  Unauthorized: 401,
  Forbidden: 401,
  NotFound: 404,
}
const amqpStatuses: Readonly<Record<number, ErrorStatus>> = { 403: 401, 404: 404 }
const errorNames = {
  400: 'bad_request',
  401: 'not_authorised',
  404: 'Object Not Found',
  500: 'internal_server_error',
  503: 'service_unavailable',
}

/** Clients compare the whole body of a 404, so it has RabbitMQ's reason. */
function errorReply(status: ErrorStatus, message: string): Reply {
  const reason = status === 404 ? { reason: 'Not Found', detail: message } : { reason: message }
  return { status, body: { error: errorNames[status], ...reason } }
}
