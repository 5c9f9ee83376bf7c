/**
 * Amazon's Signature Version 4, in the `Authorization` header or in the query of a presigned URL. A client signs a
 * canonical form of its request with a key that derives from its secret. The node computes the same signature, and
 * compares the two.
 *
 * Strings are as Node's HTTP server gives them: one character for each byte on the wire.
 */

import { createHmac, hash, timingSafeEqual } from 'node:crypto'
import { counted } from '../../../wire/counted.ts'

const ALGORITHM = 'AWS4-HMAC-SHA256'
const TERMINATOR = 'aws4_request'
const SERVICES: readonly string[] = ['sqs', 'sns', 'sts']
/** How far the clocks of a client and the node may differ. */
const SKEW_MINUTES_MAX = 15
/** A presigned URL is valid for a week at most. */
const EXPIRES_SECONDS_MAX = 7 * 24 * 3600
const CREDENTIAL_CHARS_MAX = 512
const SIGNING_KEYS_MAX = 4_096

export interface SignedRequest {
  readonly method: string
  /** The raw path and query. */
  readonly url: string
  /** Header names and values, alternating. */
  readonly rawHeaders: readonly string[]
  readonly body: Uint8Array
}

/** The signature as the request states it. It is not trusted until `verifySignature` has checked it. */
export interface Signature {
  readonly accessKeyId: string
  readonly region: string
  readonly service: string
  /** The day for which the signing key was derived: `YYYYMMDD`. */
  readonly scopeDate: string
  readonly signedAtMs: number
  /** How long a presigned URL stays valid after it was signed. Undefined if the request is not a presigned URL. */
  readonly expiresSeconds: number | undefined
  /** The names of the headers that the signature covers, in lower case. */
  readonly signedHeaders: readonly string[]
  readonly digest: Uint8Array
}

export type SignatureErrorCode = 'IncompleteSignature' | 'SignatureDoesNotMatch' | 'RequestExpired'

export class SignatureError extends Error {
  override readonly name = 'SignatureError'
  readonly code: SignatureErrorCode

  constructor(code: SignatureErrorCode, message: string) {
    super(message)
    this.code = code
  }
}

type Pair = readonly [name: string, value: string]

/** A cache of the signing keys that have verified a request, by scope and secret. Deriving a key takes four HMACs. */
const signingKeys = new Map<string, Buffer>()

/** Does not verify the signature. Returns undefined if there is none, and throws SignatureError if it is malformed. */
export function readSignature({ url, rawHeaders }: Omit<SignedRequest, 'body'>): Signature | undefined {
  const headers = headersOf(rawHeaders)
  const authorization = headers.get('authorization')
  const query = queryOf(url)
  const isPresigned = query.some(([name]) => /^X-Amz-(Algorithm|Credential|Signature)$/.test(name))
  if (authorization === undefined) return isPresigned ? fromQuery(query) : undefined
  if (isPresigned) throw incomplete('the request has a signature both in its query and in the Authorization header')
  return fromHeader(authorization, headers)
}

/** Throws SignatureError unless the owner of the secret has signed exactly this request, and recently enough. */
export function verifySignature(request: SignedRequest, signature: Signature, secret: string, nowMs: number): void {
  const { scopeDate, region, service, signedAtMs, digest } = signature
  const timestamp = timestampOf(signedAtMs)
  if (!SERVICES.includes(service))
    throw mismatch(`the credential must be scoped to the service ${SERVICES.join(' or ')}`)
  if (scopeDate !== timestamp.slice(0, 8)) {
    throw mismatch(`the date in the credential's scope is not that of the request, ${timestamp}`)
  }
  checkTime(signature, nowMs)
  const scope = [scopeDate, region, service, TERMINATOR]
  const scopeText = scope.join('/')
  const toSign = [ALGORITHM, timestamp, scopeText, hash('sha256', bytesOf(canonicalRequest(request, signature)))].join(
    '\n',
  )
  const cacheKey = `${scopeText}/${secret}`
  const cached = signingKeys.get(cacheKey)
  const key = cached ?? scope.reduce(hmac, Buffer.from(`AWS4${secret}`))
  if (!timingSafeEqual(hmac(key, toSign), digest)) {
    throw mismatch('the signature does not match: check the secret access key, and that no proxy changes the request')
  }
  if (cached !== undefined) return
  if (signingKeys.size >= SIGNING_KEYS_MAX) signingKeys.clear()
  signingKeys.set(cacheKey, key)
}

