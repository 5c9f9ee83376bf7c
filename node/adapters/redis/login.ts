/**
 * The login of a connection, by password, token or certificate, and its renewal. A client on loopback needs no login
 * while the cluster has no users and no tokens.
 */

import { createHash } from 'node:crypto'
import type { Socket } from 'node:net'
import type { Client } from '../../../client/index.ts'
import { RawClient } from '../../../client/raw/index.ts'
import { type ErrorCode, MeshError } from '../../../wire/errors.ts'
import { CERTIFICATE_ISSUER } from '../../../wire/model/trust.ts'
import type { User } from '../../auth/access.ts'
import { socketIdentity } from '../../auth/identity.ts'
import type { Throttle } from '../../auth/rate-quotas.ts'
import { systemClock } from '../../base/clock.ts'
import { isLoopbackHost } from '../../config/address.ts'
import { errorOf, noLogin } from '../../redis-keyspace/base/errors.ts'
import { ErrorReply } from '../../redis-keyspace/base/replies.ts'
import type { AdapterHost } from '../shared/adapter.ts'
import { type FormerLogin, isRenewable, type Login, textOf } from '../shared/login.ts'
import type { ClientDetails } from './client-details.ts'

/** Converts the error `Unauthorized` to a reply. */
type Rejection = (error: MeshError) => ErrorReply

const ANONYMOUS: Login = { user: '', password: '', isAnonymous: true }
const refusedToken: Rejection = (error) => new ErrorReply(`WRONGPASS ${textOf(error)}`)
const untrustedCertificate: Rejection = (error) => new ErrorReply(`NOAUTH Authentication required: ${textOf(error)}`)
const wrongPassword = new ErrorReply('WRONGPASS invalid username-password pair or user is disabled.')
/** Clients recognize Redis's text, and ioredis goes on without a login. */
const noPassword = new ErrorReply(
  'ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?',
)
/** The codes with which a login fails at a node that is stopping. */
const STOPPING: readonly ErrorCode[] = ['Closed', 'Draining', 'Connection', 'SessionLost']
/**
 * Words that reveal an HTTP request. Any web page can send such a request to loopback, and the lines of its body would
 * otherwise run as Redis inline commands.
 */
export const HTTP_WORDS = new Set(['POST', 'HOST:'])
/** The default of Redis's `tcp-keepalive`. */
export const KEEP_ALIVE_MS = 300_000

/** A session keeps this much of its client's name in the log. The list of connections asks the node for the whole. */
const SESSION_NAME_CHARS = 60

/** What the list of connections shows of a client. */
interface ListedClient {
  readonly name: Buffer | undefined
  readonly details: Pick<ClientDetails, 'openedMs'>
}

export class ConnectionLogin {
  /** Applies the quotas on rates of the current login. */
  throttle: Throttle | undefined
  readonly #host: AdapterHost
  readonly #socket: Socket
  readonly #isLoopback: boolean
  readonly #onLost: () => void
  #client: Client | undefined
  #raw: RawClient | undefined
  #login: Login | FormerLogin | undefined
  /** The resolved user. It is kept here, since the host forgets it when the session ends. */
  #user: User | undefined
  /** Whether the client has a certificate that has not been tried, and has sent no other credentials. */
  #hasCertificate: boolean
  #certificateLogin: Promise<unknown> | undefined
  #credentialsId = ''
  /** Absent for a client of Sentinel, whose connection must outlast a time without a leader. */
  readonly #listed: ListedClient | undefined
  /** Settles when the most recent attempt to log in has ended. */
  #attempt: Promise<unknown> | undefined
  #cancelTimer = () => {}

  /**
   * `onLost` is called if a required login does not come in time, or if the cluster ends the session because this node
   * has no leader or the user was changed. It is also called if the node cannot check a login, since the client's next
   * commands would get NOAUTH, which no client retries.
   */
  constructor(host: AdapterHost, socket: Socket, onLost: () => void, listed?: ListedClient) {
    this.#listed = listed
    this.#host = host
    this.#socket = socket
    this.#isLoopback = isLoopbackHost(socket.remoteAddress ?? '')
    this.#onLost = onLost
    this.#hasCertificate = socketIdentity(socket) !== undefined
    this.#startTimer()
  }

