/**
 * Reads the MessagePack frames of clients, and checks the type of every field. A field of another type is a MeshError
 * `Protocol`, which closes the client's socket. The code that acts on the frame then checks whether names, sizes and
 * times are allowed.
 */

import { MeshError } from '../../wire/errors.ts'
import type { BroadcastCall } from '../../wire/frames/broadcast.ts'
import type { DeathReason } from '../../wire/frames/deliver.ts'
import { decodeRowFrame, isRows } from '../../wire/frames/rows.ts'
import {
  type BackupCursor,
  decodeSessionFrame,
  type Leave,
  type MessageSearch,
  type PublishSearch,
  type Query,
  type ReplyItem,
  type RequestItem,
  readErrorDetails,
} from '../../wire/frames/session.ts'
import { limits } from '../../wire/limits.ts'
import type { BucketTask } from '../../wire/model/management/bucket.ts'
import type { MessageRef, MessageState } from '../../wire/model/queued-message.ts'
import { OLDEST_OFFSET, type StreamCursor } from '../../wire/model/stream.ts'
import { truncate } from '../../wire/values/truncate.ts'

/** The maximum length of a query's name, in characters. The names of all existing queries are shorter. */
const WHAT_CHARS_MAX = 64
/**
 * The maximum length of the token with which a reply names the request that it answers, in characters. All tokens that
 * nodes generate are shorter.
 */
const TOKEN_CHARS_MAX = 256
/** The error message of a responder is truncated to this length, characters. */
const ERROR_CHARS_MAX = 4_096
const UUID_CHARS = 36

/** Decodes a query frame. Throws MeshError `Protocol` if it is malformed. */
export function readQuery(frame: Uint8Array): Query {
  const query = readValue(frame)
  if (typeof query !== 'object' || query === null) throw new MeshError('Protocol', 'the query is not a map')
  const fields = query as Readonly<Record<string, unknown>>
  const { id, what, name, max, origin, reason, message, place, consistent, search, sort, descending, offset, secret } =
    fields
  const { exchange, headers, commands, state, after, messages, withBodies, rule, timeMs, cursor, countWaitMs } = fields
  if (!isCount(id)) throw new MeshError('Protocol', 'the query has no valid id')
  if (typeof what !== 'string' || what.length > WHAT_CHARS_MAX) {
    throw new MeshError('Protocol', "the query has no valid field 'what'")
  }
  for (const [field, value] of Object.entries({
    name,
    origin,
    reason,
    search,
    sort,
    secret,
    exchange,
    headers,
    state,
    after,
  })) {
    if (value !== undefined && value !== null && typeof value !== 'string') {
      throw new MeshError('Protocol', `the query's ${field} is not a string`)
    }
  }
  // The query's name (`what`) is not validated here. An unknown query is answered with an error and does not close the
  // socket, since a later protocol version may add queries.
  return {
    id,
    what: what as Query['what'],
    name: (name as string | undefined) ?? '',
    consistent: consistent === true,
    ...(isCount(max) && { max }),
    ...(typeof origin === 'string' && { origin }),
    ...(typeof reason === 'string' && { reason: reason as DeathReason }),
    ...(typeof search === 'string' && { search }),
    ...(typeof sort === 'string' && { sort }),
    ...(descending === true && { descending }),
    ...(isCount(offset) && { offset }),
    ...(what === 'job' && isCount(fields.waitMs) && { waitMs: fields.waitMs }),
    ...(typeof secret === 'string' && { secret }),
    ...(typeof exchange === 'string' && { exchange }),
    ...(typeof headers === 'string' && { headers }),
    ...(Array.isArray(commands) && commands.every((each) => each instanceof Uint8Array) && { commands }),
    ...(message !== undefined && { message: readSought(message) }),
    ...(fields.publish !== undefined && { publish: readPublish(fields.publish) }),
    ...(typeof state === 'string' && { state: state as MessageState }),
    ...(typeof after === 'string' && { after }),
    ...(messages !== undefined && { messages: readRefs(messages) }),
    ...(withBodies === true && { withBodies }),
    ...(typeof countWaitMs === 'number' && countWaitMs >= 0 && { countWaitMs }),
    ...(isCount(fields.terms) && { terms: fields.terms }),
    ...(Array.isArray(fields.deletedFrom) && { deletedFrom: fields.deletedFrom.slice(0, 2).filter(isCount) }),
    ...(fields.unread === true && { unread: true }),
    ...(fields.isRepeated === true && { isRepeated: true }),
    // The fields of a schedule's `rule` are checked by the query `nextRuns`, which answers with a Validation error.
    ...(typeof rule === 'object' && rule !== null && { rule }),
    ...(typeof fields.group === 'string' && { group: fields.group }),
    ...(typeof fields.kind === 'string' && { kind: fields.kind }),
    ...(isCount(fields.stalledMs) && { stalledMs: fields.stalledMs }),
    // The query `seekPlan` checks the fields of `seek`.
    ...(typeof fields.seek === 'object' && fields.seek !== null && { seek: fields.seek }),
    ...(typeof timeMs === 'number' && { timeMs }),
    ...(typeof fields.key === 'string' && { key: fields.key }),
    ...(what === 'readStream' && { cursor: readCursor(cursor) }),
    ...(what === 'sharedMessages' && { cursor: readCursor(cursor), other: readOtherStream(fields.other) }),
    ...(place !== undefined && { place: readPlace(place) }),
    ...(fields.refer === true && { refer: true }),
    ...(fields.acceptLoss === true && { acceptLoss: true }),
    ...(what === 'bucketTask' && { task: readTask(fields.task) }),
  }
}

