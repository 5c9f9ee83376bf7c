/** The routes that describe the cluster: `/api/overview`, `/api/vhosts`, `/api/nodes` and `/api/whoami`. */

import { tagsOf } from '../../../wire/model/management/user-tags.ts'
import { parseHostPort } from '../../config/address.ts'
import type { Machine } from '../../machine/index.ts'
import { notFound, notPermitted } from './errors.ts'
import type { Named } from './lists.ts'
import { countReaders } from './readers.ts'
import { visitAll } from './slices.ts'
import type { Call } from './source.ts'
import { depthFields, messageStats, QueueTotals } from './stats.ts'
import { View } from './view.ts'

/**
 * The RabbitMQ version that the API reports, as the AMQP port does. Tools parse it to choose the routes and fields that
 * they use.
 */
export const RABBITMQ_VERSION = '3.13.0'
const EXCHANGE_TYPES = ['direct', 'fanout', 'headers', 'topic', 'x-consistent-hash', 'x-delayed-message']
const UINT32_MAX = 2 ** 32 - 1

interface Listener {
  readonly node: string
  readonly protocol: string
  readonly ip_address: string
  readonly port: number
  readonly tls: boolean
}

/** A user without `observe` gets the totals of its own queues, and nothing about connections and nodes. */
export async function overview(call: Call): Promise<object> {
  const { report, source } = call
  const view = new View(call)
  const totals = new QueueTotals()
  const readersOf = await countReaders(call)
  await view.visitQueues(({ counts }) => {
    totals.add(counts, source)
    totals.sums.consumers += readersOf(counts)
  })
  const { clusterName, node, version } = report.status()
  const objects = { queues: totals.queues, consumers: totals.sums.consumers }
  const common = {
    product_name: 'meshmq',
    product_version: version,
    rabbitmq_version: RABBITMQ_VERSION,
    management_version: RABBITMQ_VERSION,
    cluster_name: clusterName,
    rates_mode: 'basic',
    exchange_types: EXCHANGE_TYPES.map((name) => ({ name, enabled: true })),
    default_queue_type: 'classic',
    queue_totals: depthFields(totals.sums),
  }
  if (!view.observes)
    return { ...common, object_totals: objects, message_stats: messageStats(totals.sums, totals.rates) }
  const { machine } = source.replica
  // Use the cluster's counters instead of sums over the queues. These counters count a message once even if it reaches
  // several queues, and do not drop when a queue is deleted.
  const { published, delivered, redelivered, acked, rejected } = machine.totals
  const counters = { published, delivered, redelivered, settled: acked + rejected }
  return {
    ...common,
    object_totals: {
      ...objects,
      exchanges: machine.routing.exchangeCount,
      connections: await countConnections(machine),
    },
    message_stats: messageStats(counters, source.rates.rows.at(-1)),
    node,
    listeners: listenersOf(call),
  }
}

async function countConnections(machine: Machine): Promise<number> {
  let count = 0
  for (const { node } of machine.sessions.boots()) await visitAll(machine.sessions.attachedTo(node), () => count++)
  return count
}

/** The ports of this node, under RabbitMQ's names for their protocols. */
export function listenersOf({ local, report, source: { hasTls: tls } }: Call): Listener[] {
  const { adapters = {}, node } = report.status()
  const ports = Object.entries(adapters).map(([name, { address }]) => {
    return { protocol: tls ? `${name}/ssl` : name, ...parseHostPort(address)! }
  })
  const all = [...ports, { protocol: 'clustering', ...local }, { protocol: tls ? 'https' : 'http', ...local }]
  return all.map(({ protocol, host, port }) => ({ node, protocol, ip_address: host, port, tls }))
}

/** Serves `/api/vhosts`: a row with message totals for each of the user's virtual hosts, or only for the named one. */
export async function virtualHosts(call: Call, only?: string): Promise<Named[]> {
  const view = new View(call)
  if (only !== undefined) view.checkHost(only)
  const hosts = new Map((only === undefined ? await view.hosts() : [only]).map((name) => [name, new QueueTotals()]))
  await view.visitQueues(({ vhost, counts }) => hosts.get(vhost)?.add(counts, call.source), only)
  const states = membersOf(call).map(({ id, connected }) => [id, connected ? 'running' : 'nodedown'])
  const common = {
    tracing: false,
    cluster_state: Object.fromEntries(states),
  }
  return [...hosts].map(([name, { sums, rates }]) => {
    const {
      description = '',
      tags = [],
      defaultQueueType = 'classic',
    } = call.source.replica.machine.routing.metadataOf(name) ?? {}
    const metadata = { description, tags, default_queue_type: defaultQueueType }
    return { name, ...metadata, metadata, ...common, ...depthFields(sums), message_stats: messageStats(sums, rates) }
  })
}

/**
 * rabbitmqadmin 2 cannot decode a node that lacks one of its fields, or has a number beyond 32 bits in some. So the
 * figures that a member does not report are 0, like those that only Erlang has.
 */
export async function nodes(call: Call, only?: string): Promise<object[]> {
  if (!call.access.may(call.user, 'observe')) throw notPermitted('Not monitor user')
  const members = membersOf(call).filter(({ id }) => only === undefined || id === only)
  if (only !== undefined && members.length === 0) throw notFound()
  const resources = await call.source.members.resources()
  const { memory } = call.report.status()
  return members.map(({ id, connected }) => {
    const { diskFreeBytes, diskFull = false, memoryBytes, process } = resources.find(({ node }) => node === id) ?? {}
    return {
      name: id,
      running: connected,
      type: 'disc',
      // RabbitMQ lists network partitions here. The list is always empty, since Raft prevents a split brain.
      partitions: [],
      mem_used: memoryBytes,
      mem_limit: process?.memoryLimitBytes ?? 0,
      mem_alarm: memory?.raisedBy.includes(id) === true,
      disk_free: diskFreeBytes,
      disk_free_limit: process?.diskReserveBytes ?? 0,
      disk_free_alarm: diskFull,
      uptime: Math.min(process?.uptimeMs ?? 0, UINT32_MAX),
      os_pid: String(process?.pid ?? 0),
      processors: process?.processors ?? 0,
      fd_total: Math.min(process?.descriptorsMax ?? 0, UINT32_MAX),
      proc_total: 0,
      run_queue: 0,
      rates_mode: 'basic',
      enabled_plugins: ['rabbitmq_management'],
      being_drained: false,
    }
  })
}

export function whoami({ access, user, source }: Call): object {
  const known = user.kind === 'user' ? source.replica.machine.users.stored(user.name) : undefined
  const tags = tagsOf(known ?? { rights: { admin: access.may(user, 'admin') } })
  return { name: user.name || (user.kind === 'anybody' ? 'guest' : user.kind), tags }
}

function membersOf({ report }: Call) {
  return report.status().members.filter(({ role }) => role !== 'none')
}
