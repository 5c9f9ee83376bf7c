/** Maps each kind of query to its handler. The type checker requires a handler for every kind. */

import { MeshError } from '../../../../wire/errors.ts'
import type { Query, QueryKind } from '../../../../wire/frames/queries.ts'
import type { FieldReader } from '../../query-fields.ts'
import { needs } from '../permissions.ts'
import { clusterQueries } from './cluster.ts'
import { queueQueries } from './queues.ts'
import { redisQueries } from './redis.ts'
import { responderQueries } from './responders.ts'
import { routingQueries } from './routing.ts'
import type { Parsed, QueryRow, QueryTable } from './row.ts'
import { streamQueries } from './streams.ts'
import { userQueries } from './users.ts'

export const queryTable: QueryTable = {
  ...queueQueries,
  ...streamQueries,
  ...redisQueries,
  ...routingQueries,
  ...responderQueries,
  ...clusterQueries,
  ...userQueries,
}

/** A query handler without its request and answer types. It must be called only with the kind of query it serves. */
export type AnyRow = QueryRow<unknown, unknown>
export type ParsedQuery = Parsed<Query>

/** An unknown kind gets an error as its answer. The client stays connected, since it may be of a newer release. */
export function rowOf(what: string): AnyRow {
  if (Object.hasOwn(queryTable, what)) return queryTable[what as QueryKind] as AnyRow
  const answer = () => {
    throw new MeshError('Protocol', `there is no query '${what}'`)
  }
  return { permission: needs('observe'), audit: 'none', answer }
}

/** Keeps only the query's fields that its handler declares. Throws MeshError `Protocol` if one is malformed. */
export function parse(row: AnyRow, query: Query): ParsedQuery {
  const { id, what, name, consistent } = query
  const parsed: Record<string, unknown> = { id, what, name: name ?? '', consistent: consistent === true }
  const readers: Readonly<Record<string, FieldReader<unknown>>> = row.parse ?? {}
  for (const field of Object.keys(readers)) {
    const value = readers[field]!(query[field])
    if (value !== undefined) parsed[field] = value
  }
  return parsed as ParsedQuery
}
