/** Commands on hashes, and on the TTLs of their fields. */

import { int64, integer, integerFrom, word } from '../base/arguments.ts'
import { error, wrongArity } from '../base/errors.ts'
import { ELEMENT_UNITS, type Meter, STEP_UNITS } from '../base/meter.ts'
import { checkedSum, decimalSum, double } from '../base/numbers.ts'
import { Aggregate, OK, type Reply } from '../base/replies.ts'
import type { Keyspace, KeyspaceCommand, KeyspaceCommands } from '../keyspace.ts'
import type { Field } from '../values/packed-fields.ts'
import type { HashValue } from '../values/value.ts'
import { flattened, memberUnits, pickCount, pickRandom, removal } from './collections.ts'
import { allowsExpiry, expiryTime, invalidExpiry, isExpiryCondition } from './expiry.ts'
import { READ_WRITE, reading, type Strings, writing } from './rows.ts'
import { DECIMAL_SUM_UNITS } from './strings.ts'

/** The highest expiry time that Redis accepts for a hash field. */
const FIELD_EXPIRY_MS_MAX = 2 ** 46 - 1
const [NO_FIELD, NO_TTL, UNCHANGED, CHANGED, DELETED] = [-2, -1, 0, 1, 2]

/**
 * Applies a change to a hash. A small hash is stored as one packed string. If the change converts it to a table, each
 * field costs work units.
 */
function change<Result>(keyspace: Keyspace, key: string, apply: (hash: HashValue) => Result): Result {
  const hash = keyspace.write(key, 'hash')
  const { isPacked, size } = hash
  const result = apply(hash)
  if (isPacked && !hash.isPacked) keyspace.meter.charge(ELEMENT_UNITS * size)
  return result
}

function get(keyspace: Keyspace, args: Strings): string | null {
  const hash = keyspace.read(args[1]!, 'hash')
  keyspace.meter.charge(memberUnits(hash))
  return hash?.get(args[2]!) ?? null
}

function set(keyspace: Keyspace, args: Strings): number {
  if (args.length % 2 === 1) throw wrongArity(args[0]!)
  return change(keyspace, args[1]!, (hash) => {
    let added = 0
    for (let i = 2; i < args.length; i += 2) {
      keyspace.meter.charge(memberUnits(hash))
      if (hash.set(args[i]!, args[i + 1]!)) added++
    }
    return added
  })
}

function listing(replyOf: (fields: readonly Field[]) => Reply): KeyspaceCommand {
  return reading(2, (keyspace, args) => {
    const hash = keyspace.read(args[1]!, 'hash')
    keyspace.meter.charge(STEP_UNITS * (hash?.size ?? 0))
    return replyOf(hash?.entries() ?? [])
  })
}

function increment(keyspace: Keyspace, args: Strings): Reply {
  const by = int64(args[3]!)
  const sum = checkedSum(int64(get(keyspace, args) ?? '0', error('hash value is not an integer')), by)
  keyspace.meter.charge(ELEMENT_UNITS)
  change(keyspace, args[1]!, (hash) => hash.set(args[2]!, String(sum), 'kept'))
  return sum
}

function incrementByFloat(keyspace: Keyspace, args: Strings): Reply {
  keyspace.meter.charge(DECIMAL_SUM_UNITS)
  if (!Number.isFinite(double(args[3]!))) throw error('value is NaN or Infinity')
  const old = get(keyspace, args) ?? '0'
  double(old, error('hash value is not a float'))
  const sum = decimalSum(old, args[3]!)
  change(keyspace, args[1]!, (hash) => hash.set(args[2]!, sum, 'kept'))
  return sum
}

function randomFields(keyspace: Keyspace, args: Strings, isResp3: boolean): Reply {
  const count = args.length === 2 ? 1 : pickCount(args, 'WITHVALUES')
  const fields = pickRandom(keyspace, keyspace.read(args[1]!, 'hash'), count)
  if (args.length === 2) return fields[0]?.[0] ?? null
  if (args.length === 3) return fields.map(([name]) => name)
  return isResp3 ? fields : flattened(fields)
}

/** Parses the arguments `FIELDS count name...`, starting at index `at`. */
function namedFields(
  meter: Meter,
  args: Strings,
  at: number,
  badCount = 'Number of fields must be a positive integer',
): Strings {
  if (word(args[at]) !== 'FIELDS') throw error('Mandatory argument FIELDS is missing or not at the right position')
  const count = integerFrom(1, args[at + 1], error(badCount))
  if (count !== args.length - at - 2) throw error('The `numfields` parameter must match the number of arguments')
  meter.charge(3 * ELEMENT_UNITS * count)
  return args.slice(at + 2)
}

