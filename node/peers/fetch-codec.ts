/**
 * Encodes fetches between nodes outside Raft replication: checkpoint chunks, single entries by index (bodies), and
 * pages of segments. A query is one MessagePack array. An answer is such an array as a header, followed by raw bytes,
 * which are never packed or copied:
 *
 *     query      [id, 'chunk', checkpoint's index, n]   |   [id, 'entries', indexes]   |
 *                [id, 'pages', name, index, page, count]   |   [id, 'incomplete']   |   [id, 'lacks', indexes]   |
 *                [id, 'bucket', url, testId]   |   [id, 'member', query]
 *     answer     u32 header length | header | bytes
 *     header     [id, 'chunk', chunks]   |   [id, 'gone']   |   [id, 'pages', isFinal]   |
 *                [id, 'entries', covered, index, term, type, length, index, …]   |
 *                [id, 'incomplete', segments]   |   [id, 'lacks', appliedIndex, indexes]   |
 *                [id, 'bucket', isDone, problem, localBytes, damaged]   |   [id, 'member', value]
 *
 * checkpointing/install-source.ts decides which fetches are served, and what is pinned for each peer.
 */

import { type Entry, isEntryType, type LogIndex } from '../../raft/index.ts'
import { viewOf } from '../../wire/frame.ts'
import type { BucketMember } from '../../wire/model/management/bucket.ts'
import { decode, encode } from '../../wire/values/msgpack.ts'
import type { MemberQuery } from './member-query.ts'
import { count } from './request-codec.ts'

/** The maximum number of log entries that one query to a peer may name. */
export const FETCH_INDEXES_MAX = 1024

/** The maximum total size of the log entries in one answer to a peer. A larger entry is sent alone (trap 45). */
export const FETCH_BYTES_MAX = 256 * 1024

/** The maximum number of segment pages in one query. This many pages total `FETCH_BYTES_MAX`. */
export const FETCH_PAGES_MAX = 64

/**
 * Requests `count` pages of the stream segment file `name`, from `page` on. Log entries up to `index` have sealed these
 * pages.
 */
export interface PagesQuery {
  readonly what: 'pages'
  readonly name: string
  readonly index: LogIndex
  readonly page: number
  readonly count: number
}

/**
 * Asks the peer to test the bucket at `url`, and to read the test object with this id. With an empty `url`, it asks
 * for the peer's report about the cluster's bucket.
 */
export interface BucketQuery {
  readonly what: 'bucket'
  readonly url: string
  readonly testId: string
}

export interface BucketAnswer {
  readonly what: 'bucket'
  /** False while the peer's test of the bucket is running. The query is then repeated. */
  readonly isDone: boolean
  readonly report: Omit<BucketMember, 'node'>
}

export type FetchQuery =
  | BucketQuery
  | PagesQuery
  /** Asks about the peer's resources or client connections. */
  | { readonly what: 'member'; readonly query: MemberQuery }
  /** Asks in how many stream segments the peer still has to fetch missing pages. */
  | { readonly what: 'incomplete' }
  /** Asks which of these committed entries, in ascending order, the peer has lost too. */
  | { readonly what: 'lacks'; readonly indexes: readonly LogIndex[] }
  /** Requests chunk `n` of the checkpoint that was made at log index `mark`. */
  | { readonly what: 'chunk'; readonly mark: LogIndex; readonly n: number }
  /** Requests the committed log entries with these indexes, which are in ascending order. */
  | { readonly what: 'entries'; readonly indexes: readonly LogIndex[] }

