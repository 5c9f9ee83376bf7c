/** The options of `connect`, with their validation and defaults. */

import { MeshError } from '../../wire/errors.ts'
import { limits } from '../../wire/limits.ts'
import type { Telemetry } from '../tracing/telemetry.ts'
import type { Clock } from './clock.ts'
import { ConsoleLogger } from './console-logger.ts'
import { guarded, type Logger, silentLogger } from './logger.ts'
import { flag, integer, positive } from './option-values.ts'
import { rejectUnknown } from './options.ts'
import { CLIENT_TLS_OPTIONS, type ClientTlsOptions, checkClientTls } from './tls-options.ts'

/** Options of `connect`. An unknown option or an invalid value fails with `Validation`. */
export interface ConnectOptions {
  /**
   * Addresses of nodes of one cluster: `ws://host:port`, or `wss://host:port` with TLS. One reachable node is enough,
   * and so is the address of a load balancer. A proxy's prefix ends in a slash: `wss://shop.example/mq/`.
   *
   * Default: the environment variable `MESHMQ_SERVERS` (separated by commas; only in Node), or else the cluster that
   * `meshmq dev` starts on this machine.
   */
  readonly servers: string | readonly string[]
  /**
   * Which server is tried first, at the start and when the connected node stops. `random`: any server, so that clients
   * spread over the nodes. `listed`: the order of `servers`, for example with the nearest node first. After a lost
   * connection the client always tries the next server. Default `random`.
   */
  readonly serverOrder?: 'random' | 'listed' | undefined
  /** The client's name in listings and logs of the cluster, up to 255 characters. Default: none. */
  readonly name?: string | undefined
  /**
   * The token of a user, one of the node's tokens, or a token of an identity provider. By default, nodes on loopback
   * require no login.
   *
   * For a token that expires, give a function that returns the current one. The client calls it before each connection
   * and before the expiry, and renews its login without interrupting its consumers.
   */
  readonly token?: string | (() => string | Promise<string>) | undefined
  /** TLS options for `wss://` servers. Only in Node: a browser fails with `Validation`. */
  readonly tls?: ClientTlsOptions | undefined
  /** The name of a user of the cluster. Without `password`, it chooses among the users that trust the token or certificate. */
  readonly user?: string | undefined
  /** The password of `user`. Excludes `token`. */
  readonly password?: string | undefined
  /** Aborts `connect` with `Aborted`. It has no effect once the client is connected. */
  readonly signal?: AbortSignal | undefined
  /** How long `connect` keeps trying before it rejects, in milliseconds. Default 10,000. */
  readonly connectTimeoutMs?: number | undefined
  /**
   * How long publishes, acknowledgements and changes of queues wait for their outcome, in milliseconds. Default 30,000.
   */
  readonly publishTimeoutMs?: number | undefined
  /** How long requests and queries (such as `stats`) wait for their response, in milliseconds. Default 5,000. */
  readonly requestTimeoutMs?: number | undefined
  /**
   * The backoff between attempts to reconnect, in milliseconds. It is random: at first up to `initialMs`, and the bound
   * doubles after each round over all servers, up to `maxMs`. Default 50 and 2,000. The client never gives up. With
   * `false` a lost connection closes the client.
   */
  readonly reconnect?:
    | { readonly initialMs?: number | undefined; readonly maxMs?: number | undefined }
    | false
    | undefined
  /**
   * The maximum number of bytes of publishes without an outcome, sent or not. Beyond it `publish` rejects with
   * `Overloaded`, and `publishBatch` waits. Default 64 MiB.
   */
  readonly maxBufferedBytes?: number | undefined
  /**
   * The maximum number of publishes that are sent and have no outcome yet. Further ones wait in the client. Default
   * 16,384.
   */
  readonly maxInFlight?: number | undefined
  /**
   * The default of the publish option `requireQueue`. With `true` a message that reaches no queue or stream fails with
   * `Unroutable`, and with `false` it is confirmed and discarded. Default `true`.
   */
  readonly requireQueue?: boolean | undefined
  /**
   * Gets events that no promise reports: failed handlers, lost and restored connections, lost sessions. With `false`
   * nothing is logged. Default: warnings and errors go to the console, and repeated lines are only counted.
   */
  readonly logger?: Logger | false | undefined
  /** Records spans and metrics. Pass `openTelemetry()` from `meshmq/opentelemetry`. Default: none. */
  readonly telemetry?: Telemetry | undefined
}

export interface Settings {
  readonly servers: readonly string[]
  readonly serverOrder: 'random' | 'listed'
  readonly name: string | undefined
  readonly token: ConnectOptions['token']
  readonly tls: ClientTlsOptions | undefined
  readonly user: string | undefined
  readonly password: string | undefined
  readonly signal: AbortSignal | undefined
  readonly connectTimeoutMs: number
  readonly publishTimeoutMs: number
  readonly requestTimeoutMs: number
  readonly reconnect: { readonly initialMs: number; readonly maxMs: number } | false
  readonly maxBufferedBytes: number
  readonly maxInFlight: number
  readonly requireQueue: boolean
  readonly logger: Logger
  readonly telemetry: Telemetry | undefined
  /** Makes the default logger write how often it has suppressed each repeated line. Does nothing for other loggers. */
  readonly flushLogger: () => void
}

const CONNECT_OPTIONS: readonly (keyof ConnectOptions)[] = [
  'servers',
  'serverOrder',
  'name',
  'token',
  'tls',
  'user',
  'password',
  'signal',
  'connectTimeoutMs',
  'publishTimeoutMs',
  'requestTimeoutMs',
  'reconnect',
  'maxBufferedBytes',
  'maxInFlight',
  'requireQueue',
  'logger',
  'telemetry',
]

