/**
 * The options of a node, their defaults, and the rules that make them safe together. Limits that only one node reads
 * are here. Limits that the replicated machine reads are constants (wire/limits.ts), because no local setting may make
 * two replicas differ (trap 31).
 *
 * The CLI reads files, the environment and arguments, and hands over an object.
 */
import * as z from 'zod'
import { MeshError } from '../../wire/errors.ts'
import { defaults, limits } from '../../wire/limits.ts'
import { FIRST_MACHINE_VERSION, MACHINE_VERSION } from '../../wire/machine-version.ts'
import { adaptIfPino } from '../../wire/pino-adapter.ts'
import { type Logger, type LogLevel, logLevels, silentLogger } from '../logging/logger.ts'
import { standardLogger } from '../logging/standard-logger.ts'
import { type HostPort, isLoopbackHost, isOrigin, parseHostPort, withScheme } from './address.ts'
import { MEMBERS_MAX } from './cluster-size.ts'
import { describeUnknownOption } from './suggest-option.ts'

/** The files of a node's certificate, all in PEM. They are read again when they change. */
export interface TlsOptions {
  /** File with the certificate, and behind it those of the authorities between it and the root. */
  readonly cert: string
  /** File with the private key. */
  readonly key: string
  /**
   * File with the authorities that may sign the certificates of members. Each member then has to show one for its host
   * in `cluster`. Default: the authorities that Node trusts, and members prove only that they know the secret.
   */
  readonly ca?: string
  /** `allow`: connections without TLS are taken too, while a cluster goes over to TLS. Default `refuse`. */
  readonly plain?: 'refuse' | 'allow'
}

/** The door for programs that speak AMQP 0-9-1. It has TLS if the node has it. */
export interface AmqpOptions {
  /** `host:port` of its listening socket. The usual port is 5672, and 5671 with TLS. Port 0: any free one. */
  readonly listen: string
}

/** The options of `startNode`. Every number is checked. An unknown option is refused, not ignored. */
export interface NodeOptions {
  /** Name of this node, unique in the cluster; a key of `cluster`. */
  readonly id: string
  /** `host:port` of the one listening socket (clients, peers, HTTP). Port 0: any free one. */
  readonly listen: string
  /** Directory for the log and the checkpoints of this node alone. Created if it is missing. */
  readonly dataDir: string
  /** Every member's id and the URL under which its peers reach it (`ws://host:port`), this node's own included. */
  readonly cluster: Readonly<Record<string, string>>
  /** Peers and clients of another cluster name are refused. Default `meshmq`. */
  readonly clusterName?: string
  /**
   * Secret that all members share. Needed beyond loopback, unless members show certificates (`tls.ca`); on loopback
   * there is a default.
   */
  readonly secret?: string
  /**
   * Each client must show one of these tokens: printable ASCII without spaces. Needed beyond loopback; on loopback
   * clients need one only if some are given.
   */
  readonly tokens?: readonly string[]
  /**
   * Origins whose pages may connect, besides those served from loopback. They are written as browsers send them:
   * `https://app.example.com`, `chrome-extension://<id>`, `capacitor://localhost`; `null` and `file://` for pages that
   * were opened as files. Sandboxed frames of any site also send `null`.
   */
  readonly origins?: readonly string[]
  /** Turns on TLS for clients, peers and HTTP. Members are then dialed with TLS, also where `cluster` says `ws://`. */
  readonly tls?: TlsOptions
  /** Lets programs in that speak AMQP 0-9-1, as those of RabbitMQ do. Default: nobody. */
  readonly amqp?: AmqpOptions
  /** A logger, the lowest level to log as JSON on standard output, or false for silence. Default `warn`. */
  readonly logger?: Logger | LogLevel | false

