/** Commands that list keys, or page through the members of a key. */

import { integer, required, word } from '../base/arguments.ts'
import { error, syntaxError } from '../base/errors.ts'
import { matchesGlob } from '../base/glob.ts'
import { ELEMENT_UNITS, type Meter, STEP_UNITS } from '../base/meter.ts'
import type { Reply } from '../base/replies.ts'
import type { Keyspace, KeyspaceCommand, KeyspaceCommands } from '../keyspace.ts'
import type { Page } from '../values/members.ts'
import type { CollectionType, Values } from '../values/value.ts'
import { flattened } from './collections.ts'
import { keyless, reading, type Strings } from './rows.ts'
import { inReplyOrder } from './sets.ts'
import { scoreReply } from './sorted-sets.ts'

/** As in Redis, a scan returns a whole collection at once if its size and string lengths are within these limits. */
const WHOLE_SIZE_MAX = 128
const WHOLE_STRING_BYTES_MAX = 64
/** COUNT is only a hint. This limit keeps a page within the budget of a command. */
const PAGE_SIZE_MAX = 10_000

interface ScanOptions {
  count: number
  matches: (name: string) => boolean
  type: string | undefined
  hasValues: boolean
}

function cursorOf(arg: string): number {
  if (!/^\d{1,20}$/.test(arg) || BigInt(arg) >= 2n ** 64n) throw error('invalid cursor')
  return Math.min(Number(arg), Number.MAX_SAFE_INTEGER)
}

function scanOptions(meter: Meter, args: Strings, of: 'keys' | CollectionType): ScanOptions {
  const options: ScanOptions = { count: 10, matches: () => true, type: undefined, hasValues: true }
  for (let i = of === 'keys' ? 2 : 3; i < args.length; i++) {
    const option = word(args[i])
    if (option === 'NOVALUES') {
      if (of !== 'hash') throw error('NOVALUES option can only be used in HSCAN')
      options.hasValues = false
      continue
    }
    const arg = required(args[++i])
    if (option === 'COUNT' && integer(arg) > 0) options.count = Math.min(integer(arg), PAGE_SIZE_MAX)
    else if (option === 'MATCH') options.matches = (name) => matchesGlob(arg, name, meter)
    else if (option === 'TYPE' && of === 'keys') options.type = word(arg).toLowerCase()
    else throw syntaxError
  }
  return options
}

function scan(keyspace: Keyspace, args: Strings): Reply {
  const from = cursorOf(args[1]!)
  const { count, matches, type } = scanOptions(keyspace.meter, args, 'keys')
  const { keys, cursor } = pageOfKeys(keyspace, from, count)
  return [String(cursor), keys.filter((key) => matches(key) && (type === undefined || keyspace.typeOf(key) === type))]
}

function pageOfKeys(keyspace: Keyspace, cursor: number, count: number): ReturnType<Keyspace['scan']> {
  keyspace.meter.charge(ELEMENT_UNITS + STEP_UNITS * Math.min(count, keyspace.size()))
  return keyspace.scan(cursor, count)
}

function* keysFrom(keyspace: Keyspace, start: number, pageSize: number): Generator<string, undefined> {
  let cursor = start
  do {
    const page = pageOfKeys(keyspace, cursor, pageSize)
    yield* page.keys
    cursor = page.cursor
  } while (cursor !== 0)
}

function randomKey(keyspace: Keyspace): Reply {
  const firstFrom = (cursor: number) => keysFrom(keyspace, cursor, 10).next().value
  return firstFrom(Math.floor(keyspace.random() * 2 ** 32)) ?? firstFrom(0) ?? null
}

function isReturnedWhole(value: Values['hash' | 'set' | 'zset'], meter: Meter): boolean {
  if (value.size > WHOLE_SIZE_MAX) return false
  meter.charge(STEP_UNITS * value.size)
  const strings =
    value.type === 'zset' ? value.slice(0, value.size).map(({ name }) => name) : value.slice(0, value.size).flat()
  return strings.every(({ length }) => length <= WHOLE_STRING_BYTES_MAX)
}

function memberScan<Type extends 'hash' | 'set' | 'zset'>(
  type: Type,
  itemsOf: (value: Values[Type], page: Page, options: ScanOptions, meter: Meter) => Strings,
): KeyspaceCommand {
  return reading(-3, (keyspace, args) => {
    const { meter } = keyspace
    const cursor = cursorOf(args[2]!)
    const value = keyspace.read(args[1]!, type)
    if (value === undefined) return ['0', []]
    const options = scanOptions(meter, args, type)
    const page = value.page(cursor, isReturnedWhole(value, meter) ? WHOLE_SIZE_MAX : options.count)
    meter.charge(ELEMENT_UNITS + STEP_UNITS * (page.end - page.start))
    return [String(page.cursor), itemsOf(value, page, options, meter)]
  })
}

export const scanCommands: KeyspaceCommands = {
  SCAN: keyless(-2, scan),
  KEYS: keyless(2, (keyspace, args) =>
    keyspace
      .keysWithPrefix(args[1]!.split(/[*?[\\]/, 1)[0]!)
      .filter((key) => matchesGlob(args[1]!, key, keyspace.meter)),
  ),
  RANDOMKEY: keyless(1, randomKey),
  HSCAN: memberScan('hash', (hash, { start, end }, { matches, hasValues }) => {
    const fields = hash.slice(start, end).filter(([name]) => matches(name))
    return hasValues ? flattened(fields) : fields.map(([name]) => name)
  }),
  SSCAN: memberScan('set', (set, { start, end }, { matches }, meter) =>
    inReplyOrder(meter, set.slice(start, end).filter(matches)),
  ),
  ZSCAN: memberScan('zset', (zset, { start, end }, { matches }, meter) => {
    const members = end - start === zset.size ? zset.slice(start, end) : zset.sliceByHash(start, end)
    return flattened(
      members.filter(({ name }) => matches(name)).map(({ name, score }) => [name, scoreReply(meter, score).text]),
    )
  }),
}
