/** The options of a node, as users write them. The package ships these types, so they must not depend on zod. */
import type { Logger, LogLevel } from '../logging/logger.ts'

/** The options of a node other than those of its adapters. `NodeOptions` in node/index.ts has both. */
export interface BaseNodeOptions {
  /** The name of this node. Without `join`, it must be a key of `cluster`. Flag: `--id`. */
  readonly id: string
  /** `host:port` to listen on for clients, peers and HTTP. Port 0 selects a free port. Flag: `--listen`. */
  readonly listen: string
  /**
   * The directory for this node's log and checkpoints, not shared with other nodes. Created if missing. Flag: `--data`.
   */
  readonly dataDir: string
  /**
   * The members that bootstrap a new cluster, this node included: each id, and the URL at which its peers reach it
   * (`ws://host:port`). Later, an entry overrides the address that the cluster has stored for that member, unless the
   * member has left the entry's address. Required without `join`. Flag: `--cluster`.
   */
  readonly cluster?: Readonly<Record<string, string>> | undefined
  /**
   * The URLs of one or more members of a running cluster. A node with an empty directory asks them to add it, and never
   * bootstraps a cluster. A member finds the others without them. Flag: `--join`. Default: none.
   */
  readonly join?: readonly string[] | undefined
  /**
   * The URL at which the other members reach this node. If it changes, the node tells the cluster. Flag: `--advertise`.
   * Default: this node's entry in `cluster`, or else the address of `listen`.
   */
  readonly advertise?: string | undefined
  /**
   * Whether this node joins as a voter, which it becomes when it has kept up with the log for 10 seconds. With this
   * option, a node also joins through the members in `cluster`, if they have a cluster already. Flag: `--voter`. Default:
   * false, so a node with `join` stays a learner. But `meshmq start` then votes while there are fewer than three voters.
   */
  readonly voter?: boolean | undefined
  /** Peers and clients with another cluster name are rejected. Flag: `--cluster-name`. Default: `meshmq`. */
  readonly clusterName?: string | undefined
  /**
   * The shared secret with which members authenticate each other. A non-loopback address requires one of at least 16
   * characters, unless members present certificates (`tls.ca`). To rotate it, give a list: the node uses the first, and
   * accepts all. Flags: `--secret`, `--secret-file`. Default: none; members then use a publicly known value.
   */
  readonly secret?: string | readonly string[] | undefined
  /**
   * The tokens with which clients authenticate: printable ASCII without spaces. A non-loopback address requires one, and
   * at least 16 characters in each. Flag: `--token`. Default: none, so clients need no token.
   */
  readonly tokens?: readonly string[] | undefined
  /**
   * The value from which the secrets of the users' access keys derive: random, at least 32 characters, and the same on
   * all nodes. No backup contains it. Changing it invalidates all access keys. Flag: `--access-key-secret-file`.
   * Default: none, so the node neither generates nor accepts access keys.
   */
  readonly accessKeySecret?: string | undefined
  /**
   * The identity providers whose tokens this node verifies, by the names that the users' trust rules use. Give all nodes
   * the same issuers. Default: none.
   */
  readonly issuers?: Readonly<Record<string, IssuerOptions>> | undefined
  /**
   * The origins of web pages that may connect, in addition to pages served from loopback. Write them as browsers send
   * them: `https://app.example.com`, `chrome-extension://<id>`, `capacitor://localhost`, or `null` and `file://` for
   * pages opened from a file. Sandboxed frames of any site also send `null`. Flag: `--origin`. Default: none.
   */
  readonly origins?: readonly string[] | undefined
  /**
   * The addresses or networks of load balancers, such as `10.0.0.0/24`. They must begin each connection with a header of
   * the PROXY protocol, which has the client's address. Requires `tokens`, and `secret` or `tls.ca`. Flag:
   * `--proxy-protocol`. Default: none.
   */
  readonly proxyProtocol?: readonly string[] | undefined
  /**
   * Enables TLS for clients, peers, HTTP and adapters. Members are then dialed with TLS, even if `cluster` says
   * `ws://`. Flags: `--tls-cert`, `--tls-key`, `--tls-ca`, `--tls-client-ca`, `--tls-plain`. Default: no TLS.
   */
  readonly tls?: TlsOptions | undefined
  /** How this node reaches the bucket to which streams offload their segments. Default: as the `AWS_…` variables say. */
  readonly bucket?: BucketOptions | undefined
  /**
   * A logger object, the lowest level to log as JSON on standard output, or `false` for no logging. Flag:
   * `--log-level`. Default: `warn`, and `info` for `meshmq start`.
   */
  readonly logger?: Logger | LogLevel | false | undefined

