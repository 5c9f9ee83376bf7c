/**
 * The login of a connection: SASL PLAIN with a password or a token, OAUTHBEARER with a provider's token, SCRAM with a
 * password, or no SASL, with a certificate or while the cluster has no users and tokens. A client renews a provider's
 * token by repeating the SASL exchange (KIP-368).
 */
import type { Client } from '../../../client/index.ts'
import { RawClient } from '../../../client/raw/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { ScramExchange, type ScramHash } from '../../auth/scram.ts'
import type { AdapterHost } from '../shared/adapter.ts'
import { isRenewable, type Login, type ScramLogin, textOf } from '../shared/login.ts'
import type { Request, Response } from './codec/types.ts'
import { Code, ProtocolError } from './errors.ts'

const SCRAM_HASHES = new Map<string, ScramHash>([
  ['SCRAM-SHA-256', 'sha256'],
  ['SCRAM-SHA-512', 'sha512'],
])
/** A client is not asked to renew its token sooner than this, in milliseconds, unless the connection ends before. */
const LIFETIME_MS_MIN = 1_000

type Host = Pick<AdapterHost, 'config' | 'loginOf' | 'loginRemainingMs' | 'renewLogin' | 'scramVerifiers'>

export class ConnectionLogin {
  /** The connection's SDK client. Undefined until the login has succeeded. */
  client: Client | undefined
  /** After version 0 of SaslHandshake, the next frames are SASL tokens without a request header. */
  expectsBareToken = false
  /** Whether the login has failed. The connection is then closed after the response. */
  hasFailed = false
  readonly #connect: (login: Login | ScramLogin) => Promise<Client>
  readonly #host: Host
  /** The mechanism of the first handshake. A renewal must use it too. */
  #mechanism: string | undefined
  /** True from a handshake until its exchange has succeeded. */
  #isExchanging = false
  #mustRenew = false
  #exchange: ScramExchange | undefined

  constructor(connect: (login: Login | ScramLogin) => Promise<Client>, host: Host) {
    this.#host = host
    this.#connect = connect
  }

  get #hasIssuers(): boolean {
    return Object.keys(this.#host.config.issuers).length > 0
  }

  /** Whether the chosen mechanism can carry a provider's token. */
  get mayHaveToken(): boolean {
    return this.#hasIssuers && !SCRAM_HASHES.has(this.#mechanism ?? '')
  }

