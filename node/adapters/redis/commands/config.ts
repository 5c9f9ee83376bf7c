/**
 * CONFIG. The settings describe how meshmq works, in Redis's terms, and cannot be changed here. Some frameworks check
 * and set them when they start, so CONFIG SET accepts a value that already holds.
 */
import { limits } from '../../../../wire/limits.ts'
import { type Args, word } from '../../../redis-keyspace/base/arguments.ts'
import { quoted, refusal, wrongArity } from '../../../redis-keyspace/base/errors.ts'
import { matchesGlob } from '../../../redis-keyspace/base/glob.ts'
import { DATABASES } from '../../../redis-keyspace/base/names.ts'
import { mapOf, OK, type Reply } from '../../../redis-keyspace/base/replies.ts'
import type { Commands, Connection } from '../command.ts'
import { subcommands } from './subcommands.ts'

const EVENTS = 'notify-keyspace-events'
const PATTERNS_MAX = 128

function settingsOf({ services: { host } }: Connection): Map<string, string> {
  const settings = {
    appendfsync: 'always',
    appendonly: 'yes',
    'cluster-enabled': 'no',
    databases: DATABASES,
    maxclients: host.config.connectionsMax,
    maxmemory: host.redis.memory.limitBytes,
    'maxmemory-policy': 'noeviction',
    [EVENTS]: 'Egx',
    save: '',
    timeout: 0,
  }
  return new Map(Object.entries(settings).map(([name, value]) => [name, String(value)]))
}

function get(connection: Connection, args: Args): Reply {
  if (args.length - 2 > PATTERNS_MAX || args.some(({ length }) => length > limits.nameBytesMax)) {
    throw refusal(`CONFIG GET takes up to ${PATTERNS_MAX} patterns of ${limits.nameBytesMax} bytes`)
  }
  const patterns = args.slice(2).map((pattern) => Buffer.from(pattern.toString().toLowerCase()))
  const isWanted = (name: string) => patterns.some((pattern) => matchesGlob(pattern, Buffer.from(name)))
  return mapOf(Object.fromEntries([...settingsOf(connection)].filter(([name]) => isWanted(name))))
}

function set(connection: Connection, args: Args): Reply {
  if (args.length % 2 === 1) throw wrongArity('config|set')
  const settings = settingsOf(connection)
  for (let i = 2; i < args.length; i += 2) {
    const [name, wanted] = [word(args[i]).toLowerCase(), args[i + 1]!.toString()]
    const value = settings.get(name)
    if (value === undefined) throw refusal(`meshmq has no setting ${quoted(args[i])}; CONFIG GET * lists its settings`)
    // A program that asks for fewer kinds of events gets all that it needs.
    const holds = name === EVENTS ? !new RegExp(`[^${value}]`).test(wanted) : wanted.toLowerCase() === value
    const hint = name === EVENTS ? "; ask only for those, as 'Ex' does" : ''
    if (!holds) throw refusal(`CONFIG SET cannot change '${name}', which is '${value}'${hint}`)
  }
  return OK
}

export const configCommands: Commands = {
  CONFIG: { arity: -2, run: subcommands<Connection, Reply>({ GET: [-3, get], SET: [-4, set] }) },
}
