/** Commands on keys of any type, and on their TTLs. */

import { limits } from '../../../../wire/limits.ts'
import type { KeyDescription, Result } from '../../../../wire/redis/results.ts'
import { integer, word } from '../../../redis-keyspace/base/arguments.ts'
import { hasFailed, refusal, succeeded } from '../../../redis-keyspace/base/errors.ts'
import { type Reply, Status } from '../../../redis-keyspace/base/replies.ts'
import { expiryConditions } from '../../../redis-keyspace/commands/expiry.ts'
import { typeOf as typeOfValue, type Value } from '../../../redis-keyspace/values/value.ts'
import { type Commands, type PlannedCommand, writing } from '../command.ts'
import type { Reads } from '../execution/reads.ts'
import { hashOf } from '../mapping.ts'
import { describing, describingAll } from './describe.ts'

const cannotExpire = refusal(
  'the key is a queue or a stream that Redis commands cannot use, or one that cannot expire until all nodes are upgraded',
)
const conditions = { NX: 'none', XX: 'some', GT: 'longer', LT: 'shorter' } as const

export function checkedTtl(ms: number, command: Buffer): number {
  if (ms <= limits.ttlMsMax) return ms
  throw refusal(`invalid expire time in '${word(command).toLowerCase()}' command: the limit is ten years`)
}

function exists({ kind, length }: KeyDescription): boolean {
  return kind === 'list' ? length > 0 : kind !== 'none' && kind !== 'other'
}

export async function typeOf(reads: Reads, key: KeyDescription): Promise<string> {
  if (key.value !== undefined) return typeOfValue(key.value as Value)
  if (key.logRange === undefined) return exists(key) ? key.kind : 'none'
  const [message] = await reads.messages([key.logRange])
  return hashOf(message!) === undefined ? 'string' : 'hash'
}

/** With `isTime`, the command's argument is a Unix time and not a duration. */
function expire(unitMs: number, isTime = false): PlannedCommand {
  return {
    arity: -3,
    ...writing,
    plan(plan, args) {
      const when = expiryConditions(args).map((each) => conditions[each])
      const fromMs = isTime ? plan.connection.services.host.cluster.now() : 0
      const ttlMs = checkedTtl(Math.max(0, unitMs * integer(args[2]) - fromMs), args[0]!)
      const result = plan.add({ type: 'expire', name: plan.name(args[1]), ttlMs, when })
      return () => succeeded(result(), { wrongKind: cannotExpire }).count
    },
  }
}

function ttl(unitMs: number, isTime = false): PlannedCommand {
  return describing((key, reads) => {
    if (!exists(key)) return -2
    return Number.isFinite(key.ttlMs) ? Math.round((key.ttlMs! + (isTime ? reads.nowMs : 0)) / unitMs) : -1
  })
}

const sumOf = (counts: readonly Reply[]): Reply => counts.reduce((sum: number, count) => sum + Number(count), 0)

const deletion: PlannedCommand = {
  arity: -2,
  keys: [1, -1],
  flags: ['write'],
  combine: sumOf,
  plan(plan, args) {
    const names = args.slice(1).map((key) => plan.name(key))
    const results = names.map((name) => plan.add({ type: 'delete', name }))
    // Like EXISTS, DEL ignores a name that Redis cannot use, such as that of a meshmq store. An error reply would hide
    // that the command's other keys were deleted.
    const countOf = (result: Result<'delete'>) => (hasFailed(result, 'wrongKind') ? 0 : succeeded(result).count)
    return () => results.reduce((sum, result) => sum + countOf(result()), 0)
  },
}

export const keyCommands: Commands = {
  DEL: deletion,
  UNLINK: deletion,
  EXISTS: { ...describingAll((keys) => keys.filter(exists).length, { isExistenceOnly: true }), combine: sumOf },
  TYPE: describing(async (key, reads) => new Status(await typeOf(reads, key)), 2, { isExistenceOnly: true }),
  TTL: ttl(1000),
  PTTL: ttl(1),
  EXPIRE: expire(1000),
  PEXPIRE: expire(1),
  EXPIREAT: expire(1000, true),
  PEXPIREAT: expire(1, true),
  EXPIRETIME: ttl(1000, true),
  PEXPIRETIME: ttl(1, true),
  PERSIST: {
    arity: 2,
    ...writing,
    plan(plan, args) {
      const result = plan.add({ type: 'expire', name: plan.name(args[1]), when: ['some'] })
      // PERSIST replies 0 for a key of a kind that cannot expire, since such a key has no TTL to remove.
      return () => (hasFailed(result(), 'wrongKind') ? 0 : succeeded(result()).count)
    },
  },
}