  /** How often a leader sends heartbeats, milliseconds. Default 200, but at most half of `electionTimeoutMs`. */
  readonly heartbeatMs?: number
  /**
   * An election starts when a leader was silent for at least this long, and at most twice as long, milliseconds.
   * Default 600.
   */
  readonly electionTimeoutMs?: number
  /** Resolution of Raft's clock, milliseconds. Default 10. */
  readonly tickMs?: number
  /** How long a node may be unreachable before its sessions are detached, milliseconds. Default 10,000. */
  readonly nodeGraceMs?: number
  /** How long a detached session is kept, milliseconds. Default 60,000. */
  readonly sessionLeaseMs?: number
  /**
   * How long the open deliveries of a detached session wait for it before they return to their queues, milliseconds.
   * Default 1,000.
   */
  readonly detachGraceMs?: number
  /**
   * Node and client each send something at least this often, milliseconds. A silence of three times as long closes the
   * socket. Default 5,000.
   */
  readonly clientHeartbeatMs?: number
  /**
   * How long a node that stops waits for its clients to go elsewhere before it closes their sockets, milliseconds.
   * Default 5,000.
   */
  readonly drainMs?: number
  /**
   * A node without a leader closes its clients' sockets after this time, so that they go elsewhere, milliseconds.
   * Default 5,000.
   */
  readonly leaderlessCloseMs?: number

  /** How long a new socket may take to introduce itself, milliseconds. Default 5,000. */
  readonly handshakeTimeoutMs?: number
  /** The most sockets of clients at a time. Default 10,000. */
  readonly connectionsMax?: number
  /**
   * If more unsent bytes than this wait for a client, its consumers get nothing more until it reads. Default 16 MiB.
   */
  readonly clientBufferBytesMax?: number
  /**
   * The most bytes of clients' frames that this node holds until they are applied. Above this, the node does not read
   * from clients. Default 64 MiB.
   */
  readonly gatewayPendingBytesMax?: number
  /**
   * If more unsent bytes than this wait on a link to a peer, messages are dropped (Raft sends them again). Default 64
   * MiB.
   */
  readonly peerBufferBytesMax?: number
  /**
   * Bytes of recent log entries kept in memory, so that fresh messages are delivered without a read. Default 64 MiB.
   */
  readonly entryCacheBytes?: number

  /** How much log must be applied at least before the next checkpoint is due, bytes. Default 64 MiB. */
  readonly checkpointBytes?: number
  /**
   * How much log a leader keeps at most for followers that lack it, bytes. A follower that lacks more gets a
   * checkpoint. Default 256 MiB.
   */
  readonly trailingLogBytesMax?: number
  /** Size of one file of the log. 2 MiB to 1 GiB; default 32 MiB. */
  readonly segmentBytes?: number
  /** How many queues have metrics of their own: those with the most messages. The others share a sum. Default 1,000. */
  readonly queueSeriesMax?: number
  /**
   * The newest version of the replicated machine's rules that this node may follow. A lower version holds the whole
   * cluster back, so that it can return to the former release. Default: the newest that the program knows.
   */
  readonly machineVersionMax?: number
  /**
   * If less than this is free on its disk, a leader refuses publishes with `DiskFull`; 0: never. It must cover what a
   * node writes all the same (`diskReserveBytesMin`). Default: 256 MiB, or four segments if that is more. A large
   * checkpoint adds to it by itself.
   */
  readonly diskReserveBytes?: number
}

export type TlsConfig = TlsOptions & Required<Pick<TlsOptions, 'plain'>>

/** The options with every default filled in. */
export interface NodeConfig extends Required<Omit<NodeOptions, 'amqp' | 'listen' | 'logger' | 'tls'>> {
  readonly listen: HostPort
  readonly amqp: { readonly listen: HostPort } | undefined
  readonly tls: TlsConfig | undefined
  readonly logger: Logger
  /** No part of this cluster can be reached from another machine. */
  readonly loopbackOnly: boolean
}

const MIB = 1024 * 1024

/** Smaller buffers would stop after almost every frame. Each takes one frame of any size while it is not full. */
const BUFFER_BYTES_MIN = limits.smallFrameBytesMax
/** Smaller files would cost more than they hold. A larger entry gets a larger file. */
const SEGMENT_BYTES_MIN = 2 * MIB
/** Offsets in a segment have 32 bits, and a start reads a whole segment into memory. */
const SEGMENT_BYTES_MAX = 1024 * MIB

