/** Commands that add, look up and pop the members of sorted sets. */

import { integerFrom, word } from '../base/arguments.ts'
import { error, syntaxError, wrongArity } from '../base/errors.ts'
import { ELEMENT_UNITS, type Meter, STEP_UNITS } from '../base/meter.ts'
import { double, doubleReply } from '../base/numbers.ts'
import { NO_ARRAY, type Numeral, type Reply } from '../base/replies.ts'
import type { Keyspace, KeyspaceCommand, KeyspaceCommands } from '../keyspace.ts'
import { byScore, type Scored } from '../values/sorted-set.ts'
import type { SortedSetValue } from '../values/value.ts'
import { flattened, multiPopOptions, notPositive, pickCount, pickRandom, type Ranks, removal } from './collections.ts'
import { blocking, countedKeys, READ_WRITE, type Run, reading, type Strings, WRITE, writing } from './rows.ts'

const ADD_OPTIONS = new Set(['NX', 'XX', 'GT', 'LT', 'CH', 'INCR'])

export function scoreReply(meter: Meter, score: number): Numeral {
  meter.charge(Number.isSafeInteger(score) ? STEP_UNITS : ELEMENT_UNITS)
  return doubleReply(score)
}

export function membersReply(
  meter: Meter,
  members: readonly Scored[],
  withScores: boolean,
  isNested: boolean,
): Reply[] {
  if (!withScores) return members.map(({ name }) => name)
  const pairs = members.map(({ name, score }): [Reply, Reply] => [name, scoreReply(meter, score)])
  return isNested ? pairs : flattened(pairs)
}

/** Removes a range of ranks from an existing sorted set, and returns its members. */
export function removeRanks(keyspace: Keyspace, key: string, [start, end]: Ranks): Scored[] {
  if (start === end) return []
  keyspace.meter.charge(ELEMENT_UNITS * (end - start))
  const members = keyspace.write(key, 'zset').removeRange(start, end)
  for (const { name } of members) keyspace.meter.chargeBytes(name.length)
  return members
}

function addOptions(args: Strings): Strings {
  let end = 2
  while (end < args.length && args[end]!.length <= 'INCR'.length && ADD_OPTIONS.has(word(args[end]))) end++
  return args.slice(2, end).map(word)
}

function add(keyspace: Keyspace, args: Strings): Reply {
  const given = addOptions(args)
  // An option may be repeated any number of times, and the list is searched for each member.
  const options = given.length > 1 ? [...new Set(given)] : given
  const first = 2 + given.length
  const count = (args.length - first) / 2
  if (count === 0 || !Number.isInteger(count)) throw syntaxError
  if (options.includes('NX') && options.includes('XX'))
    throw error('XX and NX options at the same time are not compatible')
  if (options.length > 1 && ['NX', 'GT', 'LT'].filter((option) => options.includes(option)).length > 1)
    throw error('GT, LT, and/or NX options at the same time are not compatible')
  if (options.includes('INCR') && count > 1) throw error('INCR option supports a single increment-element pair')
  keyspace.meter.charge(2 * ELEMENT_UNITS * count)
  const members = new Array<Scored>(count)
  for (let i = 0; i < count; i++) members[i] = { name: args[first + 2 * i + 1]!, score: double(args[first + 2 * i]!) }

  const before = keyspace.read(args[1]!, 'zset')
  let written: SortedSetValue | undefined
  let counted = 0
  let incremented: Reply = null
  for (const { name, score: operand } of members) {
    const old = (written ?? before)?.scoreOf(name)
    if (options.includes(old === undefined ? 'XX' : 'NX')) continue
    const score = options.includes('INCR') ? operand + (old ?? 0) : operand
    if (Number.isNaN(score)) throw error('resulting score is not a number (NaN)')
    if (old !== undefined && ((options.includes('GT') && score <= old) || (options.includes('LT') && score >= old)))
      continue
    if (options.includes('INCR')) incremented = scoreReply(keyspace.meter, score)
    if (score === old) continue
    written ??= keyspace.write(args[1]!, 'zset')
    written.set(name, score)
    if (old === undefined || options.includes('CH')) counted++
  }
  return options.includes('INCR') ? incremented : counted
}

function scores(keyspace: Keyspace, args: Strings): Reply[] {
  keyspace.meter.charge(ELEMENT_UNITS * (args.length - 2))
  const zset = keyspace.read(args[1]!, 'zset')
  return args.slice(2).map((name) => {
    const score = zset?.scoreOf(name)
    return score === undefined ? null : scoreReply(keyspace.meter, score)
  })
}

