/**
 * Reads the fields of a query frame. Parsing is lenient: a field of the wrong type counts as absent, unless a function
 * here throws MeshError `Protocol` for it, which closes the client's socket.
 */

import { MeshError } from '../../wire/errors.ts'
import type { BackupCursor, MessageSearch, PublishSearch, Query, QueryRequest } from '../../wire/frames/queries.ts'
import { isCount } from '../../wire/guards.ts'
import { limits } from '../../wire/limits.ts'
import type { BucketTask } from '../../wire/model/management/bucket.ts'
import type { MessageRef } from '../../wire/model/queued-message.ts'
import { OLDEST_OFFSET, type StreamCursor } from '../../wire/model/stream.ts'
import { readValue } from './client-frames.ts'

/** The maximum length of a query's kind, in characters. The names of all existing kinds are shorter. */
const WHAT_CHARS_MAX = 64
const UUID_CHARS = 36
const STRING_FIELDS = 'name origin reason search sort secret exchange headers state after'.split(' ')

/**
 * Decodes a query frame, and checks the fields that must be well-formed in a query of any kind. An unknown kind is no
 * error here, since a later release may add queries.
 */
export function readQuery(frame: Uint8Array): Query {
  const query = readValue(frame) as Query | null
  if (typeof query !== 'object' || query === null) throw new MeshError('Protocol', 'the query is not a map')
  if (!isCount(query.id)) throw new MeshError('Protocol', 'the query has no valid id')
  if (typeof query.what !== 'string' || query.what.length > WHAT_CHARS_MAX) {
    throw new MeshError('Protocol', "the query has no valid field 'what'")
  }
  const malformed = STRING_FIELDS.find((field) => typeof (query[field] ?? '') !== 'string')
  if (malformed !== undefined) throw new MeshError('Protocol', `the query's ${malformed} is not a string`)
  for (const [field, read] of Object.entries(strict)) read(query[field])
  return query
}

/** Returns the value of a field, or undefined if the field counts as absent. */
export type FieldReader<Value> = (value: unknown) => Value

/** If `Text` is narrower than `string`, the code that answers must check the value. */
export const text = <Text extends string>(value: unknown) => (typeof value === 'string' ? (value as Text) : undefined)
/** The code that answers the query must check the object's own fields. */
export const object = (value: unknown) => (typeof value === 'object' && value !== null ? value : undefined)
export const count = (value: unknown) => (isCount(value) ? value : undefined)
export const flag = (value: unknown) => value === true || undefined

export const sortedPaging = { max: count, search: text, sort: text, descending: flag, offset: count }

/** Readers for query fields that hold objects or lists. They throw on a malformed value instead of ignoring it. */
export const strict = {
  message: optional(readSought),
  publish: optional(readPublish),
  messages: optional(readRefs),
  place: optional(readBackupCursor),
}

function optional<Value>(read: FieldReader<Value>): FieldReader<Value | undefined> {
  return (value) => (value === undefined ? undefined : read(value))
}

function readRefs(value: unknown): MessageRef[] {
  if (!Array.isArray(value)) throw new MeshError('Protocol', "the query's messages are not a list")
  return value.map((ref: { readonly dedupId?: unknown } | null) => {
    if (typeof ref?.dedupId === 'string') return { dedupId: ref.dedupId }
    const { session, sequence } = readSought(ref)
    return { session, sequence }
  })
}

export function readOtherStream(value: unknown): QueryRequest<'sharedMessages'>['other'] {
  const { name, id } = (value ?? {}) as Readonly<Record<string, unknown>>
  if (typeof name !== 'string' || !isCount(id)) throw new MeshError('Protocol', 'the query names no other stream')
  return { name, id }
}

export function readCursor(value: unknown): StreamCursor {
  const fields = (value ?? {}) as Readonly<Record<string, unknown>>
  const { identity, offsets, ends, waitMs, key, prefix, keyEnd, snapshotAt, deletionsFrom, bytesMax } = fields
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
    ...(isCount(bytesMax) && bytesMax > 0 && { bytesMax }),
    ...(fields.keepsTombstones === true && { keepsTombstones: true }),
    ...(fields.acceptsPushes === true && { acceptsPushes: true }),
  }
}

export function readTask(value: unknown): BucketTask {
  const { kind, url, key, deleteOrphans, full, claims, acceptMissing } = (value ?? {}) as Readonly<
    Record<string, unknown>
  >
  if (kind === 'check') return { kind, deleteOrphans: deleteOrphans === true, full: full === true }
  if (kind === 'testAccess' && typeof url === 'string')
    return { kind, url, claims: claims === true, acceptMissing: acceptMissing === true }
  if (kind === 'confirmLoss' && typeof key === 'string') return { kind, key }
  throw new MeshError('Protocol', 'the query has no valid task')
}

function readBackupCursor(value: unknown): BackupCursor {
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
