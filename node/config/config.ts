/**
 * The defaults and checks of a node's options (options.ts). Only node-local limits are options. Limits that the state
 * machine reads are constants (wire/limits.ts), because no local setting may make two replicas differ (trap 31).
 *
 * The CLI reads files, the environment and arguments, and passes the result as one object.
 */

import { resolve } from 'node:path'
import * as z from 'zod'
import { MeshError } from '../../wire/errors.ts'
import { defaults, limits } from '../../wire/limits.ts'
import { MACHINE_VERSION, MACHINE_VERSION_MIN } from '../../wire/machine-version.ts'
import { CREDENTIAL_CHARS_MIN } from '../../wire/model/permissions/credentials.ts'
import { adaptIfPino } from '../../wire/pino-adapter.ts'
import { isLogger, type Logger, type LogLevel, logLevels, silentLogger } from '../logging/logger.ts'
import { standardLogger } from '../logging/standard-logger.ts'
import {
  formatHostPort,
  type HostPort,
  isDialable,
  isLoopbackHost,
  isLoopbackUrl,
  isOrigin,
  MEMBER_URL_FORM,
  parseHostPort,
  parseMemberUrl,
  parseSubnet,
  withScheme,
} from './address.ts'
import { bucketSchema } from './bucket.ts'
import { MEMBERS_MAX } from './cluster-size.ts'
import { issuerSchema, issuersSchema } from './issuers.ts'
import type { BaseNodeOptions, BucketOptions, TlsOptions } from './options.ts'
import { describeUnknownOption } from './suggest-option.ts'

/** Validators by field name. Each returns the problem with a given value, or undefined if the value is valid. */
export type OptionChecks = Readonly<Record<string, (value: unknown) => string | undefined>>

/** The adapters whose options are accepted, by name. */
type KnownAdapters = Readonly<Record<string, { readonly options?: OptionChecks; readonly needs?: string }>>

export type TlsConfig = TlsOptions & Required<Pick<TlsOptions, 'plain'>>

/** Besides `listen`, this has the fields that the adapter defines. */
interface AdapterConfig {
  readonly listen: HostPort
}

/** The options with every default filled in. */
export interface NodeConfig
  extends Required<Omit<BaseNodeOptions, 'listen' | 'logger' | 'tls' | 'accessKeySecret' | 'bucket' | 'advertise'>> {
  /** Undefined if no other node can dial this one, as with port 0. */
  readonly advertise: string | undefined
  readonly bucket?: BucketOptions | undefined
  readonly listen: HostPort
  readonly accessKeySecret?: string | undefined
  /** The options of the enabled adapters, by adapter name. */
  readonly adapters: Readonly<Record<string, AdapterConfig>>
  readonly tls: TlsConfig | undefined
  readonly logger: Logger
  /** Whether `listen` and all member URLs are on loopback. */
  readonly loopbackOnly: boolean
  /** Whether `secret` is the operator's, and not the publicly known default. */
  readonly hasSecret: boolean
}

/** The ids of the members with which this node may bootstrap a cluster. None if it joins one. */
export function foundersOf({ cluster, join }: Pick<NodeConfig, 'cluster' | 'join'>): string[] {
  return join.length > 0 ? [] : Object.keys(cluster)
}

const MIB = 1024 * 1024

/**
 * The smallest allowed value of the options that limit buffers, such as `clientBufferBytesMax`. A smaller buffer would
 * cause backpressure after almost every frame. A buffer that is not full accepts one frame of any size.
 */
const BUFFER_BYTES_MIN = limits.smallFrameBytesMax
/** Smaller log segments would have too much overhead. A larger entry gets a larger file. */
const SEGMENT_BYTES_MIN = 2 * MIB
/** Offsets in a log segment have 32 bits, and a starting node reads a whole segment into memory. */
const SEGMENT_BYTES_MAX = 1024 * MIB

/**
 * The part of the disk reserve for the node's key-value store: for the store's own log, for its tables during
 * compaction, and for its permanent values.
 */
const STORE_BYTES = 8 * MIB

/**
 * Returns the smallest safe disk reserve, which is the bytes that a node still writes while it rejects publishes. The
 * log grows by two segments, which are preallocated with zeros. The node's key-value store rewrites its tables and the
 * checkpoint, which exists twice until the old one is deleted.
 */
export function diskReserveBytesMin(segmentBytes: number, checkpointBytes = 0): number {
  return 2 * segmentBytes + STORE_BYTES + 2 * checkpointBytes
}

