/** The queries about streams, stores and groups. */

import type { QueryRequest } from '../../../../wire/frames/queries.ts'
import { isCount } from '../../../../wire/guards.ts'
import { LINKS_STORE } from '../../../../wire/model/links/link.ts'
import type { StreamCursor, StreamInfo } from '../../../../wire/model/stream.ts'
import { runInTimeSlices } from '../../../base/time-slice.ts'
import { count, object, readCursor, readOtherStream, sortedPaging, text } from '../../query-fields.ts'
import { noSuchStreamError } from '../../reads/partition-reader.ts'
import { encodePageAnswer, releasePage } from '../../reads/stream-reads.ts'
import { deniedReads } from '../audit.ts'
import { filteredListing, needs, type Permission } from '../permissions.ts'
import { findSharedMessages } from '../shared-messages.ts'
import { consumerGroupRows, isPaged, listOf, PAGE_STREAMS_MAX, streamRows } from '../sized-answers.ts'
import { useOf } from '../use.ts'
import { EncodedAnswer, type Parsed, type QueryContext, type QueryTable } from './row.ts'

const duration = (value: unknown) => (typeof value === 'number' && value >= 0 ? value : undefined)

export const readsStream: Permission<Parsed> = ({ name }, { session }) => {
  // The records in the store of links are statistics, so the permission `observe` is enough to read that store.
  if (name !== LINKS_STORE || !session.may('observe')) session.require('read stream', name)
}

export const streamQueries = {
  stream: {
    parse: {
      countWaitMs: duration,
      timeMs: (value) => (typeof value === 'number' ? value : undefined),
      byTimestamp: (value) => (value === true ? value : undefined),
      terms: count,
      deletedFrom: (value) => (Array.isArray(value) ? value.slice(0, 2).filter(isCount) : undefined),
    },
    permission: ({ name }, { session }) => {
      if (!session.may('observe')) session.require('read stream', name)
    },
    audit: 'none',
    isSerial: ({ timeMs }) => timeMs !== undefined,
    answer(query, context) {
      const { name, timeMs, byTimestamp } = query
      if (timeMs !== undefined)
        return context.streams.infoAt(name, timeMs, byTimestamp).then((info) => withTerms(info, query, context))
      const info = context.machine.streams.info(name)
      if (info === undefined) throw noSuchStreamError(context.machine, name)
      return withKeyCounts([info], query, context, ([counted]) => withTerms(counted!, query, context))
    },
  },
  streams: {
    parse: { after: text, countWaitMs: duration },
    permission: filteredListing,
    audit: 'none',
    isLarge: isPaged,
    answer(query, context) {
      const list = listOf(streamRows(context.machine, context.permissions, query.after), query, PAGE_STREAMS_MAX)
      if (Array.isArray(list)) return withKeyCounts(list, query, context, (rows) => rows)
      return withKeyCounts(list.rows, query, context, (rows) => ({ ...list, rows }))
    },
  },
  readStream: {
    parse: { cursor: readCursor },
    permission: readsStream,
    audit: deniedReads,
    isLarge: true,
    isSerial: true,
    wait: untilReadable,
    async answer({ name, cursor }, { streams }) {
      const page = await streams.read(name, cursor)
      return new EncodedAnswer(
        (id) => encodePageAnswer(id, page),
        () => releasePage(page),
      )
    },
  },
  sharedMessages: {
    parse: { cursor: readCursor, other: readOtherStream },
    // The user needs `read` for the stream `name`, but not for the stream `other`. The answer reveals only which
    // messages of `name` are also in `other`.
    permission: ({ name }, { session }) => session.require('read stream', name),
    audit: 'none',
    isSerial: true,
    wait: untilReadable,
    answer: (query, { streams, machine }) => findSharedMessages(streams, machine, query),
  },
  storeValue: {
    parse: { key: text },
    permission: readsStream,
    audit: deniedReads,
    isLarge: true,
    isSerial: true,
    isSmall: ({ name, key = '' }, { streams }) => streams.isSmallValue(name, key),
    answer: ({ name, key = '' }, { streams }) => streams.storedValue(name, key),
  },
  storeKeys: {
    parse: { search: text, offset: count },
    permission: readsStream,
    audit: deniedReads,
    answer: ({ name, search = '', offset = 0 }, { streams }) => streams.store(name).keys(search, offset),
  },
  use: {
    permission: needs('observe'),
    audit: 'none',
    answer: async ({ name }, { machine, node }) => (await useOf(machine, node.members, name)) ?? null,
  },
  consumerGroups: {
    parse: { after: text },
    permission: filteredListing,
    audit: 'none',
    isLarge: isPaged,
    answer: (query, { machine, permissions }) => listOf(consumerGroupRows(machine, permissions, query), query),
  },
  groupPage: {
    parse: sortedPaging,
    permission: filteredListing,
    audit: 'none',
    isSerial: true,
    answer: (query, { clock, groups, permissions }) => runInTimeSlices(clock, groups.page(query, permissions)),
  },
  group: {
    parse: { group: text, kind: text },
    permission: filteredListing,
    audit: 'none',
    answer: (query, { groups, permissions }) => groups.details(query, permissions),
  },
  seekPlan: {
    parse: { group: text, kind: text, seek: object },
    permission: filteredListing,
    audit: 'none',
    isSerial: true,
    answer: (query, { groups, permissions, session }) =>
      groups.planSeek(query, permissions, session.attachment.session),
  },
} satisfies Partial<QueryTable>

/** The query that `done` gets has its cursor advanced past the messages that this reader skips. */
function untilReadable<Read extends Parsed<{ readonly cursor: StreamCursor }>>(
  query: Read,
  { streams, machine }: QueryContext,
  done: (due: Read) => void,
): void {
  const end =
    query.cursor.ends === undefined ? streams.followers.begin(machine.streams.idOf(query.name) ?? 0) : undefined
  streams.whenReadable(query.name, query.cursor, (cursor) => {
    end?.()
    done({ ...query, cursor })
  })
}

/** `wrap` builds the answer from the stats. Returns a promise only if keys have to be counted. */
function withKeyCounts<Value>(
  rows: StreamInfo[],
  { countWaitMs }: QueryRequest<'streams'>,
  { streams: { keyCounts } }: QueryContext,
  wrap: (rows: StreamInfo[]) => Value,
): Value | Promise<Value> {
  if (countWaitMs === 0 || !rows.some((row) => keyCounts.appliesTo(row))) return wrap(rows)
  return Promise.all(rows.map((row) => keyCounts.counted(row, countWaitMs))).then(wrap)
}

function withTerms(
  info: StreamInfo,
  { terms, deletedFrom }: QueryRequest<'stream'>,
  { machine }: QueryContext,
): StreamInfo {
  if (!terms) return info
  const deleted = deletedFrom && { deletedCounts: machine.streams.deletedCounts(info.stream, deletedFrom) ?? [] }
  return { ...info, terms: machine.lastTerms(terms), ...deleted }
}
