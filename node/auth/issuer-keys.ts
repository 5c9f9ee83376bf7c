/**
 * The public keys of one identity provider. They are fetched at the start, every ten minutes, and when a token names an
 * unknown key. If a fetch fails, the last keys stay in use.
 */
import type { JSONWebKeySet, JWK } from 'jose'
import { JWKSNoMatchingKey } from 'jose/errors'
import { createLocalJWKSet } from 'jose/jwks/local'
import type { Clock } from '../../raft/index.ts'
import { errorText } from '../../wire/error-text.ts'
import { MeshError } from '../../wire/errors.ts'
import { isObject } from '../../wire/guards.ts'
import { truncate } from '../../wire/values/truncate.ts'
import { within } from '../base/clock.ts'
import { isProviderUrl, PROVIDER_URL_FORM } from '../config/issuers.ts'
import type { IssuerOptions } from '../config/options.ts'
import type { Logger } from '../logging/logger.ts'
import type { FetchDocument } from './fetch-document.ts'

const REFRESH_MS = 10 * 60_000
/** The shortest interval between the fetches that failures and unknown keys cause. */
const RETRY_MS = 30_000
const FETCH_TIMEOUT_MS = 10_000
/** How long a login waits for a fetch. Clients give up on a handshake after about five seconds. */
const LOGIN_WAIT_MS = 3_000
const PROBLEM_CHARS_MAX = 500
/** jose verifies nothing with a shorter RSA key. */
const RSA_BITS_MIN = 2048

export const ALGORITHMS = 'RS256 RS384 RS512 PS256 PS384 PS512 ES256 ES384 ES512 EdDSA Ed25519'.split(' ')

// These two stand in for the types of jose. It is an ES module, which the package's CommonJS declarations cannot import.
export type TokenHeader = { readonly alg?: string; readonly kid?: string }
/** Resolves with the key for a token with this header. */
export type KeySet = (header: TokenHeader) => Promise<{ readonly type: string }>

export interface IssuerPorts {
  readonly clock: Clock
  readonly logger: Logger
  readonly fetchDocument: FetchDocument
}

interface Download {
  readonly keys: KeySet
  readonly hasUsableKey: boolean
}

export class IssuerKeys {
  readonly name: string
  readonly options: IssuerOptions
  /** Why the last fetch has failed. Undefined after a success. */
  problem: string | undefined
  /** Each successful fetch replaces this object. */
  current: KeySet | undefined
  /** True if `current` has no key that can verify a token. */
  hasNoUsableKey = false
  readonly #ports: IssuerPorts
  #fetching: { readonly done: Promise<true>; readonly abort: AbortController } | undefined
  /** When an unknown key may next cause a fetch. The fetch at the start and the periodic ones do not count. */
  #nextFetchMs = Number.NEGATIVE_INFINITY
  /** The id of the last key that a fetch has looked for in vain. */
  #absent: { readonly kid: unknown } | undefined
  #cancelTimer = () => {}
  #isStopped = false

  constructor(name: string, options: IssuerOptions, ports: IssuerPorts) {
    this.name = name
    this.options = options
    this.#ports = ports
  }

  start(): void {
    this.#fetch()
  }

  stop(): void {
    this.#isStopped = true
    this.#cancelTimer()
    this.#fetching?.abort.abort()
  }

