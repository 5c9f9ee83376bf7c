/** Shared by all commands that use a running cluster: its addresses, credentials, connecting, and stop signals. */
import { statSync } from 'node:fs'
import { constants } from 'node:os'
import type { Command } from 'commander'
import { checkClientTls } from '../../../client/base/tls-options.ts'
import { shownServer } from '../../../client/connection/server-url.ts'
import type { Client, ClientTlsOptions, Logger } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { expandHome, readTextFile, withoutFinalLineEnds } from '../../base/text-file.ts'
import { hintWhile, printNote } from '../io/output.ts'
import { collectServers, readToken, splitServers, withScheme } from '../io/parse.ts'
import { promptHidden } from '../io/password-prompt.ts'
import { stopRequest } from '../process/signals.ts'
import { type AdminCaller, ANSWER_TIMEOUT_MS, PASSWORD_TIMEOUT_MS } from './admin-client.ts'
import { contextNamed, readContexts, type SavedContext } from './context-file.ts'
import { withRedials } from './redial.ts'

export interface SessionOptions extends Omit<SavedContext, 'servers'> {
  /** The name of the context to use: a cluster's addresses and credentials that `meshmq context save` has stored. */
  readonly context?: string
  readonly server?: readonly string[]
  /**
   * True if these options connect to the source cluster of a link. That connection reads separate environment
   * variables, so that the destination cluster's credentials are never sent to the source.
   */
  readonly isLinkSource?: boolean
  /** For a command that runs as a service: the first connection is retried for as long as the cluster is down. */
  readonly waitsForCluster?: boolean
}

/** The default addresses of `meshmq dev`. */
const defaultServers = ['ws://127.0.0.1:7101', 'ws://127.0.0.1:7102', 'ws://127.0.0.1:7103']

export function addSessionOptions(command: Command): Command {
  return command
    .option(
      '-s, --server <address>',
      'host:port, or the ws:// or wss:// URL of a node, repeatable (MESHMQ_SERVERS; default: ws://127.0.0.1:7101 to :7103)',
      collectServers,
    )
    .option('--context <name>', "saved cluster to connect to ('meshmq context', MESHMQ_CONTEXT)")
    .option('--token <token>', 'token to log in with (MESHMQ_TOKEN)')
    .option('--token-file <file>', 'file with the token, which is read again before the token expires')
    .option('--user <name>', "user to log in as, with a password or a provider's token (MESHMQ_USER)")
    .option('--password-file <file>', 'file with the password of the user (else MESHMQ_PASSWORD)')
    .option('--tls-ca <file>', 'CA that has signed the certificates of the nodes, for wss:// (MESHMQ_TLS_CA)')
    .option('--tls-cert <file>', 'client certificate, which logs in if there is no token or user')
    .option('--tls-key <file>', 'private key of that certificate')
    .option('--tls-servername <host>', 'host name to verify the certificates of the nodes against, as behind a tunnel')
}

/** A signal ended a command before its work was done. */
export class Interruption extends Error {
  readonly signal: NodeJS.Signals

  constructor(signal: NodeJS.Signals) {
    super(`ended by ${signal}`)
    this.signal = signal
  }

  /**
   * Ends the process with the signal that it has received. A shell leaves a loop on Ctrl-C only if the signal has
   * killed the command. Process 1 of a container survives its own signal, and Windows cannot send one. There the
   * process exits with the code that a shell would report.
   */
  endProcess(): never {
    process.removeAllListeners(this.signal)
    if (process.platform !== 'win32') process.kill(process.pid, this.signal)
    process.exit(128 + constants.signals[this.signal])
  }
}

/**
 * Runs `use` with a connected client. The client is always closed, so that no message stays in flight in an abandoned
 * session. Ctrl-C, SIGTERM and SIGHUP end `use` with an Interruption.
 */
export function withClient<T>(options: SessionOptions, use: (client: Client) => Promise<T>): Promise<T> {
  return withStoppableClient(options, (client, stop) => Promise.race([use(client), interrupted(stop)]))
}

/** Like `withClient`, but signals only abort `stop`, so that `use` can finish in its own way. */
export async function withStoppableClient<T>(
  options: SessionOptions,
  use: (client: Client, stop: AbortSignal) => Promise<T>,
): Promise<T> {
  const stop = stopSignal()
  const client = await openClient(options, stop)
  try {
    return await use(client, stop)
  } finally {
    await client.close()
  }
}

const quietClients = new WeakSet<Client>()

/** Call this before a change that closes the command's own connection, such as removing the logged-in user. */
export function muteWarnings(client: Client): void {
  quietClients.add(client)
}

