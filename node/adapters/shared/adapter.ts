/**
 * The contract between a node and a protocol adapter. The node owns the port: it listens, terminates TLS, limits and
 * counts connections, and checks logins. The adapter gets connected sockets and translates its protocol into calls of
 * an in-process SDK client. An HTTP-based adapter passes each socket to the `connection` event of an HTTP server.
 */

import type { Socket } from 'node:net'
import type { Client } from '../../../client/index.ts'
import type { ErrorCode } from '../../../wire/errors.ts'
import type { Endpoint } from '../../../wire/model/endpoint.ts'
import type { SocketDetails } from '../../../wire/model/management/member.ts'
import type { MemoryLevel } from '../../../wire/model/management/memory.ts'
import type { Need } from '../../../wire/model/permissions/decisions.ts'
import type { Identity } from '../../../wire/model/trust.ts'
import type { Access, User } from '../../auth/access.ts'
import type { Throttle } from '../../auth/rate-quotas.ts'
import type { ScramHash, ScramVerifier } from '../../auth/scram.ts'
import type { MemoryBudget } from '../../base/memory-budget.ts'
import type { SendBudget } from '../../base/send-budget.ts'
import type { StallWatch } from '../../base/stall-watch.ts'
import type { HostPort } from '../../config/address.ts'
import type { NodeConfig, OptionChecks } from '../../config/config.ts'
import type { AdapterOptions } from '../../config/options.ts'
import type { AdapterAudit } from '../../logging/audit.ts'
import type { Broadcasts } from './broadcasts.ts'
import type { FormerLogin, Login, ScramLogin } from './login.ts'
import type { RedisClients, RedisServices } from './redis.ts'
import type { RequestBudget } from './request-budget.ts'
import type { PublicFacts, SessionView } from './session-view.ts'

export type { Clock } from '../../../raft/index.ts'

export interface Adapter<Options extends AdapterOptions = AdapterOptions> {
  /** The protocol's name in help and log texts. */
  readonly protocol: string
  /** The protocol's clients, as the help and the start message of `meshmq dev` name them. */
  readonly clients: string
  readonly schemes: { readonly plain: string; readonly tls: string }
  /** The protocol's usual port. `meshmq dev` gives it to its first node. */
  readonly defaultPort: number
  /** Whether `meshmq dev` opens this adapter's port even without the adapter's flag. New adapters leave this unset. */
  readonly isDevDefault?: boolean
  /** The name of an adapter without which this one cannot run. `meshmq dev` opens that adapter's port too. */
  readonly needs?: string
  /** Whether the port accepts plain connections even if the node requires TLS. */
  readonly acceptsPlain?: boolean
  /** Validates the fields of the node option other than `listen`. All of them are optional. */
  readonly options?: OptionChecks
  /** Help texts for the address fields of the adapter's option. Each gets a flag, such as `--kafka-advertise`. */
  readonly addressFlags?: Readonly<Record<string, string>>
  /** Likewise for the fields that are lists of names. */
  readonly listFlags?: Readonly<Record<string, string>>
  /** Likewise for the fields that are booleans. */
  readonly switchFlags?: Readonly<Record<string, string>>
  /** Imports the adapter's code. Called only on a node that has the adapter's option. */
  load(): Promise<{ createHandler(host: AdapterHost<Options>): ProtocolHandler }>
}

/** The definitions of adapters by name. The name, such as `redis`, is also the adapter's node option and flag. */
export type AdapterList = Readonly<Record<string, Adapter>>

export type OptionsOfAdapters<List extends AdapterList> = {
  readonly [Name in keyof List]?: List[Name] extends Adapter<infer Options> ? Options : never
}

