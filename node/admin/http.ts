/**
 * The HTTP API of a node: health, readiness, status, metrics, publishing (publish.ts) and cluster operations
 * (cluster.ts). It also admits the callers of `/request`, `/send` and `/job`, which node/calls serves.
 *
 *     GET /         the dashboard (dashboard.ts) for browsers; a plain-text description for other clients
 *     GET /livez    200 while the event loop runs
 *     GET /healthz  200 while the process is healthy, else 503
 *     GET /readyz   200 while the node serves clients, else 503 with the reason
 *     GET /status   the status as JSON; ?stateHash=0 omits the hash, which reads the whole state
 *     GET /cluster/status  the statuses of all members, which this node asks
 *     GET /metrics  Prometheus' text format
 *     /api/…        a part of RabbitMQ's management API, with its own login and errors (management/api.ts)
 *
 * If the cluster requires authentication, so do all routes that reveal or change queues and members (caller.ts). The
 * probes need none, since orchestrators have no credentials. The page at `/` shows the node's id and version only to
 * clients that may read /status.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { MeshError } from '../../wire/errors.ts'
import type { Need } from '../../wire/model/permissions/decisions.ts'
import { RefusedLogin } from '../../wire/model/permissions/login-refusal.ts'
import type { Permission } from '../../wire/model/permissions/types.ts'
import { Access, actorOf, type User } from '../auth/access.ts'
import { logAudit } from '../logging/audit.ts'
import type { Logger } from '../logging/logger.ts'
import { send, sendError, sendJson, sendMeshError } from './answers.ts'
import { callerOf, checkRates, hasCredentials, rejectionFor, setChallenge } from './caller.ts'
import { type ClusterControl, changeCluster, isClusterPath } from './cluster.ts'
import type { Dashboard } from './dashboard.ts'
import { hashedStatusOf } from './hashed-status.ts'
import { hostProblemOf, isFromForeignPage, mayComeFromPage, type Origins } from './host-check.ts'
import { isManagementPath, ManagementApi } from './management/api.ts'
import type { ManagementSource } from './management/source.ts'
import { NodeMetrics } from './metrics/metrics.ts'
import { acceptsHtml, renderPage } from './page.ts'
import { isPublishPath, type MessagePublisher, publishMessage } from './publish.ts'
import { BodyBudget } from './request-body.ts'
import type { AdminSource, ProbeResult } from './source.ts'
import { parseTarget } from './target.ts'

export interface AdminOptions {
  /**
   * Renders /metrics. It is passed in because the node records the durations of log syncs in it before this handler
   * exists. Default: a new instance.
   */
  readonly metrics?: NodeMetrics
  /** Authenticates callers and checks their permissions. Default: no authentication. */
  readonly access?: Access
  /** The web pages that may read a node without logins. Default: all. */
  readonly origins?: Origins
  /** Runs cluster operations. Default: their routes do not exist. */
  readonly cluster?: ClusterControl
  /** Receives the audit log. Default: no audit log. */
  readonly logger?: Logger
  /** Publishes the messages of `POST /publish/…`. Default: the publish route does not exist. */
  readonly publisher?: MessagePublisher
  /** Serves the routes for requests and jobs. Default: they do not exist. */
  readonly calls?: CallRoutes
  /** The files of the web UI. Default: browsers get a static page at `/`. */
  readonly dashboard?: Dashboard
  /** The data for RabbitMQ's management API. Default: the routes below `/api/` do not exist. */
  readonly management?: ManagementSource
}

/** An HTTP request of an authenticated caller. */
export interface Exchange extends Call {
  readonly user: User
  readonly bodies: BodyBudget
}

export interface CallRoutes {
  /** The method of the route with this path. Undefined if there is no such route. */
  methodOf(path: string): string | undefined
  /** Responds with `refusal`, if there is one. Rejects only on a bug. */
  serve(exchange: Exchange, refusal?: MeshError): Promise<void>
}

export type AdminHandler = (request: IncomingMessage, response: ServerResponse) => void

interface Call {
  readonly url: URL
  readonly request: IncomingMessage
  readonly response: ServerResponse
}

