/** What the management API reads from its node, and what a route knows about a request. */

import type { ConnectionRow, HistoryRow, QueueRates } from '../../../wire/frames/queries.ts'
import type { NodeResources } from '../../../wire/model/management/member.ts'
import type { Access, Credentials, User } from '../../auth/access.ts'
import type { Logger } from '../../logging/logger.ts'
import type { Machine } from '../../machine/index.ts'
import type { Origins } from '../host-check.ts'
import type { AdminSource } from '../source.ts'

export interface ManagementSource {
  /** The node's replica of the state. The routes in this folder only read it. */
  readonly replica: { readonly machine: Machine }
  /** Asks the members for what only they know. */
  readonly members: {
    resources(): Promise<NodeResources[]>
    /** The sessions of a member's AMQP adapter, or undefined if the member does not answer. */
    amqpSessions(node: string): Promise<ReadonlySet<number> | undefined>
    /** Adds the details of each row's socket, if its node answers. */
    describe(rows: readonly ConnectionRow[]): Promise<ConnectionRow[]>
    /** Closes a session's connection. Rejects with MeshError. */
    close(session: number): Promise<void>
  }
  /** Receives the audit log. */
  readonly logger: Logger
  /** The measured message rates: of the cluster over time, and of one queue by its id. */
  readonly rates: { readonly rows: readonly HistoryRow[]; ratesOf(queue: number): QueueRates | undefined }
  readonly origins: Origins
  readonly hasTls: boolean
  /**
   * Converts a user name with a password or token to credentials, as the adapters do. Throws MeshError `Unauthorized`.
   */
  credentialsOf(
    login: { readonly user: string; readonly password: string; readonly isAnonymous: boolean },
    address: string | undefined,
  ): Credentials
  /** Whether publishers are blocked because disks are nearly full. */
  isDiskShort(): boolean
  /** Whether the node can take one more client. */
  hasCapacity(): boolean
  /** Loads the routes that need a session of their caller (forward.ts). */
  sessionRoutes(): Promise<SessionRoutes>
}

export interface SessionRoutes {
  /** Returns the methods that are served for a path, given by its decoded segments below `/api/`. */
  methodsFor(segments: readonly string[]): string[]
  /** Opens a session with these credentials, and serves the request in it. An error is returned as an error reply. */
  serve(request: SessionRequest, credentials: Credentials, address: string | undefined): Promise<SessionReply>
}

export interface SessionRequest {
  readonly method: string
  readonly segments: readonly string[]
  /** The caller's user name. Empty if the caller has not logged in as a user. */
  readonly user: string
  readonly query: URLSearchParams
  readonly body: Readonly<Record<string, unknown>>
}

/** A response of the management API. It has `rows` if its body is a list. */
export interface SessionReply {
  readonly status: number
  readonly body?: object
  readonly rows?: Iterable<object>
  readonly headers?: Readonly<Record<string, string>>
}

export interface ManagedNode {
  readonly source: ManagementSource
  readonly report: AdminSource
  readonly access: Access
}

/** An authenticated request. */
export interface Call extends ManagedNode {
  readonly user: User
  readonly query: URLSearchParams
  /** The caller's IP address. */
  readonly address: string | undefined
  /** The address and port at which the request arrived. */
  readonly local: { readonly host: string; readonly port: number }
}
