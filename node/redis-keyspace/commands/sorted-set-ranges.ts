/** Commands on ranges of sorted sets: by rank, by score, or by name. */

import { DECIMAL, integer, word } from '../base/arguments.ts'
import { error, syntaxError } from '../base/errors.ts'
import { ELEMENT_UNITS, STEP_UNITS } from '../base/meter.ts'
import { DOUBLE_BYTES_MAX, double } from '../base/numbers.ts'
import type { Reply } from '../base/replies.ts'
import type { Keyspace, KeyspaceCommand, KeyspaceCommands } from '../keyspace.ts'
import type { Scored } from '../values/sorted-set.ts'
import { emptyValue, type SortedSetValue } from '../values/value.ts'
import { chargeMember, type Ranks, ranksOf, store } from './collections.ts'
import { firstAndRest, READ, reading, type Strings, WRITE, writing } from './rows.ts'
import { membersReply, removeRanks } from './sorted-sets.ts'

type Order = 'BYRANK' | 'BYSCORE' | 'BYLEX'
/** One end of a range of sorted-set members, as a function that returns the rank of that end in a given set. */
type Bound = (zset: SortedSetValue) => number

interface RangeOptions {
  order: Order | undefined
  isReversed: boolean | undefined
  withScores: boolean
  offset: number
  /** The most members to return (the option LIMIT). A negative count means no limit. */
  count: number
}

const badScore = error('min or max is not a float')

function scoreBound(arg: string, isEnd: boolean): Bound {
  const isExclusive = arg[0] === '('
  const text = isExclusive ? arg.slice(1) : arg
  // A bound is parsed more leniently than a score: it may be empty, or beyond the range of a double.
  const bound =
    text === '' || (text.length <= DOUBLE_BYTES_MAX && DECIMAL.test(text)) ? Number(text) : double(text, badScore)
  return (zset) => zset.countBefore(({ score }) => (isExclusive === isEnd ? score < bound : score <= bound))
}

function nameBound(arg: string, isEnd: boolean): Bound {
  if (arg === '-' || arg === '+') return (zset) => (arg === '-' ? 0 : zset.size)
  const [isExclusive, bound] = [arg[0] === '(', arg.slice(1)]
  if (!isExclusive && arg[0] !== '[') throw error('min or max not valid string range item')
  // Use a binary search by rank instead of `countBefore`. If the members have different scores, their names are not
  // sorted. The result of `countBefore` would then depend on the shape of the tree, which differs between nodes.
  return (zset) => {
    let low = 0
    for (let high = zset.size; low < high;) {
      const middle = (low + high) >> 1
      const { name } = zset.at(middle)
      if (isExclusive === isEnd ? name < bound : name <= bound) low = middle + 1
      else high = middle
    }
    return low
  }
}

/** In a reversed range, `from` is the high bound. */
function findRange(
  keyspace: Keyspace,
  [key, from, to]: Strings,
  order: Order,
  isReversed = false,
): { zset: SortedSetValue | undefined; ranks: Ranks } {
  keyspace.meter.charge((order === 'BYLEX' ? 8 : 1) * ELEMENT_UNITS)
  if (order === 'BYRANK') {
    const [first, last] = [integer(from), integer(to)]
    const zset = keyspace.read(key!, 'zset')
    const size = zset?.size ?? 0
    const [start, end] = ranksOf(first, last, size)
    return { zset, ranks: isReversed ? [size - end, size - start] : [start, end] }
  }
  const boundOf = order === 'BYSCORE' ? scoreBound : nameBound
  const [low, high] = [boundOf(isReversed ? to! : from!, false), boundOf(isReversed ? from! : to!, true)]
  const zset = keyspace.read(key!, 'zset')
  if (zset === undefined) return { zset, ranks: [0, 0] }
  const start = low(zset)
  return { zset, ranks: [start, Math.max(start, high(zset))] }
}

