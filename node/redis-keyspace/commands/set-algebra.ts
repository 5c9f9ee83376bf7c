/** Unions, intersections and differences of sets and of sorted sets. */

import { integer, integerFrom, word } from '../base/arguments.ts'
import { error, syntaxError } from '../base/errors.ts'
import { ELEMENT_UNITS, type Meter, STEP_UNITS } from '../base/meter.ts'
import { double } from '../base/numbers.ts'
import type { Reply } from '../base/replies.ts'
import type { Keyspace, KeyspaceCommand, KeyspaceCommands } from '../keyspace.ts'
import type { Scored } from '../values/sorted-set.ts'
import { emptyValue, type SetValue, type SortedSetValue } from '../values/value.ts'
import { chargeMember, noKeys, store } from './collections.ts'
import { countedKeys, firstAndRest, READ, type Run, reading, type Strings, WRITE, writing } from './rows.ts'
import { setReply } from './sets.ts'
import { membersReply } from './sorted-sets.ts'

type Operation = 'union' | 'intersection' | 'difference'
type Merge = (a: number, b: number) => number

interface Source {
  /** An input of a union, intersection or difference. The members of a plain set count as having the score 1. */
  readonly value: SetValue | SortedSetValue
  weight: number
}

const MISSING = emptyValue('set')
const badLimit = error("LIMIT can't be negative")
/** Adds two scores. Infinity plus negative infinity gives 0 instead of NaN. */
const sum: Merge = (a, b) => a + b || 0
const merges = new Map<string, Merge>([
  ['SUM', sum],
  // biome-ignore-start lint/complexity/useMathMinMax: of 0 and -0, Redis keeps the first, and Math.min does not
  ['MIN', (a, b) => (b < a ? b : a)],
  ['MAX', (a, b) => (b > a ? b : a)],
  // biome-ignore-end lint/complexity/useMathMinMax: see above
])

function setSources(keyspace: Keyspace, keys: Strings): Source[] {
  return keys.map((key) => ({ value: keyspace.read(key, 'set') ?? MISSING, weight: 1 }))
}

/** Reads the input sets or sorted sets, whose keys follow the `numkeys` argument at the index `at`. */
function scoredSources(keyspace: Keyspace, args: Strings, at: number): Source[] {
  if (integer(args[at]) < 1) throw error(`at least 1 input key is needed for '${args[0]!.toLowerCase()}' command`)
  const keys = countedKeys(args, at)
  if (keys.length === 0) throw syntaxError
  return keys.map((key) => ({
    value: keyspace.read(key, keyspace.typeOf(key) === 'set' ? 'set' : 'zset') ?? MISSING,
    weight: 1,
  }))
}

function membersOf(meter: Meter, { value }: Source): Scored[] {
  meter.charge(STEP_UNITS * value.size)
  return value.type === 'zset'
    ? value.slice(0, value.size)
    : value.slice(0, value.size).map((name) => ({ name, score: 1 }))
}

/** Yields the members of the result with their scores. A union yields a member once for each source that has it. */
function* combine(meter: Meter, operation: Operation, sources: readonly Source[], merge = sum): Iterable<Scored> {
  const ordered = operation === 'difference' ? sources : sources.toSorted((a, b) => a.value.size - b.value.size)
  const others = operation === 'union' ? [] : ordered.slice(1)
  for (const source of operation === 'union' ? ordered : ordered.slice(0, 1)) {
    for (const { name, score: own } of membersOf(meter, source)) {
      let score = own * source.weight || 0
      const isKept = others.every(({ value, weight }) => {
        chargeMember(meter, name)
        const other = value.type === 'zset' ? value.scoreOf(name) : value.has(name) ? 1 : undefined
        if (other !== undefined) score = merge(score, other * weight)
        return (other === undefined) === (operation === 'difference')
      })
      if (isKept) yield { name, score }
    }
  }
}

