/** The context that the handler of a request gets together with the request. */
import type { RawClient } from '../../../client/raw/index.ts'
import type { Need } from '../../../wire/model/permissions/decisions.ts'
import type { AdapterHost } from '../shared/adapter.ts'
import type { SessionView } from '../shared/session-view.ts'
import type { BatchSender } from './batch-sender.ts'
import type { Brokers } from './brokers.ts'
import type { ApiName, Request, Response } from './codec/types.ts'
import type { KafkaOptions } from './options.ts'

/** The services that all Kafka connections of a node share. */
export interface Services {
  readonly host: AdapterHost<KafkaOptions>
  readonly brokers: Brokers
  /** Logs a problem that a client has caused. Each message is logged at most once a second. */
  readonly warn: (message: string, fields: Record<string, unknown>) => void
}

export interface RequestContext extends Services {
  readonly api: ApiName
  readonly version: number
  readonly clientId: string
  /** The name of the client's library from its ApiVersions request, or empty if it has not sent one. */
  readonly clientSoftware: string
  readonly clientSoftwareVersion: string
  /**
   * Whether the request is so large that it holds a part of the node's memory budget for large bodies. It must then not
   * wait for other clients, as a JoinGroup would, since it would hold that memory meanwhile.
   */
  readonly isLarge: boolean
  readonly address: string
  /** The connection's SDK client. The cluster checks the permissions of all commands and batches sent through it. */
  readonly raw: RawClient
  readonly batches: BatchSender
  /** Aborted when the connection has closed, or the node stops. */
  readonly signal: AbortSignal
  readonly view: SessionView
  may(need: Need, subject?: string): boolean
  /**
   * Resolves when the replica has applied everything that was confirmed before the request. All calls of one request
   * share one ReadIndex. Call it whenever the client could not recover from a stale answer. Rejects with MeshError
   * NoQuorum.
   */
  catchUp(): Promise<void>
  /** Lets the connection start its next request before this request has its response. */
  admitNext(): void
}

/** If a handler returns undefined, no response is sent. If it throws, the connection closes. */
export type Handler<Name extends ApiName> = (
  request: Request<Name>,
  context: RequestContext,
) => Promise<Response<Name> | undefined> | Response<Name>
