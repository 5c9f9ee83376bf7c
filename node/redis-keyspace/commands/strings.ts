/** Commands on strings. */

import { type Argument, int64, integer, required, word } from '../base/arguments.ts'
import { error, syntaxError, wrongArity } from '../base/errors.ts'
import { Abort, ELEMENT_UNITS, type Meter } from '../base/meter.ts'
import { checkedSum, decimalSum } from '../base/numbers.ts'
import { OK, type Reply } from '../base/replies.ts'
import type { Keyspace, KeyspaceCommand, KeyspaceCommands } from '../keyspace.ts'
import { detached } from '../values/collection.ts'
import { type Ranks, ranksOf } from './collections.ts'
import { expiryTime, invalidExpiry, persist } from './expiry.ts'
import { READ_WRITE, type Run, reading, type Strings, WRITE, writing } from './rows.ts'

const STRING_BYTES_MAX = 16 * 1024 * 1024 - 16 * 1024
export const DECIMAL_SUM_UNITS = 20 * ELEMENT_UNITS

function checkLength(length: number): void {
  if (length <= STRING_BYTES_MAX) return
  throw new Abort('LimitExceeded', `string exceeds maximum allowed size of ${STRING_BYTES_MAX} bytes`)
}

export function reserveString(meter: Meter, length: number): void {
  checkLength(length)
  meter.chargeBytes(length)
}

function put(keyspace: Keyspace, key: string, value: string, expiryMs: number | 'kept'): void {
  checkLength(value.length)
  const hasExpired = expiryMs !== 'kept' && expiryMs <= keyspace.nowMs
  keyspace.set(key, detached(value), hasExpired ? Infinity : expiryMs)
  if (hasExpired) keyspace.delete(key)
}

export interface SetOptions {
  readonly when: 'NX' | 'XX' | undefined
  readonly returnsOld: boolean
  /** The key's new expiry: a Unix time (possibly in the past), Infinity for none, or `kept` to leave it unchanged. */
  readonly expiryMs: number | 'kept'
}

export const TIME_OPTION = /^[EP]X(AT)?$/

function timeOf(option: string, arg: Argument, nowMs: number, command: Argument): number {
  if (integer(arg) <= 0) throw invalidExpiry(command)
  return expiryTime(arg, option[0] === 'E' ? 1000 : 1, option.endsWith('AT') ? 0 : nowMs, command)
}

export function setOptions(args: readonly Argument[], nowMs: number): SetOptions {
  let when: SetOptions['when']
  let expiry: string | undefined
  let time: Argument | undefined
  let returnsOld = false
  for (let i = 3; i < args.length; i++) {
    const option = word(args[i])
    if (option === 'GET') returnsOld = true
    else if ((option === 'NX' || option === 'XX') && (when ?? option) === option) when = option
    else if ((option === 'KEEPTTL' || TIME_OPTION.test(option)) && (expiry ?? option) === option) {
      expiry = option
      if (option !== 'KEEPTTL') time = required(args[++i])
    } else throw syntaxError
  }
  if (expiry === undefined) return { when, returnsOld, expiryMs: Infinity }
  return { when, returnsOld, expiryMs: time === undefined ? 'kept' : timeOf(expiry, time, nowMs, args[0]!) }
}

function get(keyspace: Keyspace, args: Strings): string | null {
  return keyspace.read(args[1]!, 'string') ?? null
}

function set(keyspace: Keyspace, args: Strings): Reply {
  const { when, returnsOld, expiryMs } = setOptions(args, keyspace.nowMs)
  const old = returnsOld ? get(keyspace, args) : null
  if (when !== undefined && keyspace.exists(args[1]!) === (when === 'NX')) return old
  put(keyspace, args[1]!, args[2]!, expiryMs)
  return returnsOld ? old : OK
}

function setWithTtl(option: 'EX' | 'PX'): KeyspaceCommand {
  return writing(4, (keyspace, args) => {
    put(keyspace, args[1]!, args[3]!, timeOf(option, args[2]!, keyspace.nowMs, args[0]!))
    return OK
  })
}

function setAll(replaces: boolean): Run {
  return (keyspace, args) => {
    if (args.length % 2 === 0) throw wrongArity(args[0]!)
    if (!replaces && args.some((key, i) => i % 2 === 1 && keyspace.exists(key))) return 0
    for (let i = 1; i < args.length; i += 2) put(keyspace, args[i]!, args[i + 1]!, Infinity)
    return replaces ? OK : 1
  }
}