export type FetchAnswer =
  | BucketAnswer
  | { readonly what: 'member'; readonly value: unknown }
  | { readonly what: 'incomplete'; readonly segments: number }
  /**
   * Lists the queried entries that the peer has lost too. An entry is not listed if the peer holds it, may still get it
   * with the log, or no longer needs it.
   */
  | { readonly what: 'lacks'; readonly appliedIndex: LogIndex; readonly indexes: readonly LogIndex[] }
  /**
   * The requested pages of a stream segment as they are in the peer's file, intact or not. `isFinal` means that the
   * peer will not rebuild the damaged pages from its log, so it is useless to wait and ask again.
   */
  | { readonly what: 'pages'; readonly isFinal: boolean; readonly bytes: Uint8Array }
  /** The requested chunk of a checkpoint. `chunks` is the number of chunks in the whole checkpoint. */
  | { readonly what: 'chunk'; readonly chunks: number; readonly bytes: Uint8Array }
  /** The peer does not have this checkpoint, or no longer. */
  | { readonly what: 'gone' }
  /**
   * The requested log entries. An answer has a size limit, so it deals only with the first `covered` requested indexes.
   * If such an index is missing from `entries`, the peer does not hold that entry.
   */
  | { readonly what: 'entries'; readonly covered: number; readonly entries: readonly Entry[] }

export interface FetchRequest {
  /** The request id, which the requester chooses and the answer repeats. */
  readonly id: number
  readonly query: FetchQuery
}

export interface FetchResponse {
  readonly id: number
  readonly answer: FetchAnswer
}

/** An answer's header describes each log entry with this many numbers: index, term, type and length. */
const ENTRY_FIELDS = 4

export function encodeFetchRequest({ id, query }: FetchRequest): Uint8Array {
  if (query.what === 'incomplete') return encode([id, 'incomplete'])
  if (query.what === 'bucket') return encode([id, 'bucket', query.url, query.testId])
  if (query.what === 'member') return encode([id, 'member', query.query])
  if (query.what === 'pages') return encode([id, 'pages', query.name, query.index, query.page, query.count])
  return encode(query.what === 'chunk' ? [id, 'chunk', query.mark, query.n] : [id, query.what, query.indexes])
}

/** Throws RangeError or a MessagePack error if the query is malformed. */
export function decodeFetchRequest(payload: Uint8Array): FetchRequest {
  const [id, what, ...rest] = list(decode(payload))
  switch (what) {
    case 'chunk':
      return { id: count(id), query: { what, mark: count(rest[0]), n: count(rest[1]) } }
    case 'lacks':
    case 'entries': {
      const indexes = list(rest[0]).map(count)
      if (indexes.length > FETCH_INDEXES_MAX) throw new RangeError('more entries asked for than allowed')
      if (indexes.some((index, i) => i > 0 && index <= indexes[i - 1]!)) throw new RangeError('indexes out of order')
      return { id: count(id), query: { what, indexes } }
    }
    case 'pages': {
      const [name, index, page, pages] = rest
      if (typeof name !== 'string' || count(pages) > FETCH_PAGES_MAX) throw new RangeError('an invalid query for pages')
      return { id: count(id), query: { what, name, index: count(index), page: count(page), count: count(pages) } }
    }
    case 'bucket': {
      const [url, testId] = rest
      if (typeof url !== 'string' || typeof testId !== 'string' || !/^\w{0,32}$/.test(testId))
        throw new RangeError('an invalid query about the bucket')
      return { id: count(id), query: { what, url, testId } }
    }
    case 'member':
      return { id: count(id), query: { what, query: readMemberQuery(rest[0]) } }
    case 'incomplete':
      return { id: count(id), query: { what } }
    default:
      throw new RangeError('unknown kind of fetch query')
  }
}

function readMemberQuery(value: unknown): MemberQuery {
  const fields = (value ?? {}) as Readonly<Record<string, unknown>>
  const { kind, sessions, streams, text, withNames, session, epoch, user, clusterId, index, operation, ticket } = fields
  if (kind === 'resources' || kind === 'status') return { kind }
  if (kind === 'describe') return { kind, sessions: list(sessions).map(count) }
  if (kind === 'followed') return { kind, streams: list(streams).map(count) }
  if (kind === 'search' && typeof text === 'string') return { kind, text, ...(withNames === true && { withNames }) }
  if (kind === 'requests' && typeof text === 'string')
    return { kind, text, ...(fields.withoutListeners === true && { withoutListeners: true }) }
  if (kind === 'prepare' && typeof operation === 'string')
    return { kind, operation, hasLogin: fields.hasLogin === true }
  if (kind === 'poll' && typeof ticket === 'number') return { kind, ticket }
  if (kind === 'redisClients' && (user === null || typeof user === 'string')) return { kind, user }
  if (kind === 'scriptDigest' && typeof clusterId === 'string') return { kind, clusterId, index: count(index) }
  if (kind === 'close') return { kind, session: count(session), epoch: count(epoch) }
  throw new RangeError('an invalid query about the member')
}

