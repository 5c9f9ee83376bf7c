/** INFO, ROLE, WAIT, TIME and COMMAND, which describe the server. Client libraries choose their behaviour by these replies. */

import { arch, machine, totalmem, type } from 'node:os'
import { getHeapStatistics } from 'node:v8'
import { hasClaims } from '../../../../wire/model/permissions/principal.ts'
import { systemClock } from '../../../base/clock.ts'
import { heapLimitBytes } from '../../../base/heap-limit.ts'
import { residentBytes } from '../../../base/resident-memory.ts'
import { packageVersion } from '../../../base/version.ts'
import { type Args, word } from '../../../redis-keyspace/base/arguments.ts'
import { Aggregate, type Reply, Status, Verbatim } from '../../../redis-keyspace/base/replies.ts'
import { wait } from '../../../redis-keyspace/commands/keys.ts'
import type { Command, Commands, Connection } from '../command.ts'
import { listedNames, subcommands } from './subcommands.ts'

/** The release of Redis whose commands and replies the adapter follows. */
export const REDIS_VERSION = '7.4.0'

type Fields = Record<string, string | number>

/**
 * The sections of INFO. The figures on keys and their memory describe the whole cluster, as of the local replica. All
 * other figures describe only this node.
 */
const sections: Readonly<Record<string, (connection: Connection) => Fields>> = {
  Server: ({ services: { host, startedMs }, details }) => ({
    redis_version: REDIS_VERSION,
    redis_mode: 'standalone',
    meshmq_version: packageVersion(),
    meshmq_node: host.config.id,
    meshmq_cluster: host.cluster.id,
    os: `${type()} ${machine()}`,
    arch_bits: arch().endsWith('64') || arch() === 's390x' ? 64 : 32,
    process_id: process.pid,
    tcp_port: details.socket.localPort ?? 0,
    uptime_in_seconds: Math.floor((systemClock.now() - startedMs) / 1000),
    uptime_in_days: Math.floor((systemClock.now() - startedMs) / 86_400_000),
  }),
  Clients: ({ services }) => ({
    connected_clients: services.connections.size,
    maxclients: services.host.config.connectionsMax,
    blocked_clients: services.waiters.size,
  }),
  Memory({ services }) {
    const { usedBytes, peakBytes, limitBytes } = services.host.redis.memory
    const [rss, heap] = [residentBytes(), getHeapStatistics()]
    return {
      ...sizeFields('used_memory', usedBytes),
      ...sizeFields('used_memory_rss', rss),
      ...sizeFields('used_memory_peak', peakBytes),
      ...sizeFields('total_system_memory', totalmem()),
      ...sizeFields('maxmemory', limitBytes),
      maxmemory_policy: 'noeviction',
      mem_fragmentation_ratio: (rss / (heap.used_heap_size + heap.external_memory)).toFixed(2),
    }
  },
  Persistence: ({ services }) => ({ loading: Number(!services.host.cluster.isReady) }),
  Stats: ({ services: { statistics } }) => ({
    total_connections_received: statistics.connections,
    total_commands_processed: statistics.commands,
    instantaneous_ops_per_sec: statistics.commandsPerSecond(systemClock.now()),
    total_net_input_bytes: statistics.inputBytes,
    total_net_output_bytes: statistics.outputBytes,
    rejected_connections: statistics.rejectedConnections,
    evicted_keys: 0,
    total_error_replies: statistics.errors,
  }),
  Replication: () => ({ role: 'master', connected_slaves: 0 }),
  CPU() {
    const { system, user } = process.cpuUsage()
    return { used_cpu_sys: (system / 1e6).toFixed(6), used_cpu_user: (user / 1e6).toFixed(6) }
  },
  Commandstats({ services }) {
    const fields: Fields = {}
    for (const { name, count, ms } of services.statistics.calls.values()) {
      const usec = Math.round(1000 * ms)
      fields[`cmdstat_${name}`] = `calls=${count},usec=${usec},usec_per_call=${(usec / count).toFixed(2)}`
    }
    return fields
  },
  Errorstats: ({ services }) =>
    Object.fromEntries(
      Array.from(services.statistics.errorsByCode, ([code, count]) => [`errorstat_${code}`, `count=${count}`]),
    ),
  Cluster: () => ({ cluster_enabled: 0 }),
  Limits({ services }) {
    const budgetBytes = services.host.config.heapBudgetBytes || Number.POSITIVE_INFINITY
    const fields: Fields = { heap_limit: Math.min(budgetBytes, heapLimitBytes()) }
    fields.resident_prefixes = JSON.stringify(services.host.redis.residentPrefixes)
    // `meshmq migrate` of 0.8.0 copies groups into memory only with this field. It goes after the release 0.9.0.
    fields.resident_groups = 1
    for (const { name, used, limit } of services.host.redis.limits()) {
      if (/^(redis|queues$|partitions$)/.test(name)) fields[`limit_${name}`] = `used=${used},limit=${limit}`
    }
    return fields
  },
  // What `meshmq migrate` must know about the connection's user.
  Migration({ services: { host }, login: { raw } }) {
    if (raw === undefined) return {}
    const view = host.viewOf(raw.session)
    const withheld = host.redis.withheldMessages().filter(([name]) => view.allows('queueStats', name))
    const fields: Fields = { withheld_messages: JSON.stringify(withheld), sees_all_keys: Number(view.may('see', '#')) }
    for (const { quota, used, limit } of host.redis.quotasOf(host.principalOf(raw.session) ?? ''))
      fields[`quota_${quota}`] = `used=${used},limit=${limit}`
    return fields
  },
  Keyspace({ services }) {
    const fields: Fields = {}
    for (const [database, { keys, expiring, hashesWithFieldTtls }] of services.host.redis.keyCounts().entries()) {
      // `avg_ttl` is always 0, which is what Redis reports while it has no estimate.
      if (keys > 0)
        fields[`db${database}`] = `keys=${keys},expires=${expiring},avg_ttl=0,subexpiry=${hashesWithFieldTtls}`
    }
    return fields
  },
}