function getAll(keyspace: Keyspace, args: Strings): Reply {
  return args.slice(1).map((key) => (keyspace.typeOf(key) === 'string' ? keyspace.read(key, 'string')! : null))
}

function getAndDelete(keyspace: Keyspace, args: Strings): Reply {
  const old = get(keyspace, args)
  if (old !== null) keyspace.delete(args[1]!)
  return old
}

function getAndExpire(keyspace: Keyspace, args: Strings): Reply {
  const option = word(args[2])
  const hasTime = TIME_OPTION.test(option)
  if (args.length !== (hasTime ? 4 : option === 'PERSIST' ? 3 : 2)) throw syntaxError
  const value = get(keyspace, args)
  if (value === null) return null
  if (hasTime) keyspace.expire(args[1]!, timeOf(option, args[3]!, keyspace.nowMs, args[0]!))
  else if (option === 'PERSIST') persist(keyspace, args[1]!)
  return value
}

/** Converts inclusive string indexes to a half-open range. As in Redis, a `last` before the start counts as 0. */
export function stringRange(first: number, last: number, length: number): Ranks {
  return ranksOf(first, last < -length ? 0 : last, length)
}

function getRange(keyspace: Keyspace, args: Strings): Reply {
  const [first, last] = [integer(args[2]), integer(args[3])]
  const value = get(keyspace, args) ?? ''
  return first < 0 && first > last ? '' : value.slice(...stringRange(first, last, value.length))
}

/** Writes `part` into the key's string at `offset`, padding any gap with zero bytes. Returns the new length. */
function overwrite(keyspace: Keyspace, key: string, old: string, offset: number, part: string): number {
  const length = Math.max(old.length, offset + part.length)
  reserveString(keyspace.meter, length)
  put(keyspace, key, old.slice(0, offset).padEnd(offset, '\0') + part + old.slice(offset + part.length), 'kept')
  return length
}

function increment(arity: number, sign: bigint): KeyspaceCommand {
  const run: Run = (keyspace, args) => {
    const by = arity === 2 ? sign : sign * int64(args[2]!)
    if (BigInt.asIntN(64, by) !== by) throw error('decrement would overflow')
    const sum = checkedSum(int64(get(keyspace, args) ?? '0'), by)
    put(keyspace, args[1]!, String(sum), 'kept')
    return sum
  }
  return writing(arity, run, { needs: READ_WRITE })
}

function incrementByFloat(keyspace: Keyspace, args: Strings): Reply {
  keyspace.meter.charge(DECIMAL_SUM_UNITS)
  const sum = decimalSum(get(keyspace, args) ?? '0', args[2]!)
  put(keyspace, args[1]!, sum, 'kept')
  return sum
}

export const stringCommands: KeyspaceCommands = {
  GET: reading(2, get),
  MGET: reading(-2, getAll, { keys: [1, -1] }),
  SET: writing(-3, set, {
    needs: (keyNumber, args) =>
      (args.some((arg, i) => i > 2 && word(arg) === 'GET') ? READ_WRITE : WRITE)(keyNumber, args),
  }),
  SETEX: setWithTtl('EX'),
  PSETEX: setWithTtl('PX'),
  SETNX: writing(3, setAll(false)),
  MSET: writing(-3, setAll(true), { keys: [1, -1, 2] }),
  MSETNX: writing(-3, setAll(false), { keys: [1, -1, 2] }),
  GETSET: writing(3, (keyspace, args) => set(keyspace, [...args, 'GET']), { needs: READ_WRITE }),
  GETDEL: writing(2, getAndDelete, { needs: READ_WRITE }),
  GETEX: writing(-2, getAndExpire, { needs: READ_WRITE }),
  STRLEN: reading(2, (keyspace, args) => get(keyspace, args)?.length ?? 0),
  GETRANGE: reading(4, getRange),
  SUBSTR: reading(4, getRange),
  APPEND: writing(3, (keyspace, args) => {
    const old = get(keyspace, args) ?? ''
    return overwrite(keyspace, args[1]!, old, old.length, args[2]!)
  }),
  SETRANGE: writing(4, (keyspace, args) => {
    const offset = integer(args[2])
    if (offset < 0) throw error('offset is out of range')
    const old = get(keyspace, args) ?? ''
    return args[3] === '' ? old.length : overwrite(keyspace, args[1]!, old, offset, args[3]!)
  }),
  INCR: increment(2, 1n),
  DECR: increment(2, -1n),
  INCRBY: increment(3, 1n),
  DECRBY: increment(3, -1n),
  INCRBYFLOAT: writing(3, incrementByFloat, { needs: READ_WRITE }),
}
