/** The commands of the sentinel port. None of them needs a login, so they reveal only addresses and the masters' names. */
import { createHash } from 'node:crypto'
import type { LogFields } from '../../../logging/logger.ts'
import { type Args, hasArity, word } from '../../../redis-keyspace/base/arguments.ts'
import { error, quoted, refusal, syntaxError, wrongArity } from '../../../redis-keyspace/base/errors.ts'
import {
  Aggregate,
  ErrorReply,
  mapOf,
  NO_ARRAY,
  OK,
  type Reply,
  Status,
  Verbatim,
} from '../../../redis-keyspace/base/replies.ts'
import type { AdapterHost } from '../../shared/adapter.ts'
import { checkedName, helloReply, parseHello } from '../commands/connection.ts'
import { REDIS_VERSION } from '../commands/server.ts'
import { subcommands } from '../commands/subcommands.ts'
import type { Statistics } from '../statistics.ts'
import type { Instance, Topology } from './topology.ts'

/** Redis's sentinels have about 40 channels. */
const SUBSCRIPTIONS_MAX = 128
const CHANNEL_BYTES_MAX = 128

export interface SentinelServices {
  readonly host: AdapterHost
  readonly topology: Topology
  /** The names under which clients ask for the master. */
  readonly names: readonly string[]
  readonly statistics: Statistics
  readonly warn: (message: string, fields: LogFields) => void
}

export interface SentinelClient {
  readonly services: SentinelServices
  readonly id: number
  readonly channels: Set<string>
  readonly patterns: Set<string>
  readonly writer: { version: 2 | 3 }
  name: Buffer | undefined
  /** Rejects with an error reply if the credentials are wrong. */
  authenticate(user: string | undefined, password: string): Promise<void>
  /** Closes the connection after the current reply. */
  quit(): void
}

type Handler = (client: SentinelClient, args: Args) => Reply | Promise<Reply>

/** Clients report an unknown name only as a missing master, so the node logs it. */
function isKnown({ names, warn }: SentinelServices, name: Buffer): boolean {
  if (names.includes(`${name}`)) return true
  warn('a client has asked for a master that is not in redisSentinel.masters', { name: quoted(name), masters: names })
  return false
}

function knownName(services: SentinelServices, name: Buffer): string {
  if (isKnown(services, name)) return `${name}`
  throw error('No such master with that name')
}

async function findMaster({ host, topology, warn }: SentinelServices): Promise<Instance | undefined> {
  const master = await topology.findMaster()
  const { leader } = host.cluster
  if (topology.refreshMaster() === undefined && host.cluster.isReady) {
    warn('the sentinel names no master: the leader has advertised no Redis port, and needs redisSentinel', { leader })
  }
  return master
}

/**
 * Fails the handshake of a new connection at a node that can name no master. Lettuce asks only the first sentinel whose
 * handshake succeeds, and a node without a leader could not check a login anyway.
 */
async function requireMaster(client: SentinelClient): Promise<void> {
  if ((await findMaster(client.services)) !== undefined) return
  client.quit()
  throw new ErrorReply('LOADING this sentinel knows no master: ask another one')
}

/** Clients expect 40 hexadecimal digits. */
function runIdOf(node: string, kind: 'master' | 'sentinel'): string {
  return createHash('sha1').update(`${kind} ${node}`).digest('hex')
}

/** The fields that masters and sentinels share. Clients expect all values to be strings. */
function fieldsOf(kind: 'master' | 'sentinel', instance: Instance | undefined, isUp: boolean): Record<string, string> {
  return {
    ip: instance?.host ?? '',
    port: `${instance?.port ?? 0}`,
    runid: instance === undefined ? '' : runIdOf(instance.node, kind),
    flags: isUp ? kind : `s_down,${kind},disconnected`,
  }
}

function describeMaster({ host, topology }: SentinelServices, name: string, master: Instance | undefined): Reply {
  const others = topology.others.length
  return mapOf({
    name,
    ...fieldsOf('master', master ?? topology.lastMaster, master !== undefined),
    'role-reported': 'master',
    'down-after-milliseconds': `${host.config.electionTimeoutMs}`,
    'num-slaves': '0',
    'num-other-sentinels': `${others}`,
    quorum: `${Math.floor((others + 1) / 2) + 1}`,
  })
}

const noReplicas: Handler = ({ services }, args) => {
  knownName(services, args[2]!)
  return []
}

const sentinel = subcommands<SentinelClient, Reply | Promise<Reply>>({
  'GET-MASTER-ADDR-BY-NAME': [
    3,
    async ({ services }, args) => {
      const master = isKnown(services, args[2]!) ? await findMaster(services) : undefined
      return master === undefined ? NO_ARRAY : [master.host, `${master.port}`]
    },
  ],
  MASTER: [
    3,
    async ({ services }, args) => describeMaster(services, knownName(services, args[2]!), await findMaster(services)),
  ],
  MASTERS: [
    2,
    async ({ services }) => {
      const master = await findMaster(services)
      return services.names.map((name) => describeMaster(services, name, master))
    },
  ],
  SENTINELS: [
    3,
    ({ services }, args) => {
      knownName(services, args[2]!)
      return services.topology.others.map((each) =>
        mapOf({ name: runIdOf(each.node, 'sentinel'), ...fieldsOf('sentinel', each, each.isRunning) }),
      )
    },
  ],
  REPLICAS: [3, noReplicas],
  SLAVES: [3, noReplicas],
  MYID: [2, ({ services }) => runIdOf(services.host.config.id, 'sentinel')],
})

