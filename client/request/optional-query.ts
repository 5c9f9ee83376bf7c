/** Sends queries that nodes of older releases do not support. */

import { MeshError } from '../../wire/errors.ts'
import type { QueryAnswer, QueryKind, QueryRequest } from '../../wire/frames/queries.ts'
import type { Requester } from './requester.ts'

/**
 * Sends a query that older nodes do not know, and converts their Protocol error to Unsupported. Only the release of the
 * connected node matters, not the cluster's machine version.
 */
export async function optionalQuery<Kind extends QueryKind>(
  requests: Requester,
  what: Kind,
  query: QueryRequest<Kind>,
  signal: AbortSignal | undefined,
): Promise<QueryAnswer<Kind>> {
  try {
    return await requests.query(what, query, { signal })
  } catch (error) {
    if (!(error instanceof MeshError) || error.code !== 'Protocol') throw error
    throw new MeshError('Unsupported', `the node is of an older release, which has no '${what}'`, { cause: error })
  }
}