/** Encodes the answer to a peer's query as a list of buffers, so that the bodies in it are not copied here. */
export function encodeFetchResponse({ id, answer }: FetchResponse): Uint8Array[] {
  switch (answer.what) {
    case 'chunk':
      return withHeader([id, 'chunk', answer.chunks], [answer.bytes])
    case 'pages':
      return withHeader([id, 'pages', answer.isFinal], [answer.bytes])
    case 'incomplete':
      return withHeader([id, 'incomplete', answer.segments], [])
    case 'lacks':
      return withHeader([id, 'lacks', answer.appliedIndex, answer.indexes], [])
    case 'bucket': {
      const { problem = '', localBytes = 0, damaged = 0 } = answer.report
      return withHeader([id, 'bucket', answer.isDone, problem, localBytes, damaged], [])
    }
    case 'member':
      return withHeader([id, 'member', answer.value], [])
    case 'gone':
      return withHeader([id, 'gone'], [])
    case 'entries': {
      const rows = answer.entries.flatMap(({ index, term, type, data }) => [index, term, type, data.length])
      const bodies = answer.entries.map(({ data }) => data)
      return withHeader([id, 'entries', answer.covered, ...rows], bodies)
    }
  }
}

function withHeader(header: readonly unknown[], bodies: readonly Uint8Array[]): Uint8Array[] {
  const encoded = encode(header)
  const length = new Uint8Array(4)
  viewOf(length).setUint32(0, encoded.length, true)
  return [length, encoded, ...bodies]
}

/** The result's bytes are views of the payload. Throws RangeError or a MessagePack error on malformed input. */
export function decodeFetchResponse(payload: Uint8Array): FetchResponse {
  if (payload.length < 4) throw new RangeError('truncated fetch answer')
  const end = 4 + viewOf(payload).getUint32(0, true)
  if (end > payload.length) throw new RangeError('truncated fetch answer')
  const [id, what, ...rest] = list(decode(payload.subarray(4, end)))
  const bytes = payload.subarray(end)
  switch (what) {
    case 'chunk':
      return { id: count(id), answer: { what, chunks: count(rest[0]), bytes } }
    case 'pages':
      return { id: count(id), answer: { what, isFinal: rest[0] === true, bytes } }
    case 'incomplete':
      return { id: count(id), answer: { what, segments: count(rest[0]) } }
    case 'lacks':
      return { id: count(id), answer: { what, appliedIndex: count(rest[0]), indexes: list(rest[1]).map(count) } }
    case 'bucket': {
      const [isDone, problem, localBytes, damaged] = rest
      const report = {
        ...(problem !== '' && { problem: String(problem) }),
        localBytes: count(localBytes),
        damaged: count(damaged),
      }
      return { id: count(id), answer: { what, isDone: isDone === true, report } }
    }
    case 'member':
      return { id: count(id), answer: { what, value: rest[0] } }
    case 'gone':
      return { id: count(id), answer: { what } }
    case 'entries': {
      const [covered, ...rows] = rest.map(count)
      return { id: count(id), answer: { what, covered: count(covered), entries: readEntries(rows, bytes) } }
    }
    default:
      throw new RangeError('an answer of an unknown kind')
  }
}

function readEntries(rows: readonly number[], bytes: Uint8Array): Entry[] {
  const entries: Entry[] = []
  let at = 0
  for (let row = 0; row < rows.length; row += ENTRY_FIELDS) {
    const [index, term, type, length] = rows.slice(row, row + ENTRY_FIELDS)
    if (length === undefined || !isEntryType(type!)) throw new RangeError('an answer with half an entry')
    entries.push({ index: index!, term: term!, type, data: bytes.subarray(at, at + length) })
    at += length
  }
  if (at !== bytes.length) throw new RangeError('the entries of an answer do not fill it')
  return entries
}

function list(value: unknown): unknown[] {
  if (!Array.isArray(value)) throw new RangeError('not a list')
  return value
}
