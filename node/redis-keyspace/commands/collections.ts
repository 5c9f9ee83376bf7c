/** What the commands of several types share: ranges of indexes, pops from several keys, and random picks. */

import { int64, integer, integerFrom, word } from '../base/arguments.ts'
import { error, syntaxError } from '../base/errors.ts'
import { ELEMENT_UNITS, type Meter, STEP_UNITS } from '../base/meter.ts'
import type { Keyspace, KeyspaceCommand } from '../keyspace.ts'
import type { Collection, SetValue, SortedSetValue } from '../values/value.ts'
import { countedKeys, type Strings, writing } from './rows.ts'

/** A range of positions in a collection, from `start` (inclusive) to `end` (exclusive). */
export type Ranks = readonly [start: number, end: number]

export const notPositive = error('value is out of range, must be positive')
export const noKeys = error('numkeys should be greater than 0')
export const noSuchKey = error('no such key')

/** Converts Redis's inclusive indexes, where negative ones count from the end, to a half-open range within `size`. */
export function ranksOf(first: number, last: number, size: number): Ranks {
  const start = Math.max(0, first < 0 ? size + first : first)
  const end = Math.min(size, (last < 0 ? size + last : last) + 1)
  return start < end ? [start, end] : [0, 0]
}

/** Charges the work budget for looking up a member whose name comes from stored data, and not from an argument. */
export function chargeMember(meter: Meter, name: string): void {
  meter.charge(ELEMENT_UNITS)
  meter.chargeBytes(name.length)
}

/** A hash that is packed into a string costs more work units, because it needs a linear search. */
export function memberUnits(value: Collection | undefined): number {
  return ELEMENT_UNITS + (value?.type === 'hash' && value.isPacked ? 2 * value.size : 0)
}

export function removal(type: 'hash' | 'set' | 'zset'): KeyspaceCommand {
  return writing(-3, (keyspace, args) => {
    const names = args.slice(2)
    const old = keyspace.read(args[1]!, type)
    keyspace.meter.charge(memberUnits(old) * names.length)
    if (!names.some((name) => old?.has(name))) return 0
    const value = keyspace.write(args[1]!, type)
    return names.filter((name) => value.delete(name)).length
  })
}

/** Stores the result of a command such as SUNIONSTORE, replacing a value of any type. Returns its size. */
export function store(keyspace: Keyspace, key: string, result: SetValue | SortedSetValue | string): number {
  const size = typeof result === 'string' ? result.length : result.size
  // Call `set` even if the result is empty, because it throws if the key is a meshmq queue. Calling only `delete` would
  // remove that queue.
  if (size > 0 || keyspace.exists(key)) keyspace.set(key, size > 0 ? result : '', Infinity)
  if (size === 0) keyspace.delete(key)
  return size
}

/** Parses the arguments of LMPOP or ZMPOP from `numkeys` on. `ends` has the keywords LEFT, RIGHT or MIN, MAX. */
export function multiPopOptions(
  args: Strings,
  position: number,
  ends: Strings,
): { keys: Strings; isHigh: boolean; count: number } {
  const at = position + 1 + integerFrom(1, args[position], noKeys)
  const end = ends.indexOf(word(args[at]))
  const hasCount = word(args[at + 1]) === 'COUNT'
  if (end < 0) throw syntaxError
  const count = hasCount ? integerFrom(1, args[at + 2], error('count should be greater than 0')) : 1
  if (args.length > at + (hasCount ? 3 : 1)) throw syntaxError
  return { keys: countedKeys(args, position), isHigh: end === 1, count }
}

/** Picks random elements: up to `count` distinct ones, or for a negative `count`, exactly `-count` with repeats. */
export function pickRandom<Element>(
  keyspace: Keyspace,
  value: { readonly size: number; slice(start: number, end: number): Element[] } | undefined,
  count: number,
): Element[] {
  if (value === undefined) return []
  const { size } = value
  keyspace.meter.charge(count >= size ? STEP_UNITS * size : ELEMENT_UNITS * Math.abs(count))
  if (count >= size) return value.slice(0, size)
  // Pick with a Fisher-Yates shuffle of the elements' positions. The map stores only the positions that were swapped.
  const moved = new Map<number, number>()
  return Array.from({ length: Math.abs(count) }, (_, i) => {
    const left = count < 0 ? size : size - i
    const drawn = Math.floor(keyspace.random() * left)
    const rank = moved.get(drawn) ?? drawn
    if (count > 0) moved.set(drawn, moved.get(left - 1) ?? left - 1)
    return value.slice(rank, rank + 1)[0]!
  })
}

/** Parses an integer whose negation also fits into 64 bits. */
export function signedCount(arg: string): number {
  if (int64(arg) > -(2n ** 63n)) return integer(arg)
  throw error('value is out of range, value must between -9223372036854775807 and 9223372036854775807')
}

/** Parses the count of HRANDFIELD or ZRANDMEMBER, and checks that nothing but `option` follows it. */
export function pickCount(args: Strings, option: string): number {
  const count = signedCount(args[2]!)
  if (args.length === 3) return count
  if (args.length > 4 || word(args[3]) !== option) throw syntaxError
  if (Math.abs(Number(args[2])) >= 2 ** 62) throw error('value is out of range')
  return count
}

/** A replacement for `pairs.flat()` that is many times faster. */
export function flattened<Item>(pairs: readonly (readonly [Item, Item])[]): Item[] {
  const items: Item[] = []
  for (const pair of pairs) items.push(pair[0], pair[1])
  return items
}
