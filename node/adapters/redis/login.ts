/**
 * The login of a connection, by password or token. A client on loopback needs no login while the cluster has no users
 * and no tokens.
 */

import { createHash } from 'node:crypto'
import type { Socket } from 'node:net'
import type { Client } from '../../../client/index.ts'
import { RawClient } from '../../../client/raw/index.ts'
import { type ErrorCode, MeshError } from '../../../wire/errors.ts'
import { featureVersions } from '../../../wire/features.ts'
import { systemClock } from '../../base/clock.ts'
import { isLoopbackHost } from '../../config/address.ts'
import { errorOf, noLogin } from '../../keyspace/base/errors.ts'
import { ErrorReply } from '../../keyspace/base/replies.ts'
import type { AdapterHost } from '../shared/adapter.ts'
import type { Login } from '../shared/login.ts'

/** The SDK's errors begin with the node's URL, which a client that has not logged in should not learn. */
const URL_PREFIX = /^\w+:\/\/\S*: /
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

export class ConnectionLogin {
  readonly #host: AdapterHost
  readonly #socket: Socket
  readonly #isLoopback: boolean
  readonly #onLost: () => void
  #client: Client | undefined
  #raw: RawClient | undefined
  #login: Login | undefined
  #credentialsId = ''
  /** Settles when the most recent attempt to log in has ended. */
  #attempt: Promise<unknown> | undefined
  #cancelTimer = () => {}

  /**
   * `onLost` is called if a required login does not come in time, or if the cluster ends the session because this node
   * has no leader or the user was changed. It is also called if the node cannot check a login, since the client's next
   * commands would get NOAUTH, which no client retries.
   */
  constructor(host: AdapterHost, socket: Socket, onLost: () => void) {
    this.#host = host
    this.#socket = socket
    this.#isLoopback = isLoopbackHost(socket.remoteAddress ?? '')
    this.#onLost = onLost
    this.#startTimer()
  }

  /** Undefined until the client authenticates, or sends a command that needs the cluster. */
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

  get #isOpen(): boolean {
    return this.#isLoopback && this.#host.access.isOpen
  }

  /**
   * Rejects with an error reply if the login fails. Any previous login then stays in effect. Where no login is needed,
   * the user `default` may give any password, as in Redis.
   */
  async authenticate(named: string | undefined, password: string, name: string): Promise<void> {
    const login = { user: named ?? 'default', password, isAnonymous: named === 'default' }
    const attempt = this.#connect(login, name, wrongPassword)
    this.#attempt = attempt.catch(() => {})
    // A starting node looks open until it has replayed its users, so only the outcome of the login can tell.
    await attempt.catch((thrown: unknown) => {
      throw thrown === wrongPassword && named === undefined && this.#isOpen ? noPassword : thrown
    })
  }

  async anonymously(name: string): Promise<RawClient> {
    return this.#raw ?? (await this.#connect({ user: '', password: '', isAnonymous: true }, name, noLogin))
  }

  /** Repeats the last login if its session has ended. Rejects with an error reply or a MeshError. */
  async renewed(): Promise<RawClient> {
    const raw = this.#raw!
    return this.#host.isAttached(raw.session) ? raw : await this.#connect(this.#login!, '', wrongPassword)
  }

  /** Logs out, and starts the timeout for the next login. */
  async close(): Promise<void> {
    if (this.#client !== undefined) this.#startTimer()
    await this.#closeClient()
  }

  async dispose(): Promise<void> {
    this.#cancelTimer()
    await this.#closeClient()
  }

  #startTimer(): void {
    this.#cancelTimer()
    this.#cancelTimer = systemClock.setTimer(this.#host.config.handshakeTimeoutMs, async () => {
      await this.#attempt
      if (this.isNeeded) this.#onLost()
    })
  }

  async #closeClient(): Promise<void> {
    const client = this.#client
    this.#client = undefined
    this.#raw = undefined
    await client?.close().catch(() => {})
  }

  async #connect(login: Login, name: string, rejection: ErrorReply): Promise<RawClient> {
    let client: Client | undefined
    try {
      // `limitsOutput` exempts this client from the gateway's limit on unread output, which a single reply may exceed.
      // The adapter limits output itself: it runs no further request until the client has read its replies.
      client = await this.#host.logIn(this.#socket, login, `redis ${name}`.trim().slice(0, 60), { limitsOutput: true })
      await RawClient.of(client).require(featureVersions.streams, 'Redis adapter')
    } catch (error) {
      void client?.close().catch(() => {})
      if (!(error instanceof MeshError)) throw error
      if (error.code === 'Unauthorized') throw rejection
      this.#onLost()
      // Clients connect again after a closed connection, but some give up after any error reply to AUTH.
      if (STOPPING.includes(error.code)) throw new MeshError('SessionLost', 'this node is stopping')
      throw errorOf({ code: error.code, message: error.message.replace(URL_PREFIX, '') })
    }
    void this.#closeClient()
    this.#client = client
    this.#login = login
    this.#raw = RawClient.of(client)
    this.#credentialsId = createHash('sha256').update(JSON.stringify(login)).digest('base64')
    void this.#watch(client)
    return this.#raw
  }

  async #watch(client: Client): Promise<void> {
    for await (const { type } of client.status()) if (type === 'closed' && this.#client === client) this.#onLost()
  }
}
