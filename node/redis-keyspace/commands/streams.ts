/** Commands on the entries of resident streams, and those that describe streams. */

import { ID_MAX, ID_PART_MAX, idAtTime, idText } from '../../../wire/redis/entry-id.ts'
import { entryId, hasArity, integer, quotedArgument, required, word } from '../base/arguments.ts'
import { error, syntaxError, wrongArity } from '../base/errors.ts'
import { ELEMENT_UNITS, type Meter, STEP_UNITS } from '../base/meter.ts'
import { Aggregate, mapOf, NO_ARRAY, OK, type Reply } from '../base/replies.ts'
import type { Keyspace, KeyspaceCommand, KeyspaceCommands } from '../keyspace.ts'
import type { StreamValue } from '../values/value.ts'
import { noSuchKey } from './collections.ts'
import { describeConsumers, describeGroups, describeGroupsInFull, xpending } from './group-info.ts'
import { fullInfoCount } from './group-options.ts'
import { streamFields } from './group-replies.ts'
import { countMissed, requireGroups, withGroups } from './groups.ts'
import { CONFIGURE, ifValid, inFamily, reading, type Strings, writing } from './rows.ts'
import {
  type NewId,
  streamsOf,
  type Trim,
  xaddOptions,
  xrangeOptions,
  xreadOptions,
  xtrimOptions,
} from './stream-options.ts'

/** Trimming with `~` is exact, but without LIMIT one command removes at most this many entries, as in Redis. */
const APPROXIMATE_TRIM_MAX = 10_000

function countToTrim(meter: Meter, stream: StreamValue, { length, minId, isApproximate, limit }: Trim): number {
  const excess = minId === undefined ? Math.max(0, stream.size - length!) : stream.countBefore(minId)
  const count = Math.min(excess, (isApproximate && (limit ?? APPROXIMATE_TRIM_MAX)) || Infinity)
  meter.charge(ELEMENT_UNITS + STEP_UNITS * count)
  return count
}

function removeOldest(keyspace: Keyspace, key: string, stream: StreamValue, count: number): void {
  if (count > 0 && stream.groups.size > 0) countMissed(keyspace, key, stream, count)
  stream.removeRange(0, count)
}

function nextId(lastId: bigint, given: NewId | undefined, nowMs: number): bigint {
  if (lastId === ID_MAX) throw error('The stream has exhausted the last possible ID, unable to add more items')
  const lowest = given?.id ?? idAtTime(nowMs)
  if (lowest > lastId) return lowest
  if (given === undefined || (given.isLowest && lastId < lowest + ID_PART_MAX)) return lastId + 1n
  throw error('The ID specified in XADD is equal or smaller than the target stream top item')
}

function add(keyspace: Keyspace, args: Strings): Reply {
  const { trim, creates, given, end } = xaddOptions(args)
  const old = keyspace.read(args[1]!, 'stream')
  if (old === undefined && !creates) return null
  const id = nextId(old?.lastId ?? 0n, given, keyspace.nowMs)
  keyspace.meter.charge(2 * ELEMENT_UNITS + STEP_UNITS * args.length)
  const stream = keyspace.write(args[1]!, 'stream')
  stream.append(id, args.slice(end + 1))
  if (trim !== undefined) removeOldest(keyspace, args[1]!, stream, countToTrim(keyspace.meter, stream, trim))
  return idText(id)
}

function trim(keyspace: Keyspace, args: Strings): Reply {
  const options = xtrimOptions(args)
  const old = keyspace.read(args[1]!, 'stream')
  const count = old === undefined ? 0 : countToTrim(keyspace.meter, old, options)
  if (count > 0) removeOldest(keyspace, args[1]!, keyspace.write(args[1]!, 'stream'), count)
  return count
}

function remove(keyspace: Keyspace, args: Strings): Reply {
  const old = keyspace.read(args[1]!, 'stream')
  if (old === undefined) return 0
  keyspace.meter.charge(3 * ELEMENT_UNITS * (args.length - 2))
  const ids = args.slice(2).map((arg) => entryId(arg))
  if (!ids.some((id) => old.has(id))) return 0
  const stream = keyspace.write(args[1]!, 'stream')
  return ids.filter((id) => stream.delete(id)).length
}

function setId(keyspace: Keyspace, args: Strings): Reply {
  const id = entryId(args[2]!)
  const tooLow = (than: string) => error(`The ID specified in XSETID is smaller than ${than}`)
  let added: number | undefined
  let maxDeletedId = 0n
  for (let i = 3; i < args.length; i += 2) {
    keyspace.meter.charge(ELEMENT_UNITS)
    const [option, arg] = [word(args[i]), required(args[i + 1])]
    if (option === 'ENTRIESADDED') added = integer(arg)
    else if (option === 'MAXDELETEDID') maxDeletedId = entryId(arg)
    else throw syntaxError
    if ((added ?? 0) < 0) throw error('entries_added must be positive')
    if (id < maxDeletedId) throw tooLow('the provided max_deleted_entry_id')
  }
  const old = keyspace.read(args[1]!, 'stream')
  if (old === undefined) throw noSuchKey
  if (id < old.maxDeletedId) throw tooLow('current max_deleted_entry_id')
  if (id < old.lastEntryId) throw tooLow('the target stream top item')
  if (added !== undefined && added < old.size)
    throw error('The entries_added specified in XSETID is smaller than the target stream length')
  const stream = keyspace.write(args[1]!, 'stream')
  stream.lastId = id
  stream.added = added ?? stream.added
  stream.maxDeletedId = maxDeletedId || stream.maxDeletedId
  return OK
}