/** The sections that a plain INFO leaves out. */
const ON_REQUEST = ['Commandstats', 'Migration']

/**
 * The fields that a principal with claims gets without `observe`. They say how the server behaves, or concern only its
 * own names. All others would show it the node's host, or what the backend and the other customers do.
 */
const FOR_CUSTOMERS = new Set([
  ...['redis_version', 'redis_mode', 'meshmq_version', 'meshmq_cluster', 'arch_bits', 'cluster_enabled'],
  ...['maxmemory', 'maxmemory_human', 'maxmemory_policy', 'evicted_keys', 'loading', 'role', 'connected_slaves'],
  ...['resident_prefixes', 'resident_groups', 'withheld_messages', 'sees_all_keys'],
])

function seesTotals({ services: { host }, login: { raw } }: Connection): boolean {
  return raw === undefined || !hasClaims(host.principalOf(raw.session) ?? '') || host.may(raw.session, 'observe')
}

function sizeFields(name: string, bytes: number): Fields {
  const power = Math.floor(Math.log2(Math.max(1, bytes)) / 10)
  return {
    [name]: bytes,
    [`${name}_human`]: `${(bytes / 1024 ** power).toFixed(power === 0 ? 0 : 2)}${'BKMGTP'[power]}`,
  }
}

function info(connection: Connection, args: Args): Reply {
  const wanted = args.slice(1).map(word)
  const isAll = wanted.includes('ALL') || wanted.includes('EVERYTHING')
  const isDefault = wanted.length === 0 || wanted.includes('DEFAULT')
  const seesAll = seesTotals(connection)
  const texts = Object.entries(sections)
    .filter(([title]) => isAll || (isDefault && !ON_REQUEST.includes(title)) || wanted.includes(title.toUpperCase()))
    .map(
      ([title, fields]) =>
        `# ${title}\r\n${Object.entries(fields(connection))
          .filter(([name]) => seesAll || FOR_CUSTOMERS.has(name))
          .map((field) => `${field.join(':')}\r\n`)
          .join('')}`,
    )
  return new Verbatim(texts.join('\r\n'))
}

function describe(name: string, { arity, flags = [], keys: [first, last, step = 1] = [0, 0] }: Command): Reply {
  const flagSet = new Aggregate(
    'set',
    flags.map((flag) => new Status(flag)),
  )
  const none = new Aggregate('set', [])
  return [name.toLowerCase(), arity, flagSet, first, last, first && step, none, none, none, none]
}

function describeAll({ services: { commands } }: Connection, names: readonly string[]): Reply {
  return (names.length > 0 ? names : [...commands.keys()]).map((name) => {
    const command = commands.get(name)
    return command === undefined ? null : describe(name, command)
  })
}

const command = subcommands<Connection, Reply>({
  COUNT: [2, ({ services }) => services.commands.size],
  LIST: [2, ({ services }) => [...services.commands].flatMap(listedNames)],
  INFO: [-2, (connection, args) => describeAll(connection, args.slice(2).map(word))],
})

export const serverCommands: Commands = {
  INFO: { arity: -1, run: info },
  // Every node takes writes. The other items are the replication offset and the replicas.
  ROLE: { arity: 1, run: () => ['master', 0, []] },
  WAIT: { arity: 3, run: ({ services }, args) => wait(services.host.cluster.otherVoters, args) },
  TIME: {
    arity: 1,
    run({ services }) {
      const nowMs = services.host.cluster.now()
      return [String(Math.floor(nowMs / 1000)), String(1000 * (nowMs % 1000))]
    },
  },
  COMMAND: {
    arity: -1,
    run: (connection, args) => (args.length === 1 ? describeAll(connection, []) : command(connection, args)),
  },
}