function fromHeader(authorization: string, headers: ReadonlyMap<string, string>): Signature {
  if (!authorization.startsWith(`${ALGORITHM} `)) throw incomplete(`the Authorization header must use ${ALGORITHM}`)
  const parts = authorization.slice(ALGORITHM.length).split(',')
  const pairs = parts.map((part) => pairOf(part.trim()))
  const field = (name: string) => onlyValue(pairs, name, 'the Authorization header')
  return signatureOf(field, headerTimeOf(headers), undefined)
}

function fromQuery(query: readonly Pair[]): Signature {
  const field = (name: string) => onlyValue(query, `X-Amz-${name}`, 'the query')
  if (field('Algorithm') !== ALGORITHM) throw incomplete(`X-Amz-Algorithm must be ${ALGORITHM}`)
  const expires = field('Expires')
  if (!/^[1-9]\d*$/.test(expires) || Number(expires) > EXPIRES_SECONDS_MAX) {
    throw incomplete(`X-Amz-Expires must be 1 to ${EXPIRES_SECONDS_MAX} seconds`)
  }
  return signatureOf(field, parseTimestamp(field('Date')), Number(expires))
}

function signatureOf(
  field: (name: string) => string,
  signedAtMs: number,
  expiresSeconds: number | undefined,
): Signature {
  const credential = field('Credential')
  if (credential.length > CREDENTIAL_CHARS_MAX) {
    throw incomplete(`the credential is longer than ${CREDENTIAL_CHARS_MAX} characters`)
  }
  // The credential is `KEY/DATE/REGION/SERVICE/aws4_request`. Split it from the end, because a cluster without users
  // accepts any key id, even one with slashes.
  const parts = credential.split('/')
  const [scopeDate = '', region = '', service = '', terminator] = parts.splice(-4)
  if (parts.length === 0 || terminator !== TERMINATOR) {
    throw incomplete(`the credential must have the form KEY/DATE/REGION/SERVICE/${TERMINATOR}`)
  }
  const signedHeaders = field('SignedHeaders').toLowerCase().split(';')
  if (!signedHeaders.every((name) => /^[\x21-\x7e]{1,256}$/.test(name))) {
    throw incomplete('the signed headers must be names with semicolons between them')
  }
  if (new Set(signedHeaders).size < signedHeaders.length) throw incomplete('the signed headers name a header twice')
  const hex = field('Signature')
  if (!/^[0-9a-f]{64}$/.test(hex)) throw incomplete('the signature must be 64 lower-case hexadecimal digits')
  const digest = Buffer.from(hex, 'hex')
  return { accessKeyId: parts.join('/'), region, service, scopeDate, signedAtMs, expiresSeconds, signedHeaders, digest }
}

function onlyValue(pairs: readonly Pair[], name: string, location: string): string {
  const [first, second] = pairs.filter((pair) => pair[0] === name)
  if (first === undefined) throw incomplete(`${location} lacks ${name}`)
  if (second !== undefined) throw incomplete(`${location} has ${name} twice`)
  return first[1]
}

function headerTimeOf(headers: ReadonlyMap<string, string>): number {
  const timestamp = headers.get('x-amz-date')
  if (timestamp !== undefined) return parseTimestamp(timestamp)
  const date = headers.get('date') ?? ''
  const timeMs = /^\w{3}, \d\d? \w{3} \d{4} [\d:]{8} (GMT|[+-]0000)$/.test(date) ? Date.parse(date) : Number.NaN
  if (Number.isNaN(timeMs)) throw incomplete('the request needs the header X-Amz-Date, or a valid Date')
  return timeMs
}

function parseTimestamp(text: string): number {
  const timeMs = Date.parse(text.replace(/^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/, '$1-$2-$3T$4:$5:$6Z'))
  if (!Number.isNaN(timeMs) && timestampOf(timeMs) === text) return timeMs
  throw incomplete('X-Amz-Date must be a time of the form YYYYMMDDTHHMMSSZ')
}

function timestampOf(timeMs: number): string {
  return new Date(timeMs).toISOString().replace(/[-:]|\.\d+/g, '')
}

function checkTime({ signedAtMs, expiresSeconds }: Signature, nowMs: number): void {
  const skewMs = SKEW_MINUTES_MAX * 60_000
  const ageMs = nowMs - signedAtMs
  if (ageMs >= -skewMs && ageMs <= (expiresSeconds === undefined ? skewMs : expiresSeconds * 1000)) return
  const rule =
    expiresSeconds !== undefined && ageMs > 0
      ? `it has expired after ${counted(expiresSeconds, 'second')}`
      : `they may differ by ${SKEW_MINUTES_MAX} minutes`
  const times = `the request was signed at ${timestampOf(signedAtMs)}, and the node's time is ${timestampOf(nowMs)}`
  throw new SignatureError('RequestExpired', `${times}: ${rule}`)
}