/** Returns up to `most` entries between the inclusive bounds. */
function entries(
  meter: Meter,
  stream: StreamValue,
  from: bigint,
  to: bigint,
  most: number,
  isReversed = false,
): Reply[] {
  const [start, end] = [stream.countBefore(from), stream.countBefore(to + 1n)]
  const count = Math.max(0, Math.min(most, end - start))
  // Each returned entry costs a multiple of `STEP_UNITS`, mainly because its id must be formatted.
  meter.charge(ELEMENT_UNITS + 5 * STEP_UNITS * count)
  const found = isReversed ? stream.slice(end - count, end).reverse() : stream.slice(start, start + count)
  return found.map(({ id, fields }) => [idText(id), fields])
}

function range(isReversed: boolean): KeyspaceCommand {
  return reading(-4, (keyspace, args) => {
    const { from, to, count } = xrangeOptions(args, isReversed)
    const stream = keyspace.read(args[1]!, 'stream')
    if (stream === undefined) return []
    return count === 0 ? NO_ARRAY : entries(keyspace.meter, stream, from, to, count, isReversed)
  })
}

/** XREAD never blocks here. The Redis adapter implements BLOCK, since it must first replace `$` with an id. */
function read(keyspace: Keyspace, args: Strings): Reply {
  const { keys, ids, count } = xreadOptions(args, false)
  const rows: Reply[] = []
  for (const [i, key] of keys.entries()) {
    const [stream, id] = [keyspace.read(key, 'stream'), ids[i]!]
    if (id === '>')
      throw error('The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.')
    if (id === '$') continue
    const from = id === '+' ? (stream?.lastEntryId ?? 0n) : entryId(id) + 1n
    const found = stream === undefined ? [] : entries(keyspace.meter, stream, from, ID_MAX, count)
    if (found.length > 0) rows.push(key, found)
  }
  return rows.length > 0 ? new Aggregate('rows', rows) : NO_ARRAY
}

const INFO_ARITIES: ReadonlyMap<string, number> = new Map([
  ['STREAM', -3],
  ['GROUPS', 3],
  ['CONSUMERS', 4],
])

function info(keyspace: Keyspace, args: Strings): Reply {
  const subcommand = word(args[1])
  if (subcommand === 'CONSUMERS') requireGroups(keyspace)
  const arity = INFO_ARITIES.get(subcommand)
  if (arity === undefined) {
    const known = keyspace.hasGroups ? 'STREAM, GROUPS or CONSUMERS' : 'STREAM or GROUPS'
    throw error(`unknown subcommand ${quotedArgument(args[1]!)}. Try ${known}.`)
  }
  if (!hasArity(args, arity)) throw wrongArity(`xinfo|${subcommand}`)
  const stream = keyspace.read(args[2]!, 'stream')
  if (stream === undefined) throw noSuchKey
  if (subcommand === 'STREAM') return describe(keyspace, stream, args)
  return subcommand === 'GROUPS' ? describeGroups(keyspace, stream) : describeConsumers(keyspace, stream, args)
}

function describe(keyspace: Keyspace, stream: StreamValue, args: Strings): Reply {
  const { meter } = keyspace
  meter.charge(10 * ELEMENT_UNITS)
  const general = streamFields(stream.size, stream, stream.slice(0, Math.min(1, stream.size))[0]?.id)
  const atEnd = (isLast: boolean) => entries(meter, stream, 0n, ID_MAX, 1, isLast)[0] ?? null
  if (args.length === 3)
    return mapOf({ ...general, groups: stream.groups.size, 'first-entry': atEnd(false), 'last-entry': atEnd(true) })
  const count = fullInfoCount(args)
  return mapOf({
    ...general,
    entries: entries(meter, stream, 0n, ID_MAX, count),
    groups: describeGroupsInFull(keyspace, stream, count),
  })
}

export const streamCommands: KeyspaceCommands = inFamily('stream', {
  XADD: writing(-5, add, {
    needs: (_, args) => (ifValid(() => xaddOptions(args).trim) ? ['write', 'configure'] : ['write']),
  }),
  XTRIM: writing(-4, trim, { needs: CONFIGURE }),
  XDEL: writing(-3, remove, { needs: CONFIGURE }),
  XSETID: writing(-3, setId, { needs: CONFIGURE }),
  XLEN: reading(2, (keyspace, args) => keyspace.lengthOf(args[1]!, 'stream')),
  XRANGE: range(false),
  XREVRANGE: range(true),
  XREAD: reading(-4, read, { findKeys: streamsOf(false) }),
  XINFO: reading(-2, info, { keys: [2, 2] }),
  XPENDING: reading(-3, withGroups(xpending)),
})