type Route = (call: Call) => void | Promise<void>

const readMethods = ['GET', 'HEAD']
const changeMethods = ['POST']

export function createAdminHandler(source: AdminSource, options: AdminOptions = {}): AdminHandler {
  const bodies = new BodyBudget()
  const { access = new Access([]), logger, calls, cluster, dashboard, publisher, origins } = options
  const hostProblem = (request: IncomingMessage) =>
    origins && access.isOpen && mayComeFromPage(request) ? hostProblemOf(request, origins) : undefined
  const pageRefusal = (request: IncomingMessage, { identity }: User) => {
    if (origins && isFromForeignPage(request, origins, identity !== undefined))
      return new MeshError('Forbidden', 'web pages of this origin may not call services or use jobs')
    // A page whose domain resolves to this node names its origin in a POST, but not in a GET.
    const problem = request.method === 'GET' ? hostProblem(request) : undefined
    return problem === undefined ? undefined : new MeshError('Forbidden', problem)
  }
  const open = openRoutes(source, dashboard, async (request) => !hostProblem(request) && maySeeStatus(request, access))
  const guarded = guardedRoutes(source, options.metrics ?? new NodeMetrics(), cluster)
  const management = options.management && new ManagementApi({ source: options.management, report: source, access })
  return (request, response) => {
    const url = parseTarget(request.url)
    const path = url?.pathname ?? request.url ?? ''
    // `OPTIONS *` refers to the server as a whole (RFC 9110 §9.3.7).
    if (request.method === 'OPTIONS' && path === '*') return sendMethods(response, [...readMethods, ...changeMethods])
    // The dashboard's files contain no cluster data, so they need no authentication.
    if (dashboard?.serves(path) && readMethods.includes(request.method ?? '')) {
      return dashboard.send(path, request, response)
    }
    if (management !== undefined && url !== undefined && isManagementPath(path)) {
      if (request.method === 'OPTIONS') return sendMethods(response, [...readMethods, 'PUT', 'POST', 'DELETE'])
      return void management.serve(url, request, response)
    }
    const route = Object.hasOwn(open, path) ? open[path] : Object.hasOwn(guarded, path) ? guarded[path] : undefined
    const changes = cluster !== undefined && isClusterPath(path)
    const publishes = publisher !== undefined && isPublishPath(path)
    const callMethod = calls?.methodOf(path)
    if (url === undefined || (route === undefined && !changes && !publishes && !callMethod))
      return sendError(response, 404, 'NotFound', `nothing is served at ${path}`)
    const methods = callMethod ? [callMethod] : changes || publishes ? changeMethods : readMethods
    if (request.method === 'OPTIONS') return sendMethods(response, methods)
    if (!methods.includes(request.method ?? '')) {
      response.setHeader('Allow', methods.join(', '))
      return sendError(response, 405, 'Validation', `${path} answers only ${methods.join(' and ')}`)
    }
    const serve = (user: User) => {
      const excess = checkRates(request, response, access, user)
      if (callMethod)
        return calls?.serve({ url, request, response, user, bodies }, excess ?? pageRefusal(request, user))
      if (excess !== undefined) {
        if (publishes) publisher.countRefused(excess.code)
        return sendMeshError(response, excess)
      }
      const requirePermission = (permission: Need, subject?: string) => {
        try {
          access.require(user, permission, subject)
          if (!access.isCurrent(user)) throw new MeshError('Forbidden', 'the credentials are no longer accepted')
        } catch (error) {
          throw rejectionFor(error, source.knowsUsers())
        }
      }
      if (changes) {
        return changeCluster(cluster, path, request, response, {
          check: () => requirePermission('admin'),
          report: (action, subject, result) => {
            const from = request.socket.remoteAddress
            if (logger !== undefined) logAudit(logger, { ...actorOf(user), from, action, subject, result })
          },
        })
      }
      if (publishes)
        return publishMessage(
          publisher,
          bodies,
          user,
          // Check the caller's permission here. The message may be published through a shared SDK client that has all
          // permissions.
          (topic) => requirePermission(access.needToPublish(user, topic), topic),
          url,
          request,
          response,
        )
      const problem = hostProblem(request)
      if (problem !== undefined) return sendError(response, 403, 'Forbidden', problem)
      return route?.({ url, request, response })
    }
    // A route's promise rejects only on a bug. That ends the process, like every unhandled rejection.
    if (Object.hasOwn(open, path)) void route?.({ url, request, response })
    else
      void serveCaller({
        request,
        response,
        access,
        source,
        permission: changes || publishes || callMethod ? undefined : 'observe',
        serve,
      })
  }
}