/** The options of `connect`, with every field optional, including `servers`. */
export type PartialConnectOptions = { readonly [Name in keyof ConnectOptions]?: ConnectOptions[Name] | undefined }

/** The argument of `connect`: all options, or the servers alone. */
export type Connectable = string | readonly string[] | PartialConnectOptions

/** Throws MeshError Validation if both arguments of `connect` hold options, or if both hold servers. */
export function withOptions(given: Connectable | undefined, more: PartialConnectOptions | undefined) {
  if (more === undefined) return given
  if (given === undefined) return more
  if (typeof given !== 'string' && !isList(given)) {
    throw new MeshError('Validation', 'connect takes servers and options, or the options alone')
  }
  if (more.servers !== undefined) throw new MeshError('Validation', 'connect got servers twice')
  return { ...more, servers: given }
}

/** `byDefault` are the servers to use if none are given. Throws MeshError Validation. */
export function readOptions(
  given: Connectable | undefined,
  clock: Pick<Clock, 'now'>,
  byDefault: readonly string[] = [],
): Settings {
  const options: PartialConnectOptions = typeof given === 'string' || isList(given) ? { servers: given } : (given ?? {})
  rejectUnknown('connect', options, CONNECT_OPTIONS)
  const { reconnect = {} } = options
  if (typeof reconnect !== 'boolean') rejectUnknown('reconnect', reconnect, ['initialMs', 'maxMs'])
  return {
    servers: serversOf(options.servers ?? byDefault),
    serverOrder: serverOrderOf(options.serverOrder),
    name: textOf('name', options.name, limits.nameBytesMax),
    token: tokenOf(options.token),
    tls: tlsOf(options.tls),
    ...userOf(options),
    signal: options.signal,
    connectTimeoutMs: positive('connectTimeoutMs', options.connectTimeoutMs, 10_000),
    publishTimeoutMs: positive('publishTimeoutMs', options.publishTimeoutMs, 30_000),
    requestTimeoutMs: positive('requestTimeoutMs', options.requestTimeoutMs, 5_000),
    reconnect: reconnect && {
      initialMs: positive('reconnect.initialMs', reconnect.initialMs, 50),
      maxMs: positive('reconnect.maxMs', reconnect.maxMs, 2_000),
    },
    maxBufferedBytes: positive('maxBufferedBytes', options.maxBufferedBytes, 64 * 1024 * 1024),
    maxInFlight: integer('maxInFlight', options.maxInFlight, 16_384, Number.MAX_SAFE_INTEGER),
    requireQueue: flag('requireQueue', options.requireQueue, true),
    ...loggerOf(options.logger, clock),
    telemetry: telemetryOf(options.telemetry),
  }
}

function isList(given: readonly string[] | PartialConnectOptions | undefined): given is readonly string[] {
  return Array.isArray(given)
}

/** Converts the option `servers` to a non-empty array. */
function serversOf(given: string | readonly string[]): string[] {
  const servers: unknown[] = Array.isArray(given) ? [...given] : [given]
  if (!servers.every((server) => typeof server === 'string')) {
    throw new MeshError('Validation', 'servers must be an address, or a list of them')
  }
  if (servers.length === 0) throw new MeshError('Validation', 'no servers to connect to')
  return servers
}

/** Validates a string of at most `charsMax` characters. Returns undefined for null. */
function textOf(option: string, value: string | undefined | null, charsMax = Number.POSITIVE_INFINITY) {
  if (value === undefined || value === null) return undefined
  if (typeof value !== 'string') throw new MeshError('Validation', `${option} must be a string, not a ${typeof value}`)
  if (value.length > charsMax) throw new MeshError('Validation', `${option} has more than ${charsMax} characters`)
  return value
}

function tokenOf(token: Settings['token']): Settings['token'] {
  // Accept a number, because a configuration file may yield one for a token that has only digits.
  return typeof token === 'function' ? token : textOf('token', typeof token === 'number' ? String(token) : token)
}

function tlsOf(tls: ClientTlsOptions | undefined): ClientTlsOptions | undefined {
  if (!tls) return undefined
  rejectUnknown('tls', tls, CLIENT_TLS_OPTIONS)
  checkClientTls(tls)
  return { ...tls, rejectUnauthorized: flag('tls.rejectUnauthorized', tls.rejectUnauthorized, true) }
}

function userOf({ user, password, token }: PartialConnectOptions): Pick<Settings, 'user' | 'password'> {
  const login = { user: textOf('user', user), password: textOf('password', password) }
  if (login.user === undefined && login.password !== undefined) {
    throw new MeshError('Validation', 'connect needs user and password together')
  }
  if (login.password !== undefined && token !== undefined && token !== null) {
    throw new MeshError('Validation', 'connect takes a token, or user and password, not both')
  }
  return login
}

function loggerOf(given: Logger | false | undefined, clock: Pick<Clock, 'now'>) {
  if (given === false) return { logger: silentLogger, flushLogger: () => {} }
  // `logger: null` selects the default logger.
  if (given !== undefined && given !== null) return { logger: guarded(given), flushLogger: () => {} }
  const logger = new ConsoleLogger(clock)
  return { logger: guarded(logger), flushLogger: () => logger.flush() }
}

function telemetryOf(given: Telemetry | undefined | null): Telemetry | undefined {
  if (given === undefined || given === null) return undefined
  if (typeof given.send === 'function' && typeof given.process === 'function') return given
  throw new MeshError('Validation', 'telemetry must be what openTelemetry() of meshmq/opentelemetry returns')
}

function serverOrderOf(value: string | undefined): Settings['serverOrder'] {
  if (value === undefined) return 'random'
  if (value !== 'random' && value !== 'listed') {
    throw new MeshError('Validation', `serverOrder must be 'random' or 'listed'`)
  }
  return value
}