/**
 * Space that the store needs for its log, for its tables while it rewrites them, and for the values that are always
 * there.
 */
const STORE_BYTES = 8 * MIB

/**
 * The bytes that a node still writes while it refuses publishes. The log moves on by two segments, which are filled
 * with zeros as a whole. The store rewrites its tables and the checkpoint, which is there twice until the old one is
 * deleted.
 */
export function diskReserveBytesMin(segmentBytes: number, checkpointBytes = 0): number {
  return 2 * segmentBytes + STORE_BYTES + 2 * checkpointBytes
}

/**
 * The secret of peers when none is given. On loopback any program on the machine may join them anyway. Elsewhere peers
 * then have to show certificates.
 */
const PUBLIC_SECRET = 'meshmq-loopback'

const name = (what: string) =>
  z.string().regex(/^[A-Za-z0-9][A-Za-z0-9_-]{0,62}$/, `must be a ${what}: letters, digits, - and _, at most 63`)
const wholeNumber = (of: string, least: number, most: number) => {
  const error = `must be a whole number of ${of} from ${least} to ${most}, without a unit`
  return z.int({ error }).min(least, { error }).max(most, { error })
}
const milliseconds = (least: number, most: number) => wholeNumber('milliseconds', least, most)
const bytes = (least: number, most = Number.MAX_SAFE_INTEGER) => {
  if (most < Number.MAX_SAFE_INTEGER) return wholeNumber('bytes', least, most)
  const error = `must be a whole number of bytes, at least ${least}, without a unit`
  return z.int({ error }).min(least, { error })
}
const credential = z.string().min(1).max(1024)
/**
 * A token must fit into an `Authorization` header. White space around it comes from files and environments, and means
 * nothing.
 */
const token = z
  .string()
  .trim()
  .min(1)
  .max(1024)
  .regex(/^[\x21-\x7e]+$/, 'must be printable ASCII without spaces')
const hourMs = 3_600_000

const LISTEN_FORM = "must be host:port, an IPv6 host in brackets, such as '127.0.0.1:7101' or '[::1]:7101'"

const isLogger = (value: unknown): value is Logger =>
  typeof value === 'object' &&
  value !== null &&
  logLevels.every((level) => typeof (value as Record<string, unknown>)[level] === 'function')

const hostPort = z.string({ error: LISTEN_FORM }).transform((text, context) => {
  const address = parseHostPort(text)
  if (address !== undefined) return address
  context.addIssue(LISTEN_FORM)
  return z.NEVER
})

const amqpSchema = z.strictObject({ listen: hostPort })

const tlsSchema = z.strictObject({
  cert: z.string().min(1),
  key: z.string().min(1),
  ca: z.string().min(1).optional(),
  plain: z.enum(['refuse', 'allow']).default('refuse'),
})

/**
 * The default for heartbeats, milliseconds. Two of them may be lost before an election. A node that does nothing else
 * spends most of its time on heartbeats.
 */
const HEARTBEAT_MS = 200