/** Defines HEXPIRE or a variant. With `isTime`, the command takes a Unix time instead of a duration. */
function expireFields(unitMs: number, isTime = false): KeyspaceCommand {
  return writing(-6, (keyspace, args) => {
    const old = keyspace.read(args[1]!, 'hash')
    if (integer(args[2]) < 0) throw error('invalid expire time, must be >= 0')
    const expiryMs = expiryTime(args[2]!, unitMs, isTime ? 0 : keyspace.nowMs, args[0]!)
    if (expiryMs > FIELD_EXPIRY_MS_MAX) throw invalidExpiry(args[0]!)
    const option = word(args[3])
    const hasCondition = isExpiryCondition(option)
    const names = namedFields(
      keyspace.meter,
      args,
      hasCondition ? 4 : 3,
      'Parameter `numFields` should be greater than 0',
    )
    const outcomeOf = (hash: HashValue | undefined, name: string) => {
      if (!hash?.has(name)) return NO_FIELD
      if (hasCondition && !allowsExpiry(option, hash.expiryOf(name), expiryMs)) return UNCHANGED
      return expiryMs <= keyspace.nowMs ? DELETED : CHANGED
    }
    if (names.every((name) => outcomeOf(old, name) < CHANGED)) return names.map((name) => outcomeOf(old, name))
    return change(keyspace, args[1]!, (hash) =>
      names.map((name) => {
        const outcome = outcomeOf(hash, name)
        if (outcome === DELETED) hash.delete(name)
        else if (outcome === CHANGED) hash.expire(name, expiryMs)
        return outcome
      }),
    )
  })
}

function fieldTtls(unitMs: number, isTime = false): KeyspaceCommand {
  return reading(-5, (keyspace, args) => {
    const hash = keyspace.read(args[1]!, 'hash')
    return namedFields(keyspace.meter, args, 2).map((name) => {
      if (!hash?.has(name)) return NO_FIELD
      const expiryMs = hash.expiryOf(name)
      return expiryMs === Infinity ? NO_TTL : Math.ceil((expiryMs - (isTime ? 0 : keyspace.nowMs)) / unitMs)
    })
  })
}

function persistFields(keyspace: Keyspace, args: Strings): Reply {
  let hash = keyspace.read(args[1]!, 'hash')
  return namedFields(keyspace.meter, args, 2).map((name) => {
    if (!hash?.has(name)) return NO_FIELD
    if (hash.expiryOf(name) === Infinity) return NO_TTL
    hash = keyspace.write(args[1]!, 'hash')
    hash.persist(name)
    return CHANGED
  })
}

export const hashCommands: KeyspaceCommands = {
  HGET: reading(3, get),
  HMGET: reading(-3, (keyspace, args) => {
    const hash = keyspace.read(args[1]!, 'hash')
    keyspace.meter.charge(memberUnits(hash) * (args.length - 2))
    return args.slice(2).map((name) => hash?.get(name) ?? null)
  }),
  HEXISTS: reading(3, (keyspace, args) => Number(get(keyspace, args) !== null)),
  HSTRLEN: reading(3, (keyspace, args) => get(keyspace, args)?.length ?? 0),
  HLEN: reading(2, (keyspace, args) => keyspace.read(args[1]!, 'hash')?.size ?? 0),
  HGETALL: listing((fields) => new Aggregate('map', flattened(fields))),
  HKEYS: listing((fields) => fields.map(([name]) => name)),
  HVALS: listing((fields) => fields.map(([, value]) => value)),
  HRANDFIELD: reading(-2, randomFields),
  HSET: writing(-4, set),
  HMSET: writing(-4, (keyspace, args) => {
    set(keyspace, args)
    return OK
  }),
  HSETNX: writing(4, (keyspace, args) => (get(keyspace, args) === null ? set(keyspace, args) : 0)),
  HDEL: removal('hash'),
  HINCRBY: writing(4, increment, { needs: READ_WRITE }),
  HINCRBYFLOAT: writing(4, incrementByFloat, { needs: READ_WRITE }),
  HEXPIRE: expireFields(1000),
  HPEXPIRE: expireFields(1),
  HEXPIREAT: expireFields(1000, true),
  HPEXPIREAT: expireFields(1, true),
  HTTL: fieldTtls(1000),
  HPTTL: fieldTtls(1),
  HEXPIRETIME: fieldTtls(1000, true),
  HPEXPIRETIME: fieldTtls(1, true),
  HPERSIST: writing(-5, persistFields),
}
