/**
 * Signs and sends the requests for one bucket. It retries after errors that Amazon's documentation of S3 calls
 * temporary. If the store rejects a request for a wrong region or time, the sender adopts the values in the store's
 * response.
 */

import aws4 from 'aws4'
import type { Clock } from '../../../raft/index.ts'
import { isError } from '../../../wire/error-text.ts'
import { pause } from '../../base/clock.ts'
import { isEndpoint, isRegion } from '../../config/bucket.ts'
import type { BucketOptions } from '../../config/options.ts'
import { BucketError } from '../store.ts'
import { type CredentialSource, type Credentials, credentialSource, type Environment } from './credentials.ts'
import { exchange, type HttpResponse } from './http.ts'
import { textOf } from './xml.ts'

const ATTEMPTS_MAX = 4
/** For the requests of a long transfer, which should outlast an outage of a few seconds. */
export const TRANSFER_ATTEMPTS_MAX = 8
/** The pause before the second attempt is at most this long, and doubles for each further one. */
const BACKOFF_MS = 100
const THROTTLED_BACKOFF_MS = 400
/** Writes get a longer idle timeout, since an object store may sync or copy the object before it responds. */
const IDLE_MS = { read: 10_000, write: 60_000 }
/** The size limit for an S3 response that has a listing or an error. A listing of 1,000 keys of maximum length fits. */
const DOCUMENT_BYTES_MAX = 4 * 1024 * 1024
/** A rejected request is attributed to clock skew if its time differs from the object store's by more than this. */
const SKEW_MS_MAX = 4 * 60_000
const TEMPORARY_STATUS = [408, 429, 500, 502, 503, 504]
const TEMPORARY_CODES =
  /^(InternalError|SlowDown|ServiceUnavailable|RequestTimeout|OperationAborted|BadDigest|IncompleteBody|ExpiredToken|TokenRefreshRequired)$/

export interface S3Options {
  readonly options: BucketOptions
  readonly env: Environment
  readonly clock: Clock
  readonly wallNow: () => number
  readonly random: () => number
  /** How long a request may be without progress, in milliseconds. Default: `IDLE_MS`. */
  readonly idleMs?: number
}

export interface S3Request<Result> {
  readonly method: 'GET' | 'HEAD' | 'PUT' | 'POST' | 'DELETE'
  readonly key: string
  readonly query?: string
  readonly headers?: Readonly<Record<string, string>>
  readonly parts?: readonly Uint8Array[]
  readonly responseBytes?: number
  readonly idleMs?: number
  readonly attemptsMax?: number
  /** Returns undefined if the response is an error or is malformed. */
  readonly read: (response: HttpResponse) => Result | undefined
}

interface Failure {
  readonly text: string
  readonly isMissing?: boolean
  /** The backoff before the request is retried. Undefined if another attempt would fail too. */
  readonly backoffMs?: number | undefined
  readonly location?: URL | undefined
}

export class Sender {
  readonly #bucket: string
  readonly #options: S3Options
  readonly #credentials: CredentialSource
  readonly #endpoint: string | undefined
  #region: string | undefined
  /** How far the store's clock is ahead of this node's. */
  #skewMs = 0

  constructor(bucket: string, settings: S3Options) {
    const { options, env, clock } = settings
    this.#bucket = bucket
    this.#options = settings
    this.#credentials = credentialSource(options, env, clock)
    this.#endpoint = options.endpoint || env.AWS_ENDPOINT_URL_S3 || env.AWS_ENDPOINT_URL || undefined
    this.#region = options.region || env.AWS_REGION || env.AWS_DEFAULT_REGION || (this.#endpoint && 'us-east-1')
  }