/** A variant of ZRANGE, such as ZREVRANGE, fixes `order` and `isReversed`, and rejects BYSCORE, BYLEX and REV. */
function rangeOptions(args: Strings, stores: boolean, order?: Order, isReversed?: boolean): RangeOptions {
  const options: RangeOptions = { order, isReversed, withScores: false, offset: 0, count: -1 }
  for (let i = stores ? 5 : 4; i < args.length; i++) {
    const option = word(args[i])
    if (option === 'WITHSCORES' && !stores) options.withScores = true
    else if (option === 'REV' && options.isReversed === undefined) options.isReversed = true
    else if ((option === 'BYSCORE' || option === 'BYLEX') && options.order === undefined) options.order = option
    else if (option === 'LIMIT' && i + 2 < args.length) {
      options.offset = integer(args[++i])
      options.count = integer(args[++i])
    } else throw syntaxError
  }
  if ((options.order ?? 'BYRANK') === 'BYRANK') {
    if (options.count !== -1)
      throw error('syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX')
    options.offset = 0
  }
  if (options.withScores && options.order === 'BYLEX')
    throw error('syntax error, WITHSCORES not supported in combination with BYLEX')
  return options
}

function select(
  keyspace: Keyspace,
  keyAndBounds: Strings,
  { order, isReversed, offset, count }: RangeOptions,
): Scored[] {
  const { zset, ranks } = findRange(keyspace, keyAndBounds, order ?? 'BYRANK', isReversed)
  const length = Math.min(ranks[1] - ranks[0] - offset, count < 0 ? Infinity : count)
  if (zset === undefined || offset < 0 || length <= 0) return []
  keyspace.meter.charge(STEP_UNITS * length)
  const start = isReversed ? ranks[1] - offset - length : ranks[0] + offset
  const members = zset.slice(start, start + length)
  return isReversed ? members.reverse() : members
}

function range(order?: Order, isReversed?: boolean): KeyspaceCommand {
  return reading(-4, (keyspace, args, isResp3) => {
    const options = rangeOptions(args, false, order, isReversed)
    return membersReply(keyspace.meter, select(keyspace, args.slice(1, 4), options), options.withScores, isResp3)
  })
}

function storeRange(keyspace: Keyspace, args: Strings): Reply {
  const result = emptyValue('zset')
  for (const { name, score } of select(keyspace, args.slice(2, 5), rangeOptions(args, true))) {
    chargeMember(keyspace.meter, name)
    result.set(name, score)
  }
  return store(keyspace, args[1]!, result)
}

function countRange(order: Order): KeyspaceCommand {
  return reading(4, (keyspace, args) => {
    const { ranks } = findRange(keyspace, args.slice(1), order)
    return ranks[1] - ranks[0]
  })
}

function removeRange(order: Order): KeyspaceCommand {
  return writing(4, (keyspace, args) => {
    const { zset, ranks } = findRange(keyspace, args.slice(1), order)
    const count = ranks[1] - ranks[0]
    if (count === zset?.size) keyspace.delete(args[1]!)
    else removeRanks(keyspace, args[1]!, ranks)
    return count
  })
}

export const sortedSetRangeCommands: KeyspaceCommands = {
  ZRANGE: range(),
  ZREVRANGE: range('BYRANK', true),
  ZRANGEBYSCORE: range('BYSCORE', false),
  ZREVRANGEBYSCORE: range('BYSCORE', true),
  ZRANGEBYLEX: range('BYLEX', false),
  ZREVRANGEBYLEX: range('BYLEX', true),
  ZRANGESTORE: writing(-5, storeRange, { keys: [1, 2], needs: firstAndRest(WRITE, READ) }),
  ZCOUNT: countRange('BYSCORE'),
  ZLEXCOUNT: countRange('BYLEX'),
  ZREMRANGEBYRANK: removeRange('BYRANK'),
  ZREMRANGEBYSCORE: removeRange('BYSCORE'),
  ZREMRANGEBYLEX: removeRange('BYLEX'),
}
