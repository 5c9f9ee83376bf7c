/** What the handler of a request gets beside the request. */
import type { RawClient } from '../../../client/raw/index.ts'
import type { Permission } from '../../../wire/model/permissions.ts'
import type { AdapterHost } from '../shared/adapter.ts'
import type { Brokers } from './brokers.ts'
import type { ApiName, Request, Response } from './codec/types.ts'
import type { KafkaOptions } from './options.ts'

/** What all connections of a node share. */
export interface Services {
  readonly host: AdapterHost<KafkaOptions>
  readonly brokers: Brokers
  /** Logs what a client has caused. Each message is logged at most once a second. */
  readonly warn: (message: string, fields: Record<string, unknown>) => void
}

export interface RequestContext extends Services {
  readonly api: ApiName
  readonly version: number
  readonly clientId: string
  /** The request takes a part of the node's budget of large bodies, so it must not wait for other clients. */
  readonly isLarge: boolean
  /** The IP address of the client. */
  readonly address: string
  /** The session of the connection. The cluster checks the permissions of its commands and batches. */
  readonly raw: RawClient
  /** Aborted when the connection has closed, or the node stops. */
  readonly signal: AbortSignal
  /** The permission check for everything that is read from the replica. */
  may(right: Permission, subject?: string): boolean
  /**
   * Resolves when the replica has all that was confirmed before the request, after one ReadIndex for all calls. It
   * comes before any answer that a replica which is behind could get wrong for good. Rejects with MeshError NoQuorum.
   */
  catchUp(): Promise<void>
  /** The next request begins as soon as this is called, and not only when this one has its response. */
  admitNext(): void
}

/** Undefined: the request gets no response. A handler that throws closes the connection. */
export type Handler<Name extends ApiName> = (
  request: Request<Name>,
  context: RequestContext,
) => Promise<Response<Name> | undefined> | Response<Name>