export interface Cluster {
  /** The cluster's id. Empty until the node has joined the cluster. */
  readonly id: string
  /** Whether the node is a member and knows a leader. */
  readonly isReady: boolean
  /** The id of the leader, if the node knows one. */
  readonly leader: string | undefined
  /** The number of voters that form a majority together with the leader, as far as the node knows. */
  readonly otherVoters: number
  /** The cluster's wall clock in Unix milliseconds, which may go back. Adapters use no other, since a node's may be wrong. */
  now(): number
  /**
   * Resolves when the replica has applied all that was confirmed before the call (ReadIndex). Rejects with MeshError
   * NoQuorum.
   */
  catchUp(): Promise<void>
  /** Calls the listener shortly before a long Redis script blocks the node, for as long as the node runs. */
  onStall(listener: () => void): void
  /** The number of such stalls that have ended. */
  readonly stalls: number
  /** The address that each node last advertised for the protocol, in the order in which they were first advertised. */
  endpoints(protocol: string): Endpoint[]
  /**
   * Proposes to record the address at which this node serves the protocol, once and without retrying. An empty address
   * withdraws the record.
   */
  advertise(protocol: string, address: string): void
}

/** Passes the heartbeats of Kafka group members to the cluster, and notifies the Kafka adapter of changes to groups. */
export interface Coordinator {
  /** Records a heartbeat of a Kafka group's member. The node reports the heartbeats to the cluster at intervals. */
  hear(member: number): void
  /**
   * Calls `onChange` after each change of the group's members or phase, while the entry is applied. Returns a function
   * that stops watching.
   */
  watch(group: string, onChange: () => void): () => void
}

export interface LoginOptions {
  readonly limitsOutput?: boolean
  /** Describes an AMQP connection for the list of connections. */
  readonly describeAmqp?: () => SocketDetails['amqp']
  /** The client's present name for that list, if the client can change it. */
  readonly clientName?: () => string | undefined
  /** When the client connected, by `systemClock`, if that may be long before its login. */
  readonly openedMs?: number | undefined
}

