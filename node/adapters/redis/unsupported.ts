/** The errors for the commands of Redis that meshmq does not have. Each says what to use instead. */
import { type Args, word } from '../../redis-keyspace/base/arguments.ts'
import { error, quoted } from '../../redis-keyspace/base/errors.ts'
import type { ErrorReply } from '../../redis-keyspace/base/replies.ts'

const reasons: readonly (readonly [commands: RegExp, reason: string])[] = [
  [/^(FUNCTION|FCALL)/, 'meshmq has no functions; use EVAL and EVALSHA'],
  [/^GEO/, 'meshmq has no geospatial indexes'],
  [/^MODULE$|\./, 'meshmq has no modules'],
  [/^SORT/, 'use a sorted set, or sort in the client'],
  [/^(MOVE|SWAPDB)$/, 'a key stays in its database; write it to the other one, and delete it here'],
  [/^(XACKDEL|XDELEX)$/, 'use XACK and XDEL in a MULTI'],
  [/^WAITAOF$/, 'every write that has a reply is on the disks of a majority already'],
  [/^SENTINEL$/, "this is the Redis port; the option 'redisSentinel' opens a sentinel port"],
  [/^(CLUSTER|READONLY|READWRITE|REPLICAOF|SLAVEOF|FAILOVER)$/, 'connect to any node as to a single server'],
  [
    /^(RESTORE(-ASKING)?|MIGRATE|DUMP|P?SYNC)$/,
    "meshmq does not use Redis's dump format; copy keys with ordinary commands, as docs/migrate/from-redis.md describes",
  ],
  [/SAVE$|^BGREWRITEAOF$/, "every write is on disk already; for a copy use 'meshmq backup'"],
  [/^(MONITOR|SLOWLOG|LATENCY|DEBUG|OBJECT|SHUTDOWN)$/, "use meshmq's CLI, dashboard and metrics"],
]
const OTHERS = 'meshmq has what queues and job frameworks need, and is no cache; COMMAND LIST names its commands'

export function unknownCommand(args: Args): ErrorReply {
  const name = word(args[0])
  return error(
    `unknown command ${quoted(args[0])}: ${reasons.find(([commands]) => commands.test(name))?.[1] ?? OTHERS}`,
  )
}
