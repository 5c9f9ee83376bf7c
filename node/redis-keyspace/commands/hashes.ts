/** Commands on hashes. */

import { int64, integerFrom, word } from '../base/arguments.ts'
import { error, wrongArity } from '../base/errors.ts'
import { ELEMENT_UNITS, type Meter, STEP_UNITS } from '../base/meter.ts'
import { checkedSum, decimalSum, double } from '../base/numbers.ts'
import { Aggregate, OK, type Reply } from '../base/replies.ts'
import type { Keyspace, KeyspaceCommand, KeyspaceCommands } from '../keyspace.ts'
import type { HashValue } from '../values/value.ts'
import { flattened, memberUnits, pickCount, pickRandom, removal } from './collections.ts'
import { READ_WRITE, reading, type Strings, writing } from './rows.ts'
import { DECIMAL_SUM_UNITS } from './strings.ts'

/**
 * Applies a change to a hash. A small hash is stored as one packed string. If the change converts it to a table, each
 * field costs work units.
 */
export function changeHash<Result>(keyspace: Keyspace, key: string, apply: (hash: HashValue) => Result): Result {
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
  return changeHash(keyspace, args[1]!, (hash) => {
    let added = 0
    for (let i = 2; i < args.length; i += 2) {
      keyspace.meter.charge(memberUnits(hash))
      if (hash.set(args[i]!, args[i + 1]!)) added++
    }
    return added
  })
}

function listing(replyOf: (namesAndValues: string[]) => Reply): KeyspaceCommand {
  return reading(2, (keyspace, args) => {
    const hash = keyspace.read(args[1]!, 'hash')
    keyspace.meter.charge(STEP_UNITS * (hash?.size ?? 0))
    return replyOf(hash?.flat() ?? [])
  })
}

function increment(keyspace: Keyspace, args: Strings): Reply {
  const by = int64(args[3]!)
  const sum = checkedSum(int64(get(keyspace, args) ?? '0', error('hash value is not an integer')), by)
  keyspace.meter.charge(ELEMENT_UNITS)
  changeHash(keyspace, args[1]!, (hash) => hash.set(args[2]!, String(sum), 'kept'))
  return sum
}

function incrementByFloat(keyspace: Keyspace, args: Strings): Reply {
  keyspace.meter.charge(DECIMAL_SUM_UNITS)
  if (!Number.isFinite(double(args[3]!))) throw error('value is NaN or Infinity')
  const old = get(keyspace, args) ?? '0'
  double(old, error('hash value is not a float'))
  const sum = decimalSum(old, args[3]!)
  changeHash(keyspace, args[1]!, (hash) => hash.set(args[2]!, sum, 'kept'))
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
export function namedFields(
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

function getAndDelete(keyspace: Keyspace, args: Strings): Reply {
  const old = keyspace.read(args[1]!, 'hash')
  return takeFields(keyspace, args[1]!, old, namedFields(keyspace.meter, args, 2))
}

/** Deletes fields of the key's hash `old`, and returns their values. */
export function takeFields(keyspace: Keyspace, key: string, old: HashValue | undefined, names: Strings): Reply {
  keyspace.meter.charge(2 * memberUnits(old) * names.length)
  if (!names.some((name) => old?.has(name))) return names.map(() => null)
  const hash = keyspace.write(key, 'hash')
  return names.map((name) => {
    const value = hash.get(name) ?? null
    hash.delete(name)
    return value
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
  HGETALL: listing((items) => new Aggregate('map', items)),
  HKEYS: listing((items) => items.filter((_, i) => i % 2 === 0)),
  HVALS: listing((items) => items.filter((_, i) => i % 2 === 1)),
  HRANDFIELD: reading(-2, randomFields),
  HSET: writing(-4, set),
  HMSET: writing(-4, (keyspace, args) => {
    set(keyspace, args)
    return OK
  }),
  HSETNX: writing(4, (keyspace, args) => (get(keyspace, args) === null ? set(keyspace, args) : 0)),
  HDEL: removal('hash'),
  HGETDEL: writing(-5, getAndDelete, { since: 9, needs: READ_WRITE }),
  HINCRBY: writing(4, increment, { needs: READ_WRITE }),
  HINCRBYFLOAT: writing(4, incrementByFloat, { needs: READ_WRITE }),
}