export interface AdapterHost<Options extends AdapterOptions = AdapterOptions> {
  readonly config: NodeConfig
  readonly options: Omit<Options, 'listen'>
  /** Checks the permissions for requests that bypass the log. The state machine checks all other requests. */
  readonly access: Pick<
    Access,
    'authenticate' | 'claimsIdentity' | 'hasUsers' | 'isCurrent' | 'isOpen' | 'may' | 'permissionsOf' | 'rateQuotas'
  >
  /** Waits until the node is ready, and resolves with whether a login with this identity alone can succeed. */
  readonly isTrusted: (identity: Identity) => Promise<boolean>
  /** Checks a permission of a session's user. False once the session is no longer attached to this node. */
  readonly may: (session: number, need: Need, subject?: string) => boolean
  /** The principal of a session: empty if it has no user, and undefined once the session is no longer attached here. */
  readonly principalOf: (session: number) => string | undefined
  /** The current login of a session, with its identity and deadline. Undefined once it is no longer attached here. */
  readonly loginOf: (session: number) => User | undefined
  /** The time until a login's expiry or deadline, by the clock that ends the login. */
  readonly loginRemainingMs: (untilMs: number) => number
  /**
   * Renews the login of a session in place, with a password or a token of the same user, and resolves with the new
   * login. After a rejection the session keeps its old login. The codes are `Unauthorized` for a bad secret, `Forbidden`
   * for a token of another user, `NoQuorum` or `Overloaded` if it cannot be checked now, and `SessionLost`.
   */
  readonly renewLogin: (session: number, secret: string) => Promise<User>
  /**
   * Applies the quotas on rates to a session's connection. The gateway leaves that to the adapter, which can stop
   * reading its socket. Undefined once the session is no longer attached to this node.
   */
  readonly throttleOf: (session: number) => Throttle | undefined
  readonly isAttached: (session: number) => boolean
  /** Returns undefined once the session is no longer attached to this node. */
  readonly auditOf: (session: number) => AdapterAudit | undefined
  /** Counts messages that the adapter has rejected. The node itself counts those that reach the cluster. */
  readonly countRefused: (code: ErrorCode, count: number) => void
  readonly cluster: Cluster
  readonly coordinator: Coordinator
  readonly publicFacts: PublicFacts
  /** The only way to read queues, streams, groups and keys from the replica. */
  readonly viewOf: (session: number) => SessionView
  readonly redis: RedisServices
  readonly redisClients: RedisClients
  readonly broadcasts: Broadcasts
  /** An HTTP-based adapter must reject a request whose `Origin` header is not accepted: any web page can reach loopback. */
  readonly origins: { accepts(origin: string, host?: string): boolean }
  /** Bounds the memory of large message bodies that are being received. All adapters of the node share it. */
  readonly largeBodies: MemoryBudget
  /** Bounds the memory of requests that have arrived and are being processed. All adapters of the node share it. */
  readonly requestBudget: RequestBudget
  /** Bounds the memory of output that clients have not read yet. The adapters share it with the SDK's clients. */
  readonly sendBudget: SendBudget
  /** A client from `logIn` asks it before each command that deletes. Other deletions must ask it themselves. */
  readonly stallWatch: Pick<StallWatch, 'isRecent' | 'check'>
  /** Whether the cluster rejects publishes because its disks are full. */
  readonly isDiskFull: () => boolean
  readonly memoryLevel: () => MemoryLevel
  /**
   * Authenticates the client on `socket` and returns an SDK client with its permissions, which the adapter must close.
   * `name` appears in the list of connections. Rejects with MeshError: `Unauthorized`, `Overloaded`, or `NoQuorum` if
   * the node does not become ready in time or cannot check a provider's token now.
   *
   * The socket's unsent bytes count toward the gateway's limit on unread output for this client. An adapter that limits
   * its output itself turns that off with `limitsOutput`.
   */
  readonly logIn: (
    socket: Socket,
    login: Login | ScramLogin | FormerLogin,
    name: string,
    options?: LoginOptions,
  ) => Promise<Client>
  /**
   * Waits until the node knows the cluster's users. Then resolves with a function that returns a user's SCRAM verifier.
   * Rejects with MeshError `NoQuorum`.
   */
  readonly scramVerifiers: (hash: ScramHash) => Promise<(user: string) => ScramVerifier>
  /**
   * The user and the secret of an access key, from the replica. Undefined if no user has the key. Throws MeshError
   * `Precondition` if the node's `accessKeySecret` is missing, or is not the one with which the key was generated.
   */
  readonly accessKey: (id: string) => { readonly user: string; readonly secret: string } | undefined
  /**
   * Like `logIn`, for the user of an access key whose signature the adapter has verified. The client belongs to no
   * socket, and closes when the key or its user is removed. In a cluster without users, pass undefined: that client
   * closes when the cluster gets its first user. A rejection does not count as a failed login.
   *
   * The adapter keeps the sockets that use the client in `sharedBy`, so that operators can list and close them.
   */
  readonly connectAs: (accessKeyId: string | undefined, name: string, sharedBy?: ReadonlySet<Socket>) => Promise<Client>
  /** Counts and logs a request with an unknown access key or a wrong signature. */
  readonly rejectLogin: (user: string, address: string | undefined) => void
}

export interface ConnectionRejection {
  readonly reason: 'connection-limit' | 'tls-required'
  readonly message: string
}

/** The part of an adapter's server that speaks the protocol. The node's `TcpServer` passes accepted sockets to it. */
export interface ProtocolHandler {
  /** Called once the adapter's port is open, with the address on which it listens. */
  start?(address: HostPort): void
  /** Takes over an accepted connection, after its TLS handshake if it has one. Must handle the socket's errors. */
  serve(socket: Socket): void
  /** Encodes a rejection as the protocol's error reply. The node sends it and closes the connection. */
  encodeRejection(rejection: ConnectionRejection): string | Uint8Array
  /** Closes all connections gracefully, within `graceMs`. The node then destroys the sockets that remain. */
  drain(graceMs: number): Promise<void>
}
