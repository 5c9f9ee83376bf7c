/** RabbitMQ's health checks. Each returns the body of a passed check, or throws ApiError. */
import type { MemoryStatus } from '../../../wire/model/management/memory.ts'
import { listenersOf } from './cluster.ts'
import { badRequest, checkFailed, notFound } from './errors.ts'
import type { Call } from './source.ts'
import { View } from './view.ts'

const ok = { status: 'ok' }
const DAY_MS = 86_400_000
const daysOf: Readonly<Record<string, number>> = { days: 1, weeks: 7, months: 30, years: 365 }
const protocolAliases: Readonly<Record<string, string>> = {
  amqp091: 'amqp',
  'amqp0-9-1': 'amqp',
  amqp0_9_1: 'amqp',
  'amqp0.9.1': 'amqp',
  amqps: 'amqp/ssl',
  'amqp/tls': 'amqp/ssl',
  http_api: 'http',
  management: 'http',
}

/** Passes if the node is a member, knows a leader and has caught up with it. */
export function inService(call: Call): object {
  return checkInService(call, {})
}

/** `details` has the fields without which rabbitmqadmin 2 cannot decode the failure of the calling check. */
function checkInService({ report }: Call, details: object): object {
  const { reason } = report.ready()
  if (reason !== undefined) throw checkFailed(reason, details)
  return ok
}

export function belowConnectionLimit({ source }: Call): object {
  if (!source.hasCapacity()) throw checkFailed('node connection limit is reached')
  return ok
}

export function readyForClients(call: Call): object {
  inService(call)
  return belowConnectionLimit(call)
}

export function localAlarms({ report }: Call): object {
  const { diskFull, memory, node } = report.status()
  const alarms = [...(diskFull ? [diskAlarm(node)] : []), ...memoryAlarms(memory).filter((each) => each.node === node)]
  if (alarms.length > 0) throw checkFailed('There are alarms in effect on the node', { alarms })
  return ok
}

/**
 * Checks the alarms of the whole cluster. It also fails if this node is not in service, since the node's knowledge
 * may then be outdated.
 */
export async function alarms(call: Call): Promise<object> {
  const { diskFull, memory } = call.report.status()
  const ofDisks = diskFull || call.source.isDiskShort() ? (await nodesWithFullDisks(call)).map(diskAlarm) : []
  const all = [...ofDisks, ...memoryAlarms(memory)]
  if (all.length === 0) return checkInService(call, { alarms: [] })
  throw checkFailed('There are alarms in effect in the cluster', { alarms: all })
}

export function nodeHealth(call: Call, id: string): Promise<object> {
  const member = call.report.status().members.find((each) => each.id === id)
  if (member === undefined) throw notFound()
  if (!member.connected) throw checkFailed(`${id} is not reachable`)
  return alarms(call)
}

async function nodesWithFullDisks({ source }: Call): Promise<string[]> {
  const ids = (await source.members.resources()).flatMap(({ node, diskFull }) => (diskFull ? node : []))
  return ids.length > 0 ? ids : ['unknown']
}

function diskAlarm(node: string): object {
  return { node, resource: 'disk space' }
}

function memoryAlarms(memory: MemoryStatus | undefined): { node: string; resource: string }[] {
  return (memory?.raisedBy ?? []).map((node) => ({ node, resource: 'memory' }))
}

/** Unlike RabbitMQ's original aliveness test, this sends no message through a queue. */
export function aliveness(call: Call, vhost: string): object {
  inService(call)
  new View(call).checkHost(vhost)
  if (call.source.isDiskShort()) throw checkFailed('publishers are blocked, because disks are nearly full')
  if (call.source.replica.machine.memory.level !== 'none')
    throw checkFailed('publishers are blocked by the memory alarm')
  return ok
}

/**
 * Fails if the cluster would lose its majority without this node. Peers that may have lost acknowledged data
 * (`NodeStatus.doubt`) do not count toward the majority, but only the leader knows which those are.
 */
export function quorumCritical(call: Call): object {
  checkInService(call, { queues: [] })
  const { member, members, node } = call.report.status()
  if (member !== 'voter') return ok
  const voters = members.filter(({ role }) => role === 'voter')
  if (voters.length === 1) return { ...ok, reason: 'single node cluster' }
  const others = voters.filter(({ id, connected, progress }) => id !== node && connected && !progress?.doubt)
  if (2 * others.length > voters.length) return ok
  throw checkFailed(`without this node, only ${others.length} of ${voters.length} voters would be left`, { queues: [] })
}

export function portListener(call: Call, text: string): object {
  if (!/^\d{1,5}$/.test(text)) throw badRequest('Invalid port')
  const port = Number(text)
  const ports = [...new Set(listenersOf(call).map((listener) => listener.port))]
  if (!ports.includes(port)) throw checkFailed('No active listener', { missing: port, ports })
  return { ...ok, port }
}

/** Passes if this node listens for every protocol in the comma-separated list `names`. */
export function protocolListener(call: Call, names: string): object {
  const protocols = listenersOf(call).map(({ protocol }) => protocol)
  const wanted = names.toLowerCase().split(',')
  const missing = wanted.filter((name) => !protocols.includes(protocolAliases[name] ?? name))
  // `missing` is a string in RabbitMQ 3.13, which rabbit-hole requires. Version 4.1 takes several names, and has a list.
  if (missing.length > 0)
    throw checkFailed('No active listener', { missing: wanted.length > 1 ? missing : missing[0], protocols })
  return { ...ok, protocols }
}

export function certificateExpiration({ report }: Call, count: string, unit: string): object {
  if (!/^\d{1,9}$/.test(count)) throw badRequest('Invalid expiration value.')
  if (!Object.hasOwn(daysOf, unit)) {
    throw badRequest('Time unit not recognised. Supported units: days, weeks, months, years.')
  }
  const ends = report.metrics().certificateEnds
  if (ends === undefined || ends.getTime() > Date.now() + Number(count) * daysOf[unit]! * DAY_MS) return ok
  const expired = [{ node: report.status().node, certificate_expires_on: [ends.toISOString()] }]
  throw checkFailed('Certificates expiring', { expired })
}