function info({ services: { names, topology } }: SentinelClient): Reply {
  const master = topology.refreshMaster()
  const { lastMaster, others } = topology
  const address = `${lastMaster?.host ?? ''}:${lastMaster?.port ?? 0}`
  const state = `status=${master === undefined ? 'sdown' : 'ok'},address=${address},slaves=0,sentinels=${others.length + 1}`
  const lines = ['# Server', `redis_version:${REDIS_VERSION}`, 'redis_mode:sentinel', '', '# Sentinel']
  lines.push(`sentinel_masters:${names.length}`, ...names.map((name, i) => `master${i}:name=${name},${state}`), '')
  return new Verbatim(lines.join('\r\n'))
}

function countSubscriptions({ channels, patterns }: SentinelClient): number {
  return channels.size + patterns.size
}

function subscribe(kind: 'channels' | 'patterns'): Handler {
  return (client, [command, ...args]) => {
    const names = args.map(String)
    const count = countSubscriptions(client) + names.filter((name) => !client[kind].has(name)).length
    if (count > SUBSCRIPTIONS_MAX || args.some(({ length }) => length > CHANNEL_BYTES_MAX)) {
      throw refusal(`a connection may have ${SUBSCRIPTIONS_MAX} subscriptions of ${CHANNEL_BYTES_MAX} bytes each`)
    }
    return confirm(client, command!, names, (name) => client[kind].add(name))
  }
}

function unsubscribe(kind: 'channels' | 'patterns'): Handler {
  return (client, [command, ...args]) => {
    const names = args.length > 0 ? args.map(String) : [...client[kind]]
    if (names.length === 0)
      return new Aggregate('push', [word(command).toLowerCase(), null, countSubscriptions(client)])
    return confirm(client, command!, names, (name) => client[kind].delete(name))
  }
}

/** Changes the subscription of each name, and returns a confirmation for each. */
function confirm(client: SentinelClient, command: Buffer, names: string[], change: (name: string) => void): Reply {
  const confirmations = names.map((name) => {
    change(name)
    return new Aggregate('push', [word(command).toLowerCase(), name, countSubscriptions(client)])
  })
  return new Aggregate('sequence', confirmations)
}

/** Each command has an arity, which counts its name too. A negative one is a minimum. */
const commands: Readonly<Record<string, readonly [arity: number, handle: Handler]>> = {
  SENTINEL: [-2, sentinel],
  INFO: [-1, info],
  ROLE: [1, ({ services }) => ['sentinel', services.names]],
  SUBSCRIBE: [-2, subscribe('channels')],
  PSUBSCRIBE: [-2, subscribe('patterns')],
  UNSUBSCRIBE: [-1, unsubscribe('channels')],
  PUNSUBSCRIBE: [-1, unsubscribe('patterns')],
  PING: [
    -1,
    async (client, [, text]) => {
      if (client.writer.version === 2 && countSubscriptions(client) > 0) return ['pong', text ?? '']
      await requireMaster(client)
      return text ?? new Status('PONG')
    },
  ],
  HELLO: [
    -1,
    async (client, args) => {
      const { version, login, name } = parseHello(args, client.writer.version, client.name)
      await requireMaster(client)
      if (login !== undefined) await client.authenticate(`${login[0]}`, `${login[1]}`)
      client.writer.version = version
      client.name = name
      return helloReply(version, client.id, { mode: 'sentinel' })
    },
  ],
  AUTH: [
    -2,
    async (client, args) => {
      if (args.length > 3) throw syntaxError
      await requireMaster(client)
      await client.authenticate(args.length === 3 ? `${args[1]}` : undefined, `${args.at(-1)}`)
      return OK
    },
  ],
  CLIENT: [
    -2,
    subcommands<SentinelClient, Reply>({
      ID: [2, ({ id }) => id],
      GETNAME: [2, ({ name }) => name ?? null],
      SETNAME: [
        3,
        (client, args) => {
          client.name = checkedName(args[2]!, 'Client names')
          return OK
        },
      ],
      SETINFO: [4, () => OK],
    }),
  ],
  QUIT: [
    -1,
    (client) => {
      client.quit()
      return OK
    },
  ],
}

/** Rejects with an error reply. */
export async function runCommand(client: SentinelClient, args: Args): Promise<Reply> {
  const name = word(args[0])
  if (!Object.hasOwn(commands, name)) {
    throw error(`unknown command ${quoted(args[0])}: this is a sentinel port, and the data is at the Redis port`)
  }
  const [arity, handle] = commands[name]!
  if (!hasArity(args, arity)) throw wrongArity(name)
  return handle(client, args)
}