  /**
   * The interval of the leader's heartbeats, at most half of `electionTimeoutMs`. Default: 200, or half of
   * `electionTimeoutMs` if that is less.
   */
  readonly heartbeatMs?: number | undefined
  /**
   * Followers start an election when they have not heard from the leader for a random time between this value and twice
   * this value. A crashed process is detected at once regardless. A lower value detects a failed machine sooner, but
   * may mistake a stall for a failure. Default: 600.
   */
  readonly electionTimeoutMs?: number | undefined
  /** The resolution of `heartbeatMs` and `electionTimeoutMs`, at most `heartbeatMs`. Default: 10. */
  readonly tickMs?: number | undefined
  /**
   * How long a node may be unreachable before its sessions are detached and their in-flight messages go to other
   * consumers. If the node's address refuses connections, the sessions of its adapters and embedded clients are
   * detached at once. Default: 10,000, or five election timeouts if that is longer.
   */
  readonly nodeGraceMs?: number | undefined
  /** How long the cluster keeps the session of a disconnected client. Default: 60,000. */
  readonly sessionLeaseMs?: number | undefined
  /**
   * How long in-flight messages stay with a disconnected client before they return to their queues. Default: 1,000.
   */
  readonly detachGraceMs?: number | undefined
  /**
   * The heartbeat interval between node and client, in both directions. A socket that is idle for three intervals is
   * closed. Default: 5,000.
   */
  readonly clientHeartbeatMs?: number | undefined
  /**
   * How long a stopping node waits for its clients to move to other nodes before it closes their sockets. Default:
   * 5,000.
   */
  readonly drainMs?: number | undefined
  /**
   * How long a node without a leader keeps its clients. It then closes their sockets, so that they try other nodes.
   * Those of `node.connect` stay. Default: 5,000, or five election timeouts if that is longer.
   */
  readonly leaderlessCloseMs?: number | undefined

  /** How long a new connection may take for its handshake. Default: 5,000. */
  readonly handshakeTimeoutMs?: number | undefined
  /** The maximum number of concurrent client connections. Default: 10,000. */
  readonly connectionsMax?: number | undefined
  /**
   * The limit of unsent bytes for one client. Above it, the client gets no messages until it reads. Default: 16 MiB.
   * All clients together have eight times as much, and at least 128 MiB.
   */
  readonly clientBufferBytesMax?: number | undefined
  /**
   * The limit of bytes from clients that the cluster has not confirmed yet. Above it, the node stops reading from
   * clients. Default: 64 MiB.
   */
  readonly gatewayPendingBytesMax?: number | undefined
  /** The limit of unsent bytes for one peer. Above it, Raft messages are dropped and resent later. Default: 64 MiB. */
  readonly peerBufferBytesMax?: number | undefined
  /**
   * The limit of the in-memory cache of recent log entries, which grows only while consumers or followers lag. Those
   * that lag further read from the disk. Default: 64 MiB.
   */
  readonly entryCacheBytes?: number | undefined

  /**
   * The minimum amount of log between two checkpoints (snapshots). A lower value gives faster restarts and a smaller
   * log; a higher value gives fewer disk writes. Default: 64 MiB.
   */
  readonly checkpointBytes?: number | undefined
  /**
   * The maximum amount of log that a leader retains for lagging followers. A follower that lags further gets a
   * checkpoint. Default: 256 MiB.
   */
  readonly trailingLogBytesMax?: number | undefined
  /**
   * The size of one log file, from 2 MiB to 1 GiB. A message that does not fit gets a larger file. The value may change
   * between restarts. Default: 32 MiB.
   */
  readonly segmentBytes?: number | undefined
  /**
   * How many queues, and how many streams, get their own metric series. Those with the most messages are chosen, and
   * the others are summed. Default: 1,000.
   */
  readonly queueSeriesMax?: number | undefined
  /**
   * The highest state machine version that this node accepts. A lower value holds back the upgrade of the whole
   * cluster, which keeps a rollback to the previous release possible. It cannot be below that release's version.
   * Default: the highest version of this release.
   */
  readonly machineVersionMax?: number | undefined
  /**
   * With less free disk space than this, publishes are rejected with `DiskFull`. 0 disables the check. Any other value
   * must be at least two segments plus 8 MiB, which a node still writes while it rejects publishes. The node raises the
   * reserve by itself for a large checkpoint. Default: 256 MiB, or four segments if that is more.
   */
  readonly diskReserveBytes?: number | undefined
  /**
   * The most disk space for the journal, from which the node answers `timeline`. The journal also takes at most a
   * twentieth of the space that is free above `diskReserveBytes`. 0 disables and deletes it. Any other value must be at
   * least 64 KiB. Default: 512 MiB.
   */
  readonly journalBytesMax?: number | undefined
  /**
   * How long the journal keeps an event, and with it the text of an error. From 1 second to 366 days.
   * Default: 604,800,000, which is 7 days.
   */
  readonly journalMs?: number | undefined
  /**
   * The budget for the node's JavaScript heap. When 40% of it is in use, the node raises the cluster's memory alarm, and
   * publishes are rejected with `DiskFull`. With 0 the node only warns. It is also the limit of an embedded node's heap,
   * at least 128 MiB, unless the process has `--max-old-space-size`. With `thread: false` the service's objects count
   * too. Default: 0 MiB with `thread: false`, and otherwise the whole heap.
   */
  readonly heapBudgetBytes?: number | undefined
}

