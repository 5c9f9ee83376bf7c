/** The login of a connection: a password or a token, or none from loopback while the cluster has no users and tokens. */

import type { Socket } from 'node:net'
import type { Client } from '../../../client/index.ts'
import { RawClient } from '../../../client/raw/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { STREAMS_VERSION } from '../../../wire/model/stream.ts'
import { systemClock } from '../../base/clock.ts'
import { isLoopbackHost } from '../../config/address.ts'
import type { AdapterHost } from '../shared/adapter.ts'
import type { Login } from '../shared/login.ts'
import { ErrorReply } from './codec/replies.ts'
import { errorOf, noLogin } from './errors.ts'

/** The SDK's errors begin with the node's URL, which a client that has not logged in should not learn. */
const URL_PREFIX = /^\w+:\/\/\S*: /
const wrongPassword = new ErrorReply('WRONGPASS invalid username-password pair or user is disabled.')

export class ConnectionLogin {
  readonly #host: AdapterHost
  readonly #socket: Socket
  readonly #isLoopback: boolean
  readonly #onLost: () => void
  #client: Client | undefined
  #raw: RawClient | undefined
  /** Settles when the latest attempt to log in has ended. */
  #attempt: Promise<unknown> | undefined
  #cancelTimer = () => {}

  /**
   * `onLost`: a login that is needed has not come in time, or the cluster has ended the session, because this node has
   * no leader or the user was changed.
   */
  constructor(host: AdapterHost, socket: Socket, onLost: () => void) {
    this.#host = host
    this.#socket = socket
    this.#isLoopback = isLoopbackHost(socket.remoteAddress ?? '')
    this.#onLost = onLost
    this.#startTimer()
  }

  /** Undefined until the first command that needs the cluster. */
  get raw(): RawClient | undefined {
    return this.#raw
  }

  get isNeeded(): boolean {
    return this.#raw === undefined && !(this.#isLoopback && this.#host.access.isOpen)
  }

  /** Rejects with an error reply, and then keeps the former login. */
  async authenticate(user: string, password: string, name: string): Promise<void> {
    const attempt = this.#connect({ user, password, isAnonymous: false }, name, wrongPassword)
    this.#attempt = attempt.catch(() => {})
    await attempt
  }

  async anonymously(name: string): Promise<RawClient> {
    return this.#raw ?? (await this.#connect({ user: '', password: '', isAnonymous: true }, name, noLogin))
  }

  /** Logs out. The time for the next login begins. */
  async close(): Promise<void> {
    if (this.#client !== undefined) this.#startTimer()
    await this.#closeClient()
  }

  /** Call it when the connection has ended. */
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
      // One reply may exceed what the gateway lets a client leave unread. No further request runs until it is read.
      client = await this.#host.logIn(this.#socket, login, `redis ${name}`.trim().slice(0, 60), { limitsOutput: true })
      await RawClient.of(client).require(STREAMS_VERSION, 'Redis adapter')
    } catch (error) {
      void client?.close().catch(() => {})
      if (!(error instanceof MeshError)) throw error
      if (error.code === 'Unauthorized') throw rejection
      throw errorOf({ code: error.code, message: error.message.replace(URL_PREFIX, '') })
    }
    void this.#closeClient()
    this.#client = client
    this.#raw = RawClient.of(client)
    void this.#watch(client)
    return this.#raw
  }

  async #watch(client: Client): Promise<void> {
    for await (const { type } of client.status()) if (type === 'closed' && this.#client === client) this.#onLost()
  }
}
