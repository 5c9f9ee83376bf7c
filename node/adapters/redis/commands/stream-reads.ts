/** XRANGE, XREVRANGE and XREAD, and the helpers that XREADGROUP and XINFO share with them. */

import { limits } from '../../../../wire/limits.ts'
import { ID_MAX, idText, readId } from '../../../../wire/redis/entry-id.ts'
import type { Entry } from '../../../../wire/redis/results.ts'
import { type Args, entryId, word } from '../../../redis-keyspace/base/arguments.ts'
import { latin1Of } from '../../../redis-keyspace/base/bytes.ts'
import { error, hasFailed, succeeded } from '../../../redis-keyspace/base/errors.ts'
import { Aggregate, ErrorReply, Latin1Reply, NO_ARRAY, type Reply } from '../../../redis-keyspace/base/replies.ts'
import { shareOf } from '../../../redis-keyspace/commands/group-options.ts'
import { type ReadOptions, xrangeOptions, xreadOptions } from '../../../redis-keyspace/commands/stream-options.ts'
import type { Value } from '../../../redis-keyspace/values/value.ts'
import type { Answer, Commands, Plan, PlannedCommand } from '../command.ts'
import { REPLY_BYTES_MAX, ReplySize } from '../execution/reads.ts'
import { Blocked } from '../execution/waiters.ts'
import { fieldsOf } from '../mapping.ts'
import { anyNameOf } from '../resident/router.ts'

/** A deleted entry has null instead of fields. */
export function replyOfEntry({ id, message }: Entry): Reply {
  return [idText(id), message === undefined ? NO_ARRAY : fieldsOf(message)]
}

interface Range {
  readonly from: bigint
  readonly to: bigint
  readonly count: number
  readonly isReversed?: boolean
  /** The read may return fewer than `count` entries, rather than fail because its reply would be too large. */
  readonly mayEndEarly?: boolean
  /**
   * True if this reverse read finds the stream's end for XREAD's `$` or `+`. The returned `lastId` must then be lower
   * than the id of every entry that becomes readable later.
   */
  readonly findsEnd?: boolean
}

/**
 * Plans the read of an id range of a stream, and returns a function that loads its entries. If the range has more
 * entries than one operation may return, that function reads the remainder from the replica.
 */
export function planRange(plan: Plan, name: string, range: Range, streams = 1) {
  const { from, to, count, isReversed = false, mayEndEarly } = range
  const { reads } = plan
  const maxOf = (left: number) => (from > to ? 0 : Math.min(left, limits.returnedMessagesMax))
  const operation = {
    type: 'range',
    name,
    from: idText(from > to ? 0n : from),
    to: idText(from > to ? 0n : to),
    isReversed,
  } as const
  const first = plan.add({
    ...operation,
    max: Math.min(maxOf(count), shareOf(streams)),
    isContinued: from <= to && count > shareOf(streams),
  })
  return async (size = new ReplySize()) => {
    if (hasFailed(first(), 'noKey')) return { entries: [], lastId: 0n, version: '' }
    const { lastId, version, hasOpenTransaction } = succeeded(first())
    // The records of an open Kafka transaction already have ids, but count as new entries when it commits. So XREAD
    // with `$` or `+` must start from the last readable entry, and not from the highest id.
    const needsLastEntry = range.findsEnd && hasOpenTransaction
    const entries: Entry[] = []
    for (let page = first(); !('failure' in page);) {
      for (const part of await reads.entries(page.ranges, size))
        for (const entry of isReversed ? part.reverse() : part) entries.push(entry)
      const max = maxOf((needsLastEntry ? 1 : count) - entries.length)
      if (page.rest === undefined || max === 0 || (mayEndEarly && size.bytes > REPLY_BYTES_MAX / 4)) break
      page = reads.one({ ...operation, max, rest: await reads.pastLoss(name, page.rest, isReversed) })
    }
    if (needsLastEntry) return { entries: entries.slice(0, count), lastId: entries[0]?.id ?? 0n, version }
    return { entries, lastId, version }
  }
}

function range(isReversed: boolean): PlannedCommand {
  return {
    arity: -4,
    keys: [1, 1],
    flags: ['readonly'],
    plan(plan, args) {
      const { from, to, count } = xrangeOptions(args, isReversed)
      const name = plan.name(args[1])
      plan.registerReader(name)
      const read = planRange(plan, name, { from, to, count, isReversed })
      return async () => {
        const { entries, version } = await read()
        return count === 0 && version !== '' ? NO_ARRAY : entries.map(replyOfEntry)
      }
    },
  }
}

