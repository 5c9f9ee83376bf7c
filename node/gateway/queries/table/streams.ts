/** The queries about streams, stores and groups. */

import type { QueryRequest } from '../../../../wire/frames/queries.ts'
import { isCount } from '../../../../wire/guards.ts'
import { LINKS_STORE } from '../../../../wire/model/links/link.ts'
import { endsOf, type StreamCursor, type StreamInfo } from '../../../../wire/model/stream.ts'
import { runInTimeSlices } from '../../../base/time-slice.ts'
import { count, object, readCursor, readOtherStream, sortedPaging, text } from '../../query-fields.ts'
import { PageAnswer, releasePage } from '../../reads/page-answer.ts'
import { noSuchStreamError } from '../../reads/partition-reader.ts'
import { deniedReads } from '../audit.ts'
import { filteredListing, needs, type Permission, type QueryPermissions } from '../permissions.ts'
import { findSharedMessages } from '../shared-messages.ts'
import { consumerGroupRows, isPaged, listOf, PAGE_STREAMS_MAX, streamRows } from '../sized-answers.ts'
import { useOf } from '../use.ts'
import { EncodedAnswer, type Parsed, type QueryContext, type QueryTable } from './row.ts'

const duration = (value: unknown) => (typeof value === 'number' && value >= 0 ? value : undefined)

/** Without a key, the user needs the permission for the whole stream. */
function requireRead(permissions: QueryPermissions, name: string, key?: string): void {
  // The records in the store of links are statistics, so the permission `observe` is enough to read that store.
  if (name !== LINKS_STORE || !permissions.session.may('observe')) permissions.requireKey(name, key)
}

export const readsStream: Permission<Parsed> = ({ name }, permissions) => requireRead(permissions, name)

export const streamQueries = {
  stream: {
    parse: {
      key: text,
      countWaitMs: duration,
      timeMs: (value) => (typeof value === 'number' ? value : undefined),
      byTimestamp: (value) => (value === true ? value : undefined),
      terms: count,
      deletedFrom: (value) => (Array.isArray(value) ? value.slice(0, 2).filter(isCount) : undefined),
    },
    permission: ({ name, key }, permissions) => {
      if (!permissions.session.may('observe')) permissions.requireKey(name, key)
    },
    audit: 'none',
    isSerial: ({ timeMs }) => timeMs !== undefined,
    answer(query, context) {
      const { name, timeMs, byTimestamp } = query
      if (!context.permissions.seesStream(name)) return context.streams.infoAt(name, timeMs).then(forKeyReader)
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
    permission: ({ name, cursor }, permissions) => requireRead(permissions, name, cursor.key),
    audit: deniedReads,
    isLarge: true,
    isSerial: true,
    wait: (query, context, done) =>
      untilReadable(query, context, done, () => requireRead(context.permissions, query.name, query.cursor.key)),
    async answer({ name, cursor }, { streams }) {
      const page = await streams.read(name, cursor)
      return new EncodedAnswer(
        (id) => new PageAnswer(page).encode(id),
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
    permission: ({ name, key }, permissions) => requireRead(permissions, name, key),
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
  { polls, session }: QueryContext,
  done: (due: Read) => void,
  check?: () => void,
): void {
  const { name, cursor, id } = query
  polls.add(name, cursor, { session, id, check, answerAlone: (unseen) => done({ ...query, cursor: unseen }) })
}

/** Keeps only what a reader needs to begin. The limits and `offloadedBytes` tell it the kind of the stream. */
function forKeyReader(info: StreamInfo): StreamInfo {
  const { stream, identity, isCompacted, completeFrom, offsetsAtTime, maxKeys, maxBytes, offloadedBytes } = info
  return {
    stream,
    identity,
    retention: {},
    segmentBytes: 0,
    bindings: [],
    delayed: 0,
    partitions: info.partitions.map((each) => ({ first: each.first, next: each.next, ...endsOf(each), bytes: 0 })),
    ...(isCompacted && { isCompacted }),
    ...(completeFrom && { completeFrom }),
    ...(offsetsAtTime && { offsetsAtTime }),
    ...(maxKeys !== undefined && { maxKeys: 0 }),
    ...(maxBytes !== undefined && { maxBytes: 0 }),
    ...(offloadedBytes !== undefined && { offloadedBytes: 0 }),
  }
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