/** The PEM files of a node's certificate. They are reloaded when they change. */
export interface TlsOptions {
  /** The file with the certificate, followed by any intermediate CA certificates. Flag: `--tls-cert`. */
  readonly cert: string
  /** The file with the private key. Flag: `--tls-key`. */
  readonly key: string
  /**
   * The file with the CAs that sign the members' certificates. Each member must then present a certificate for its host
   * in `cluster` (mutual TLS). Flag: `--tls-ca`. Default: the CAs that Node trusts, and members authenticate only with
   * `secret`.
   */
  readonly ca?: string | undefined
  /**
   * The file with the CAs that sign the clients' certificates, none of which may be in `ca`. A client with such a
   * certificate and no other credentials logs in as the user that trusts it. Flag: `--tls-client-ca`. Default: none, so
   * no certificate logs a client in.
   */
  readonly clientCa?: string | undefined
  /**
   * `allow` also accepts connections without TLS, for migrating a running cluster to TLS. Flag: `--tls-plain`. Default:
   * `refuse`.
   */
  readonly plain?: 'refuse' | 'allow' | undefined
}

/** The option that enables a protocol adapter. Its port uses TLS if the node has the option `tls`. */
export interface AdapterOptions {
  /** `host:port` to listen on. Port 0 selects a free port. A non-loopback address requires `tokens`. */
  readonly listen: string
}

/** How a node reaches the S3-compatible store that has the cluster's bucket (`meshmq bucket set`). */
export interface BucketOptions {
  /**
   * The URL of the store. The bucket's name then goes into the path. Flag: `--bucket-endpoint`. Default:
   * `AWS_ENDPOINT_URL_S3`, `AWS_ENDPOINT_URL`, or Amazon S3 in `region`.
   */
  readonly endpoint?: string | undefined
  /**
   * The region of the bucket. Flag: `--bucket-region`. Default: `AWS_REGION`, `AWS_DEFAULT_REGION`, or `us-east-1` if
   * there is an endpoint.
   */
  readonly region?: string | undefined
  /**
   * A file in the format of `~/.aws/credentials`, which is read again when it changes. Flag:
   * `--bucket-credentials-file`. Default: `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and `AWS_SESSION_TOKEN`.
   */
  readonly credentialsFile?: string | undefined
  /**
   * `aws` finds credentials as the AWS SDK does, which includes roles. It needs the package
   * `@aws-sdk/credential-provider-node`. Default: none.
   */
  readonly credentials?: 'aws' | undefined
  /**
   * The limit for this node's local copies of offloaded segments. The oldest are removed first. Flag:
   * `--bucket-local-bytes`. Default: 10 GiB.
   */
  readonly localBytes?: number | undefined
}

/** An identity provider that signs JSON Web Tokens, such as Keycloak or the API server of Kubernetes. */
export interface IssuerOptions {
  /** The exact `iss` of its tokens. The node finds the provider's keys there, by OpenID discovery. */
  readonly url: string
  /** A token's `aud` must contain this value, or one of these. In Cognito's access tokens, `client_id` takes its place. */
  readonly audience: string | readonly string[]
  /** The URL of the provider's keys. With it, `url` is never called. Default: found by discovery. */
  readonly jwksUrl?: string | undefined
  /** The file with the CAs that sign the provider's certificate. Default: the CAs that Node trusts. */
  readonly caFile?: string | undefined
  /**
   * A file with a bearer token for the provider. It is read for each request, and sent only to the origins of `url` and
   * `jwksUrl`. Default: none.
   */
  readonly tokenFile?: string | undefined
}