interface GuardedCall {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly access: Access
  readonly source: AdminSource
  /** The permission that the route needs. Undefined if `serve` checks the permission itself. */
  readonly permission: Permission | undefined
  readonly serve: (user: User) => void | Promise<void>
}

/** Responds with 401 if the caller is not authenticated, and with 403 if the permission is denied. */
async function serveCaller({ request, response, access, source, permission, serve }: GuardedCall): Promise<void> {
  // A failed login is reported as final only if the node knew all users when the login began. So check that first: the
  // node may catch up while the password is being checked against an outdated user list.
  const readiness = hasCredentials(request) ? source.knowsUsers() : { ok: true }
  let user: User
  try {
    user = await callerOf(request, access)
    if (permission !== undefined) access.require(user, permission)
  } catch (thrown) {
    const error = rejectionFor(thrown, readiness)
    if (!(error instanceof MeshError)) throw error
    if (error.code !== 'Unauthorized') return sendMeshError(response, error)
    setChallenge(response, access)
    return sendJson(response, 401, {
      error: { code: error.code, message: error.message, ...(error instanceof RefusedLogin && error.refusal) },
    })
  }
  await serve(user)
}

function openRoutes(
  source: AdminSource,
  dashboard: Dashboard | undefined,
  showsStatus: (request: IncomingMessage) => Promise<boolean>,
): Record<string, Route> {
  return {
    '/': async ({ request, response }) => {
      if (dashboard?.isBuilt && acceptsHtml(request.headers.accept)) return dashboard.sendPage(request, response)
      const info = (await showsStatus(request)) ? source.status() : undefined
      const { contentType, headers, body } = renderPage(request.headers.accept, info)
      send(response, 200, contentType, body, headers)
    },
    '/livez': ({ response }) => sendProbeResult(response, { ok: true }),
    '/healthz': ({ response }) => sendProbeResult(response, source.healthy()),
    '/readyz': ({ response }) => sendProbeResult(response, source.ready()),
  }
}

function guardedRoutes(
  source: AdminSource,
  metrics: NodeMetrics,
  cluster: ClusterControl | undefined,
): Record<string, Route> {
  const hashedStatus = hashedStatusOf(source)
  return {
    '/status': async ({ url, response }) => {
      sendJson(response, 200, url.searchParams.get('stateHash') === '0' ? source.status() : await hashedStatus())
    },
    ...(cluster && { '/cluster/status': async ({ response }) => sendJson(response, 200, await cluster.statuses()) }),
    // Rendering the metrics rejects only on a bug. That ends the process, like every unhandled rejection.
    '/metrics': async ({ response }) =>
      send(response, 200, metrics.contentType, await metrics.render(source.metrics())),
  }
}

function sendMethods(response: ServerResponse, methods: readonly string[]): void {
  response.writeHead(204, { Allow: methods.join(', ') })
  response.end()
}

async function maySeeStatus(request: IncomingMessage, access: Access): Promise<boolean> {
  if (!hasCredentials(request)) return access.isOpen
  const user = await callerOf(request, access).catch(() => undefined)
  return access.may(user, 'observe')
}

function sendProbeResult(response: ServerResponse, { ok, reason, warnings = [] }: ProbeResult): void {
  const warned = warnings.length > 0 ? { warnings } : {}
  if (ok) sendJson(response, 200, { status: 'ok', ...warned })
  else sendJson(response, 503, { status: 'unavailable', reason: reason ?? 'unknown', ...warned })
}