/**
 * The default peer secret. On loopback any local process can reach the peers anyway. Elsewhere it is allowed only
 * if peers present certificates.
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
/** A token must be valid in an `Authorization` header. Surrounding white space, as files often have, is ignored. */
const token = z
  .string()
  .trim()
  .min(1)
  .max(1024)
  .regex(/^[\x21-\x7e]+$/, 'must be printable ASCII without spaces')
/** Must be long, because anyone who has one access key, or only its id, can test guesses of the secret offline. */
const accessKeySecret = z.string().trim().min(32, 'must have at least 32 characters, which should be random').max(1024)
const hourMs = 3_600_000

const LISTEN_FORM = "must be host:port, an IPv6 host in brackets, such as '127.0.0.1:7101' or '[::1]:7101'"

const hostPort = z.string({ error: LISTEN_FORM }).transform((text, context) => {
  const address = parseHostPort(text)
  if (address !== undefined) return address
  context.addIssue(LISTEN_FORM)
  return z.NEVER
})

function adapterSchema(checks: OptionChecks = {}): z.ZodType {
  const fields = Object.entries(checks).map(([field, problemOf]) => {
    const checked = z.unknown().superRefine((value, context) => {
      const problem = problemOf(value)
      if (problem !== undefined) context.addIssue(problem)
    })
    return [field, checked.optional()] as const
  })
  return z.strictObject({ ...Object.fromEntries(fields), listen: hostPort }).optional()
}

const tlsSchema = z.strictObject({
  cert: z.string().min(1),
  key: z.string().min(1),
  ca: z.string().min(1).optional(),
  clientCa: z.string().min(1).optional(),
  plain: z.enum(['refuse', 'allow']).default('refuse'),
})

/**
 * The default heartbeat interval, milliseconds. Two heartbeats may be lost before an election starts. An idle node
 * spends most of its CPU time on heartbeats.
 */
const HEARTBEAT_MS = 200

const dialableUrl = z
  .string()
  .transform(memberUrl)
  .refine(isDialable, 'must be an address that other nodes can dial, without port 0 or a wildcard host')

const schema = z.strictObject({
  id: name('node id'),
  listen: hostPort,
  // A service may change its working directory later.
  dataDir: z
    .string()
    .min(1)
    .transform((given) => resolve(given)),
  cluster: z.record(name('node id'), z.string().transform(memberUrl)).optional(),
  join: z.array(dialableUrl, { error: "must be a list of URLs, such as ['ws://10.0.0.1:7101']" }).max(64).default([]),
  advertise: dialableUrl.optional(),
  voter: z.boolean().default(false),
  clusterName: name('cluster name').default('meshmq'),
  secret: z
    .union([credential, z.array(credential).min(1).max(8)], { error: 'must be a string, or a list of strings' })
    .optional(),
  tokens: z.array(token).max(1024).default([]),
  accessKeySecret: accessKeySecret.optional(),
  issuers: issuersSchema.default({}),
  origins: z
    .array(z.string().refine(isOrigin, 'must be an origin such as https://app.example.com'))
    .max(1024)
    .default([]),
  proxyProtocol: z
    .array(z.string().refine(parseSubnet, 'must be an IP address, or a network such as 10.0.0.0/24'))
    .max(1024)
    .default([]),
  tls: tlsSchema.optional(),
  bucket: bucketSchema.optional(),
  logger: z
    .custom<Logger | (typeof logLevels)[number] | false>(
      (value) => isLogger(value) || value === false || logLevels.some((level) => level === value),
      {
        error: `must be a logger, one of ${logLevels.join(', ')}, or false`,
      },
    )
    .default('warn'),
  heartbeatMs: milliseconds(1, 60_000).optional(),
  electionTimeoutMs: milliseconds(2, hourMs).default(600),
  tickMs: milliseconds(1, 1_000).default(10),
  nodeGraceMs: milliseconds(1, hourMs).optional(),
  sessionLeaseMs: milliseconds(1, limits.delayMsMax).default(defaults.sessionLeaseMs),
  detachGraceMs: milliseconds(0, hourMs).default(defaults.detachGraceMs),
  clientHeartbeatMs: milliseconds(10, hourMs).default(5_000),
  drainMs: milliseconds(0, hourMs).default(5_000),
  leaderlessCloseMs: milliseconds(1, hourMs).optional(),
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
  journalBytesMax: bytes(0)
    .refine((value) => value === 0 || value >= 64 * 1024, 'must be 0 or at least 64 KiB, in bytes')
    .default(512 * MIB),
  journalMs: milliseconds(1_000, 366 * 24 * hourMs).default(7 * 24 * hourMs),
  heapBudgetBytes: bytes(0)
    .refine((value) => value === 0 || value >= MIB, 'must be 0 or at least 1 MiB, in bytes')
    .default(0),
  queueSeriesMax: z.int().min(0).max(100_000).default(1_000),
  machineVersionMax: z
    .int()
    .min(
      MACHINE_VERSION_MIN,
      `must be at least ${MACHINE_VERSION_MIN}, the machine version of the previous release; to keep an older one, stay on that release`,
    )
    .default(MACHINE_VERSION),
})