function readRefs(value: unknown): MessageRef[] {
  if (!Array.isArray(value)) throw new MeshError('Protocol', "the query's messages are not a list")
  return value.map((ref: { readonly dedupId?: unknown } | null) => {
    if (typeof ref?.dedupId === 'string') return { dedupId: ref.dedupId }
    const { session, sequence } = readSought(ref)
    return { session, sequence }
  })
}

function readOtherStream(value: unknown): NonNullable<Query['other']> {
  const { name, id } = (value ?? {}) as Readonly<Record<string, unknown>>
  if (typeof name !== 'string' || !isCount(id)) throw new MeshError('Protocol', 'the query names no other stream')
  return { name, id }
}

function readCursor(value: unknown): StreamCursor {
  const { identity, offsets, ends, waitMs, key, prefix, keyEnd, snapshotAt, deletionsFrom } = (value ?? {}) as Readonly<
    Record<string, unknown>
  >
  const isOffset = (offset: unknown) => offset === OLDEST_OFFSET || isCount(offset)
  const isList = (list: unknown): list is number[] => {
    return Array.isArray(list) && list.length <= limits.partitionsMax && list.every(isOffset)
  }
  if (typeof identity !== 'string' || !isList(offsets) || !(ends === undefined || isList(ends)) || !isCount(waitMs)) {
    throw new MeshError('Protocol', 'the query has no valid cursor')
  }
  return {
    identity,
    offsets,
    ...(ends && { ends }),
    waitMs,
    ...(typeof key === 'string' && { key }),
    ...(typeof prefix === 'string' && { prefix }),
    ...(isCount(keyEnd) && { keyEnd }),
    ...(isList(snapshotAt) && { snapshotAt }),
    ...(isList(deletionsFrom) && { deletionsFrom }),
    ...((value as StreamCursor).keepsTombstones === true && { keepsTombstones: true }),
  }
}

function readTask(value: unknown): BucketTask {
  const { kind, url, key, deleteOrphans, full, claims, acceptMissing } = (value ?? {}) as Readonly<
    Record<string, unknown>
  >
  if (kind === 'check') return { kind, deleteOrphans: deleteOrphans === true, full: full === true }
  if (kind === 'testAccess' && typeof url === 'string')
    return { kind, url, claims: claims === true, acceptMissing: acceptMissing === true }
  if (kind === 'confirmLoss' && typeof key === 'string') return { kind, key }
  throw new MeshError('Protocol', 'the query has no valid task')
}

function readPlace(value: unknown): BackupCursor {
  const { index, listing, record, chunk, segment, page, entry } = (value ?? {}) as Readonly<Record<string, unknown>>
  if (!isCount(index)) throw new MeshError('Protocol', "the query's place has no valid index")
  return {
    index,
    ...(isCount(listing) && { listing }),
    ...(isCount(record) && { record }),
    ...(isCount(chunk) && { chunk }),
    ...(isCount(segment) && { segment }),
    ...(isCount(page) && { page }),
    ...(isCount(entry) && { entry }),
  }
}