  /** Undefined until the client authenticates, sends a command that needs the cluster, or `appear` logs it in. */
  get raw(): RawClient | undefined {
    return this.#raw
  }

  /** Identifies the login's credentials. Logins with the same id have the same permissions and are revoked together. */
  get credentialsId(): string {
    return this.#credentialsId
  }

  get isNeeded(): boolean {
    return this.#raw === undefined && !this.#isOpen
  }

  /** Whether the next command that needs a login should first try the client's certificate. */
  get mayUseCertificate(): boolean {
    return this.#hasCertificate && this.isNeeded
  }

  /** Whether the client must be able to send AUTH at any time, because its token expires. */
  get isRenewable(): boolean {
    return isRenewable(this.#user)
  }

  get #isOpen(): boolean {
    return this.#isLoopback && this.#host.access.isOpen
  }

  /**
   * Rejects with an error reply if the login fails. A previous login then stays in effect, unless it was that of the
   * certificate. Where no login is needed, the user `default` may give any password, as in Redis.
   */
  async authenticate(named: string | undefined, password: string, name: string): Promise<User | undefined> {
    this.#hasCertificate = false
    const attempt = this.#authenticate(named, password, name, this.#attempt)
    this.#attempt = attempt.catch(() => {})
    await attempt.catch((thrown: unknown) => {
      if (this.#user?.identity?.issuer === CERTIFICATE_ISSUER) void this.#logOut()
      // A starting node looks open until it has replayed its users, so only the outcome of the login can tell.
      throw thrown === wrongPassword && named === undefined && this.#isOpen ? noPassword : thrown
    })
    return this.#user
  }

  /** Call it if `mayUseCertificate`. Rejects with an error reply. */
  withCertificate(name: string): Promise<unknown> {
    this.#certificateLogin ??= this.#connect(ANONYMOUS, name, untrustedCertificate).finally(() => {
      this.#hasCertificate = false
    })
    this.#attempt = this.#certificateLogin.catch(() => {})
    return this.#certificateLogin
  }

  async anonymously(name: string): Promise<RawClient> {
    if (this.#raw !== undefined) return this.#raw
    // `appear` may have begun to log in.
    const attempt = Promise.resolve(this.#attempt).then(
      () => this.#raw ?? this.#connect(ANONYMOUS, name, () => noLogin),
    )
    this.#attempt = attempt.catch(() => {})
    return attempt
  }

  /**
   * Opens a session for a client that needs no login, since the list of connections has only clients with one. That is
   * not done for each new socket, because health checks would then write to the log.
   */
  appear(): void {
    if (this.#listed === undefined || this.#raw !== undefined || !this.#isOpen) return
    if (this.#host.cluster.isReady) this.anonymously(this.#listed.name?.toString() ?? '').catch(() => {})
    else this.#startTimer()
  }

  /**
   * Returns a session in which to push back popped elements, even if the client's own has ended. Rejects with an error
   * reply or a MeshError.
   */
  async forPushBack(): Promise<RawClient> {
    if (this.#host.isAttached(this.#raw!.session)) return this.#raw!
    if (this.#user?.identity !== undefined) {
      // The token may have expired. The new session checks nothing, so no further request of the client may run.
      this.#onLost()
      this.#login = { formerUser: this.#user.name, principal: this.#user.principal }
    }
    return this.#connect(this.#login!, '', () => wrongPassword)
  }

  /** Returns to the state of a new connection. */
  async close(): Promise<void> {
    await this.#attempt
    this.#hasCertificate = socketIdentity(this.#socket) !== undefined
    this.#certificateLogin = undefined
    await this.#logOut()
  }

  async dispose(): Promise<void> {
    this.#cancelTimer()
    await this.#attempt
    await this.#closeClient()
  }

  /** Also starts the timeout for the next login. */
  #logOut(): Promise<void> {
    if (this.#client !== undefined) this.#startTimer()
    return this.#closeClient()
  }

  #startTimer(): void {
    this.#cancelTimer()
    this.#cancelTimer = systemClock.setTimer(this.#host.config.handshakeTimeoutMs, async () => {
      if (this.mayUseCertificate) void this.withCertificate('')
      this.appear()
      await this.#attempt
      if (this.isNeeded) this.#onLost()
    })
  }

  async #authenticate(named: string | undefined, password: string, name: string, earlier: unknown): Promise<void> {
    // The timer may have begun to log in with the certificate.
    await earlier
    const login = { user: named ?? 'default', password, isAnonymous: named === 'default' }
    const isToken = this.#host.access.claimsIdentity({ password })
    const rejection: Rejection = isToken ? refusedToken : () => wrongPassword
    try {
      if (await this.#renew(login, isToken, named)) return
    } catch (error) {
      if (!(error instanceof MeshError)) throw error
      if (error.code === 'Unauthorized') throw rejection(error)
      // Forbidden means that the secret is valid for someone else, as a node's token is.
      if (error.code !== 'Forbidden') throw errorOf({ code: error.code, message: textOf(error) })
    }
    await this.#connect(login, name, rejection)
  }

  /** Replaces the credentials of the session if they are for its user. Returns false if a new session is needed. */
  async #renew(login: Login, isToken: boolean, named: string | undefined): Promise<boolean> {
    const [host, raw, current, { password }] = [this.#host, this.#raw, this.#user, login]
    if (raw === undefined || current?.kind !== 'user' || password === '' || !host.isAttached(raw.session)) return false
    // With a provider's token, the typed name only chooses among several users. redis-py sends the claim `oid` there.
    let user = named ?? (isToken ? current.name : login.user)
    if (isToken && user !== current.name)
      user = (await host.access.authenticate({ ...login, isRenewal: true }, this.#socket.remoteAddress)).name
    if (user !== current.name) return false
    this.#remember({ ...login, user }, await host.renewLogin(raw.session, password))
    return true
  }

  #remember(login: Login | FormerLogin, user: User | undefined): void {
    this.#login = login
    this.#user = user
    // All logins with certificates look alike, so their identities must tell them apart.
    const credentials = JSON.stringify([login, user?.name, user?.identity])
    this.#credentialsId = createHash('sha256').update(credentials).digest('base64')
  }

  async #closeClient(): Promise<void> {
    const client = this.#client
    this.#client = undefined
    this.#raw = undefined
    this.#user = undefined
    await client?.close().catch(() => {})
  }

  async #connect(login: Login | FormerLogin, name: string, rejection: Rejection): Promise<RawClient> {
    let client: Client | undefined
    let user: User | undefined
    try {
      // `limitsOutput` exempts this client from the gateway's limit on unread output, which a single reply may exceed.
      // The adapter limits output itself: it runs no further request until the client has read its replies.
      client = await this.#host.logIn(this.#socket, login, listedName(name).slice(0, SESSION_NAME_CHARS), {
        limitsOutput: true,
        clientName: () => listedName(this.#listed?.name?.toString() ?? ''),
        openedMs: this.#listed?.details.openedMs,
      })
      user = this.#host.loginOf(RawClient.of(client).session)
    } catch (error) {
      void client?.close().catch(() => {})
      if (!(error instanceof MeshError)) throw error
      if (error.code === 'Unauthorized') throw rejection(error)
      this.#onLost()
      // Clients connect again after a closed connection, but some give up after any error reply to AUTH.
      if (STOPPING.includes(error.code)) throw new MeshError('SessionLost', 'this node is stopping')
      throw errorOf({ code: error.code, message: textOf(error) })
    }
    void this.#closeClient()
    this.#client = client
    this.#raw = RawClient.of(client)
    this.throttle = this.#host.throttleOf(this.#raw.session)
    this.#remember(login, user)
    void this.#watch(client)
    return this.#raw
  }

  async #watch(client: Client): Promise<void> {
    for await (const { type } of client.status()) if (type === 'closed' && this.#client === client) this.#onLost()
  }
}

function listedName(name: string): string {
  return `redis ${name}`.trim()
}
