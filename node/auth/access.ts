/**
 * Who a caller is, and what the caller may do. Every credential is checked here, whichever door it came through, and
 * the doors and the gateway ask here for every right. The replicated machine judges log frames by the same rules
 * (`isAllowed`), so that all replicas decide alike.
 *
 * The users are part of the replicated state, and their rights are looked up at each question. So a change takes effect
 * at once, for open connections too. Holders of a token of the configuration may do everything. While
 * the node has no tokens and the cluster has no users, everybody may do everything.
 */
import { createHmac, timingSafeEqual } from 'node:crypto'
import type { Clock } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { isAllowed, loginNameProblem, missingRight, type Permissions, type Right } from '../../wire/model/rights.ts'
import { systemClock } from '../base/clock.ts'
import { type AuditEntry, FailedLoginLog, tellAudit } from '../logging/audit.ts'
import type { Logger } from '../logging/logger.ts'
import { Logins } from './login-throttle.ts'
import { digest, digestToken, hashPassword, isPassword, nobodysPassword } from './passwords.ts'

/** Users whose passwords are remembered. */
const SHOWN_MAX = 10_000

/** What a caller shows: a token, or a user's name and password. A ticket of an earlier login saves the password's check. */
export interface Credentials {
  readonly token?: string | undefined
  readonly user?: string | undefined
  readonly password?: string | undefined
  readonly ticket?: string | undefined
}

/** Who a caller is. The rights follow from the present state of the cluster, so `Access.may` has to be asked for them. */
export interface User {
  /** The name of a replicated user; empty for everybody else. Sessions belong to it. */
  readonly name: string
  readonly kind: 'anybody' | 'tokenHolder' | 'user'
  /** What the user has logged in with: the stored hash of the password, or the digest of the token. */
  readonly proof?: string
}

/** A user as the cluster stores it. */
export interface KnownUser extends Permissions {
  readonly name: string
  /** A hash; empty if the user has no password. */
  readonly password: string
  /** Digests by the names of the tokens. */
  readonly tokens: ReadonlyMap<string, string>
}

/** `Machine`: the users of the cluster. */
export interface UserDirectory {
  readonly userCount: number
  users(): readonly KnownUser[]
  user(name: string): KnownUser | undefined
  userWithToken(digest: string): KnownUser | undefined
}

export interface AccessOptions {
  /** Default: there are no users. */
  readonly users?: () => UserDirectory
  /** What the members share. Tickets of one node are valid on all of them. */
  readonly secret?: string
  /** A token for clients within this process. */
  readonly ownToken?: string | undefined
  /** Gets the audit log. Default: nobody does. */
  readonly logger?: Logger
  readonly clock?: Pick<Clock, 'now' | 'setTimer'>
}

const anybody: User = { name: '', kind: 'anybody' }
const tokenHolder: User = { name: '', kind: 'tokenHolder' }
const nobody: UserDirectory = { userCount: 0, users: () => [], user: () => undefined, userWithToken: () => undefined }

export class Access {
  readonly #tokens: readonly Buffer[]
  readonly #ownToken: Buffer | undefined
  readonly #options: AccessOptions
  readonly #logins: Logins
  /** The password that each user has shown last, as a digest with its stored hash. So it is hashed once, not each time. */
  readonly #shown = new Map<string, Buffer>()
  readonly #failureLog: FailedLoginLog | undefined
  #failed = 0

  /** `tokens`: those of the configuration, without white space around them. */
  constructor(tokens: readonly string[], options: AccessOptions = {}) {
    this.#tokens = tokens.map(digest)
    this.#ownToken = options.ownToken === undefined ? undefined : digest(options.ownToken)
    this.#options = options
    const { clock = systemClock, logger } = options
    this.#logins = new Logins(clock)
    this.#failureLog = logger && new FailedLoginLog(logger, () => clock.now())
  }

  /** Everybody may do everything: the node has no tokens, and the cluster no users. */
  get isOpen(): boolean {
    return this.#tokens.length === 0 && this.#users.userCount === 0
  }

  get hasUsers(): boolean {
    return this.#users.userCount > 0
  }

  /** Logins that were refused since the node started. */
  get failedLogins(): number {
    return this.#failed
  }

