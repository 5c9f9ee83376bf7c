/** Commands about the connection itself: its protocol, its login, its name and its database. */
import { type Args, integer, word } from '../../../redis-keyspace/base/arguments.ts'
import { error, noLogin, quoted, refusal, syntaxError, wrongArity } from '../../../redis-keyspace/base/errors.ts'
import { DATABASES } from '../../../redis-keyspace/base/names.ts'
import { ErrorReply, mapOf, OK, type Reply, Status, Verbatim } from '../../../redis-keyspace/base/replies.ts'
import { describeClient } from '../client-list.ts'
import type { Commands, Connection } from '../command.ts'
import { REDIS_VERSION } from './server.ts'
import { subcommands } from './subcommands.ts'

const NAME_BYTES_MAX = 1_024

/** Parses the arguments of HELLO. What they omit stays as it is. */
export function parseHello(
  args: Args,
  currentVersion: 2 | 3,
  currentName: Buffer | undefined,
): { version: 2 | 3; login: Args | undefined; name: Buffer | undefined } {
  const version =
    args.length > 1 ? integer(args[1], error('Protocol version is not an integer or out of range')) : currentVersion
  if (version !== 2 && version !== 3) throw new ErrorReply('NOPROTO unsupported protocol version')
  let [login, name]: [Args | undefined, Buffer | undefined] = [undefined, currentName]
  for (let i = 2; i < args.length; i += 2) {
    if (word(args[i]) === 'AUTH' && i + 2 < args.length) login = args.slice(++i, i + 2)
    else if (word(args[i]) === 'SETNAME' && i + 1 < args.length) name = checkedName(args[i + 1]!, 'Client names')
    else throw error(`Syntax error in HELLO option ${quoted(args[i])}`)
  }
  return { version, login, name }
}

export function helloReply(proto: 2 | 3, id: number, kind: Readonly<Record<string, string>>): Reply {
  return mapOf({ server: 'redis', version: REDIS_VERSION, proto, id, ...kind, modules: [] })
}

async function hello(connection: Connection, args: Args): Promise<Reply> {
  const { version, login, name } = parseHello(args, connection.version, connection.name)
  if (login !== undefined) await connection.login.authenticate(`${login[0]}`, `${login[1]}`, `${name ?? ''}`)
  else if (connection.login.mayUseCertificate) await connection.login.withCertificate(`${name ?? ''}`)
  if (connection.login.isNeeded) throw new ErrorReply('NOAUTH HELLO must be called with AUTH, or after a login')
  connection.version = version
  rename(connection, name)
  return helloReply(version, connection.id, { mode: 'standalone', role: 'master' })
}

function rename(connection: Connection, name: Buffer | undefined): void {
  connection.name = name
  if (name !== undefined) connection.login.appear()
}

/** Validates a client's name. Returns a copy of it, or undefined for the empty name. */
export function checkedName(name: Buffer, what: string): Buffer | undefined {
  if (name.length > NAME_BYTES_MAX) throw refusal(`${what} may have ${NAME_BYTES_MAX} bytes`)
  if (name.some((byte) => byte <= 0x20 || byte > 0x7e)) {
    throw error(`${what} cannot contain spaces, newlines or special characters.`)
  }
  return name.length === 0 ? undefined : Buffer.from(name)
}

function filterOf([option, ...values]: Args): (line: string) => boolean {
  if (option === undefined) return () => true
  if (word(option) === 'ID' && values.length > 0) {
    const ids = new Set(values.map((value) => `id=${integer(value, error('Invalid client ID'))}`))
    return (line) => ids.has(line.slice(0, line.indexOf(' ')))
  }
  if (word(option) !== 'TYPE' || values.length !== 1) throw syntaxError
  const type = word(values[0])
  if (!/^(NORMAL|PUBSUB|MASTER|REPLICA|SLAVE)$/.test(type)) throw error(`Unknown client type ${quoted(values[0])}`)
  return (line) => type === (line.includes(' flags=P') ? 'PUBSUB' : 'NORMAL')
}

/** Lists the connections of all nodes that answer. Without the permission `observe`, a user sees only its own. */
async function list(connection: Connection, args: Args): Promise<Reply> {
  const isWanted = filterOf(args.slice(2))
  const { host } = connection.services
  const { session } = await connection.client()
  const user = host.may(session, 'observe') ? null : host.principalOf(session)
  if (user === undefined) throw noLogin
  const lists = await host.redisClients.list(user)
  if (lists.includes(null))
    throw refusal('a node has too many connections to list them at once: use `meshmq connections`')
  const lines = lists.join('').match(/.+\n/g) ?? []
  return new Verbatim(lines.filter(isWanted).join(''))
}

const client = subcommands<Connection, Reply | Promise<Reply>>({
  INFO: [2, (connection) => new Verbatim(describeClient(connection))],
  LIST: [-2, list],
  ID: [2, ({ id }) => id],
  GETNAME: [2, ({ name }) => name ?? null],
  SETNAME: [
    3,
    (connection, args) => {
      rename(connection, checkedName(args[2]!, 'Client names'))
      return OK
    },
  ],
  SETINFO: [
    4,
    ({ details }, args) => {
      const option = word(args[2])
      if (option !== 'LIB-NAME' && option !== 'LIB-VER') throw error(`Unrecognized option ${quoted(args[2])}`)
      details.library[option] = checkedName(args[3]!, `${args[2]}`)?.toString() ?? ''
      return OK
    },
  ],
})

const acl = subcommands<Connection, Promise<Reply>>(
  {
    WHOAMI: [
      2,
      async (connection) => connection.services.host.loginOf((await connection.client()).session)?.name || 'default',
    ],
  },
  "; manage users with 'meshmq user'",
)

export const connectionCommands: Commands = {
  HELLO: { arity: -1, flags: ['no_auth', 'no_multi'], run: hello },
  AUTH: {
    arity: -2,
    flags: ['no_auth', 'no_multi'],
    async run({ login, name }, args) {
      if (args.length > 3) throw syntaxError
      await login.authenticate(args.length === 3 ? `${args[1]}` : undefined, `${args.at(-1)}`, `${name ?? ''}`)
      return OK
    },
  },
  SELECT: {
    arity: 2,
    flags: ['no_multi'],
    run(connection, args) {
      const database = integer(args[1])
      if (database < 0 || database >= DATABASES) throw error('DB index is out of range')
      connection.database = database
      return OK
    },
  },
  PING: {
    arity: -1,
    run({ services, subscriptions, version }, args) {
      if (args.length > 2) throw wrongArity('ping')
      if (!services.host.cluster.isReady) throw new ErrorReply('LOADING this node has no leader')
      if (version === 2 && subscriptions.size > 0) return ['pong', args[1] ?? '']
      return args[1] ?? new Status('PONG')
    },
  },
  ECHO: { arity: 2, run: (_connection, args) => args[1]! },
  CLIENT: { arity: -2, run: client },
  ACL: { arity: -2, run: acl },
  QUIT: {
    arity: -1,
    flags: ['no_auth'],
    isImmediate: true,
    run(connection) {
      connection.quit()
      return OK
    },
  },
  RESET: {
    arity: 1,
    flags: ['no_auth'],
    isImmediate: true,
    async run(connection) {
      Object.assign(connection, { version: 2, database: 0, name: undefined, queued: undefined })
      connection.watched.clear()
      connection.subscriptions.clear()
      await connection.login.close()
      return new Status('RESET')
    },
  },
}
