/** The login of a connection: SASL PLAIN with a password or a token, or none while the cluster has no users and tokens. */
import type { Client } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import type { Login } from '../shared/login.ts'
import type { Request, Response } from './codec/types.ts'
import { Code, ProtocolError } from './errors.ts'

const MECHANISM = 'PLAIN'
/**
 * Matches the node's URL at the start of the SDK's error messages. It is removed for a client that has not logged in.
 */
const URL_PREFIX = /^\w+:\/\/\S*: /

export class ConnectionLogin {
  /** The connection's SDK client. Undefined until the login has succeeded. */
  client: Client | undefined
  /** After version 0 of SaslHandshake, the next frame is the SASL token without a request header. */
  expectsBareToken = false
  /** Whether the login has failed. The connection is then closed after the response. */
  hasFailed = false
  readonly #connect: (login: Login) => Promise<Client>
  #isHandshakeDone = false

  constructor(connect: (login: Login) => Promise<Client>) {
    this.#connect = connect
  }

  handshake({ mechanism }: Request<'SaslHandshake'>, version: number): Response<'SaslHandshake'> {
    const mechanisms = [MECHANISM]
    if (this.client !== undefined || this.#isHandshakeDone) return { errorCode: Code.illegalSaslState, mechanisms }
    this.hasFailed = mechanism !== MECHANISM
    if (this.hasFailed) return { errorCode: Code.unsupportedSaslMechanism, mechanisms }
    this.#isHandshakeDone = true
    this.expectsBareToken = version === 0
    return { mechanisms }
  }

  /**
   * Serves SaslAuthenticate. Rejects, which closes the connection, if the cluster cannot check the login right now. An
   * error response would make the client give up instead of retrying.
   */
  async authenticate(token: Buffer): Promise<Response<'SaslAuthenticate'>> {
    if (this.client !== undefined || !this.#isHandshakeDone) {
      return { errorCode: Code.illegalSaslState, errorMessage: 'SaslAuthenticate must follow SaslHandshake, once' }
    }
    this.expectsBareToken = false
    const [actingAs, user = '', password, ...rest] = token.toString().split('\0')
    try {
      if (password === undefined || rest.length > 0 || (actingAs !== '' && actingAs !== user)) {
        throw new MeshError('Unauthorized', 'the PLAIN token is malformed, or names two different users')
      }
      this.client = await this.#connect({ user, password, isAnonymous: false })
      return {}
    } catch (error) {
      if (!(error instanceof MeshError) || (error.code !== 'Unauthorized' && error.code !== 'Forbidden')) throw error
      this.hasFailed = true
      return { errorCode: Code.saslAuthenticationFailed, errorMessage: error.message.replace(URL_PREFIX, '') }
    }
  }

  /** Logs in without credentials. Called at the first ordinary request of a connection that has not used SASL. */
  async anonymously(): Promise<Client> {
    if (this.#isHandshakeDone) throw new ProtocolError('SaslAuthenticate must follow SaslHandshake')
    this.client = await this.#connect({ user: '', password: '', isAnonymous: true }).catch((error: unknown) => {
      const isRefused = error instanceof MeshError && error.code === 'Unauthorized'
      throw isRefused ? new ProtocolError('the cluster needs a login, and the client has not used SASL PLAIN') : error
    })
    return this.client
  }
}