  handshake({ mechanism }: Request<'SaslHandshake'>, version: number): Response<'SaslHandshake'> {
    const mechanisms = ['PLAIN', ...SCRAM_HASHES.keys(), ...(this.#hasIssuers ? ['OAUTHBEARER'] : [])]
    const isRenewal = this.#mustRenew && mechanism === this.#mechanism && version > 0
    if (this.#isExchanging || (this.client !== undefined && !isRenewal))
      return { errorCode: Code.illegalSaslState, mechanisms }
    this.hasFailed = !mechanisms.includes(mechanism)
    if (this.hasFailed) return { errorCode: Code.unsupportedSaslMechanism, mechanisms }
    this.#mechanism = mechanism
    this.#isExchanging = true
    this.expectsBareToken = version === 0
    return { mechanisms }
  }

  /**
   * Rejects, which closes the connection, if the cluster cannot check the login right now. An error response would make
   * the client give up instead of retrying.
   */
  async authenticate(token: Buffer): Promise<Response<'SaslAuthenticate'>> {
    if (!this.#isExchanging || this.hasFailed) {
      return { errorCode: Code.illegalSaslState, errorMessage: 'SaslAuthenticate must follow SaslHandshake, once' }
    }
    try {
      const hash = SCRAM_HASHES.get(this.#mechanism!)
      const reply = await (hash === undefined ? this.#bySecret(token.toString()) : this.#scram(hash, token.toString()))
      this.#isExchanging = this.client === undefined
      this.expectsBareToken &&= this.#isExchanging
      const sessionLifetimeMs = this.#lifetimeMs()
      this.#mustRenew = sessionLifetimeMs > 0
      return { authBytes: Buffer.from(reply), sessionLifetimeMs }
    } catch (error) {
      if (!(error instanceof MeshError) || (error.code !== 'Unauthorized' && error.code !== 'Forbidden')) throw error
      // RFC 7628 would first send a challenge with the error, but KafkaJS takes that for success.
      this.hasFailed = true
      return { errorCode: Code.saslAuthenticationFailed, errorMessage: textOf(error) }
    }
  }

  async #bySecret(message: string): Promise<string> {
    const login = this.#mechanism === 'PLAIN' ? readPlain(message) : readBearer(message)
    if (this.client === undefined) this.client = await this.#connect({ ...login, isAnonymous: false })
    else await this.#host.renewLogin(RawClient.of(this.client).session, login.password)
    return ''
  }

  /**
   * The time within which the client must renew its token, or 0 if its login needs no renewal. It ends at the token's
   * expiry, so that the tolerance after that covers a request that is waiting.
   */
  #lifetimeMs(): number {
    const user = this.client && this.#host.loginOf(RawClient.of(this.client).session)
    if (!isRenewable(user)) return 0
    const validMs = this.#host.loginRemainingMs(user.identity.expiresAtMs)
    return Math.max(1, Math.floor(validMs >= LIFETIME_MS_MIN ? validMs : this.#host.loginRemainingMs(user.deadlineMs)))
  }

  /** Takes the client's first or final SCRAM message, and returns the server's reply to it. */
  async #scram(hash: ScramHash, message: string): Promise<string> {
    if (this.#exchange === undefined) {
      this.#exchange = new ScramExchange(hash, message, await this.#host.scramVerifiers(hash))
      return this.#exchange.challenge
    }
    const { user, verifier } = this.#exchange
    const signature = this.#exchange.finish(message)
    this.client = await this.#connect({ user, verifier, isRight: signature !== undefined }).catch((error: unknown) => {
      if (!(error instanceof MeshError) || error.code !== 'Unauthorized') throw error
      throw new MeshError('Unauthorized', `${error.message}. SCRAM needs a password that was set with --scram`)
    })
    return signature!
  }

  /** Logs in with the client's certificate, or without credentials. Called at the first ordinary request of a connection that has not used SASL. */
  async withoutSasl(hasCertificate: boolean): Promise<Client> {
    if (this.#isExchanging) throw new ProtocolError('SaslAuthenticate must follow SaslHandshake')
    this.client = await this.#connect({ user: '', password: '', isAnonymous: true }).catch((error: unknown) => {
      const isRefused = error instanceof MeshError && error.code === 'Unauthorized' && !hasCertificate
      throw isRefused ? new ProtocolError('the cluster needs a login, and the client has not used SASL') : error
    })
    return this.client
  }
}

type Secret = Pick<Login, 'user' | 'password'>

function readPlain(message: string): Secret {
  const [actingAs, user = '', password, ...rest] = message.split('\0')
  if (password === undefined || rest.length > 0 || (actingAs !== '' && actingAs !== user)) {
    throw new MeshError('Unauthorized', 'the PLAIN token is malformed, or names two different users')
  }
  return { user, password }
}

/**
 * Parses the client's message of OAUTHBEARER (RFC 7628): a GS2 header, which may name a user, and pairs that each end
 * with U+0001. Pairs other than `auth` are extensions. Most clients can name a user only in the extension `user`.
 */
function readBearer(message: string): Secret {
  const [header = '', ...pairs] = message.split('\x01')
  const gs2 = /^[ny],(?:a=([^,]*))?,$/.exec(header)
  const token = /^auth=bearer +(\S+)$/i.exec(pairs.find((pair) => pair.startsWith('auth=')) ?? '')?.[1]
  if (gs2 === null || token === undefined || !message.endsWith('\x01\x01')) {
    throw new MeshError('Unauthorized', 'the OAUTHBEARER message is malformed, or has no bearer token')
  }
  const extension = pairs.find((pair) => pair.startsWith('user='))?.slice('user='.length)
  return { user: gs2[1]?.replaceAll('=2C', ',').replaceAll('=3D', '=') || extension || '', password: token }
}