function ofSets(operation: Operation, stores = false): KeyspaceCommand {
  const run: Run = (keyspace, args) => {
    const { meter } = keyspace
    const result = emptyValue('set')
    for (const { name } of combine(meter, operation, setSources(keyspace, args.slice(stores ? 2 : 1)))) {
      chargeMember(meter, name)
      result.add(name)
    }
    return stores ? store(keyspace, args[1]!, result) : setReply(meter, result)
  }
  if (!stores) return reading(-2, run, { keys: [1, -1] })
  return writing(-3, run, { keys: [1, -1], needs: firstAndRest(WRITE, READ) })
}

function ofSortedSets(operation: Operation, stores = false): KeyspaceCommand {
  const at = stores ? 2 : 1
  const run: Run = (keyspace, args, isResp3) => {
    const { meter } = keyspace
    const sources = scoredSources(keyspace, args, at)
    let [merge, withScores] = [sum, false]
    for (let i = at + 1 + sources.length; i < args.length; i++) {
      const option = word(args[i])
      if (option === 'WITHSCORES' && !stores) withScores = true
      else if (operation === 'difference') throw syntaxError
      else if (option === 'AGGREGATE' && merges.has(word(args[i + 1]))) merge = merges.get(word(args[++i]))!
      else if (option === 'WEIGHTS' && i + sources.length < args.length) {
        for (const source of sources) source.weight = double(args[++i]!, error('weight value is not a float'))
      } else throw syntaxError
    }
    const result = emptyValue('zset')
    for (const { name, score } of combine(meter, operation, sources, merge)) {
      chargeMember(meter, name)
      meter.charge(ELEMENT_UNITS)
      const old = result.scoreOf(name)
      result.set(name, old === undefined ? score : merge(old, score))
    }
    if (stores) return store(keyspace, args[1]!, result)
    return membersReply(meter, result.slice(0, result.size), withScores, isResp3)
  }
  const findKeys = (args: Strings) => args.slice(1, at).concat(countedKeys(args, at))
  return stores ? writing(-4, run, { findKeys, needs: firstAndRest(WRITE, READ) }) : reading(-3, run, { findKeys })
}

/** Returns the option LIMIT of SINTERCARD or ZINTERCARD, or 0 if there is no limit. */
function limitOf(args: Strings, keyCount: number): number {
  let limit = 0
  for (let i = 2 + keyCount; i < args.length; i += 2) {
    if (word(args[i]) !== 'LIMIT') throw syntaxError
    limit = integerFrom(0, args[i + 1], badLimit)
  }
  return limit
}

function countCommon(meter: Meter, limit: number, sources: readonly Source[]): number {
  let count = 0
  for (const _ of combine(meter, 'intersection', sources)) if (++count === limit) break
  return count
}

function countInSets(keyspace: Keyspace, args: Strings): Reply {
  const count = integerFrom(1, args[1], noKeys)
  if (count > args.length - 2) throw error("Number of keys can't be greater than number of args")
  return countCommon(keyspace.meter, limitOf(args, count), setSources(keyspace, countedKeys(args, 1)))
}

function countInSortedSets(keyspace: Keyspace, args: Strings): Reply {
  const sources = scoredSources(keyspace, args, 1)
  return countCommon(keyspace.meter, limitOf(args, sources.length), sources)
}

export const setAlgebraCommands: KeyspaceCommands = {
  SUNION: ofSets('union'),
  SINTER: ofSets('intersection'),
  SDIFF: ofSets('difference'),
  SUNIONSTORE: ofSets('union', true),
  SINTERSTORE: ofSets('intersection', true),
  SDIFFSTORE: ofSets('difference', true),
  SINTERCARD: reading(-3, countInSets, { findKeys: (args) => countedKeys(args, 1) }),
  ZUNION: ofSortedSets('union'),
  ZINTER: ofSortedSets('intersection'),
  ZDIFF: ofSortedSets('difference'),
  ZUNIONSTORE: ofSortedSets('union', true),
  ZINTERSTORE: ofSortedSets('intersection', true),
  ZDIFFSTORE: ofSortedSets('difference', true),
  ZINTERCARD: reading(-3, countInSortedSets, { findKeys: (args) => countedKeys(args, 1) }),
}