function canonicalRequest({ method, url, rawHeaders, body }: SignedRequest, { signedHeaders }: Signature): string {
  const headers = headersOf(rawHeaders)
  if (!signedHeaders.includes('host')) throw incomplete("the header 'host' must be signed")
  // The header `x-amz-target` selects the operation, so it must be signed.
  if (headers.has('x-amz-target') && !signedHeaders.includes('x-amz-target')) {
    throw incomplete("the header 'x-amz-target' must be signed")
  }
  const lines = signedHeaders.map((name) => {
    const value = headers.get(name)
    if (value === undefined) throw mismatch(`the request lacks the signed header '${name}'`)
    return `${name}:${value}\n`
  })
  const query = queryOf(url)
  const bodyHash = hash('sha256', body)
  const claimed =
    headers.get('x-amz-content-sha256') ?? query.find(([name]) => /^x-amz-content-sha256$/i.test(name))?.[1]
  if (claimed?.includes('UNSIGNED-PAYLOAD'))
    throw incomplete('UNSIGNED-PAYLOAD is not accepted: the body must be signed')
  if (claimed !== undefined && claimed !== bodyHash) throw mismatch('X-Amz-Content-Sha256 is not the hash of the body')
  return [method, canonicalPath(url), canonicalQuery(query), lines.join(''), signedHeaders.join(';'), bodyHash].join(
    '\n',
  )
}

/** Returns the URL's path as it is signed: without empty and dot segments, and percent-encoded a second time. */
function canonicalPath(url: string): string {
  const [path = ''] = url.split('?', 1)
  const segments: string[] = []
  for (const segment of path.split('/')) {
    if (segment === '..') segments.pop()
    else if (segment !== '' && segment !== '.') segments.push(encode(segment))
  }
  return `/${segments.join('/')}${segments.length > 0 && path.endsWith('/') ? '/' : ''}`
}

function canonicalQuery(query: readonly Pair[]): string {
  const compare = (a: string, b: string) => Number(a > b) - Number(a < b)
  return query
    .filter(([name]) => name !== 'X-Amz-Signature')
    .map(([name, value]): Pair => [encode(name), encode(value)])
    .sort((a, b) => compare(a[0], b[0]) || compare(a[1], b[1]))
    .map((pair) => pair.join('='))
    .join('&')
}

/**
 * Returns the headers by lower-case names. Consecutive white space becomes one space, and the values of a repeated
 * header are joined.
 */
function headersOf(rawHeaders: readonly string[]): Map<string, string> {
  const headers = new Map<string, string>()
  for (let i = 0; i + 1 < rawHeaders.length; i += 2) {
    const name = rawHeaders[i]!.toLowerCase()
    // Normalize only spaces and tabs. `trim` and `\s` would also remove the byte 0xa0, which may be part of a UTF-8
    // character.
    const raw = rawHeaders[i + 1]!
    const value = /^ | $| {2}|\t/.test(raw) ? raw.replace(/[ \t]+/g, ' ').replace(/^ | $/g, '') : raw
    const previous = headers.get(name)
    headers.set(name, previous === undefined ? value : `${previous},${value}`)
  }
  return headers
}

/** A plus sign becomes a space, as it does in the form parser. */
function queryOf(url: string): Pair[] {
  const start = url.indexOf('?')
  if (start < 0) return []
  const decode = (text: string) =>
    text.replaceAll('+', ' ').replace(/%([0-9a-f]{2})/gi, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16)))
  const parts = url.slice(start + 1).split('&')
  return parts
    .filter((part) => part !== '')
    .map(pairOf)
    .map(([name, value]) => [decode(name), decode(value)])
}

function pairOf(text: string): Pair {
  const at = text.indexOf('=')
  return at < 0 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)]
}

/** Escapes all bytes but the unreserved characters of RFC 3986. */
function encode(text: string): string {
  return text.replace(/[^\w.~-]/g, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`)
}

function bytesOf(text: string): Buffer {
  return Buffer.from(text, 'latin1')
}

function hmac(key: Buffer, text: string): Buffer {
  return createHmac('sha256', key).update(text, 'latin1').digest()
}

function incomplete(message: string): SignatureError {
  return new SignatureError('IncompleteSignature', message)
}

function mismatch(message: string): SignatureError {
  return new SignatureError('SignatureDoesNotMatch', message)
}