/** The options of XREAD and XREADGROUP. Neither blocks in a transaction. */
export function readOptions(plan: Plan, args: Args, hasGroup: boolean): ReadOptions<Buffer> {
  const options = xreadOptions(args, hasGroup)
  return plan.isTransaction ? { ...options, timeoutMs: undefined } : options
}

/** What XREAD has found in one stream. `entries` is undefined if there are none. */
type StreamRead = (size: ReplySize) => Promise<{ entries: Reply | undefined; lastId: bigint; version: string }>

function planLoggedRead(plan: Plan, name: string, range: Range, streams: number): StreamRead {
  plan.registerReader(name)
  const readRange = planRange(plan, name, range, streams)
  return async (size) => {
    const { entries, lastId, version } = await readRange(size)
    return { entries: entries.length > 0 ? entries.map(replyOfEntry) : undefined, lastId, version }
  }
}

function planResidentRead(plan: Plan, key: Buffer, { from, count, isReversed }: Range, streams: number): StreamRead {
  const most = String(isReversed ? 1 : Math.min(count, shareOf(streams)))
  const [command, first, last] = isReversed
    ? ['XREVRANGE', '+', '-']
    : ['XRANGE', idText(from & ID_MAX), from > ID_MAX ? '0-0' : '+']
  const args = [command, latin1Of(key), first, last, 'COUNT', most]
  const result = plan.addCommand({ database: plan.connection.database, isResp3: false, args }, false)
  return async () => {
    const found = result() as ErrorReply | readonly (readonly [id: string, fields: Reply])[]
    if (found instanceof ErrorReply) throw found
    const entries = found.length > 0 && count > 0 ? new Latin1Reply(found) : undefined
    return { entries, lastId: readId(found[0]?.[0] ?? '0-0'), version: '' }
  }
}

function read(plan: Plan, args: Args): Answer {
  const { count, timeoutMs, keys, ids } = readOptions(plan, args, false)
  plan.reads.takesTurns = true
  const names = keys.map((key) => anyNameOf(plan.connection, key))
  const ranges = ids.map((id): Range => {
    const mark = word(id)
    if (mark === '>') {
      throw error('The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.')
    }
    if (mark === '$' || mark === '+')
      return { from: 0n, to: ID_MAX, count: Number(mark === '+'), isReversed: true, findsEnd: true }
    return { from: entryId(id) + 1n, to: ID_MAX, count, mayEndEarly: true }
  })
  const readers = ranges.map((each, i) =>
    plan.router.isResidentAs(names[i]!, 'stream')
      ? planResidentRead(plan, keys[i]!, each, names.length)
      : planLoggedRead(plan, names[i]!, each, names.length),
  )
  return async () => {
    const [rows, size] = [[] as Reply[], new ReplySize()]
    const [nextIds, versions] = [[...ids], new Map<string, string>()]
    for (const [i, reader] of readers.entries()) {
      if (size.bytes > REPLY_BYTES_MAX / 4) break
      const { entries, lastId, version } = await reader(size)
      if (entries !== undefined) rows.push(keys[i]!, entries)
      if (ranges[i]!.isReversed) nextIds[i] = Buffer.from(idText(lastId))
      versions.set(names[i]!, version)
    }
    if (rows.length > 0) return new Aggregate('rows', rows)
    if (timeoutMs === undefined) return NO_ARRAY
    const available = (name: string) => {
      const key = plan.reads.view.describeKey(name)
      // If the user may no longer see the stream, the blocked XREAD is woken so that it gets the error.
      if (key === undefined) return 1
      const value = key.value as Value | undefined
      if (typeof value === 'object' && value.type === 'stream') {
        return Number(nextIds.some((id, i) => names[i] === name && value.lastEntryId > entryId(id)))
      }
      const { kind, version } = key.shadowed ?? key
      return Number(kind === 'stream' && version !== versions.get(name))
    }
    return new Blocked({
      names,
      timeoutMs,
      competition: undefined,
      available,
      args: [...args.slice(0, -ids.length), ...nextIds],
    })
  }
}

export const streamReadCommands: Commands = {
  XRANGE: range(false),
  XREVRANGE: range(true),
  XREAD: { arity: -4, flags: ['readonly', 'blocking', 'movablekeys'], plan: read },
}
