/** Commands on resident lists. */

import { integer, integerFrom, required, word } from '../base/arguments.ts'
import { error, syntaxError, wrongArity } from '../base/errors.ts'
import { ELEMENT_UNITS, type Meter, STEP_UNITS } from '../base/meter.ts'
import { NO_ARRAY, OK, type Reply } from '../base/replies.ts'
import type { Keyspace, KeyspaceCommand, KeyspaceCommands } from '../keyspace.ts'
import type { Side } from '../values/list.ts'
import type { ListValue } from '../values/value.ts'
import { multiPopOptions, noSuchKey, notPositive, ranksOf, signedCount } from './collections.ts'
import {
  blocking,
  CONFIGURE,
  countedKeys,
  firstAndRest,
  inFamily,
  READ,
  type Run,
  reading,
  type Strings,
  WRITE,
  writing,
} from './rows.ts'

/** A search reads this many elements at a time, so that a match near its start is cheap. */
const SEARCH_BATCH = 32

function sideOf(arg: string): Side {
  const side = word(arg).toLowerCase()
  if (side !== 'left' && side !== 'right') throw syntaxError
  return side
}

function push(side: Side, creates: boolean): KeyspaceCommand {
  return writing(-3, (keyspace, args) => {
    if (!creates && keyspace.lengthOf(args[1]!, 'list') === 0) return 0
    keyspace.meter.charge(ELEMENT_UNITS * (args.length - 2))
    const list = keyspace.write(args[1]!, 'list')
    for (let i = 2; i < args.length; i++) list.push(side, args[i]!)
    return list.size
  })
}

/**
 * Returns the key's list, or undefined if it is missing or empty. The length is checked first, because reading a key
 * that is an empty queue would convert it to a resident list.
 */
function readList(keyspace: Keyspace, key: string): ListValue | undefined {
  return keyspace.lengthOf(key, 'list') === 0 ? undefined : keyspace.read(key, 'list')
}

function take(keyspace: Keyspace, key: string, side: Side, most: number): string[] | undefined {
  if (keyspace.lengthOf(key, 'list') === 0) return undefined
  if (most === 0) return []
  const list = keyspace.write(key, 'list')
  const elements: string[] = []
  keyspace.meter.charge(ELEMENT_UNITS * Math.min(most, list.size))
  while (elements.length < most && list.size > 0) elements.push(list.pop(side))
  return elements
}

function pop(side: Side): KeyspaceCommand {
  const run: Run = (keyspace, args) => {
    if (args.length > 3) throw wrongArity(args[0]!)
    if (args.length === 2) return take(keyspace, args[1]!, side, 1)?.[0] ?? null
    return take(keyspace, args[1]!, side, integerFrom(0, args[2], notPositive)) ?? NO_ARRAY
  }
  return writing(-2, run, { needs: READ })
}

function blockingPop(side: Side): KeyspaceCommand {
  const run: Run = (keyspace, args) => {
    for (const key of args.slice(1, -1)) {
      const element = take(keyspace, key, side, 1)?.[0]
      if (element !== undefined) return [key, element]
    }
    return NO_ARRAY
  }
  return blocking(-1, writing(-3, run, { keys: [1, -2], needs: READ }))
}

/** Defines LMPOP or BLMPOP. `at` is the index of the argument `numkeys`. */
function multiPop(at: number): KeyspaceCommand {
  const run: Run = (keyspace, args) => {
    const { keys, isHigh, count } = multiPopOptions(args, at, ['LEFT', 'RIGHT'])
    for (const key of keys) {
      const elements = take(keyspace, key, isHigh ? 'right' : 'left', count)
      if (elements !== undefined) return [key, elements]
    }
    return NO_ARRAY
  }
  return writing(-3 - at, run, { findKeys: (args) => countedKeys(args, at), needs: READ })
}

function move(arity: number, sides?: readonly [Side, Side]): KeyspaceCommand {
  const run: Run = (keyspace, args) => {
    const [from, to] = sides ?? [sideOf(args[3]!), sideOf(args[4]!)]
    if (readList(keyspace, args[1]!) === undefined) return null
    keyspace.meter.charge(2 * ELEMENT_UNITS)
    // Open the target list before the pop, so that a WRONGTYPE error leaves the source unchanged.
    const target = keyspace.write(args[2]!, 'list')
    const element = (args[1] === args[2] ? target : keyspace.write(args[1]!, 'list')).pop(from)
    target.push(to, element)
    return element
  }
  return writing(arity, run, { keys: [1, 2], needs: firstAndRest(READ, WRITE) })
}

/**
 * Searches up to `depth` elements from one end of the list. Returns the indexes of the first `most` matches, in the
 * order found.
 */
function search(meter: Meter, list: ListValue, element: string, side: Side, most: number, depth = Infinity): number[] {
  const found: number[] = []
  const { size } = list
  const limit = Math.min(size, depth)
  for (let start = 0; start < limit && found.length < most; start += SEARCH_BATCH) {
    const end = Math.min(start + SEARCH_BATCH, limit)
    meter.charge(STEP_UNITS * (end - start))
    const batch = side === 'left' ? list.slice(start, end) : list.slice(size - end, size - start).reverse()
    for (let i = 0; i < batch.length && found.length < most; i++) {
      // Charge one work unit per 32 compared bytes. Comparing strings of different lengths costs nothing.
      if (batch[i]!.length === element.length) meter.charge(element.length >> 5)
      if (batch[i] === element) found.push(side === 'left' ? start + i : size - 1 - start - i)
    }
  }
  return found
}

