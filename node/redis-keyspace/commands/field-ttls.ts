/** Commands that read or set the TTLs of the fields of hashes. */

import { integer, integerFrom, word } from '../base/arguments.ts'
import { error, wrongArity } from '../base/errors.ts'
import { ELEMENT_UNITS } from '../base/meter.ts'
import type { Reply } from '../base/replies.ts'
import type { Keyspace, KeyspaceCommand, KeyspaceCommands } from '../keyspace.ts'
import type { HashValue } from '../values/value.ts'
import { memberUnits } from './collections.ts'
import { allowsExpiry, expiryTime, invalidExpiry, isExpiryCondition } from './expiry.ts'
import { changeHash, namedFields, takeFields } from './hashes.ts'
import { READ_WRITE, reading, type Strings, writing } from './rows.ts'
import { TIME_OPTION } from './strings.ts'

/** The highest expiry time that Redis accepts for a hash field. */
const FIELD_EXPIRY_MS_MAX = 2 ** 46 - 1
const [NO_FIELD, NO_TTL, UNCHANGED, CHANGED, DELETED] = [-2, -1, 0, 1, 2]

function fieldExpiryTime(arg: string, unitMs: number, baseMs: number, command: string): number {
  if (integer(arg) < 0) throw error('invalid expire time, must be >= 0')
  const expiryMs = expiryTime(arg, unitMs, baseMs, command)
  if (expiryMs > FIELD_EXPIRY_MS_MAX) throw invalidExpiry(command)
  return expiryMs
}

/** Defines HEXPIRE or a variant. With `isTime`, the command takes a Unix time instead of a duration. */
function expireFields(unitMs: number, isTime = false): KeyspaceCommand {
  return writing(-6, (keyspace, args) => {
    const old = keyspace.read(args[1]!, 'hash')
    const expiryMs = fieldExpiryTime(args[2]!, unitMs, isTime ? 0 : keyspace.nowMs, args[0]!)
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
    return changeHash(keyspace, args[1]!, (hash) =>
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

interface FieldOptions {
  /** The names of the fields. For HSETEX, each is followed by its value. */
  readonly fields: Strings
  /** A Unix time (possibly in the past), Infinity for no TTL, or `kept` to leave each field's TTL unchanged. */
  readonly expiryMs: number | 'kept'
  readonly condition: 'FNX' | 'FXX' | undefined
}

/** Parses the arguments of HSETEX or HGETEX, which may come in any order. Without FIELDS, they are too few for the arity. */
function fieldOptions({ meter, nowMs }: Keyspace, args: Strings, command: 'HSETEX' | 'HGETEX'): FieldOptions {
  const sets = command === 'HSETEX'
  const timeless = sets ? 'KEEPTTL' : 'PERSIST'
  let fields: Strings = []
  let expiryMs: FieldOptions['expiryMs'] | undefined
  let condition: FieldOptions['condition']
  for (let i = 2; i < args.length;) {
    const option = word(args[i++])
    if (option === 'FIELDS') {
      if (fields.length > 0) throw error('FIELDS keyword specified multiple times')
      if (i === args.length) throw wrongArity(command)
      const count = integerFrom(1, args[i++], error('invalid number of fields'))
      const end = i + (sets ? 2 * count : count)
      if (end > args.length) throw error('wrong number of arguments')
      meter.charge(3 * ELEMENT_UNITS * count)
      fields = args.slice(i, end)
      i = end
    } else if (option === timeless || TIME_OPTION.test(option)) {
      if (expiryMs !== undefined)
        throw error(`Only one of EX, PX, EXAT, PXAT or ${timeless} arguments can be specified`)
      if (option === timeless) expiryMs = sets ? 'kept' : Infinity
      else if (i === args.length) throw error('missing expire time')
      else
        expiryMs = fieldExpiryTime(args[i++]!, option[0] === 'E' ? 1000 : 1, option.endsWith('AT') ? 0 : nowMs, command)
    } else if (sets && (option === 'FNX' || option === 'FXX')) {
      if (condition !== undefined) throw error('Only one of FXX or FNX arguments can be specified')
      condition = option
    } else throw error(`unknown argument: ${args[i - 1]!.slice(0, 128)}`)
  }
  return { fields, expiryMs: expiryMs ?? (sets ? Infinity : 'kept'), condition }
}

function getAndExpire(keyspace: Keyspace, args: Strings): Reply {
  const old = keyspace.read(args[1]!, 'hash')
  const { fields, expiryMs } = fieldOptions(keyspace, args, 'HGETEX')
  if (expiryMs !== 'kept' && expiryMs <= keyspace.nowMs) return takeFields(keyspace, args[1]!, old, fields)
  keyspace.meter.charge(2 * memberUnits(old) * fields.length)
  const values = fields.map((name) => old?.get(name) ?? null)
  if (expiryMs === 'kept') return values
  const changed = fields.filter((name, i) => values[i] !== null && old!.expiryOf(name) !== expiryMs)
  if (changed.length === 0) return values
  changeHash(keyspace, args[1]!, (hash) => {
    for (const name of changed) {
      if (expiryMs === Infinity) hash.persist(name)
      else hash.expire(name, expiryMs)
    }
  })
  return values
}

function setAndExpire(keyspace: Keyspace, args: Strings): Reply {
  const { fields, expiryMs, condition } = fieldOptions(keyspace, args, 'HSETEX')
  const old = keyspace.read(args[1]!, 'hash')
  const names = fields.filter((_, i) => i % 2 === 0)
  keyspace.meter.charge(memberUnits(old) * names.length)
  if (condition !== undefined && names.some((name) => (old?.has(name) ?? false) === (condition === 'FNX'))) return 0
  if (expiryMs !== 'kept' && expiryMs <= keyspace.nowMs) {
    takeFields(keyspace, args[1]!, old, names)
    return 1
  }
  changeHash(keyspace, args[1]!, (hash) => {
    for (const [i, name] of names.entries()) {
      keyspace.meter.charge(memberUnits(hash))
      hash.set(name, fields[2 * i + 1]!, expiryMs === 'kept' ? 'kept' : 'removed')
      if (expiryMs !== 'kept' && expiryMs !== Infinity) hash.expire(name, expiryMs)
    }
  })
  return 1
}

export const fieldTtlCommands: KeyspaceCommands = {
  HGETEX: writing(-5, getAndExpire, { since: 9, needs: READ_WRITE }),
  HSETEX: writing(-6, setAndExpire, { since: 9 }),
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
