/** Facts that each member of the cluster knows only about itself, and the queries with which other members get them. */

/** How far a node has got with the install of the leader's checkpoint. */
export interface InstallProgress {
  /** What the node is fetching. It gets the state first, then the messages in the log, then the segments of streams. */
  readonly part: 'state' | 'messages' | 'streams'
  /** The bytes of this part that have arrived. */
  readonly bytes: number
  /** The size of this part. That of the state and of the messages is estimated from what has arrived, and 0 before. */
  readonly totalBytes: number
}

/** A member's resource usage, as `admin.nodes` lists it. One that does not answer has only `node` and `problem`. */
export interface NodeResources {
  /** The member's id. */
  readonly node: string
  /** Why the member's figures are missing. */
  readonly problem?: string
  /** The version of the member's meshmq package. */
  readonly version?: string
  /** The free space on the member's disk. */
  readonly diskFreeBytes?: number
  /** True if the free space on the member's disk is below its reserve. */
  readonly diskFull?: boolean
  /** The resident memory of the member's process. */
  readonly memoryBytes?: number
  /** The number of sessions that are attached to the member. */
  readonly sessions?: number
  /** How many of the leader's log entries the member lacks. Absent if the leader does not answer. */
  readonly lagEntries?: number
  /** Present while the member installs the leader's checkpoint. */
  readonly install?: InstallProgress
  /** How many more voters may fail. Only the leader reports this. */
  readonly spareVoters?: number
  /** Alerts about the member, for people to read. */
  readonly alarms?: readonly string[]
  /** The member's process and its limits. Absent if the member has not answered. */
  readonly process?: {
    /** The process id. */
    readonly pid: number
    /** The time since the node started, milliseconds. */
    readonly uptimeMs: number
    /** The number of CPU cores that the process may use. */
    readonly processors: number
    /** The limit of open files, or 0 if it is unknown. */
    readonly descriptorsMax: number
    /** The memory of the container, or else of the machine. */
    readonly memoryLimitBytes: number
    /** The node's option `diskReserveBytes`. */
    readonly diskReserveBytes: number
  }
}

/**
 * The details of a connection that only the node with its socket knows. All fields are absent if that node does not
 * answer.
 */
export interface SocketDetails {
  /** Only for Redis: the client's present name, which replaces the one that it had at its login. */
  readonly client?: string
  /** `sdk`, `http`, or the name of an adapter: `amqp`, `kafka`, `redis` or `sqs`. */
  readonly protocol?: string
  /** The client's IP address and port. Absent for a client in the node's process. */
  readonly address?: string
  /** The trusted identity of the login: its issuer, and the token's `sub` and `email` or the certificate's names. */
  readonly identity?: string
  /** True if a quota on rates has slowed or refused the connection's identity at this node within the last 2 seconds. */
  readonly isThrottled?: boolean
  /** Only for SQS: the number of HTTP connections that share the session. `address` is that of the oldest one. */
  readonly sockets?: number
  /** The time since the client connected to this node, milliseconds. */
  readonly ageMs?: number
  /** Only for an AMQP connection that has finished its handshake. */
  readonly amqp?: {
    /** The name of the connection's virtual host. */
    readonly virtualHost: string
    /** The number of open channels. */
    readonly channels: number
    /** Whether publishing is blocked by a full disk or by the memory alarm. */
    readonly isBlocked: boolean
    /** Whether the connection uses TLS. */
    readonly hasTls: boolean
    /** The client properties `connection_name`, `product`, `version` and `platform`, up to 255 characters of each. */
    readonly properties: Readonly<Record<string, string>>
    /** The node's end of the socket, and the bytes that have passed through it. */
    readonly socket?: {
      readonly host: string
      readonly port: number
      readonly bytesRead: number
      readonly bytesWritten: number
    }
  }
}

export type MemberQuery =
  | { readonly kind: 'resources' }
  | { readonly kind: 'describe'; readonly sessions: readonly number[] }
  /** `withNames` also searches the names of Redis clients. Without it, a protocol's name finds only its sessions. */
  | { readonly kind: 'search'; readonly text: string; readonly withNames?: boolean }
  /** Lists the Redis connections of one user, or of all if `user` is null. Since machine version 7. */
  | { readonly kind: 'redisClients'; readonly user: string | null }
  /** Asks for the digest of the Lua scripts' results as of the log entry `index`. Since machine version 7. */
  | { readonly kind: 'scriptDigest'; readonly clusterId: string; readonly index: number }
  /** Closes a session's connection. `epoch` keeps a repeated query from closing the client's next connection. */
  | { readonly kind: 'close'; readonly session: number; readonly epoch: number }

export interface MemberAnswers {
  /** The leader adds the lag of each member. */
  readonly resources: NodeResources & { readonly lags?: readonly (readonly [node: string, entries: number])[] }
  /** The details of each session's socket, in the order of the query's `sessions`. */
  readonly describe: readonly SocketDetails[]
  /** The sessions whose protocol or client address contains the query's search text. */
  readonly search: readonly number[]
  readonly close: true
  /** The digest of the Lua scripts' results at the queried log index. Null if the member has none for that index. */
  readonly scriptDigest: number | null
  /** The lines of CLIENT LIST, or null if they are too long. */
  readonly redisClients: string | null
}
