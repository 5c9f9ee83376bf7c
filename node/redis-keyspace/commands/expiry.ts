/** Commands on the TTLs of keys. */

import { type Argument, int64, integer, quotedArgument, word } from '../base/arguments.ts'
import { error } from '../base/errors.ts'
import type { ErrorReply } from '../base/replies.ts'
import type { Keyspace, KeyspaceCommand, KeyspaceCommands } from '../keyspace.ts'
import { reading, writing } from './rows.ts'

export type ExpiryCondition = 'NX' | 'XX' | 'GT' | 'LT'

export function invalidExpiry(command: Argument): ErrorReply {
  return error(`invalid expire time in '${word(command).toLowerCase()}' command`)
}

/**
 * Returns the Unix time `baseMs + arg * unitMs`. The result is capped at the largest safe integer, which is in the year
 * 287,396.
 */
export function expiryTime(arg: Argument, unitMs: number, baseMs: number, command: Argument): number {
  const ms = integer(arg) * unitMs
  if (!(Math.abs(ms) < Number.MAX_SAFE_INTEGER)) {
    const exact = int64(arg) * BigInt(unitMs)
    if (exact < -(2n ** 63n) || exact + BigInt(Math.floor(baseMs)) >= 2n ** 63n) throw invalidExpiry(command)
  }
  return Math.max(0, Math.min(baseMs + ms, Number.MAX_SAFE_INTEGER))
}

export function isExpiryCondition(option: string): option is ExpiryCondition {
  return option === 'NX' || option === 'XX' || option === 'GT' || option === 'LT'
}

export function expiryConditions(args: readonly Argument[]): ExpiryCondition[] {
  const found = new Set<ExpiryCondition>()
  for (const arg of args.slice(3)) {
    const option = word(arg)
    if (!isExpiryCondition(option)) throw error(`Unsupported option ${quotedArgument(arg).slice(1, -1)}`)
    found.add(option)
  }
  if (found.has('NX') && found.size > 1) throw error('NX and XX, GT or LT options at the same time are not compatible')
  if (found.has('GT') && found.has('LT')) throw error('GT and LT options at the same time are not compatible')
  return [...found]
}

export function allowsExpiry(condition: ExpiryCondition, oldMs: number, newMs: number): boolean {
  return { NX: oldMs === Infinity, XX: oldMs !== Infinity, GT: newMs > oldMs, LT: newMs < oldMs }[condition]
}

/** Defines EXPIRE or a variant. With `isTime`, the command takes a Unix time instead of a duration. */
function expire(unitMs: number, isTime = false): KeyspaceCommand {
  return writing(-3, (keyspace, args) => {
    const conditions = expiryConditions(args)
    const newMs = expiryTime(args[2]!, unitMs, isTime ? 0 : keyspace.nowMs, args[0]!)
    const oldMs = keyspace.expiryOf(args[1]!)
    if (oldMs === undefined || !conditions.every((each) => allowsExpiry(each, oldMs, newMs))) return 0
    keyspace.expire(args[1]!, newMs)
    return 1
  })
}

function ttl(unitMs: number, isTime = false): KeyspaceCommand {
  return reading(2, (keyspace, args) => {
    const expiryMs = keyspace.expiryOf(args[1]!)
    if (expiryMs === undefined) return -2
    return expiryMs === Infinity ? -1 : Math.round((expiryMs - (isTime ? 0 : keyspace.nowMs)) / unitMs)
  })
}

export function persist(keyspace: Keyspace, key: string): number {
  if (!Number.isFinite(keyspace.expiryOf(key))) return 0
  keyspace.expire(key, Infinity)
  return 1
}

export const expiryCommands: KeyspaceCommands = {
  EXPIRE: expire(1000),
  PEXPIRE: expire(1),
  EXPIREAT: expire(1000, true),
  PEXPIREAT: expire(1, true),
  TTL: ttl(1000),
  PTTL: ttl(1),
  EXPIRETIME: ttl(1000, true),
  PEXPIRETIME: ttl(1, true),
  PERSIST: writing(2, (keyspace, args) => persist(keyspace, args[1]!)),
}