function readSought(value: unknown): MessageSearch {
  const { session, sequence, from, to, entries } = (value ?? {}) as Readonly<Record<string, unknown>>
  if (!isCount(session) || !isCount(sequence)) throw new MeshError('Protocol', "the query's message has no valid id")
  return {
    session,
    sequence,
    ...(isCount(from) && { from }),
    ...(isCount(to) && { to }),
    ...(Array.isArray(entries) && entries.every(isCount) && { entries }),
  }
}

function readPublish(value: unknown): PublishSearch {
  const { id, from } = (value ?? {}) as Readonly<Record<string, unknown>>
  if (typeof id === 'string' && id.length === UUID_CHARS && isCount(from)) return { id, from }
  throw new MeshError('Protocol', "the query's publish has no valid id")
}

/** Decodes a leave frame. Throws MeshError `Protocol` if it is malformed. */
export function readLeave(frame: Uint8Array): Leave {
  const leave = readValue(frame)
  if (typeof leave !== 'object' || leave === null) throw new MeshError('Protocol', 'the leave frame is not a map')
  return { ends: (leave as Partial<Leave>).ends === true }
}

/** Decodes a frame with requests. Throws MeshError `Protocol` if it is malformed. */
export function readRequests(frame: Uint8Array): RequestItem[] {
  const rows = readRows(frame)
  for (const row of rows) {
    // A client in another language may send its largest integer to mean no timeout. That is decoded as a bigint.
    if (typeof row[2] === 'bigint') row[2] = Number(row[2])
    const [request, topic, timeoutMs, message] = row
    const isRequest =
      isCount(request) && typeof topic === 'string' && typeof timeoutMs === 'number' && message instanceof Uint8Array
    if (!isRequest) throw new MeshError('Protocol', 'a request must have a number, a topic, a timeout and a message')
  }
  return rows as unknown as RequestItem[]
}

/** Decodes a frame with a responder's replies. Throws MeshError `Protocol` if it is malformed. */
export function readReplies(frame: Uint8Array): ReplyItem[] {
  return readRows(frame).map(([token, message, error, about]) => {
    if (typeof token !== 'string' || token.length > TOKEN_CHARS_MAX) {
      throw new MeshError('Protocol', 'a reply does not have the token of a request')
    }
    if (message instanceof Uint8Array) return [token, message]
    const isError = message === null && (error === undefined || error === null || typeof error === 'string')
    if (!isError) throw new MeshError('Protocol', 'a reply must have a message or the text of an error')
    const text = truncate(error ?? '', ERROR_CHARS_MAX)
    if (about === undefined) return [token, null, text]
    const isUnseen = (about as { unseen?: unknown } | null)?.unseen === true
    return [token, null, text, { ...readErrorDetails(about), ...(isUnseen ? { unseen: true } : {}) }]
  })
}

/** Decodes a frame with broadcast calls. Throws MeshError `Protocol` if it is malformed. */
export function readBroadcastCalls(frame: Uint8Array): BroadcastCall[] {
  const rows = readRows(frame)
  for (const [type, number, name, message] of rows) {
    const hasName =
      typeof name === 'string' && (type === 'listen' || (type === 'send' && message instanceof Uint8Array))
    if (!isCount(number) || !(hasName || type === 'unlisten'))
      throw new MeshError('Protocol', 'a broadcast call is malformed')
  }
  return rows as unknown as BroadcastCall[]
}

function readRows(frame: Uint8Array): unknown[][] {
  const value = readValue(frame, decodeRowFrame)
  if (!isRows(value)) throw new MeshError('Protocol', 'the frame is not a list of rows')
  return value
}

function readValue(frame: Uint8Array, decode = decodeSessionFrame): unknown {
  try {
    return decode(frame)
  } catch (error) {
    throw new MeshError('Protocol', 'the frame is not valid MessagePack', { cause: error })
  }
}

/** Whether the value is a non-negative safe integer, as ids, counts and offsets in clients' frames must be. */
function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}