function rank(isReversed: boolean): KeyspaceCommand {
  return reading(-3, (keyspace, args) => {
    const [name, withScore] = [args[2]!, args.length === 4]
    if (args.length > 4) throw wrongArity(args[0]!)
    if (withScore && word(args[3]) !== 'WITHSCORE') throw syntaxError
    keyspace.meter.charge(2 * ELEMENT_UNITS)
    const zset = keyspace.read(args[1]!, 'zset')
    const score = zset?.scoreOf(name)
    if (zset === undefined || score === undefined) return withScore ? NO_ARRAY : null
    const lower = zset.countBefore((member) => byScore(member, { name, score }) < 0)
    const found = isReversed ? zset.size - 1 - lower : lower
    return withScore ? [found, scoreReply(keyspace.meter, score)] : found
  })
}

function take(keyspace: Keyspace, key: string, isHigh: boolean, most: number): Scored[] {
  const size = keyspace.read(key, 'zset')?.size ?? 0
  const count = Math.min(most, size)
  return isHigh ? removeRanks(keyspace, key, [size - count, size]).reverse() : removeRanks(keyspace, key, [0, count])
}

function pop(isHigh: boolean): KeyspaceCommand {
  const run: Run = (keyspace, args, isResp3) => {
    if (args.length > 3) throw syntaxError
    const members = take(keyspace, args[1]!, isHigh, integerFrom(0, args[2] ?? '1', notPositive))
    return membersReply(keyspace.meter, members, true, isResp3 && args.length === 3)
  }
  return writing(-2, run, { needs: READ_WRITE })
}

function blockingPop(isHigh: boolean): KeyspaceCommand {
  const run: Run = (keyspace, args) => {
    for (const key of args.slice(1, -1)) {
      const [member] = take(keyspace, key, isHigh, 1)
      if (member !== undefined) return [key, member.name, scoreReply(keyspace.meter, member.score)]
    }
    return NO_ARRAY
  }
  return blocking(-1, writing(-3, run, { keys: [1, -2], needs: READ_WRITE }))
}

/** Defines ZMPOP or BZMPOP. `at` is the index of the argument `numkeys`. */
function multiPop(at: number): KeyspaceCommand {
  const run: Run = (keyspace, args) => {
    const { keys, isHigh, count } = multiPopOptions(args, at, ['MIN', 'MAX'])
    for (const key of keys) {
      const members = take(keyspace, key, isHigh, count)
      if (members.length > 0) return [key, membersReply(keyspace.meter, members, true, true)]
    }
    return NO_ARRAY
  }
  return writing(-3 - at, run, { findKeys: (args) => countedKeys(args, at), needs: READ_WRITE })
}

function randomMembers(keyspace: Keyspace, args: Strings, isResp3: boolean): Reply {
  const count = args.length === 2 ? 1 : pickCount(args, 'WITHSCORES')
  const members = pickRandom(keyspace, keyspace.read(args[1]!, 'zset'), count)
  return args.length === 2
    ? (members[0]?.name ?? null)
    : membersReply(keyspace.meter, members, args.length === 4, isResp3)
}

export const sortedSetCommands: KeyspaceCommands = {
  ZADD: writing(-4, add, {
    needs: (keyNumber, args) => (addOptions(args).includes('INCR') ? READ_WRITE : WRITE)(keyNumber, args),
  }),
  ZINCRBY: writing(4, (keyspace, args) => add(keyspace, args.toSpliced(2, 0, 'INCR')), { needs: READ_WRITE }),
  ZREM: removal('zset'),
  ZCARD: reading(2, (keyspace, args) => keyspace.read(args[1]!, 'zset')?.size ?? 0),
  ZSCORE: reading(3, (keyspace, args) => scores(keyspace, args)[0]!),
  ZMSCORE: reading(-3, scores),
  ZRANK: rank(false),
  ZREVRANK: rank(true),
  ZRANDMEMBER: reading(-2, randomMembers),
  ZPOPMIN: pop(false),
  ZPOPMAX: pop(true),
  BZPOPMIN: blockingPop(false),
  BZPOPMAX: blockingPop(true),
  ZMPOP: multiPop(1),
  BZMPOP: blocking(1, multiPop(2)),
}
