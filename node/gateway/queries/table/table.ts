/** Everything that the gateway knows about each kind of query. The type requires a row for every kind. */

import { MeshError } from '../../../../wire/errors.ts'
import type { Query, QueryKind } from '../../../../wire/frames/queries.ts'
import type { FieldReader } from '../../query-fields.ts'
import { needs } from '../permissions.ts'
import { clusterQueries } from './cluster.ts'
import { queueQueries } from './queues.ts'
import { routingQueries } from './routing.ts'
import type { Parsed, QueryRow, QueryTable } from './row.ts'
import { streamQueries } from './streams.ts'
import { userQueries } from './users.ts'

export const queryTable: QueryTable = {
  ...queueQueries,
  ...streamQueries,
  ...routingQueries,
  ...clusterQueries,
  ...userQueries,
}

/** A row of the query table for any kind of query. It must be used only with requests of its own kind. */
export type AnyRow = QueryRow<unknown, unknown>
export type ParsedQuery = Parsed<Query>

/** The row of an unknown kind answers with an error and leaves the socket open, since the client may be newer. */
export function rowOf(what: string): AnyRow {
  if (Object.hasOwn(queryTable, what)) return queryTable[what as QueryKind] as AnyRow
  const answer = () => {
    throw new MeshError('Protocol', `there is no query '${what}'`)
  }
  return { permission: needs('observe'), audit: 'none', answer }
}

/** Returns the query with only the fields that the row reads. Throws MeshError `Protocol` if one is malformed. */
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