const schema = z.strictObject({
  id: name('node id'),
  listen: hostPort,
  dataDir: z.string().min(1),
  cluster: z.record(name('node id'), z.string().transform(memberUrl)),
  clusterName: name('cluster name').default('meshmq'),
  secret: credential.optional(),
  tokens: z.array(token).max(1024).default([]),
  origins: z
    .array(z.string().refine(isOrigin, 'must be an origin such as https://app.example.com'))
    .max(1024)
    .default([]),
  tls: tlsSchema.optional(),
  amqp: amqpSchema.optional(),
  logger: z
    .union([z.custom<Logger>(isLogger), z.enum(logLevels), z.literal(false)], {
      error: `must be a logger, one of ${logLevels.join(', ')}, or false`,
    })
    .default('warn'),
  heartbeatMs: milliseconds(1, 60_000).optional(),
  electionTimeoutMs: milliseconds(2, hourMs).default(600),
  tickMs: milliseconds(1, 1_000).default(10),
  nodeGraceMs: milliseconds(1, hourMs).default(10_000),
  sessionLeaseMs: milliseconds(1, limits.delayMsMax).default(defaults.sessionLeaseMs),
  detachGraceMs: milliseconds(0, hourMs).default(defaults.detachGraceMs),
  clientHeartbeatMs: milliseconds(10, hourMs).default(5_000),
  drainMs: milliseconds(0, hourMs).default(5_000),
  leaderlessCloseMs: milliseconds(1, hourMs).default(5_000),
  handshakeTimeoutMs: milliseconds(1, hourMs).default(5_000),
  connectionsMax: z.int().min(1).max(limits.sessionsMax).default(10_000),
  clientBufferBytesMax: bytes(BUFFER_BYTES_MIN).default(16 * MIB),
  gatewayPendingBytesMax: bytes(BUFFER_BYTES_MIN).default(64 * MIB),
  peerBufferBytesMax: bytes(BUFFER_BYTES_MIN).default(64 * MIB),
  entryCacheBytes: bytes(0).default(64 * MIB),
  checkpointBytes: bytes(4096).default(64 * MIB),
  trailingLogBytesMax: bytes(0).default(256 * MIB),
  segmentBytes: bytes(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX).default(32 * MIB),
  diskReserveBytes: bytes(0).optional(),
  queueSeriesMax: z.int().min(0).max(100_000).default(1_000),
  machineVersionMax: z.int().min(FIRST_MACHINE_VERSION).default(MACHINE_VERSION),
})

const optionNames = Object.keys(schema.shape)
/** The names of the options that are within others. */
const innerOptionNames: Readonly<Record<string, readonly string[]>> = {
  amqp: Object.keys(amqpSchema.shape),
  tls: Object.keys(tlsSchema.shape),
}

/** Fills in the defaults. Throws MeshError `Validation`, which names every field that is refused. */
export function parseNodeOptions(input: unknown): NodeConfig {
  const parsed = schema.safeParse(input)
  if (!parsed.success) throw new MeshError('Validation', describeIssues(parsed.error.issues))
  const { electionTimeoutMs, heartbeatMs = Math.min(HEARTBEAT_MS, Math.floor(electionTimeoutMs / 2)) } = parsed.data
  const options = { ...parsed.data, heartbeatMs }
  const loopbackOnly = isLoopbackHost(options.listen.host) && Object.values(options.cluster).every(isLoopbackUrl)
  const diskReserveBytes = options.diskReserveBytes ?? Math.max(256 * MIB, 4 * options.segmentBytes)
  const problem =
    memberProblem(options.id, options.listen, options.cluster) ??
    timingProblem(options) ??
    reserveProblem(diskReserveBytes, options.segmentBytes)
  if (problem !== undefined) throw new MeshError('Validation', problem)
  if (!loopbackOnly) refuseOpenDoors(options)
  if (options.amqp !== undefined && !isLoopbackHost(options.amqp.listen.host) && options.tokens.length === 0) {
    throw new MeshError('Validation', 'tokens: must hold at least one, because amqp.listen is beyond loopback')
  }
  return {
    ...options,
    cluster: options.tls?.plain === 'refuse' ? withTls(options.cluster) : options.cluster,
    tls: options.tls,
    amqp: options.amqp,
    diskReserveBytes,
    secret: options.secret ?? PUBLIC_SECRET,
    logger: resolveLogger(options.logger),
    loopbackOnly,
  }
}

/** Members that take nothing but TLS have no other address. */
function withTls(cluster: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(cluster).map(([id, url]) => [id, withScheme('wss', url)]))
}

function describeIssues(issues: readonly z.core.$ZodIssue[]): string {
  return issues
    .flatMap((issue) => {
      if (issue.code === 'unrecognized_keys') return issue.keys.map((key) => describeUnknownKey(key, issue.path))
      return issue.path.length === 0 ? issue.message : `${issue.path.join('.')}: ${issue.message}`
    })
    .join('; ')
}

