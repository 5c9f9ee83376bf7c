/**
 * The contract between a node and a protocol adapter. The node owns the port: it listens, terminates TLS, limits and
 * counts connections, and checks logins. The adapter gets connected sockets and translates its protocol into calls of
 * an in-process SDK client. An HTTP-based adapter passes each socket to the `connection` event of an HTTP server.
 */

import type { Socket } from 'node:net'
import type { Client } from '../../../client/index.ts'
import type { ExchangeSettings } from '../../../wire/model/exchange.ts'
import type { QueueSettings } from '../../../wire/model/queue-settings.ts'
import type { Permissions } from '../../../wire/model/rights.ts'
import type { StreamBrief } from '../../../wire/model/stream.ts'
import type { Access } from '../../auth/access.ts'
import type { AdapterOptions, NodeConfig, OptionChecks } from '../../config/config.ts'
import type { Login } from './login.ts'
import type { MemoryBudget } from './memory-budget.ts'

export type { Clock } from '../../../raft/index.ts'

/** The definition of an adapter. `Options` is the type of its node option. */
export interface Adapter<Options extends AdapterOptions = AdapterOptions> {
  /** The protocol's name in help and log texts. */
  readonly protocol: string
  /** The protocol's clients, as the help and the start message of `meshmq dev` name them. */
  readonly clients: string
  /** The URL schemes that clients use, without and with TLS. */
  readonly schemes: { readonly plain: string; readonly tls: string }
  /** The protocol's usual port. `meshmq dev` gives it to its first node. */
  readonly defaultPort: number
  /** `meshmq dev` opens the port without a flag. New adapters leave this unset. */
  readonly isDevDefault?: boolean
  /** Validates the fields of the node option other than `listen`. All of them are optional. */
  readonly options?: OptionChecks
  /** Imports the adapter's code. Called only on a node that has the adapter's option. */
  load(): Promise<{ createHandler(host: AdapterHost<Options>): ProtocolHandler }>
}

/** Adapters by name. */
export type AdapterList = Readonly<Record<string, Adapter>>

/** The node options that a list of adapters adds. */
export type OptionsOfAdapters<List extends AdapterList> = {
  readonly [Name in keyof List]?: List[Name] extends Adapter<infer Options> ? Options : never
}

/**
 * Synchronous reads from the node's replica, by full names. The replica has applied every command whose result the
 * adapter has, but may lag behind other nodes. It checks no permission, so an adapter passes on only what a successful
 * command entitles its client to.
 */
export interface Replica {
  /** The machine version in force. */
  readonly version: number
  /** The prefixes of the virtual hosts. */
  readonly prefixes: ReadonlySet<string>
  exchangeSettings(name: string): ExchangeSettings | undefined
  /** Whether some message to the exchange may reach one that reads headers. */
  mayReachHeaders(name: string): boolean
  /** Whether any exchange hashes the header of this name. */
  hashesHeader(name: string): boolean
  /** Undefined: there is no such user. */
  user(name: string): Permissions | undefined
  /** Whether a queue or a stream has this name. */
  kindOf(name: string): 'queue' | 'stream' | undefined
  streamBrief(name: string): StreamBrief | undefined
  queueBrief(name: string): (QueueSettings & { readonly ready: number }) | undefined
  /** Takes longer than `queueBrief`, since it counts the consumers. */
  queueFigures(name: string): { readonly ready: number; readonly consumers: number } | undefined
}

/** The services of a node for one adapter. */
export interface AdapterHost<Options extends AdapterOptions = AdapterOptions> {
  readonly config: NodeConfig
  /** The validated fields of the adapter's node option. */
  readonly options: Omit<Options, 'listen'>
  /** For permission checks on traffic that bypasses the log. The cluster checks all other traffic. */
  readonly access: Pick<Access, 'hasUsers' | 'may'>
  readonly replica: Replica
  /** An HTTP-based adapter must reject a request whose `Origin` header is not accepted: any web page can reach loopback. */
  readonly origins: { accepts(origin: string, host?: string): boolean }
  /** Bounds the memory of large message bodies that are being received. All adapters of the node share it. */
  readonly largeBodies: MemoryBudget
  /** Whether the cluster rejects publishes because its disks are full. */
  readonly isDiskFull: () => boolean
  /**
   * Authenticates the client on `socket` and returns an SDK client with its permissions, which the adapter must close.
   * `name` appears in the list of connections. Rejects with MeshError: `Unauthorized`, `Overloaded`, or `NoQuorum` if
   * the node does not become ready in time.
   */
  readonly logIn: (socket: Socket, login: Login, name: string) => Promise<Client>
}

/** Why the node rejects a connection before the adapter serves it. */
export interface ConnectionRejection {
  readonly reason: 'connection-limit' | 'tls-required'
  readonly message: string
}

/** The protocol-specific half of a server. */
export interface ProtocolHandler {
  /** Takes over an accepted connection, after its TLS handshake if it has one. Must handle the socket's errors. */
  serve(socket: Socket): void
  /** Encodes a rejection as the protocol's error reply. The node sends it and closes the connection. */
  encodeRejection(rejection: ConnectionRejection): string | Uint8Array
  /** Closes all connections gracefully, within `graceMs`. The node then destroys the sockets that remain. */
  drain(graceMs: number): Promise<void>
}
