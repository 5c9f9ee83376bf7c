/**
 * The login of a connection: SASL PLAIN with a password or a token, SCRAM with a password, or none while the cluster has no
 * users and tokens.
 */
import type { Client } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { ScramExchange, type ScramHash } from '../../auth/scram.ts'
import type { AdapterHost } from '../shared/adapter.ts'
import type { Login, ScramLogin } from '../shared/login.ts'
import type { Request, Response } from './codec/types.ts'
import { Code, ProtocolError } from './errors.ts'

const SCRAM_HASHES = new Map<string, ScramHash>([
  ['SCRAM-SHA-256', 'sha256'],
  ['SCRAM-SHA-512', 'sha512'],
])
const mechanisms = ['PLAIN', ...SCRAM_HASHES.keys()]
/**
 * Matches the node's URL at the start of the SDK's error messages. It is removed for a client that has not logged in.
 */
const URL_PREFIX = /^\w+:\/\/\S*: /

export class ConnectionLogin {
  /** The connection's SDK client. Undefined until the login has succeeded. */
  client: Client | undefined
  /** After version 0 of SaslHandshake, the next frames are SASL tokens without a request header. */
  expectsBareToken = false
  /** Whether the login has failed. The connection is then closed after the response. */
  hasFailed = false
  readonly #connect: (login: Login | ScramLogin) => Promise<Client>
  readonly #verifiers: AdapterHost['scramVerifiers']
  #isHandshakeDone = false
  /** The hash function of the chosen SCRAM mechanism. Undefined for PLAIN. */
  #hash: ScramHash | undefined
  #exchange: ScramExchange | undefined

  constructor(connect: (login: Login | ScramLogin) => Promise<Client>, verifiers: AdapterHost['scramVerifiers']) {
    this.#verifiers = verifiers
    this.#connect = connect
  }

  handshake({ mechanism }: Request<'SaslHandshake'>, version: number): Response<'SaslHandshake'> {
    if (this.client !== undefined || this.#isHandshakeDone) return { errorCode: Code.illegalSaslState, mechanisms }
    this.hasFailed = !mechanisms.includes(mechanism)
    if (this.hasFailed) return { errorCode: Code.unsupportedSaslMechanism, mechanisms }
    this.#isHandshakeDone = true
    this.#hash = SCRAM_HASHES.get(mechanism)
    this.expectsBareToken = version === 0
    return { mechanisms }
  }

  /**
   * Rejects, which closes the connection, if the cluster cannot check the login right now. An error response would make
   * the client give up instead of retrying.
   */
  async authenticate(token: Buffer): Promise<Response<'SaslAuthenticate'>> {
    if (this.client !== undefined || !this.#isHandshakeDone || this.hasFailed) {
      return { errorCode: Code.illegalSaslState, errorMessage: 'SaslAuthenticate must follow SaslHandshake, once' }
    }
    try {
      const reply = await (this.#hash === undefined
        ? this.#plain(token.toString())
        : this.#scram(this.#hash, token.toString()))
      this.expectsBareToken &&= this.client === undefined
      return { authBytes: Buffer.from(reply) }
    } catch (error) {
      if (!(error instanceof MeshError) || (error.code !== 'Unauthorized' && error.code !== 'Forbidden')) throw error
      this.hasFailed = true
      return { errorCode: Code.saslAuthenticationFailed, errorMessage: error.message.replace(URL_PREFIX, '') }
    }
  }

  async #plain(token: string): Promise<string> {
    const [actingAs, user = '', password, ...rest] = token.split('\0')
    if (password === undefined || rest.length > 0 || (actingAs !== '' && actingAs !== user)) {
      throw new MeshError('Unauthorized', 'the PLAIN token is malformed, or names two different users')
    }
    this.client = await this.#connect({ user, password, isAnonymous: false })
    return ''
  }

  /** Takes the client's first or final SCRAM message, and returns the server's reply to it. */
  async #scram(hash: ScramHash, message: string): Promise<string> {
    if (this.#exchange === undefined) {
      this.#exchange = new ScramExchange(hash, message, await this.#verifiers(hash))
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

  /** Logs in without credentials. Called at the first ordinary request of a connection that has not used SASL. */
  async anonymously(): Promise<Client> {
    if (this.#isHandshakeDone) throw new ProtocolError('SaslAuthenticate must follow SaslHandshake')
    this.client = await this.#connect({ user: '', password: '', isAnonymous: true }).catch((error: unknown) => {
      const isRefused = error instanceof MeshError && error.code === 'Unauthorized'
      throw isRefused ? new ProtocolError('the cluster needs a login, and the client has not used SASL') : error
    })
    return this.client
  }
}