async function openClient(options: SessionOptions, stop: AbortSignal): Promise<Client> {
  const servers = serversOf(options)
  const { readToken: reread, token, user, password, tls } = await callerOf(options)
  // The SDK is loaded lazily, so that help and usage errors are printed without it.
  const { connect } = await import('../../../client/index.ts')
  const { Client } = await import('../../../client/client.ts')
  let connected: Client | undefined
  // Warnings during the connect are dropped, since the error of a failed connect repeats them.
  const warn: Logger['warn'] = (message, fields) => {
    if (connected !== undefined && !quietClients.has(connected)) printWarning(message, fields)
  }
  try {
    const attempt = () =>
      connect({
        servers: withRedials(servers),
        name: 'meshmq-cli',
        connectTimeoutMs: password === undefined ? ANSWER_TIMEOUT_MS : PASSWORD_TIMEOUT_MS,
        signal: stop,
        logger: { debug() {}, info() {}, warn, error: warn },
        ...(token === undefined ? {} : { token: reread ?? token }),
        ...(user === undefined ? {} : { user, password }),
        ...(tls === undefined ? {} : { tls }),
      })
    const connecting = options.waitsForCluster ? retryWhileDown(attempt) : attempt()
    const client = await hintWhile(`waiting for a cluster at ${shown(servers)}`, connecting)
    connected = client
    // Make a feature that needs a newer machine version fail at once. By default the SDK waits for a rolling upgrade to
    // end, which suits a service, but an operator wants to see the reason.
    Client.sessionOf(client).machineVersion.failsFast = true
    return client
  } catch (error) {
    if (options.isLinkSource && error instanceof MeshError && error.code === 'Unauthorized')
      throw new MeshError(error.code, `at the source: ${error.message}; see --from-context and MESHMQ_FROM_TOKEN`)
    throw stop.aborted ? stop.reason : withAdvice(error, options)
  }
}

/** No backoff is needed, since each attempt fails only after a timeout. */
async function retryWhileDown(attempt: () => Promise<Client>): Promise<Client> {
  for (let printed = ''; ;) {
    try {
      return await attempt()
    } catch (error) {
      if (!(error instanceof MeshError) || (error.code !== 'Connection' && error.code !== 'NoQuorum')) throw error
      if (error.message !== printed) printNote(`${error.message}; trying again`)
      printed = error.message
    }
  }
}

export function withAdvice(error: unknown, options: SessionOptions): unknown {
  if (!(error instanceof MeshError) || error.code !== 'Connection') return error
  const { outcome } = error
  const [, ...problems] = error.message.split('; ')
  if (serversOf(options) === defaultServers && problems.every((problem) => /ECONNREFUSED|no answer$/.test(problem))) {
    const advice = "start one with 'npx meshmq dev', or name yours with --server or MESHMQ_SERVERS"
    return new MeshError(error.code, `no cluster answers at ${shown(defaultServers)}: ${advice}`, { outcome })
  }
  const context = contextFor(options)
  const source = context?.servers
    ? `the context '${context.name}'`
    : options.server === undefined
      ? 'MESHMQ_SERVERS'
      : options.isLinkSource
        ? '--from'
        : '--server'
  const advice = `check that the cluster runs and that ${source} names its nodes`
  return new MeshError(error.code, `${error.message}; ${advice}`, { outcome })
}

function shown(servers: readonly string[]): string {
  return servers.map(shownServer).join(', ')
}

function printWarning(message: string, fields: Readonly<Record<string, unknown>> = {}): void {
  const details = Object.entries(fields).flatMap(([name, value]) => {
    if (value === undefined) return []
    return [`${name}: ${value instanceof Error || typeof value !== 'object' ? String(value) : JSON.stringify(value)}`]
  })
  printNote(details.length === 0 ? message : `${message} (${details.join(', ')})`)
}

/** Throws MeshError Validation if MESHMQ_SERVERS holds anything but addresses. */
export function serversOf(options: SessionOptions): readonly string[] {
  if (options.server !== undefined) return urlsOf(options.server, options)
  return namedServers(options) ?? contextFor(options)?.servers ?? defaultServers
}

function variableName({ isLinkSource }: SessionOptions, name: string): string {
  return `MESHMQ_${isLinkSource ? 'FROM_' : ''}${name}`
}

function variable(options: SessionOptions, name: string): string | undefined {
  return process.env[variableName(options, name)]
}

function namedServers({ server, isLinkSource }: SessionOptions): readonly string[] | undefined {
  if (isLinkSource) return server
  return server ?? splitServers('MESHMQ_SERVERS', process.env.MESHMQ_SERVERS)
}

/**
 * Converts the values of `--server` to URLs. A bare `host:port` gets wss:// if a TLS option is set or another server
 * has wss://, so that no password is sent in the clear.
 */
function urlsOf(servers: readonly string[], options: SessionOptions): string[] {
  const context = contextFor(options)
  const { tlsCa, tlsCert, tlsServername } = { tlsCa: variable(options, 'TLS_CA') || undefined, ...context, ...options }
  const hasTlsOption = [tlsCa, tlsCert, tlsServername].some((value) => value !== undefined)
  const isSecure = hasTlsOption || [...servers, ...(context?.servers ?? [])].some((server) => /^wss:/i.test(server))
  return servers.map((server) => withScheme(server, isSecure))
}

/**
 * Returns the saved context that applies. Undefined if a flag or variable names servers and `--context` is not given:
 * those servers must not get the credentials of the context. Throws MeshError.
 */