  /**
   * Resolves with the key set against which a token with this header is checked. Rejects with MeshError NoQuorum if the
   * token's key is unknown, and the node cannot tell now whether the provider has it.
   */
  async forToken(header: TokenHeader): Promise<KeySet> {
    if (await this.#has(header)) return this.current!
    if (this.#fetching === undefined && this.#ports.clock.now() >= this.#nextFetchMs) this.#fetchAgain()
    const isFetched =
      this.#fetching !== undefined && (await within(this.#ports.clock, LOGIN_WAIT_MS, this.#fetching.done))
    if (await this.#has(header)) return this.current!
    if (isFetched) this.#absent = { kid: header.kid }
    const isAbsent = this.#absent !== undefined && this.#absent.kid === header.kid
    if (isAbsent && this.problem === undefined) return this.current!
    const why = this.problem === undefined ? 'its key is not known yet' : 'the keys of its issuer cannot be fetched'
    throw new MeshError('NoQuorum', `the token cannot be checked now: ${why}`, { outcome: 'not-applied' })
  }

  async #has(header: TokenHeader): Promise<boolean> {
    // Other errors, such as a broken key, are left to the verification.
    const isFound = this.current?.(header).then(
      () => true,
      (error: unknown) => !(error instanceof JWKSNoMatchingKey),
    )
    return isFound ?? false
  }

  #fetchAgain(): void {
    this.#nextFetchMs = this.#ports.clock.now() + RETRY_MS
    this.#fetch()
  }

  #fetch(): void {
    if (this.#isStopped) return
    this.#cancelTimer()
    const abort = new AbortController()
    const cancelTimeout = this.#ports.clock.setTimer(FETCH_TIMEOUT_MS, () => abort.abort())
    const done = this.#download(abort.signal)
      .then(
        (download) => this.#fetched(download),
        (error: Error) => this.#failed(error),
      )
      .then(() => {
        cancelTimeout()
        this.#fetching = undefined
        if (!this.#isStopped) this.#cancelTimer = this.#scheduleFetch()
        return true as const
      })
    this.#fetching = { done, abort }
  }

  #scheduleFetch(): () => void {
    const { clock } = this.#ports
    if (this.problem === undefined && !this.hasNoUsableKey) return clock.setTimer(REFRESH_MS, () => this.#fetch())
    return clock.setTimer(RETRY_MS, () => this.#fetchAgain())
  }

  #fetched({ keys, hasUsableKey }: Download): void {
    const { logger } = this.#ports
    if (this.problem !== undefined) logger.info('the keys of an issuer are fetched again', { issuer: this.name })
    if (!hasUsableKey && !this.hasNoUsableKey) {
      const problem = `none is a public signing key for RSA (${RSA_BITS_MIN} bits or more), ECDSA or Ed25519`
      logger.warn('no key of an issuer is usable', { issuer: this.name, problem })
    }
    this.current = keys
    this.hasNoUsableKey = !hasUsableKey
    this.problem = undefined
  }

  #failed({ message }: Error): void {
    const problem = truncate(message, PROBLEM_CHARS_MAX)
    if (problem !== this.problem && !this.#isStopped) {
      this.#ports.logger.warn('the keys of an issuer cannot be fetched', { issuer: this.name, problem })
    }
    this.problem = problem
  }

  async #download(signal: AbortSignal): Promise<Download> {
    const url = this.options.jwksUrl ?? (await this.#discover(signal))
    const { keys } = await this.#get(url, signal)
    if (!Array.isArray(keys) || keys.length === 0) throw new Error(`${url}: the answer has no keys`)
    return { keys: createLocalJWKSet({ keys } as JSONWebKeySet), hasUsableKey: await isAnyUsable(keys) }
  }

  /** Returns the URL of the keys (OpenID Connect Discovery 1.0, section 4). */
  async #discover(signal: AbortSignal): Promise<string> {
    const { url } = this.options
    const address = `${url.replace(/\/$/, '')}/.well-known/openid-configuration`
    const { issuer, jwks_uri: keysUrl } = await this.#get(address, signal)
    if (issuer !== url) throw new Error(`${address}: the issuer is ${JSON.stringify(issuer)}, which url must equal`)
    // A provider with TLS may not send the node to a plain port on the node's own host.
    const isAllowed =
      typeof keysUrl === 'string' && isProviderUrl(keysUrl) && (url.startsWith('http:') || keysUrl.startsWith('https:'))
    if (!isAllowed) throw new Error(`${address}: jwks_uri ${PROVIDER_URL_FORM}`)
    return keysUrl
  }

  async #get(url: string, signal: AbortSignal): Promise<Readonly<Record<string, unknown>>> {
    const document = await this.#ports.fetchDocument(url, this.options, signal).catch((error: unknown) => {
      throw new Error(`${url}: ${signal.aborted ? `no answer within ${FETCH_TIMEOUT_MS} ms` : errorText(error)}`)
    })
    return isObject(document) ? document : {}
  }
}

async function isAnyUsable(keys: readonly JWK[]): Promise<boolean> {
  for (const jwk of keys) {
    const keyFor = createLocalJWKSet({ keys: [jwk] })
    for (const alg of ALGORITHMS) {
      const key = await keyFor({ alg }).catch(() => undefined)
      const { modulusLength = RSA_BITS_MIN } = (key?.algorithm ?? {}) as { modulusLength?: number }
      if (key !== undefined && modulusLength >= RSA_BITS_MIN) return true
    }
  }
  return false
}
