/** Writes the audit log for queries, by the audit rule that each kind of query has in the query table (table/). */

import { limits } from '../../../wire/limits.ts'
import type { Access } from '../../auth/access.ts'
import type { ClientSession } from '../client-session.ts'

export interface AuditRule<Query> {
  /** The action in the audit log. Default: the kind of the query. */
  readonly action?: string
  readonly subject: 'name' | 'cluster'
  /**
   * Which queries get an audit line when permission is denied. With `first`, each connection gets only one line for
   * each kind of query, since dashboards repeat their queries.
   */
  readonly denials: 'first' | 'all'
  /**
   * Set for queries that are parts of one larger operation, such as a backup. Of the permitted parts, only the first
   * gets an audit line. If the client moves to another connection, its first part there gets a line too.
   */
  readonly operation?: (query: Query) => { readonly subject?: string; readonly isFirstPart: boolean } | undefined
}

export const deniedReads: AuditRule<unknown> = { subject: 'name', denials: 'first' }

/** For each connection, the kinds of queries that already have an audit line. */
const logged = new WeakMap<ClientSession, Set<string>>()

export function auditOf<Query extends { readonly what: string; readonly name: string }>(
  access: Access,
  session: ClientSession,
  query: Query,
  rule: AuditRule<Query>,
) {
  const write = (result: string, subject = rule.subject === 'name' ? query.name : 'cluster'): void => {
    const { user, socket } = session
    const action = rule.action ?? query.what
    // Truncate the name in the audit line, since a client may send an invalid name of any length.
    access.audit(user, { from: socket.address, action, subject: subject.slice(0, limits.nameBytesMax), result })
  }
  const allowed = (): void => {
    const part = rule.operation?.(query)
    if (part !== undefined && (isFirstOfKind(session, query.what) || part.isFirstPart)) write('done', part.subject)
  }
  const forbidden = (): void => {
    if (rule.denials === 'all' || isFirstOfKind(session, query.what)) write('Forbidden')
  }
  return { write, allowed, forbidden }
}

function isFirstOfKind(session: ClientSession, kind: string): boolean {
  const kinds = logged.getOrInsertComputed(session, () => new Set())
  const isFirst = !kinds.has(kind)
  kinds.add(kind)
  return isFirst
}
