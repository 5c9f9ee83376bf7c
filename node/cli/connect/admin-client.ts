/**
 * A client of a node's HTTP API. An unreachable node is an expected case here, not an error. `rejectionOf` reads the
 * error in a response.
 *
 * This uses Node's own HTTP client. `fetch` gives up after five minutes, while a change of the members may take an
 * hour. It also refuses ports on which browsers suspect other protocols (6000, 10080).
 */
import type { IncomingMessage } from 'node:http'
import { request as requestHttps } from 'node:https'
import type { SecureContextOptions } from 'node:tls'
import { tlsProblem } from '../../../client/connection/connect-diagnosis.ts'
import { prefixOf } from '../../../client/connection/server-url.ts'
import type { ClientTlsOptions } from '../../../client/index.ts'
import { type ErrorCode, errorKinds, isErrorCode, MeshError, type Outcome } from '../../../wire/errors.ts'
import { request as requestHttp } from '../../base/http.ts'

export interface AdminAnswer {
  readonly ok: boolean
  readonly value: unknown
}

/** How long a command waits for a node, to connect or for a GET. It is short, because commands are run interactively. */
export const ANSWER_TIMEOUT_MS = 3_000
/** That timeout if the node may hash a password, which is slow. Over HTTP it also hashes a named user's empty one. */
export const PASSWORD_TIMEOUT_MS = 15_000
/** TCP keep-alive probes stop firewalls from dropping the idle connection of a long membership change. */
const KEEP_ALIVE_MS = 30_000

/** The response to a cluster operation. A node that cannot forward it puts the leader's address in `location`. */
export interface ChangeAnswer extends AdminAnswer {
  readonly location: string | undefined
}

export interface AdminCaller {
  readonly token?: string | undefined
  /** Reads the token from its file again. */
  readonly readToken?: (() => string) | undefined
  readonly user?: string | undefined
  readonly password?: string | undefined
  readonly tls?: ClientTlsOptions | undefined
}

/**
 * Sends a GET. `url` is the node's WebSocket URL, and `waitsMs` is how long the node may itself wait for others. Resolves
 * with undefined if no JSON response arrives in time.
 */
export function fetchAdmin(
  url: string,
  path: string,
  caller: AdminCaller = {},
  waitsMs = 0,
): Promise<AdminAnswer | undefined> {
  const timeoutMs = waitsMs + (caller.user === undefined ? ANSWER_TIMEOUT_MS : PASSWORD_TIMEOUT_MS)
  return exchange(url, path, { method: 'GET', timeoutMs, caller })
}

/** Redirects are returned to the caller, not followed. */
export function postAdmin(
  url: string,
  path: string,
  body: object,
  timeoutMs: number,
  caller: AdminCaller = {},
): Promise<ChangeAnswer | undefined> {
  return exchange(url, path, { method: 'POST', timeoutMs, caller, body: JSON.stringify(body) })
}

interface AdminRequest {
  readonly method: string
  readonly timeoutMs: number
  readonly caller: AdminCaller
  readonly body?: string
}

async function exchange(url: string, path: string, adminRequest: AdminRequest): Promise<ChangeAnswer | undefined> {
  try {
    const base = new URL(url.replace(/^ws/i, 'http'))
    base.pathname = prefixOf(url) ?? '/'
    const response = await send(new URL(`.${path}`, base), adminRequest)
    const chunks: Buffer[] = []
    for await (const chunk of response as AsyncIterable<Buffer>) chunks.push(chunk)
    const { statusCode = 0, headers } = response
    const value: unknown = JSON.parse(Buffer.concat(chunks).toString())
    return { ok: statusCode >= 200 && statusCode < 300, value, location: headers.location }
  } catch (error) {
    // Report a TLS failure, since the node is up and the operator needs the reason. Any other failure counts as no
    // answer.
    const problem = tlsProblem(error as Error)
    if (problem === undefined) return undefined
    return { ok: false, value: { error: { code: 'Connection', message: problem } }, location: undefined }
  }
}

function send(target: URL, { method, timeoutMs, caller, body }: AdminRequest): Promise<IncomingMessage> {
  const { user, password, tls } = caller
  const token = caller.readToken?.() ?? caller.token
  const basic = Buffer.from(`${user}:${password ?? token ?? ''}`).toString('base64')
  const headers = {
    ...(token !== undefined && { authorization: `Bearer ${token}` }),
    ...(user !== undefined && { authorization: `Basic ${basic}` }),
    ...(body !== undefined && { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) }),
  }
  const request = target.protocol === 'https:' ? requestHttps : requestHttp
  return new Promise((resolve, reject) => {
    const signal = AbortSignal.timeout(timeoutMs)
    // An intermediate CA in `ca` is trusted without its root, as in the SDK.
    const trust = { allowPartialTrustChain: tls?.ca !== undefined, ...(tls as SecureContextOptions | undefined) }
    const outgoing = request(target, { ...trust, method, headers, signal, agent: false }, resolve)
    outgoing.on('socket', (socket) => socket.setKeepAlive(true, KEEP_ALIVE_MS))
    outgoing.on('error', reject).end(body)
  })
}

export function rejectionOf({ value }: AdminAnswer): MeshError {
  const { code, message, outcome } =
    (value as { error?: { code?: unknown; message?: unknown; outcome?: unknown } }).error ?? {}
  const known: ErrorCode = isErrorCode(code) ? code : 'Remote'
  return new MeshError(known, typeof message === 'string' ? message : 'the node refused without giving a reason', {
    outcome: isOutcome(outcome) ? outcome : errorKinds[known].outcome,
  })
}

function isOutcome(value: unknown): value is Outcome {
  return value === 'not-applied' || value === 'applied' || value === 'unknown'
}