/** Throws MeshError `Validation`, which names the invalid fields. */
export function parseNodeOptions(input: unknown, knownAdapters: KnownAdapters = {}): NodeConfig {
  const adapterSchemas = Object.entries(knownAdapters).map(([name, { options }]) => [name, adapterSchema(options)])
  const parsed = schema.extend(Object.fromEntries(adapterSchemas)).safeParse(input)
  if (!parsed.success) throw new MeshError('Validation', describeIssues(parsed.error.issues, knownAdapters))
  const { base, adapters } = splitOptions(parsed.data, knownAdapters)
  const { electionTimeoutMs, heartbeatMs = Math.min(HEARTBEAT_MS, Math.floor(electionTimeoutMs / 2)) } = base
  // An election begins within two election timeouts, and takes three round trips, each of up to one more.
  const electionMs = 5 * electionTimeoutMs
  const { leaderlessCloseMs = Math.max(5_000, electionMs), nodeGraceMs = Math.max(10_000, electionMs) } = base
  const options = { ...base, heartbeatMs, leaderlessCloseMs, nodeGraceMs }
  const { cluster = {}, join, tls } = options
  const advertise = advertisedUrl(options)
  const urls = [...Object.values(cluster), ...join, ...(advertise === undefined ? [] : [advertise])]
  const loopbackOnly = isLoopbackHost(options.listen.host) && urls.every(isLoopbackUrl)
  const diskReserveBytes = options.diskReserveBytes ?? Math.max(256 * MIB, 4 * options.segmentBytes)
  const problem =
    joinProblem(options, advertise) ??
    memberProblem(options) ??
    timingProblem(options) ??
    reserveProblem(diskReserveBytes, options.segmentBytes)
  if (problem !== undefined) throw new MeshError('Validation', problem)
  if (!loopbackOnly) requireCredentials(options, 'because this node listens, or has members, on a non-loopback address')
  if (options.proxyProtocol.length > 0) requireCredentials(options, 'because proxyProtocol admits remote clients')
  for (const [name, { listen }] of Object.entries(adapters)) {
    const { needs } = knownAdapters[name]!
    if (needs !== undefined && !Object.hasOwn(adapters, needs)) {
      throw new MeshError('Validation', `${needs}: must be set, because ${name} needs that port`)
    }
    if (!isLoopbackHost(listen.host)) requireTokens(options.tokens, `because ${name}.listen is a non-loopback address`)
  }
  return {
    ...options,
    cluster: Object.fromEntries(Object.entries(cluster).map(([id, url]) => [id, dialedUrl(url, tls)])),
    join: join.map((url) => dialedUrl(url, tls)),
    advertise: advertise && dialedUrl(advertise, tls),
    tls,
    hasSecret: !isPublic(options.secret ?? PUBLIC_SECRET),
    adapters,
    diskReserveBytes,
    secret: options.secret ?? PUBLIC_SECRET,
    logger: resolveLogger(options.logger),
    loopbackOnly,
  }
}

function splitOptions(
  options: object,
  knownAdapters: KnownAdapters,
): { readonly base: z.infer<typeof schema>; readonly adapters: NodeConfig['adapters'] } {
  const entries = Object.entries(options)
  const base = entries.filter(([name]) => !Object.hasOwn(knownAdapters, name))
  const adapters = entries.filter(([name, value]) => Object.hasOwn(knownAdapters, name) && value !== undefined)
  return { base: Object.fromEntries(base) as z.infer<typeof schema>, adapters: Object.fromEntries(adapters) }
}

/** A member that accepts only TLS must be dialed with `wss://`. */
export function dialedUrl(url: string, tls: Pick<TlsConfig, 'plain'> | undefined): string {
  return tls?.plain === 'refuse' ? withScheme('wss', url) : url
}

function advertisedUrl({ advertise, cluster = {}, id, listen }: z.infer<typeof schema>): string | undefined {
  const url = advertise ?? (Object.hasOwn(cluster, id) ? cluster[id] : parseMemberUrl(`ws://${formatHostPort(listen)}`))
  return url !== undefined && isDialable(url) ? url : undefined
}

