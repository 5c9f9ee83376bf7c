/** Commands on keys of any type, and on their TTLs. */

import { limits } from '../../../../wire/limits.ts'
import type { Operation } from '../../../../wire/redis/operations.ts'
import type { KeyDescription, Result } from '../../../../wire/redis/results.ts'
import { type Args, integer, word } from '../../../keyspace/base/arguments.ts'
import { error, hasFailed, quoted, refusal, succeeded, syntaxError } from '../../../keyspace/base/errors.ts'
import { matchesGlob } from '../../../keyspace/base/glob.ts'
import { keyOf } from '../../../keyspace/base/names.ts'
import { type Reply, Status } from '../../../keyspace/base/replies.ts'
import { type Commands, type Connection, type PlannedCommand, writing } from '../command.ts'
import { Reads } from '../execution/reads.ts'
import { hashOf } from '../mapping.ts'
import { describing, describingAll } from './describe.ts'

/** SCAN returns about this many keys at least, whatever its COUNT, because each call has to look at all keys. */
const PAGE_KEYS_MIN = 1_000
const PAGE_KEYS_MAX = 10_000
const HASH_END = 2 ** 32

const cannotExpire = error(
  'the key is a queue or a stream that Redis commands cannot use, or one that cannot expire until all nodes are upgraded',
)
const conditions = new Map(Object.entries({ NX: 'none', XX: 'some', GT: 'longer', LT: 'shorter' } as const))

/** Throws an error reply if the TTL is above the limit. */
export function checkedTtl(ms: number, command: Buffer): number {
  if (ms <= limits.ttlMsMax) return ms
  throw refusal(`invalid expire time in '${word(command).toLowerCase()}' command: the limit is ten years`)
}

function exists({ kind, length }: KeyDescription): boolean {
  return kind === 'list' ? length > 0 : kind !== 'none' && kind !== 'other'
}

async function typeOf(reads: Reads, key: KeyDescription): Promise<string> {
  if (key.logRange === undefined) return exists(key) ? key.kind : 'none'
  const [message] = await reads.messages([key.logRange])
  return hashOf(message!) === undefined ? 'string' : 'hash'
}

/** Defines EXPIRE or one of its variants. With `isTime`, the command's argument is a Unix time and not a duration. */
function expire(unitMs: number, isTime = false): PlannedCommand {
  return {
    arity: -3,
    ...writing,
    plan(plan, args) {
      const when = new Set<Operation<'expire'>['when'][number]>()
      for (const arg of args.slice(3)) {
        const condition = conditions.get(word(arg))
        if (condition === undefined) throw error(`Unsupported option ${quoted(arg)}`)
        when.add(condition)
      }
      if (when.has('none') && when.size > 1)
        throw error('NX and XX, GT or LT options at the same time are not compatible')
      if (when.has('longer') && when.has('shorter'))
        throw error('GT and LT options at the same time are not compatible')
      const ttlMs = checkedTtl(Math.max(0, unitMs * integer(args[2]) - (isTime ? Date.now() : 0)), args[0]!)
      const result = plan.add({ type: 'expire', name: plan.name(args[1]), ttlMs, when: [...when] })
      return () => succeeded(result(), { wrongKind: cannotExpire }).count
    },
  }
}

function ttl(unitMs: number, isTime = false): PlannedCommand {
  return describing((key) => {
    if (!exists(key)) return -2
    return Number.isFinite(key.ttlMs) ? Math.round((key.ttlMs! + (isTime ? Date.now() : 0)) / unitMs) : -1
  })
}

/**
 * Serves SCAN. The cursor is a hash value, and each call returns the keys whose hashes lie in the next interval. So a
 * cursor is valid at every node, and stays valid when keys are added or deleted.
 */
async function scan(connection: Connection, args: Args): Promise<Reply> {
  const cursor = /^\d{1,20}$/.test(word(args[1])) ? Number(word(args[1])) : undefined
  if (cursor === undefined) throw error('invalid cursor')
  const options = new Map<string, Buffer>()
  for (let i = 2; i < args.length; i += 2) {
    if (!['MATCH', 'COUNT', 'TYPE'].includes(word(args[i])) || i + 1 === args.length) throw syntaxError
    options.set(word(args[i]), args[i + 1]!)
  }
  const count = options.has('COUNT') ? integer(options.get('COUNT')) : 1
  if (count < 1) throw syntaxError
  const [pattern, type] = [
    options.get('MATCH'),
    options.has('TYPE') ? word(options.get('TYPE')).toLowerCase() : undefined,
  ]
  if (pattern !== undefined && pattern.length > limits.nameBytesMax)
    throw error(`a pattern may have ${limits.nameBytesMax} bytes`)
  const { host } = connection.services
  const { session } = await connection.client()
  const reads = new Reads(host, session)
  await reads.catchUp()
  const share = Math.min(PAGE_KEYS_MAX, Math.max(count, PAGE_KEYS_MIN)) / Math.max(1, host.publicFacts.keyCount)
  const end = cursor + Math.ceil(HASH_END * share)
  const keys: Buffer[] = []
  const isInPage = (hash: number) => hash >= cursor && hash < end
  for (const name of await reads.view.keyNames((each) => isInPage(hashOfName(each)))) {
    const key = keyOf(name, connection.database)
    if (key === undefined || (pattern && !matchesGlob(pattern, key))) continue
    if (type === undefined || type === (await typeOf(reads, reads.describe(name)))) keys.push(key)
  }
  return [String(end < HASH_END ? end : 0), keys]
}

/**
 * Hashes a key's name for the SCAN cursor: FNV-1a, with a last step that spreads names which differ only in their ends.
 */
function hashOfName(name: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), 0x01000193)
  return Math.imul(hash ^ (hash >>> 16), 0x9e3779b1) >>> 0
}

const deletion: PlannedCommand = {
  arity: -2,
  keys: [1, -1],
  flags: ['write'],
  plan(plan, args) {
    const names = args.slice(1).map((key) => plan.name(key))
    const results = names.map((name) => plan.add({ type: 'delete', name }))
    // DEL ignores a name that Redis cannot use, such as a store, as EXISTS does. An error would hide that the other
    // keys were deleted.
    const countOf = (result: Result<'delete'>) => (hasFailed(result, 'wrongKind') ? 0 : succeeded(result).count)
    return () => results.reduce((sum, result) => sum + countOf(result()), 0)
  },
}

export const keyCommands: Commands = {
  DEL: deletion,
  UNLINK: deletion,
  EXISTS: describingAll((keys) => keys.filter(exists).length, { isExistenceOnly: true }),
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
  SCAN: { arity: -2, flags: ['readonly', 'no_multi'], run: scan },
}
