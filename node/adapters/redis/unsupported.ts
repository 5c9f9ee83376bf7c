/** The errors for the commands of Redis that meshmq does not have. Each says what to use instead. */
import { type Args, word } from '../../keyspace/base/arguments.ts'
import { error, quoted } from '../../keyspace/base/errors.ts'
import type { ErrorReply } from '../../keyspace/base/replies.ts'

const reasons: readonly (readonly [commands: RegExp, reason: string])[] = [
  [/^(EVAL|SCRIPT|FUNCTION|FCALL)/, "meshmq runs no scripts; use MULTI and WATCH, or meshmq's SDK in place of BullMQ"],
  [/^B?Z/, "meshmq has no sorted sets; use the delays and priorities of meshmq's SDK or AMQP"],
  [
    /^S(ADD|REM|MEMBERS|M?ISMEMBER|CARD|POP|RANDMEMBER|MOVE|SCAN|UNION|INTER|DIFF)/,
    'meshmq has no sets; use a hash, and for Celery use AMQP',
  ],
  [/^LTRIM$/, "a list of meshmq is a queue; give it a maxLength with meshmq's CLI, or use XADD with MAXLEN"],
  [/^(B?LMPOP|[LR]PUSHX|LINSERT|LSET|LPOS|SORT)/, 'a list of meshmq is a queue; use LPUSH, BRPOP, BLMOVE and LREM'],
  [/^(KEYS|DBSIZE|RANDOMKEY)$/, 'use SCAN'],
  [/^FLUSH/, 'use SCAN and DEL'],
  [/^INCRBYFLOAT$/, 'use INCRBY with a smaller unit'],
  [/^(MSET|GETSET|GETEX)/, 'use SET with its options, and MULTI for several keys'],
  [/^H/, 'use HSET, HGET, HGETALL, HINCRBY and HDEL'],
  [/^(XACKDEL|XDELEX)$/, 'use XACK and XDEL in a MULTI'],
  [/^WAIT/, 'every write that has a reply is on the disks of a majority already'],
  [
    /^(CLUSTER|SENTINEL|READONLY|READWRITE|ROLE|REPLICAOF|SLAVEOF|FAILOVER)$/,
    'connect to any node as to a single server',
  ],
  [/^ACL$/, "use 'meshmq user'"],
  [/SAVE$|^(BGREWRITEAOF|DUMP|RESTORE)$/, "every write is on disk already; for a copy use 'meshmq backup'"],
  [/^(CONFIG|MONITOR|SLOWLOG|LATENCY|MEMORY|DEBUG|OBJECT|SHUTDOWN)$/, "use meshmq's CLI, dashboard and metrics"],
]
const OTHERS =
  'meshmq has streams, lists as queues, pub/sub and small keys, and is no cache; COMMAND LIST names its commands'

export function unknownCommand(args: Args): ErrorReply {
  const name = word(args[0])
  return error(
    `unknown command ${quoted(args[0])}: ${reasons.find(([commands]) => commands.test(name))?.[1] ?? OTHERS}`,
  )
}

export function unknownSubcommand(args: Args, known: readonly string[]): ErrorReply {
  return error(`unknown subcommand ${quoted(args[1])}. meshmq has ${word(args[0])} ${known.join(', ')}`)
}