function describeIssues(issues: readonly z.core.$ZodIssue[], adapters: KnownAdapters): string {
  return issues
    .flatMap((issue) => {
      const { code, message, path } = issue
      if (code === 'unrecognized_keys') return issue.keys.map((key) => describeUnknownKey(key, path, adapters))
      return path.length === 0 ? message : `${path.join('.')}: ${message}`
    })
    .join('; ')
}

/** `path` is empty for a top-level key, and otherwise names `tls`, `bucket`, an issuer or an adapter. */
function describeUnknownKey(key: string, path: readonly PropertyKey[], adapters: KnownAdapters): string {
  if (path.length === 0) return describeUnknownOption(key, optionNames(adapters))
  const outer = String(path[0])
  const fields = { tls: tlsSchema, bucket: bucketSchema, issuers: issuerSchema }[outer]?.shape ?? {
    listen: hostPort,
    ...adapters[outer]?.options,
  }
  return `${path.join('.')}.${describeUnknownOption(key, Object.keys(fields))}`
}

function optionNames(adapters: KnownAdapters): string[] {
  return [...Object.keys(schema.shape), ...Object.keys(adapters)]
}

/** Returns an error message for each unknown top-level option. */
export function unknownOptions(input: object, adapters: KnownAdapters): string[] {
  const known = optionNames(adapters)
  return Object.keys(input).flatMap((name) => (known.includes(name) ? [] : describeUnknownOption(name, known)))
}

function memberUrl(text: string, context: z.core.$RefinementCtx<string>): string {
  const url = parseMemberUrl(text)
  if (url !== undefined) return url
  context.addIssue(MEMBER_URL_FORM)
  return z.NEVER
}

function joinProblem({ cluster, join }: z.infer<typeof schema>, advertise: string | undefined): string | undefined {
  if (join.length === 0) return cluster === undefined ? 'cluster: must be given, or else join' : undefined
  if (advertise !== undefined) return undefined
  return 'advertise: must be given with join, because other nodes cannot dial port 0 or a wildcard address'
}

function memberProblem({ id, listen, cluster = {}, join }: z.infer<typeof schema>): string | undefined {
  const ids = Object.keys(cluster)
  if (ids.length > MEMBERS_MAX) return `cluster: has ${ids.length} members, more than ${MEMBERS_MAX}`
  if (join.length === 0 && !Object.hasOwn(cluster, id)) return `cluster: lacks this node's own id '${id}'`
  if (new Set(Object.values(cluster)).size < ids.length) return 'cluster: two members have the same URL'
  for (const [member, url] of Object.entries(cluster)) {
    // Only a node that no peer dials may use port 0.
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
  // The election timeout must cover two heartbeats, so that one late heartbeat does not start an election.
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

/** A node that other machines can reach needs a secret and tokens. */
function requireCredentials({ secret, tls, tokens }: z.infer<typeof schema>, why: string): void {
  const haveCertificates = tls?.ca !== undefined && tls.plain === 'refuse'
  if (secret === undefined && !haveCertificates) {
    const other = tls?.ca === undefined ? '' : ', and connections without TLS present no certificates'
    throw new MeshError('Validation', `secret: must be given, ${why}${other}`)
  }
  if (secret !== undefined) {
    if (isPublic(secret)) throw new MeshError('Validation', `secret: must not be the public one, ${why}`)
    // A short secret may stand beside a long one, so that it can be replaced without a stop.
    if ([secret].flat().every(isShort)) {
      const advice = 'to replace it without a stop, see docs/operations/security.md#rotate-the-secret'
      throw new MeshError('Validation', `secret: must have ${LONG_ENOUGH}, ${why}; ${advice}`)
    }
  }
  requireTokens(tokens, why)
}

function requireTokens(tokens: readonly string[], why: string): void {
  if (tokens.length === 0) throw new MeshError('Validation', `tokens: must hold at least one, ${why}`)
  const index = tokens.findIndex(isShort)
  if (index >= 0) throw new MeshError('Validation', `tokens.${index}: must have ${LONG_ENOUGH}, ${why}`)
}

const LONG_ENOUGH = `at least ${CREDENTIAL_CHARS_MIN} characters (openssl rand -hex 32)`

/** Whether a secret or token could be guessed. White space around it is no part of it. */
export function isShort(credential: string): boolean {
  return credential.trim().length < CREDENTIAL_CHARS_MIN
}

function isPublic(secret: string | readonly string[]): boolean {
  return [secret].flat().some((each) => each.trim() === PUBLIC_SECRET)
}

function resolveLogger(choice: Logger | LogLevel | false): Logger {
  if (choice === false) return silentLogger
  return typeof choice === 'string' ? standardLogger(choice, 'json') : adaptIfPino(choice)
}
