/**
 * RabbitMQ's management HTTP API, below `/api/` (docs/reference/rabbitmq-management-api.md). Every node answers the
 * requests of monitoring tools from its own replica of the state (routes.ts). All other requests run in a session of
 * their caller (forward.ts).
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { setTimeout } from 'node:timers/promises'
import { principalOf } from '../../auth/access.ts'
import { systemClock } from '../../base/clock.ts'
import { hasClosed } from '../../base/stall-watch.ts'
import { checkRates } from '../caller.ts'
import { columnsOf } from './columns.ts'
import { ApiError, notAuthenticated, notFound, unavailable } from './errors.ts'
import { readJson, sendReply } from './forward.ts'
import { arranged, type Named } from './lists.ts'
import { logIn } from './login.ts'
import { RegexFilter } from './regex-filter.ts'
import { RowList, sendList, sendValue } from './response.ts'
import { Routes, segmentsOf } from './routes.ts'
import { ScanLimiter } from './scan-limiter.ts'
import type { ManagedNode } from './source.ts'

/**
 * How many times a request checks whether the node has become ready, before it fails with 503. Together the checks last
 * about as long as an election.
 */
const READY_POLLS = 30
const POLL_MS = 50
/** Some monitors send their password only if the challenge has RabbitMQ's realm. */
const CHALLENGE = 'Basic realm="RabbitMQ Management", charset="UTF-8"'
/** The lists of the session routes that RabbitMQ paginates. */
const PAGINATED = /^\/api\/(users|exchanges(\/[^/]+)?)\/?$/

export function isManagementPath(path: string): boolean {
  return path === '/api' || path.startsWith('/api/')
}

export class ManagementApi {
  readonly #node: ManagedNode
  readonly #regexes = new RegexFilter()
  readonly #routes = new Routes(this.#regexes)
  readonly #scans = new ScanLimiter()
  /**
   * Limits the concurrent requests that run in a session of their caller. `#scans` limits those that read all queues.
   */
  readonly #sessions = new ScanLimiter()

  constructor(node: ManagedNode) {
    this.#node = node
  }

  /** Errors become HTTP responses, so the promise rejects only on a bug. */
  async serve(url: URL, request: IncomingMessage, response: ServerResponse): Promise<void> {
    try {
      await this.#serve(url, request, response)
    } catch (error) {
      if (!(error instanceof ApiError)) throw error
      if (error.status === 401) response.setHeader('WWW-Authenticate', CHALLENGE)
      sendValue(response, error.status, error.body)
    }
  }

  async #serve(url: URL, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const segments = segmentsOf(url.pathname)
    const method = request.method === 'HEAD' ? 'GET' : (request.method ?? '')
    const route = this.#routes.find(segments)
    const remove = method === 'DELETE' ? route?.remove : undefined
    const reads = route !== undefined && (method === 'GET' || remove !== undefined) ? route.reads : 'session'
    const sessionRoutes = reads === 'session' ? await this.#node.source.sessionRoutes().catch(notLoaded) : undefined
    if (sessionRoutes !== undefined) {
      const own = route === undefined ? [] : route.remove ? ['GET', 'DELETE'] : ['GET']
      checkMethod(url.pathname, method, [...own, ...sessionRoutes.methodsFor(segments)], response)
    }
    const { socket } = request
    const local = { host: socket.localAddress ?? '', port: socket.localPort ?? 0 }
    const { user, credentials } = await logIn(this.#node, request)
    const excess = checkRates(request, response, this.#node.access, user)
    if (excess !== undefined) throw new ApiError(429, { error: 'too_many_requests', reason: excess.message })
    const query = url.searchParams
    const select = columnsOf(query)
    const answer = async () => {
      // The client may have given up while its request waited.
      if (method === 'GET' ? socket.destroyed : await hasClosed(systemClock, socket)) return
      if (reads !== 'node') this.#checkReady()
      if (!this.#node.access.isCurrent(user)) throw notAuthenticated()
      if (sessionRoutes !== undefined) {
        const body = await readJson(request, segments[0] === 'definitions' && this.#node.access.may(user, 'admin'))
        const fields = { method, segments, user: user.kind === 'user' ? user.name : '', query, body }
        const reply = await sessionRoutes.serve(fields, credentials, socket.remoteAddress)
        if (reply.rows === undefined || !PAGINATED.test(url.pathname)) return await sendReply(response, reply, select)
        return await sendList(response, await arranged([...reply.rows] as Named[], query, this.#regexes), select)
      }
      const call = { ...this.#node, user, query, local, address: socket.remoteAddress }
      if (remove !== undefined) return await remove(call).then(() => sendReply(response, { status: 204 }, select))
      const value = await route!.handle(call)
      if (value instanceof RowList) await sendList(response, value, select)
      else sendValue(response, 200, select(value as object))
    }
    for (let polls = 0; reads !== 'node' && polls < READY_POLLS && !this.#node.report.ready().ok; polls++) {
      await setTimeout(POLL_MS, undefined, { ref: false })
    }
    const limiter = reads === 'session' ? this.#sessions : reads === 'all queues' ? this.#scans : undefined
    await (limiter === undefined ? answer() : limiter.run(principalOf(user), answer))
  }

  /** An autoscaler must not act on the outdated counts of a node that is cut off or catching up. */
  #checkReady(): void {
    const { reason } = this.#node.report.ready()
    if (reason !== undefined) throw unavailable(reason)
  }
}

function checkMethod(path: string, method: string, served: readonly string[], response: ServerResponse): void {
  if (served.length === 0) throw notFound(`meshmq does not serve ${path}`)
  if (served.includes(method)) return
  response.setHeader('Allow', served.join(', ').replace('GET', 'GET, HEAD'))
  throw new ApiError(405, {
    error: 'method_not_allowed',
    reason: `meshmq serves only ${served.join(', ')} for ${path}`,
  })
}

/** The routes that need a session are loaded at their first use. By then, npm may have installed another release. */
function notLoaded(error: NodeJS.ErrnoException): never {
  if (error.code !== 'ERR_MODULE_NOT_FOUND') throw error
  const reason = 'the files of the package have changed since the node started: restart the node'
  throw new ApiError(503, { error: 'service_unavailable', reason })
}
