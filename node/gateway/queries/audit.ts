/** Writes the audit log for queries, by the audit rules of their rows. */

import { limits } from '../../../wire/limits.ts'
import type { Access } from '../../auth/access.ts'
import type { ClientSession } from '../client-session.ts'

export interface AuditRule<Query> {
  /** The action in the audit log. Default: the kind of the query. */
  readonly action?: string
  /** The subject in the audit log: the query's `name`, or the word `cluster`. */
  readonly subject: 'name' | 'cluster'
  /** Which forbidden queries get a line. `first`: one for each connection and kind, since dashboards repeat queries. */
  readonly denials: 'first' | 'all'
  /**
   * Describes a permitted query that is part of an operation of many queries, such as a backup. The first part gets a
   * line, and so does the first query after the client has moved to another connection.
   */
  readonly operation?: (query: Query) => { readonly subject?: string; readonly isFirstPart: boolean } | undefined
}

export const deniedReads: AuditRule<unknown> = { subject: 'name', denials: 'first' }

/** For each connection, the kinds of queries that already have an audit line. */
const logged = new WeakMap<ClientSession, Set<string>>()

export class QueryAudit<Query extends { readonly what: string; readonly name: string }> {
  readonly #access: Access
  readonly #session: ClientSession
  readonly #query: Query
  readonly #rule: AuditRule<Query>

  constructor(access: Access, session: ClientSession, query: Query, rule: AuditRule<Query>) {
    this.#access = access
    this.#session = session
    this.#query = query
    this.#rule = rule
  }

  allowed(): void {
    const part = this.#rule.operation?.(this.#query)
    if (part !== undefined && (this.#isNew() || part.isFirstPart)) this.write('done', part.subject)
  }

  forbidden(): void {
    if (this.#rule.denials === 'all' || this.#isNew()) this.write('Forbidden')
  }

  write(result: string, subject = this.#rule.subject === 'name' ? this.#query.name : 'cluster'): void {
    const { user, socket } = this.#session
    const action = this.#rule.action ?? this.#query.what
    // Truncate the name in the audit line, since a client may send an invalid name of any length.
    this.#access.audit(user, { from: socket.address, action, subject: subject.slice(0, limits.nameBytesMax), result })
  }

  #isNew(): boolean {
    const kinds = logged.get(this.#session) ?? new Set<string>()
    const isNew = !kinds.has(this.#query.what)
    logged.set(this.#session, kinds.add(this.#query.what))
    return isNew
  }
}
