/**
 * The login of one attached session. It ends the connection when its credentials are revoked or have expired, and can be
 * renewed in place for the same user.
 */
import type { Clock } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { CERTIFICATE_ISSUER } from '../../wire/model/trust.ts'
import type { Access, Credentials, User } from '../auth/access.ts'
import type { FrameSocket } from '../net/frame-socket.ts'

/** A deadline is a time of the wall clock, which may be set while a timer runs. So it is checked at least this often. */
const CHECK_MS = 60_000

export class SessionLogin {
  #user: User
  readonly #socket: FrameSocket
  readonly #access: Access
  readonly #clock: Clock
  readonly #flush: () => void
  #cancelTimer = () => {}

  /** `flush` sends the session's batched frames, before its socket is closed. */
  constructor(user: User, socket: FrameSocket, { access, clock }: { access: Access; clock: Clock }, flush: () => void) {
    this.#user = user
    this.#socket = socket
    this.#access = access
    this.#clock = clock
    this.#flush = flush
    socket.onClose(() => this.#cancelTimer())
  }

  get user(): User {
    return this.#user
  }

  /** The time until the token or certificate expires, negative after that. Undefined if the login does not expire. */
  get expiresInMs(): number | undefined {
    const { identity } = this.#user
    return identity && Math.floor(this.#access.remainingMs(identity.expiresAtMs))
  }

  /** Whether the login was that of a trusted identity, which has expired or is no longer trusted. */
  get isRevoked(): boolean {
    return this.#user.identity !== undefined && !this.#access.isCurrent(this.#user)
  }

  /** Closes the socket if the login is no longer valid. Otherwise the check is repeated at the login's deadline. */
  check(): void {
    this.#cancelTimer()
    if (!this.#socket.open) return
    const { deadlineMs } = this.#user
    if (!this.#access.isCurrent(this.#user)) {
      this.#flush()
      this.#socket.fail(new MeshError('Unauthorized', this.#whyEnded()))
    } else if (this.#access.hasOutdatedClaims(this.#user)) {
      // The credentials are still valid, so the client should connect again. It then gets a new session.
      this.#flush()
      this.#socket.fail(new MeshError('Connection', "the user's placeholders name other claims now"))
    } else if (deadlineMs !== undefined) {
      const delayMs = Math.min(CHECK_MS, Math.max(1, this.#access.remainingMs(deadlineMs)))
      this.#cancelTimer = this.#clock.setTimer(delayMs, () => this.check())
    }
  }

  /** Rejects like `Access.authenticate`, with Forbidden for another principal, or with SessionLost. The login then stays. */
  async renew(credentials: Credentials): Promise<User> {
    const { name, kind } = this.#user
    const user = await this.#access.authenticate({ ...credentials, isRenewal: true }, this.#socket.address)
    if (!this.#socket.open) throw new MeshError('SessionLost', 'the session has ended')
    if (user.name !== name || user.kind !== kind) {
      throw new MeshError('Forbidden', 'the new token belongs to another user than the connection')
    }
    if (user.principal !== this.#user.principal) {
      throw new MeshError('Forbidden', "the new token has other values for the user's placeholders than the connection")
    }
    this.#user = user
    this.check()
    return user
  }

  #whyEnded(): string {
    const { kind, identity, deadlineMs = 0 } = this.#user
    if (kind === 'anybody') return 'the cluster has users now: log in as one'
    if (this.#socket.accessKeyId !== undefined) return 'the user or the access key has changed'
    if (identity === undefined) return 'the user, the password or the token has changed'
    const credential = identity.issuer === CERTIFICATE_ISSUER ? 'certificate' : 'token'
    const hasExpired = this.#access.remainingMs(deadlineMs) <= 0
    return hasExpired ? `the ${credential} has expired` : `the user no longer trusts this ${credential}`
  }
}
