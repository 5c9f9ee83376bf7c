/** Writes the audit log for queries: those that export all messages or password hashes or close a connection, and forbidden ones. */

import type { Query } from '../../../wire/frames/session.ts'
import { limits } from '../../../wire/limits.ts'
import type { Access } from '../../auth/access.ts'
import type { ClientSession } from '../client-session.ts'

/** The action under which each of these queries appears in the audit log. */
const actions: Partial<Record<Query['what'], string>> = {
  backup: 'backup',
  bucketTask: 'checkBucket',
  definitions: 'exportDefinitions',
  dryRun: 'importDefinitions',
}

export class QueryAudit {
  readonly #access: Access
  /** For each connection, the names of the queries that already have an audit line, so that repeats get none. */
  readonly #logged = new WeakMap<ClientSession, Set<string>>()

  constructor(access: Access) {
    this.#access = access
  }

  /**
   * Logs a permitted backup, export of definitions or deletion of orphans. These consist of many queries, so only the
   * first part gets an audit line, and the first query after the client has moved to another connection.
   */
  allowed(session: ClientSession, { what, name, place, task, consistent }: Query): void {
    // Only the first query of a task is a consistent one.
    const deletes = task?.kind === 'check' && task.deleteOrphans
    if (deletes && (this.#isNew(session, what) || consistent)) this.#write(session, what, 'orphans', 'done')
    if (what !== 'backup' && what !== 'definitions') return
    const isFirstPart = what === 'backup' ? place === undefined : !name
    if (this.#isNew(session, what) || isFirstPart) this.#write(session, what, 'cluster', 'done')
  }

  /**
   * Logs a forbidden query if it asks for messages, users or access keys, or is an export or import. Dashboards repeat
   * their queries, so a connection gets only one line for each kind, but every export and import gets its own.
   */
  forbidden(session: ClientSession, { what, name }: Query): void {
    if (what === 'closeConnection') return this.closedConnection(session, name ?? '', 'Forbidden')
    const isCopy = Object.hasOwn(actions, what)
    const readsMessages = [
      'peek',
      'list',
      'locate',
      'job',
      'jobs',
      'childResults',
      'readStream',
      'storeValue',
      'storeKeys',
    ].includes(what)
    if (!isCopy && !readsMessages && what !== 'users' && what !== 'generateAccessKey') return
    const subject = readsMessages ? (name ?? '') : 'cluster'
    if (isCopy || this.#isNew(session, what)) this.#write(session, what, subject, 'Forbidden')
  }

  /** Logs that the dry run of an import found a command that the cluster rejects. */
  importRefused(session: ClientSession, code: string): void {
    this.#write(session, 'dryRun', 'cluster', code)
  }

  closedConnection(session: ClientSession, subject: string, result: string): void {
    this.#write(session, 'closeConnection', subject, result)
  }

  #isNew(session: ClientSession, what: string): boolean {
    const logged = this.#logged.get(session) ?? new Set<string>()
    const isNew = !logged.has(what)
    this.#logged.set(session, logged.add(what))
    return isNew
  }

  #write({ user, socket }: ClientSession, what: Query['what'], subject: string, result: string): void {
    const action = actions[what] ?? what
    // Truncate the name in the audit line, since a client may send an invalid name of any length.
    this.#access.audit(user, { from: socket.address, action, subject: subject.slice(0, limits.nameBytesMax), result })
  }
}
