/**
 * The routes below `/api/` that need no session: the local replica and the members answer them. A `*` in a route
 * matches one path segment, which is passed to the handler.
 */
import { nodes, overview, RABBITMQ_VERSION, virtualHosts, whoami } from './cluster.ts'
import { closeConnections, listConnections, showConnection } from './connections.ts'
import { badRequest } from './errors.ts'
import * as health from './health.ts'
import { arranged } from './lists.ts'
import { listQueues, showQueue } from './queues.ts'
import type { RegexFilter } from './regex-filter.ts'
import { RowList } from './response.ts'
import type { Call } from './source.ts'

/** What a route reads: only this node's status, a part of the replicated state, or all queues or connections. */
export type Reads = 'node' | 'state' | 'all queues'

type Remover = (call: Call, ...segments: string[]) => Promise<void>
type Handler = (call: Call, ...segments: string[]) => object | string | Promise<object>

export interface Route {
  readonly reads: Reads
  /** Serves a request and returns the body of the response. Throws or rejects with ApiError. */
  readonly handle: (call: Call) => ReturnType<Handler>
  /** Serves the method DELETE, if the route has it. Rejects with ApiError. */
  readonly remove: ((call: Call) => Promise<void>) | undefined
}

/** Tools such as Nagios's checks put `rabbit@` before the name of a node. */
function nodeIdOf(name: string): string {
  return name.replace(/^rabbit@/, '')
}

/** A request is served by the first route that matches its path. */
function routeTable(
  regexes: RegexFilter,
): readonly (readonly [path: string, reads: Reads, handler: Handler, remove?: Remover])[] {
  const connections = async (call: Call, selection = {}) =>
    arranged(await listConnections(call, selection), call.query, regexes)
  return [
    ['overview', 'all queues', overview],
    ['queues', 'all queues', (call) => listQueues(call, regexes)],
    ['queues/detailed', 'all queues', (call) => listQueues(call, regexes)],
    ['queues/*', 'all queues', (call, vhost) => listQueues(call, regexes, vhost)],
    ['queues/*/*', 'state', showQueue],
    ['vhosts', 'all queues', async (call) => arranged(await virtualHosts(call), call.query, regexes)],
    ['vhosts/*', 'all queues', async (call, vhost) => (await virtualHosts(call, vhost))[0]!],
    ['vhosts/*/connections', 'all queues', (call, vhost) => connections(call, { vhost })],
    ['connections', 'all queues', (call) => connections(call)],
    ['connections/*', 'state', showConnection, (call, name) => closeConnections(call, { name })],
    [
      'connections/username/*',
      'all queues',
      (call, user) => connections(call, { user }),
      (call, user) => closeConnections(call, { user }),
    ],
    ['nodes', 'node', async (call) => new RowList(await nodes(call))],
    ['nodes/*', 'node', async (call, id) => (await nodes(call, nodeIdOf(id)))[0]!],
    ['whoami', 'node', whoami],
    ['cluster-name', 'node', ({ report }) => ({ name: report.status().clusterName })],
    ['version', 'node', () => RABBITMQ_VERSION],
    ['aliveness-test/*', 'node', health.aliveness],
    ['healthchecks/node', 'node', health.alarms],
    ['healthchecks/node/*', 'node', (call, id) => health.nodeHealth(call, nodeIdOf(id))],
    ['health/checks/alarms', 'node', health.alarms],
    ['health/checks/local-alarms', 'node', health.localAlarms],
    ['health/checks/is-in-service', 'node', health.inService],
    ['health/checks/virtual-hosts', 'node', health.inService],
    ['health/checks/metadata-store/initialized', 'node', health.inService],
    ['health/checks/metadata-store/initialized/with-data', 'node', health.inService],
    ['health/checks/quorum-queues-without-elected-leaders/all-vhosts', 'node', health.inService],
    ['health/checks/ready-to-serve-clients', 'node', health.readyForClients],
    ['health/checks/below-node-connection-limit', 'node', health.belowConnectionLimit],
    ['health/checks/node-is-quorum-critical', 'node', health.quorumCritical],
    ['health/checks/node-is-mirror-sync-critical', 'node', health.quorumCritical],
    ['health/checks/port-listener/*', 'node', health.portListener],
    ['health/checks/protocol-listener/*', 'node', health.protocolListener],
    ['health/checks/certificate-expiration/*/*', 'node', health.certificateExpiration],
  ]
}

export class Routes {
  readonly #table

  constructor(regexes: RegexFilter) {
    this.#table = routeTable(regexes).map(([path, reads, handler, remove]) => {
      return { words: path.split('/'), reads, handler, remove }
    })
  }

  find(segments: readonly string[]): Route | undefined {
    const route = this.#table.find(
      ({ words }) => words.length === segments.length && words.every((word, i) => word === '*' || word === segments[i]),
    )
    if (route === undefined) return undefined
    const parameters = segments.filter((_, i) => route.words[i] === '*')
    const { reads, handler, remove } = route
    return {
      reads,
      handle: (call) => handler(call, ...parameters),
      remove: remove && ((call) => remove(call, ...parameters)),
    }
  }
}

/** Returns the decoded segments of a path that begins with `/api`. A final slash is ignored, as in RabbitMQ. */
export function segmentsOf(path: string): string[] {
  return path.replace(/\/$/, '').split('/').slice(2).map(decodeSegment)
}

function decodeSegment(segment: string): string {
  try {
    return decodeURIComponent(segment)
  } catch {
    throw badRequest(`'${segment}' is not percent-encoded UTF-8`)
  }
}