function describeUnknownKey(key: string, path: readonly PropertyKey[]): string {
  const outer = String(path[0] ?? '')
  const names = Object.hasOwn(innerOptionNames, outer) ? innerOptionNames[outer] : undefined
  return names === undefined ? describeUnknownOption(key, optionNames) : `${outer}.${describeUnknownOption(key, names)}`
}

/** A sentence for each option that does not exist. */
export function unknownOptions(input: object): string[] {
  const unknown = Object.keys(input).filter((name) => !optionNames.includes(name))
  return unknown.map((name) => describeUnknownOption(name, optionNames))
}

/** The URL without a trailing slash, so that two spellings of it compare equal. */
function memberUrl(text: string, context: z.core.$RefinementCtx<string>): string {
  const url = URL.canParse(text) ? new URL(text) : undefined
  const plain = url !== undefined && ['ws:', 'wss:'].includes(url.protocol) && `${url.origin}/` === url.href
  if (plain) return url.origin
  context.addIssue('must be ws://host:port, without a path')
  return z.NEVER
}

function isLoopbackUrl(url: string): boolean {
  return isLoopbackHost(new URL(url).hostname)
}

function memberProblem(id: string, listen: HostPort, cluster: Readonly<Record<string, string>>): string | undefined {
  const ids = Object.keys(cluster)
  if (ids.length > MEMBERS_MAX) return `cluster: has ${ids.length} members, more than ${MEMBERS_MAX}`
  if (!Object.hasOwn(cluster, id)) return `cluster: lacks this node's own id '${id}'`
  if (new Set(Object.values(cluster)).size < ids.length) return 'cluster: two members have the same URL'
  for (const [member, url] of Object.entries(cluster)) {
    // Only a node that nobody dials may let the system choose its port.
    const dialed = member !== id || ids.length > 1 || listen.port !== 0
    if (dialed && new URL(url).port === '0') return `cluster.${member}: port 0 cannot be dialed`
  }
  return undefined
}

function timingProblem(options: {
  tickMs: number
  heartbeatMs: number
  electionTimeoutMs: number
}): string | undefined {
  if (options.tickMs > options.heartbeatMs) return 'tickMs: must not be above heartbeatMs'
  // One late heartbeat must not cost a leader its leadership.
  if (options.electionTimeoutMs < 2 * options.heartbeatMs) {
    return 'electionTimeoutMs: must be at least twice heartbeatMs'
  }
  return undefined
}

function reserveProblem(diskReserveBytes: number, segmentBytes: number): string | undefined {
  const least = diskReserveBytesMin(segmentBytes)
  if (diskReserveBytes === 0 || diskReserveBytes >= least) return undefined
  return `diskReserveBytes: must be 0 or at least ${least}: two files of the log (segmentBytes) and ${STORE_BYTES} for the store`
}

/** Beyond loopback strangers can connect, so a secret and tokens are needed. */
function refuseOpenDoors({ secret, tls, tokens }: z.infer<typeof schema>): void {
  const why = 'because this node listens, or has members, beyond loopback'
  const haveCertificates = tls?.ca !== undefined && tls.plain === 'refuse'
  if (secret === undefined && !haveCertificates) {
    const other = tls?.ca === undefined ? '' : ', and connections without TLS show no certificates'
    throw new MeshError('Validation', `secret: must be given, ${why}${other}`)
  }
  if (secret === PUBLIC_SECRET) throw new MeshError('Validation', `secret: must not be the public one, ${why}`)
  if (tokens.length === 0) throw new MeshError('Validation', `tokens: must hold at least one, ${why}`)
}

function resolveLogger(choice: Logger | LogLevel | false): Logger {
  if (choice === false) return silentLogger
  return typeof choice === 'string' ? standardLogger(choice, 'json') : adaptIfPino(choice)
}