function contextFor(options: SessionOptions): (SavedContext & { readonly name: string }) | undefined {
  if (options.context === undefined && namedServers(options) !== undefined) return undefined
  const given = options.context ?? (process.env.MESHMQ_CONTEXT || undefined)
  const saved = readContexts()
  const name = given ?? saved.current
  return name === undefined ? undefined : { name, ...contextNamed(saved, name) }
}

/** Returns the credentials and TLS settings of the command. Throws MeshError Validation. */
export async function callerOf(options: SessionOptions): Promise<AdminCaller> {
  const context = contextFor(options)
  const [token, user, tlsCa] = ['TOKEN', 'USER', 'TLS_CA'].map((name) => variable(options, name))
  const password = variableName(options, 'PASSWORD')
  const tls = tlsOf({ ...context, ...(tlsCa && { tlsCa }), ...options })
  const from = (given: SessionOptions, source: string) => loginOf(given, source, password, tls?.cert !== undefined)
  const login =
    (await from(options, '--token')) ??
    (await from({ ...(token && { token }), ...(user && { user }) }, variableName(options, 'TOKEN'))) ??
    (await from(context ?? {}, 'the token of the context'))
  return { ...login, tls }
}

/**
 * Reads the credentials of one source: flags, variables or a context. Undefined if the source has none. An empty token
 * means no token, even if another source has one. Prompts for a password that no file or variable provides. With a
 * certificate, the password may be absent or empty: the user then chooses among those that trust the certificate.
 */
async function loginOf(
  { token, tokenFile, user, passwordFile }: SessionOptions,
  source: string,
  passwordVariable: string,
  hasCertificate: boolean,
): Promise<Omit<AdminCaller, 'tls'> | undefined> {
  if (token !== undefined) return withUser(readToken(source, token), user)
  if (tokenFile !== undefined) return loginOfFile(tokenFile, user)
  if (user === undefined) return undefined
  const given =
    passwordFile === undefined
      ? process.env[passwordVariable]
      : withoutFinalLineEnds(readOptionFile('--password-file', passwordFile))
  if (given === undefined && !process.stdin.isTTY) {
    if (hasCertificate) return { user }
    throw new MeshError('Validation', `the user '${user}' needs a password: --password-file or ${passwordVariable}`)
  }
  const password = given?.replace(/\r?\n$/, '') ?? (await promptHidden(`Password of ${user}: `))
  return hasCertificate && password === '' ? { user } : { user, password }
}

/** Only a provider's token can belong to several users. With any other token, the name of a user is ignored. */
function withUser(token: string | undefined, user: string | undefined): Pick<AdminCaller, 'token' | 'user'> {
  return user !== undefined && /^eyJ[\w-]+\.[\w-]+\.[\w-]+$/.test(token ?? '') ? { token, user } : { token }
}

function loginOfFile(file: string, user: string | undefined): Omit<AdminCaller, 'tls'> {
  const read = () => readToken(file, readOptionFile('--token-file', file))
  const token = read()
  if (token === undefined || !canReread(file)) return withUser(token, user)
  // The file may be empty for a moment while it is rewritten.
  return { ...withUser(token, user), readToken: () => read() ?? token }
}

/** A pipe can be read only once. */
function canReread(file: string | undefined): file is string {
  return !!file && statSync(expandHome(file)).isFile()
}

function readOptionFile(option: string, file: string): string {
  try {
    return readTextFile(file)
  } catch (cause) {
    throw new MeshError('Validation', `${option}: ${(cause as Error).message}`, { cause })
  }
}

/** An empty --tls-ca selects Node's default CAs, even if MESHMQ_TLS_CA is set. */
function tlsOf(options: SessionOptions): ClientTlsOptions | undefined {
  const { tlsCa, tlsCert, tlsKey, tlsServername } = options
  const tls = {
    ...(tlsCa && { ca: readOptionFile('--tls-ca', tlsCa) }),
    ...(tlsCert && { cert: readOptionFile('--tls-cert', tlsCert) }),
    ...(tlsKey && { key: readOptionFile('--tls-key', tlsKey) }),
    // A link or a consumer may run for longer than its certificate is valid.
    ...(canReread(tlsCert) &&
      canReread(tlsKey) && {
        certificate: () => ({ cert: readOptionFile('--tls-cert', tlsCert), key: readOptionFile('--tls-key', tlsKey) }),
      }),
    ...(tlsServername && { servername: tlsServername }),
  }
  if (Object.keys(tls).length === 0) return undefined
  checkClientTls(tls)
  return tls
}

/**
 * Returns a signal that the first Ctrl-C, SIGTERM or SIGHUP aborts with an Interruption. A later one ends the process
 * at once.
 */
export function stopSignal(): AbortSignal {
  const controller = new AbortController()
  void stopRequest().made.then((signal) => controller.abort(new Interruption(signal)))
  return controller.signal
}

export function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve()
    else signal.addEventListener('abort', () => resolve(), { once: true })
  })
}

async function interrupted(signal: AbortSignal): Promise<never> {
  await aborted(signal)
  throw signal.reason
}
