/** Asks a node for something that older releases do not know. */
import { MeshError } from '../../wire/errors.ts'
import type { Query } from '../../wire/frames/session.ts'
import type { Requests } from './requester.ts'

/** Rejects with Unsupported if the node is of an older release. What the cluster has agreed on does not matter. */
export async function askNewer(
  requests: Requests,
  what: Query['what'],
  query: Omit<Query, 'id' | 'what'>,
  signal: AbortSignal | undefined,
): Promise<unknown> {
  try {
    return await requests.query(what, query, { signal })
  } catch (error) {
    if (!(error instanceof MeshError) || error.code !== 'Protocol') throw error
    throw new MeshError('Unsupported', `the node is of an older release, which has no '${what}'`, { cause: error })
  }
}
