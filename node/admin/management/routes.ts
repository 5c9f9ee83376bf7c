/**
 * The routes below `/api/` that are answered from the local replica. A `*` in a route matches one path segment, which
 * is passed to the handler.
 */
import { nodes, overview, RABBITMQ_VERSION, virtualHosts, whoami } from './cluster.ts'
import { badRequest } from './errors.ts'
import * as health from './health.ts'
import { listQueues, showQueue } from './queues.ts'
import { RegexFilter } from './regex-filter.ts'
import { RowList } from './response.ts'
import type { Call } from './source.ts'

/** What a route reads: only this node's status, a part of the replicated state, or all queues. */
export type Reads = 'node' | 'state' | 'all queues'

type Handler = (call: Call, ...segments: string[]) => object | string | Promise<object>

export interface Route {
  readonly reads: Reads
  /** Serves a request and returns the body of the response. Throws or rejects with ApiError. */
  readonly handle: (call: Call) => ReturnType<Handler>
}

/** A request is served by the first route that matches its path. */
function routeTable(regexes: RegexFilter): readonly (readonly [path: string, reads: Reads, handler: Handler])[] {
  return [
    ['overview', 'all queues', overview],
    ['queues', 'all queues', (call) => listQueues(call, regexes)],
    ['queues/detailed', 'all queues', (call) => listQueues(call, regexes)],
    ['queues/*', 'all queues', (call, vhost) => listQueues(call, regexes, vhost)],
    ['queues/*/*', 'state', showQueue],
    ['vhosts', 'all queues', async (call) => new RowList(await virtualHosts(call))],
    ['vhosts/*', 'all queues', async (call, vhost) => (await virtualHosts(call, vhost))[0]!],
    ['nodes', 'node', (call) => new RowList(nodes(call))],
    ['nodes/*', 'node', (call, id) => nodes(call, id)[0]!],
    ['whoami', 'node', whoami],
    ['cluster-name', 'node', ({ report }) => ({ name: report.status().clusterName })],
    ['version', 'node', () => RABBITMQ_VERSION],
    ['aliveness-test/*', 'node', health.aliveness],
    ['healthchecks/node', 'node', health.alarms],
    ['healthchecks/node/*', 'node', health.nodeHealth],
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
  readonly #table = routeTable(new RegexFilter()).map(([path, reads, handler]) => {
    return { words: path.split('/'), reads, handler }
  })

  find(segments: readonly string[]): Route | undefined {
    const route = this.#table.find(
      ({ words }) => words.length === segments.length && words.every((word, i) => word === '*' || word === segments[i]),
    )
    if (route === undefined) return undefined
    const parameters = segments.filter((_, i) => route.words[i] === '*')
    return { reads: route.reads, handle: (call) => route.handler(call, ...parameters) }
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
