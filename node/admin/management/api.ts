/**
 * The read-only part of RabbitMQ's management HTTP API, below `/api/` (docs/reference/rabbitmq-management-api.md).
 * Every node answers from its own replica of the state.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { setTimeout } from 'node:timers/promises'
import { columnsOf } from './columns.ts'
import { ApiError, notAuthenticated, unavailable } from './errors.ts'
import { logIn } from './login.ts'
import { RowList, sendList, sendValue } from './response.ts'
import { Routes } from './routes.ts'
import { ScanLimiter } from './scan-limiter.ts'
import type { ManagedNode } from './source.ts'

/**
 * How many times a request checks whether the node has become ready, before it fails with 503. Together the checks last
 * about as long as an election.
 */
const READY_POLLS = 30
const POLL_MS = 50

export function isManagementPath(path: string): boolean {
  return path === '/api' || path.startsWith('/api/')
}

export class ManagementApi {
  readonly #node: ManagedNode
  readonly #routes = new Routes()
  readonly #scans = new ScanLimiter()

  constructor(node: ManagedNode) {
    this.#node = node
  }

  /** Serves one request. Errors become HTTP responses, so the promise rejects only on a bug. */
  async serve(url: URL, request: IncomingMessage, response: ServerResponse): Promise<void> {
    try {
      await this.#serve(url, request, response)
    } catch (error) {
      if (!(error instanceof ApiError)) throw error
      if (error.status === 401) response.setHeader('WWW-Authenticate', 'Basic realm="meshmq", charset="UTF-8"')
      if (error.status === 405) response.setHeader('Allow', 'GET, HEAD')
      sendValue(response, error.status, error.body)
    }
  }

  async #serve({ pathname, searchParams: query }: URL, request: IncomingMessage, response: ServerResponse) {
    if (request.method !== 'GET' && request.method !== 'HEAD') {
      const reason = "meshmq's management API is read-only; make changes over AMQP, or with the meshmq command"
      throw new ApiError(405, { error: 'method_not_allowed', reason })
    }
    const { reads, handle } = this.#routes.find(pathname)
    const { socket } = request
    const local = { host: socket.localAddress ?? '', port: socket.localPort ?? 0 }
    const user = await logIn(this.#node, request)
    const select = columnsOf(query)
    const answer = async () => {
      // The client may have given up while its request waited.
      if (socket.destroyed) return
      if (reads !== 'node') this.#checkReady()
      if (!this.#node.access.isCurrent(user)) throw notAuthenticated()
      const value = await handle({ ...this.#node, user, query, local })
      if (value instanceof RowList) await sendList(response, value, select)
      else sendValue(response, 200, select(value as object))
    }
    for (let polls = 0; reads !== 'node' && polls < READY_POLLS && !this.#node.report.ready().ok; polls++) {
      await setTimeout(POLL_MS, undefined, { ref: false })
    }
    await (reads === 'all queues' ? this.#scans.run(user.name, answer) : answer())
  }

  /**
   * Throws unless the node is ready. Otherwise an autoscaler would act on the outdated counts of a node that is cut off
   * or catching up.
   */
  #checkReady(): void {
    const { reason } = this.#node.report.ready()
    if (reason !== undefined) throw unavailable(reason)
  }
}
