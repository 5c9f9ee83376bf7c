/** INFO, TIME and COMMAND, which describe the server. Client libraries choose their behaviour by these replies. */
import { packageVersion } from '../../../base/version.ts'
import { type Args, word } from '../../../keyspace/base/arguments.ts'
import { Aggregate, type Reply, Status, Verbatim } from '../../../keyspace/base/replies.ts'
import type { Command, Commands, Connection } from '../command.ts'
import { subcommands } from './subcommands.ts'

/** The release of Redis whose commands and replies the adapter follows. */
export const REDIS_VERSION = '7.4.0'

function info({ services }: Connection, args: Args): Reply {
  const { host, connections, waiters, startedMs } = services
  const sections = {
    Server: {
      redis_version: REDIS_VERSION,
      redis_mode: 'standalone',
      meshmq_version: packageVersion(),
      meshmq_node: host.config.id,
      uptime_in_seconds: Math.floor((Date.now() - startedMs) / 1000),
    },
    Clients: { connected_clients: connections.size, blocked_clients: waiters.size },
    Memory: { maxmemory_policy: 'noeviction' },
    Persistence: { loading: Number(!host.cluster.isReady) },
    Replication: { role: 'master', connected_slaves: 0 },
    Cluster: { cluster_enabled: 0 },
  }
  const wanted = args.slice(1).map(word)
  const isAll = wanted.length === 0 || wanted.some((each) => ['ALL', 'DEFAULT', 'EVERYTHING'].includes(each))
  const texts = Object.entries(sections)
    .filter(([title]) => isAll || wanted.includes(title.toUpperCase()))
    .map(
      ([title, fields]) =>
        `# ${title}\r\n${Object.entries(fields)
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
  LIST: [2, ({ services }) => Array.from(services.commands.keys(), (name) => name.toLowerCase())],
  INFO: [-2, (connection, args) => describeAll(connection, args.slice(2).map(word))],
})

export const serverCommands: Commands = {
  INFO: { arity: -1, run: info },
  TIME: {
    arity: 1,
    run() {
      const nowMs = Date.now()
      return [String(Math.floor(nowMs / 1000)), String(1000 * (nowMs % 1000))]
    },
  },
  COMMAND: {
    arity: -1,
    run: (connection, args) => (args.length === 1 ? describeAll(connection, []) : command(connection, args)),
  },
}
