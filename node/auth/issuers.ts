/**
 * Verifies the JSON Web Tokens of the configured identity providers, by the rules of RFC 8725. The token's `iss` only
 * selects among the node's issuers: nothing in a token supplies a key or names an address to call.
 *
 * Signatures are checked in the thread pool that also writes the log, so only a few are checked at a time.
 */
import type { JWTPayload } from 'jose'
import { decodeProtectedHeader } from 'jose/decode/protected_header'
import {
  JWKSMultipleMatchingKeys,
  JWSSignatureVerificationFailed,
  JWTClaimValidationFailed,
  JWTExpired,
} from 'jose/errors'
import { decodeJwt } from 'jose/jwt/decode'
import { jwtVerify } from 'jose/jwt/verify'
import { MeshError } from '../../wire/errors.ts'
import type { IssuerOptions } from '../config/options.ts'
import { CLOCK_TOLERANCE_MS, type VerifiedIdentity } from './identity.ts'
import { ALGORITHMS, IssuerKeys, type IssuerPorts, type KeySet, type TokenHeader } from './issuer-keys.ts'
import { LoginThrottle } from './login-throttle.ts'
import { digestToken } from './passwords.ts'

/** A token of this size still fits into HTTP's `Basic` header, within Node's 16 KiB for all headers. */
export const TOKEN_CHARS_MAX = 11 * 1024
/** How many verified tokens are cached. HTTP sends its token with each request. */
const CACHED_MAX = 256
/**
 * How many tokens from one address may wait for their check. Behind a balancer all clients share an address, and those
 * that have started together also renew together.
 */
export const TOKENS_WAITING_MAX = 2_048
/**
 * How many tokens are checked at a time. A check takes little CPU time, but lasts for turns of the event loop, and each
 * turn may accept a connection. One check at a time would fall behind a storm of clients.
 */
const TOKENS_RUNNING_MAX = 8
/** After this wait, newer tokens go first. The SDK tries another node if its login and session take two seconds. */
const TOKEN_STALE_MS = 1_000

/** Its message is the exact reason, which is for the log. */
export class InvalidToken extends Error {}

interface Verification {
  readonly keys: KeySet
  readonly identity: Promise<VerifiedIdentity>
}

export class Issuers {
  /** By their `iss`. */
  readonly #issuers: ReadonlyMap<string | undefined, IssuerKeys>
  readonly #wallNow: () => number
  readonly #queue: LoginThrottle
  /** The running and the successful verifications, by the digest of their token, oldest first. */
  readonly #verifications = new Map<string, Verification>()

  constructor(options: Readonly<Record<string, IssuerOptions>>, ports: IssuerPorts & { wallNow(): number }) {
    this.#issuers = new Map(
      Object.entries(options).map(([name, each]) => [each.url, new IssuerKeys(name, each, ports)]),
    )
    this.#wallNow = ports.wallNow
    this.#queue = new LoginThrottle(ports.clock, {
      waitingMax: TOKENS_WAITING_MAX,
      runningMax: TOKENS_RUNNING_MAX,
      staleMs: TOKEN_STALE_MS,
    })
  }

  start(): void {
    for (const issuer of this.#issuers.values()) issuer.start()
  }

  stop(): void {
    for (const issuer of this.#issuers.values()) issuer.stop()
  }

  /** For each issuer, whether the last fetch of its keys has failed, or has brought no usable key. */
  status(): { readonly name: string; readonly isFailing: boolean }[] {
    return [...this.#issuers.values()].map(({ name, problem, hasNoUsableKey }) => ({
      name,
      isFailing: problem !== undefined || hasNoUsableKey,
    }))
  }

  /** The probe needs no login, so the warnings name no address. */
  warnings(): string[] {
    return [...this.#issuers.values()].flatMap(({ name, problem, current, hasNoUsableKey }) => {
      if (hasNoUsableKey) return `no key of the issuer ${name} is usable, so its tokens are refused: see the log`
      const effect = current === undefined ? 'its tokens cannot be checked' : 'its last keys stay in use'
      return problem === undefined ? [] : `the keys of the issuer ${name} cannot be fetched, so ${effect}: see the log`
    })
  }

  /** Whether the secret is for `verify`, and not for the password check. No password is as long as the longest token. */
  handles(secret: string): boolean {
    return this.#issuers.size > 0 && (secret.length > TOKEN_CHARS_MAX || this.#issuers.has(issuerOf(secret)))
  }

  /** If the secret is a token of an issuer that is not configured, returns that reason for the log. */
  whyUnknown(secret: string): string | undefined {
    const url = secret.length > TOKEN_CHARS_MAX ? undefined : issuerOf(secret)
    return url && `no issuer has the URL ${JSON.stringify(url)}`
  }

  /**
   * Resolves with the token's identity, even if it has expired: the caller checks its deadline. Resolves with undefined
   * unless `handles`. Rejects with InvalidToken, or with MeshError NoQuorum or Overloaded if the token cannot be checked
   * now. Tokens wait in one queue for each `source`, and the queues take turns.
   */
  async verify(token: string, source: string): Promise<VerifiedIdentity | undefined> {
    if (this.#issuers.size === 0) return undefined
    if (token.length > TOKEN_CHARS_MAX) throw new InvalidToken(`the token has more than ${TOKEN_CHARS_MAX} characters`)
    const issuer = this.#issuers.get(issuerOf(token))
    if (issuer === undefined) return undefined
    try {
      const keys = await issuer.forToken(headerOf(token))
      const id = digestToken(token)
      const known = this.#verifications.get(id)
      // New keys void the cache, since the provider may have withdrawn the token's key.
      if (known?.keys === keys) return await known.identity
      const identity = this.#queue.enqueue(source, () => this.#check(token, issuer, keys))
      return await this.#remember(id, { keys, identity })
    } catch (error) {
      if (error instanceof MeshError) throw error
      throw new InvalidToken(`${issuer.name}: ${(error as Error).message}`)
    }
  }

  #remember(id: string, verification: Verification): Promise<VerifiedIdentity> {
    const all = this.#verifications.set(id, verification)
    verification.identity.then(
      () => {
        for (const oldest of all.keys()) if (all.size > CACHED_MAX) all.delete(oldest)
      },
      () => all.delete(id),
    )
    return verification.identity
  }

  async #check(token: string, { name, options }: IssuerKeys, keys: KeySet): Promise<VerifiedIdentity> {
    const claims = await claimsOf(token, keys, options.url, this.#wallNow())
    checkAudience(claims, options.audience)
    if (!Number.isFinite(claims.exp! * 1000)) throw new InvalidToken('"exp" is out of range')
    const subject = typeof claims.sub === 'string' || Number.isSafeInteger(claims.sub) ? `${claims.sub}` : undefined
    return { issuer: name, claims, subject, expiresAtMs: claims.exp! * 1000 }
  }
}

