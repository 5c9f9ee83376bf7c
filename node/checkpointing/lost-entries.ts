/**
 * Finds the log entries with stream messages that are lost on all members. An entry counts as lost only if every other
 * member has answered that it lacks the entry too. That result is not stored.
 *
 * Readers, backups and installs skip a lost entry. Otherwise they might wait for it forever: a stream with little
 * traffic never seals its tail, and so never stops referring to the entry.
 */
import { allMembers, type LogIndex, type Membership } from '../../raft/index.ts'
import { FETCH_INDEXES_MAX } from '../peers/fetch-codec.ts'
import type { FetchClient } from './fetch-client.ts'
import type { References } from './ports.ts'

const TRIES_MAX = 2

export interface LostEntries {
  readonly indexes: ReadonlySet<LogIndex>
  /**
   * The highest applied index among the members that answered. A member may lack an entry only because it has already
   * sealed the entry's messages into a stream segment. Any such seal is in the log at or before this index.
   */
  readonly asOf: LogIndex
}

export function otherMembers(membership: Membership | undefined, own: string): string[] {
  const ids = new Set(allMembers(membership).map(({ id }) => id))
  return [...ids].filter((id) => id !== own)
}

/**
 * Asks the other members about the entries in `missing` (ascending), which a checkpoint refers to but this node does
 * not have. Returns the entries with messages of streams that are missing on every other member too.
 */
export async function findLost(
  client: Pick<FetchClient, 'request'>,
  others: readonly string[],
  missing: readonly LogIndex[],
  { ofStreams }: References,
  signal: AbortSignal,
): Promise<LostEntries> {
  let lost = missing.filter((index) => ofStreams?.has(index))
  let asOf = 0
  for (const peer of others) {
    const missingAtPeer = new Set<LogIndex>()
    for (let from = 0; from < lost.length; from += FETCH_INDEXES_MAX) {
      const indexes = lost.slice(from, from + FETCH_INDEXES_MAX)
      const answer = await client.request(peer, { what: 'lacks', indexes }, signal, TRIES_MAX)
      if (answer?.what !== 'lacks') break
      for (const index of answer.indexes) missingAtPeer.add(index)
      asOf = Math.max(asOf, answer.appliedIndex)
    }
    lost = lost.filter((index) => missingAtPeer.has(index))
  }
  return { indexes: new Set(lost), asOf }
}