  async send<Result>(request: S3Request<Result>, signal: AbortSignal): Promise<Result> {
    const { clock, random } = this.#options
    let location: URL | undefined
    for (let attempt = 1; ; attempt++) {
      const url = location ?? this.urlOf(request)
      const credentials = await this.#credentials.get()
      const signed = { region: this.#region!, skewMs: this.#skewMs }
      const response = await this.#exchange(url, request, credentials, signal).catch((error: Error) => error)
      const result = isError(response) ? undefined : request.read(response)
      if (result !== undefined) return result
      const failure: Failure = isError(response)
        ? { text: response.message || String((response as NodeJS.ErrnoException).code), backoffMs: BACKOFF_MS }
        : this.#failureOf(response, url, signed, credentials)
      if (failure.backoffMs === undefined || attempt === (request.attemptsMax ?? ATTEMPTS_MAX) || signal.aborted) {
        const what = `${request.method} s3://${this.#bucket}/${request.key} at ${url.origin}`
        throw new BucketError(`${what}: ${failure.text}`, failure.isMissing)
      }
      location = failure.location
      await pause(clock, (failure.backoffMs * 2 ** (attempt - 1) * (1 + random())) / 2, signal)
    }
  }

  /** Throws BucketError if the node's settings name no valid store. */
  urlOf({ key, query }: Pick<S3Request<unknown>, 'key' | 'query'>): URL {
    const [bucket, endpoint, region] = [this.#bucket, this.#endpoint, this.#region]
    if (region === undefined) throw new BucketError('the node has neither the option bucket.endpoint nor bucket.region')
    if (!isRegion(region)) throw new BucketError('AWS_REGION is not the name of a region')
    const path = `/${encodeKey(key)}${query === undefined ? '' : `?${query}`}`
    if (endpoint !== undefined) {
      if (!isEndpoint(endpoint)) throw new BucketError('AWS_ENDPOINT_URL is not an HTTP URL without credentials')
      return new URL(`${endpoint.replace(/\/$/, '')}/${bucket}${path}`)
    }
    const host = `s3.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`
    // A bucket name with dots or underscores goes into the path instead of the host name. Amazon's wildcard certificate
    // would not match the dots, and underscores are invalid in host names.
    const url = /[._]/.test(bucket) ? `https://${host}/${bucket}${path}` : `https://${bucket}.${host}${path}`
    if (!URL.canParse(url)) throw new BucketError(`the bucket '${bucket}' has no valid host name`)
    return new URL(url)
  }

  async #exchange(
    url: URL,
    request: S3Request<unknown>,
    credentials: Credentials,
    signal: AbortSignal,
  ): Promise<HttpResponse> {
    const { method, parts = [], responseBytes = 0 } = request
    const isWrite = method === 'PUT' || method === 'POST'
    const { clock, wallNow, idleMs = request.idleMs ?? (isWrite ? IDLE_MS.write : IDLE_MS.read) } = this.#options
    const date = new Date(wallNow() + this.#skewMs).toISOString().replace(/[:-]|\.\d+/g, '')
    const target = { service: 's3', region: this.#region!, method, host: url.host, path: url.pathname + url.search }
    const { path, headers } = aws4.sign({ ...target, headers: { ...request.headers, 'X-Amz-Date': date } }, credentials)
    const responseBytesMax = Math.max(responseBytes, DOCUMENT_BYTES_MAX)
    return await exchange({ origin: url.origin, method, path, headers, parts, responseBytesMax, idleMs }, clock, signal)
  }

  #failureOf(
    { status, headers, body }: HttpResponse,
    url: URL,
    signed: { readonly region: string; readonly skewMs: number },
    credentials: Credentials,
  ): Failure {
    // Do not read error details from a 206 response. Its body is object data with users' messages, which must not be
    // logged.
    const xml = status === 206 ? '' : body.toString()
    const code = textOf(xml, 'Code') ?? ''
    const said = [code || 'unexpected response', textOf(xml, 'Message')].filter(Boolean).join(': ')
    const source =
      status === 401 || status === 403 || /Token/.test(code) ? ` (credentials from ${this.#credentials.name})` : ''
    const text = `${status} ${redacted(said, credentials).slice(0, 300)}${source}`
    const region = headers['x-amz-bucket-region'] ?? textOf(xml, 'Region')
    if ([301, 307, 400].includes(status) && isRegion(region) && region !== signed.region) {
      this.#region = region
      return { text, backoffMs: 0 }
    }
    if (status >= 300 && status < 400) return redirected(text, url, headers.location)
    const skewMs = Date.parse(textOf(xml, 'ServerTime') ?? headers.date ?? '') - this.#options.wallNow()
    if ((status === 400 || status === 403) && Math.abs(skewMs - signed.skewMs) > SKEW_MS_MAX) {
      this.#skewMs = skewMs
      return { text, backoffMs: 0 }
    }
    // Also detect throttling by the error code. If AWS KMS encrypts the bucket, its throttling has the status 400.
    if (status === 429 || /SlowDown|Throttl/.test(code)) return { text, backoffMs: THROTTLED_BACKOFF_MS }
    const isTemporary = TEMPORARY_STATUS.includes(status) || TEMPORARY_CODES.test(code) || (status < 300 && code === '')
    // Only the code NoSuchKey means that the object is missing. Another 404 may come from a missing bucket or a proxy.
    return { text, isMissing: code === 'NoSuchKey', backoffMs: isTemporary ? BACKOFF_MS : undefined }
  }
}

export function encodeKey(key: string): string {
  return key.split('/').map(encodeURIComponent).join('/')
}

/**
 * Decides whether to follow a redirect. Requests contain users' messages and a session token, so a redirect is followed
 * only to the same host, or between hosts of Amazon S3.
 */
function redirected(text: string, from: URL, target: string | undefined): Failure {
  if (target === undefined || !URL.canParse(target, from.href)) return { text }
  const location = new URL(target, from)
  const isAtAmazon = ({ hostname }: URL) => /(^|\.)s3[\w-]*(\.[\w-]+)?\.amazonaws\.com(\.cn)?$/.test(hostname)
  const isSameStore = location.hostname === from.hostname || (isAtAmazon(from) && isAtAmazon(location))
  if (isSameStore && location.protocol === from.protocol) return { text, backoffMs: 0, location }
  return { text: `${text}; the redirect to ${location.origin} is not followed: make that the endpoint` }
}

/** Removes the credentials from an error text, since stores quote those of a refused request. */
function redacted(text: string, { accessKeyId, secretAccessKey, sessionToken }: Credentials): string {
  return [sessionToken, secretAccessKey, accessKeyId].reduce<string>(
    (rest, secret) => (secret ? rest.replaceAll(secret, '[redacted]') : rest),
    text,
  )
}