  get #users(): UserDirectory {
    return this.#options.users?.() ?? nobody
  }

  /**
   * Resolves with the user who shows these credentials. Rejects with MeshError: Unauthorized, or Overloaded if too many
   * passwords wait for their check. `address` is the caller's.
   */
  async authenticate(credentials: Credentials, address = ''): Promise<User> {
    const known = this.recognise(credentials)
    if (known !== undefined) return known
    const { user: name = '', password } = credentials
    if (password === undefined) throw this.refusal(credentials, address)
    // Unknown users take as long as others, so that the delay does not tell who exists.
    const stored = this.#users.user(name)?.password || nobodysPassword
    const check = () => this.#isPassword(name, password, stored)
    const isRight = await this.#logins.attempt(name, address, check, digestToken(`${stored}\n${password}`))
    // The user may have changed meanwhile.
    if (!isRight || this.#users.user(name)?.password !== stored) throw this.refusal(credentials, address)
    return { name, kind: 'user', proof: stored }
  }

  /** Returns the user if that takes no time: for everything but a password that has to be hashed. */
  recognise({ token, user, password, ticket }: Credentials): User | undefined {
    if (token !== undefined && this.#ownToken !== undefined && timingSafeEqual(this.#ownToken, digest(token))) {
      return tokenHolder
    }
    if (this.isOpen) return anybody
    if (user !== undefined || password !== undefined) return this.#withTicket(user ?? '', ticket)
    // White space around a token comes from a file or an environment variable.
    const text = token?.trim() ?? ''
    if (text === '') return undefined
    const shown = digest(text)
    // Every token is compared, each in constant time, so the delay of the answer tells nothing about the tokens.
    const matches = this.#tokens.filter((known) => timingSafeEqual(known, shown))
    if (matches.length > 0) return tokenHolder
    const proof = digestToken(text)
    const known = this.#users.userWithToken(proof)
    return known === undefined ? undefined : { name: known.name, kind: 'user', proof }
  }

  /** Counts and logs a failed login. Returns the error for the caller, which tells strangers nothing about users. */
  refusal({ token, user, password }: Credentials, address?: string): MeshError {
    this.#failed++
    if (user !== undefined || password !== undefined) {
      const isName = user !== undefined && loginNameProblem('user', user) === undefined
      this.#failureLog?.add(isName ? user : 'unknown', address || undefined, 'password')
      return new MeshError('Unauthorized', 'the user or the password is not accepted')
    }
    // Browsers first come without credentials, to learn whether they need any.
    if (token !== undefined) this.#failureLog?.add('unknown', address || undefined, 'token')
    const problem =
      token === undefined ? 'the cluster needs a token, or a user and a password' : 'the token is not accepted'
    return new MeshError('Unauthorized', problem)
  }

  /**
   * Whether the user has the right: for a topic, for the name of a queue, or for everything that a pattern matches.
   * Without a subject: for any at all.
   */
  may(user: User | undefined, right: Right, subject?: string): boolean {
    switch (user?.kind) {
      case undefined:
        return false
      case 'anybody':
        return this.isOpen
      case 'tokenHolder':
        return true
      case 'user':
        return isAllowed(this.#users.user(user.name), right, subject)
    }
  }

  /** Throws MeshError Forbidden, which names the right, if the user does not have it. */
  require(user: User, right: Right, subject?: string): void {
    if (!this.may(user, right, subject)) throw new MeshError('Forbidden', missingRight(user.name, right, subject))
  }

  /** Writes a line of the audit log about something that the user has asked this node for. */
  audit(user: User, entry: Omit<AuditEntry, 'by'>): void {
    const { logger } = this.#options
    if (logger !== undefined) tellAudit(logger, { by: user.name || user.kind, ...entry })
  }

  /** Hashes a new password, for the log. */
  hashPassword(password: string, address = ''): Promise<string> {
    return this.#logins.inTurn(address, () => hashPassword(password))
  }

  /** Digests a new token, for the log. */
  digestToken(token: string): string {
    // White space around a token does not count when it is shown.
    return digestToken(token.trim())
  }

  /** Whether the user could still log in with the same credentials. */
  isCurrent({ kind, name, proof }: User): boolean {
    if (kind !== 'user') return kind === 'tokenHolder' || this.isOpen
    const known = this.#users.user(name)
    if (known === undefined || proof === undefined) return false
    return known.password === proof || [...known.tokens.values()].includes(proof)
  }

  /**
   * Returns a ticket with which this user can log in on every node without the check of a password. It is valid until
   * the password changes.
   */
  ticketFor({ kind, name, proof = '' }: User): string | undefined {
    return kind === 'user' && this.#users.user(name)?.password === proof ? this.#signature(name, proof) : undefined
  }

  #withTicket(name: string, ticket: string | undefined): User | undefined {
    const proof = this.#users.user(name)?.password
    if (ticket === undefined || !proof) return undefined
    const isValid = timingSafeEqual(digest(ticket), digest(this.#signature(name, proof)))
    return isValid ? { name, kind: 'user', proof } : undefined
  }

  /** Somebody who knows only a checkpoint, or only the secret, cannot make a ticket. */
  #signature(name: string, proof: string): string {
    return createHmac('sha256', `${this.#options.secret ?? ''}\n${proof}`)
      .update(name)
      .digest('base64url')
  }

  async #isPassword(name: string, password: string, stored: string): Promise<boolean> {
    const shown = digest(`${stored}\n${password}`)
    const last = this.#shown.get(name)
    if (last !== undefined && timingSafeEqual(last, shown)) return true
    const isRight = await isPassword(password, stored)
    if (isRight) this.#remember(name, shown)
    return isRight
  }

  #remember(name: string, shown: Buffer): void {
    if (this.#shown.size >= SHOWN_MAX) this.#shown.clear()
    this.#shown.set(name, shown)
  }
}