function remove(keyspace: Keyspace, args: Strings): Reply {
  const count = signedCount(args[2]!)
  const old = readList(keyspace, args[1]!)
  if (old === undefined) return 0
  const found = search(keyspace.meter, old, args[3]!, count < 0 ? 'right' : 'left', Math.abs(count) || Infinity)
  if (found.length === 0) return 0
  keyspace.meter.charge(ELEMENT_UNITS * found.length)
  const list = keyspace.write(args[1]!, 'list')
  for (const index of count < 0 ? found : found.reverse()) list.removeRange(index, index + 1)
  return found.length
}

/** Implements LPOS. The Redis adapter also calls it for lists that are stored as queues. */
export function position(args: Strings, meter: Meter, read: () => ListValue | undefined): Reply {
  let [rank, depth] = [1, Infinity]
  let count: number | undefined
  for (let i = 3; i < args.length; i += 2) {
    const [option, arg] = [word(args[i]), required(args[i + 1])]
    if (option === 'RANK') rank = signedCount(arg)
    else if (option === 'COUNT') count = integerFrom(0, arg, error("COUNT can't be negative")) || Infinity
    else if (option === 'MAXLEN') depth = integerFrom(0, arg, error("MAXLEN can't be negative")) || Infinity
    else throw syntaxError
    if (rank === 0) {
      throw error(
        "RANK can't be zero: use 1 to start from the first match, 2 from the second ... " +
          'or use negative to start from the end of the list',
      )
    }
  }
  const list = read()
  const skipped = Math.abs(rank) - 1
  const side = rank < 0 ? 'right' : 'left'
  const found = list ? search(meter, list, args[2]!, side, skipped + (count ?? 1), depth) : []
  return count === undefined ? (found[skipped] ?? null) : found.slice(skipped)
}

function insert(keyspace: Keyspace, args: Strings): Reply {
  const offset = ['BEFORE', 'AFTER'].indexOf(word(args[2]))
  if (offset < 0) throw syntaxError
  const old = readList(keyspace, args[1]!)
  if (old === undefined) return 0
  const [pivot] = search(keyspace.meter, old, args[3]!, 'left', 1)
  if (pivot === undefined) return -1
  keyspace.meter.charge(ELEMENT_UNITS + STEP_UNITS * Math.min(pivot, old.size - pivot))
  const list = keyspace.write(args[1]!, 'list')
  list.insert(pivot + offset, args[4]!)
  return list.size
}

function range(keyspace: Keyspace, key: string, first: number, last: number): string[] {
  const [start, end] = ranksOf(first, last, keyspace.lengthOf(key, 'list'))
  keyspace.meter.charge(ELEMENT_UNITS + STEP_UNITS * (end - start))
  return start === end ? [] : keyspace.read(key, 'list')!.slice(start, end)
}

function set(keyspace: Keyspace, args: Strings): Reply {
  const size = keyspace.lengthOf(args[1]!, 'list')
  if (size === 0) throw noSuchKey
  const index = integer(args[2])
  if (index >= size || index < -size) throw error('index out of range')
  keyspace.meter.charge(ELEMENT_UNITS)
  keyspace.write(args[1]!, 'list').set(index < 0 ? size + index : index, args[3]!)
  return OK
}

function trim(keyspace: Keyspace, args: Strings): Reply {
  const [first, last] = [integer(args[2]), integer(args[3])]
  const size = keyspace.lengthOf(args[1]!, 'list')
  const [start, end] = ranksOf(first, last, size)
  if (end - start === size) return OK
  keyspace.meter.charge(ELEMENT_UNITS + STEP_UNITS * (size - (end - start)))
  const list = keyspace.write(args[1]!, 'list')
  list.removeRange(end, size)
  list.removeRange(0, start)
  return OK
}

export const listCommands: KeyspaceCommands = inFamily('list', {
  LPUSH: push('left', true),
  RPUSH: push('right', true),
  LPUSHX: push('left', false),
  RPUSHX: push('right', false),
  LPOP: pop('left'),
  RPOP: pop('right'),
  BLPOP: blockingPop('left'),
  BRPOP: blockingPop('right'),
  LMPOP: multiPop(1),
  BLMPOP: blocking(1, multiPop(2)),
  LMOVE: move(5),
  BLMOVE: blocking(-1, move(6)),
  RPOPLPUSH: move(3, ['right', 'left']),
  BRPOPLPUSH: blocking(-1, move(4, ['right', 'left'])),
  LLEN: reading(2, (keyspace, args) => keyspace.lengthOf(args[1]!, 'list')),
  LRANGE: reading(4, (keyspace, args) => range(keyspace, args[1]!, integer(args[2]), integer(args[3]))),
  LINDEX: reading(3, (keyspace, args) => {
    if (keyspace.lengthOf(args[1]!, 'list') === 0) return null
    const index = integer(args[2])
    return range(keyspace, args[1]!, index, index)[0] ?? null
  }),
  LPOS: reading(-3, (keyspace, args) => position(args, keyspace.meter, () => readList(keyspace, args[1]!))),
  LREM: writing(4, remove, { needs: READ }),
  LINSERT: writing(5, insert),
  LSET: writing(4, set),
  LTRIM: writing(4, trim, { needs: CONFIGURE }),
})