/** Verifies the token, except for its audience and whether it has expired. Of several keys that fit, any one will do. */
async function claimsOf(token: string, keys: KeySet, issuer: string, nowMs: number): Promise<JWTPayload> {
  const { payload } = await jwtVerify(token, keys, {
    algorithms: ALGORITHMS,
    issuer,
    requiredClaims: ['exp'],
    clockTolerance: CLOCK_TOLERANCE_MS / 1000,
    currentDate: new Date(nowMs),
  }).catch(async (error: unknown) => {
    // jose checks the expiry after the signature and all other claims.
    if (error instanceof JWTExpired) return error
    if (!(error instanceof JWKSMultipleMatchingKeys)) throw error
    for await (const key of error) {
      try {
        return { payload: await claimsOf(token, async () => key, issuer, nowMs) }
      } catch (failure) {
        // Claims are checked only after the signature, so this was the token's key.
        if (failure instanceof JWTClaimValidationFailed) throw failure
      }
    }
    throw new JWSSignatureVerificationFailed()
  })
  return payload
}

/** Amazon Cognito's access tokens have no `aud`. They name their client, as its ID tokens do in `aud`. */
function checkAudience(claims: JWTPayload, audience: IssuerOptions['audience']): void {
  const claim = claims.aud === undefined && claims.token_use === 'access' ? 'client_id' : 'aud'
  const named: unknown[] = [claims[claim]].flat()
  if ([audience].flat().some((each) => named.includes(each))) return
  const [found = 'missing', expected] = [claims[claim], audience].map((each) => JSON.stringify(each))
  throw new InvalidToken(`"${claim}" is ${found}, but the issuer's audience is ${expected}`)
}

/** The unverified `iss`. Undefined if the secret is no JWT. */
function issuerOf(secret: string): string | undefined {
  if (!/^[\w-]+\.[\w-]+\.[\w-]*$/.test(secret)) return undefined
  try {
    const { iss } = decodeJwt(secret)
    return typeof iss === 'string' ? iss : undefined
  } catch {
    return undefined
  }
}

/** Checks the header before a key is looked for, so that a token which can never be valid causes no fetch. */
function headerOf(token: string): TokenHeader {
  const header = decodeProtectedHeader(token)
  const { alg = '', typ } = header
  if (!ALGORITHMS.includes(alg)) throw new InvalidToken(`the algorithm ${JSON.stringify(alg)} is not allowed`)
  // Providers sign other kinds of tokens with the same keys, such as `logout+jwt` (RFC 8725, section 3.11).
  if (typeof typ === 'string' && /(?<!\bat)\+jwt$/i.test(typ))
    throw new InvalidToken(`a token of the type ${JSON.stringify(typ)} is no login`)
  return header
}
