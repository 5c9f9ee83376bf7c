/**
 * Authentication and authorization. The listeners and the gateway check every credential and every permission here. The
 * state machine checks log frames by the same rules (`isAllowed`), so that all replicas decide alike.
 *
 * Users are part of the replicated state, and their permissions are looked up on every check. So a change takes effect
 * at once, for open connections too. A token from the configuration grants all permissions. While the node has no
 * tokens and the cluster has no users, every caller has all permissions.
 */

import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import type { Clock } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import type { AccessKey } from '../../wire/model/permissions/credentials.ts'
import {
  isAllowed,
  missingToPublish,
  type NamedPermissions,
  type Need,
  type StreamNames,
} from '../../wire/model/permissions/decisions.ts'
import { type LoginRefusal, RefusedLogin } from '../../wire/model/permissions/login-refusal.ts'
import { refusalText } from '../../wire/model/permissions/refusals.ts'
import type { UserQuotas } from '../../wire/model/quotas.ts'
import { CERTIFICATE_ISSUER, type Identity } from '../../wire/model/trust.ts'
import { truncate } from '../../wire/values/truncate.ts'
import { systemClock } from '../base/clock.ts'
import { type AuditEntry, FailedLoginLog, logAudit } from '../logging/audit.ts'
import type { Logger } from '../logging/logger.ts'
import { AccessKeys } from './access-keys.ts'
import { deadlineOf, describeIdentity, type VerifiedIdentity } from './identity.ts'
import { InvalidToken, type Issuers } from './issuers.ts'
import { LoginThrottle } from './login-throttle.ts'
import { digest, digestToken, hashPassword, isPassword, unmatchableHash } from './passwords.ts'
import { isDistinct, principalFor } from './principal.ts'
import { RateQuotas } from './rate-quotas.ts'
import { deriveVerifiers, type ScramHash, type ScramVerifier, unmatchableVerifier, verifierIn } from './scram.ts'

/** The maximum number of users whose verified passwords are cached. */
const VERIFIED_MAX = 10_000
/** The reason for a failed login may quote parts of a token's header. */
const REASON_CHARS_MAX = 300
/** How many users an error names if several trust an identity. */
const NAMED_USERS_MAX = 20

/**
 * A token, or a user name and password. `ticket` is a proof that a node has issued at an earlier login with that
 * password, and skips the slow password check. A provider's token may be given as `token` or as `password`. `user` then
 * chooses among the users that trust it.
 */
export interface Credentials {
  readonly token?: string | undefined
  readonly user?: string | undefined
  readonly password?: string | undefined
  readonly ticket?: string | undefined
  /** The verified certificate of the client's socket. It counts only without a token and a password. */
  readonly identity?: VerifiedIdentity | undefined
  /**
   * Set if the connection is logged in already. Its token then does not wait behind those of new connections, so a flood
   * of wrong tokens from the same address cannot make it fail.
   */
  readonly isRenewal?: boolean
}

/** An authenticated caller. Its permissions depend on the current cluster state: check them with `Access.may`. */
export interface User {
  /** The name of the user in the cluster's state. Empty for a caller with a node's token or without authentication. */
  readonly name: string
  readonly kind: 'anybody' | 'tokenHolder' | 'user'
  /**
   * The credential of the login: the stored hash of the password, the digest of the token, the access key's id, or the
   * trust rule. `isCurrent` uses it to detect that the credential was changed or revoked.
   */
  readonly proof?: string
  /** Set if the caller has logged in with an identity that the user trusts. */
  readonly identity?: VerifiedIdentity
  /** Set if the user's placeholders name claims: the name with that identity's values. Read it with `principalOf`. */
  readonly principal?: string | undefined
  /** When the login of that identity ends, in milliseconds since 1970. */
  readonly deadlineMs?: number
}

export interface KnownUser extends NamedPermissions {
  readonly name: string
  /** The scrypt hash of the user's password; empty if the user has no password. */
  readonly password: string
  /** The SCRAM verifiers of the password; empty unless the user has opted in. */
  readonly scram: string
  readonly tokens: ReadonlyMap<string, string>
  readonly accessKeys: ReadonlySet<string>
  readonly trust: { has(rule: string): boolean }
  /** The claims that the user's placeholders name, sorted. */
  readonly claims: readonly string[]
  readonly quotas: UserQuotas
}

/** Looks up the users of the cluster. The state machine implements it. */
export interface UserDirectory extends StreamNames {
  readonly count: number
  stored(name: string): KnownUser | undefined
  permissionsOf(principal: string): NamedPermissions | undefined
  withToken(digest: string): KnownUser | undefined
  withAccessKey(id: string): KnownUser | undefined
  /** All trust rules that match the identity. */
  trusting(identity: Identity): readonly { readonly user: string; readonly rule: string }[]
}

export interface AccessOptions {
  /** Returns the current users of the cluster. Default: there are no users. */
  readonly users?: () => UserDirectory
  /**
   * The secret that all nodes share. Login tickets are signed with it, so a ticket of one node is valid on all. Of a
   * list, the first signs, and each is accepted.
   */
  readonly secret?: string | readonly string[]
  /** The node option `accessKeySecret`, from which the secrets of access keys are derived. */
  readonly accessKeySecret?: string | undefined
  /** A token that grants all permissions, for SDK clients within the node's own process. */
  readonly ownToken?: string | undefined
  /** True if nobody but the holder of `ownToken` operates the cluster. */
  readonly hasOwnOperator?: boolean | undefined
  /** Verifies the tokens of identity providers. Default: there are no providers. */
  readonly issuers?: Issuers
  readonly wallNow?: () => number
  /** Receives the audit log. Default: no audit log. */
  readonly logger?: Logger
  readonly clock?: Pick<Clock, 'now' | 'setTimer'>
}

/**
 * The proof of a session in which the node itself cleans up for a user whose login has ended, and of the logins that
 * `meshmq/testing` makes up. No client on the network can have it.
 */
export const FORMER_LOGIN = 'a former login'

const anybody: User = { name: '', kind: 'anybody' }
const tokenHolder: User = { name: '', kind: 'tokenHolder' }
const noUsers: UserDirectory = {
  count: 0,
  stored: () => undefined,
  permissionsOf: () => undefined,
  withToken: () => undefined,
  withAccessKey: () => undefined,
  trusting: () => [],
  isStreamOrGroup: () => false,
}

export class Access {
  readonly rateQuotas: RateQuotas<User>
  readonly #tokens: readonly Buffer[]
  readonly #ownToken: Buffer | undefined
  readonly #options: AccessOptions
  readonly #secrets: readonly string[]
  readonly #logins: LoginThrottle
  readonly #accessKeys: AccessKeys
  /**
   * Caches successful password checks, so that scrypt does not run on every login. Maps a user name to a digest of the
   * last verified password combined with the user's stored hash.
   */
  readonly #verified = new Map<string, Buffer>()
  readonly #failureLog: FailedLoginLog | undefined
  /**
   * The key from which fake SCRAM salts are derived for users who have no SCRAM verifiers. With a cluster secret, all
   * nodes derive the same salt for a user.
   */
  readonly #saltKey: string | Buffer
  #failed = 0

  /** `tokens` are the client tokens from the node's configuration, without white space around them. */
  constructor(tokens: readonly string[], options: AccessOptions = {}) {
    this.#tokens = tokens.map(digest)
    this.#ownToken = options.ownToken === undefined ? undefined : digest(options.ownToken)
    this.#options = options
    this.#secrets = [options.secret ?? ''].flat()
    this.#saltKey = this.#secrets[0] || randomBytes(32)
    const { clock = systemClock, logger } = options
    this.#logins = new LoginThrottle(clock)
    this.rateQuotas = new RateQuotas({ clock, quotasOf: (name) => this.#users.stored(name)?.quotas, identityOf })
    this.#accessKeys = new AccessKeys(options.accessKeySecret)
    this.#failureLog = logger && new FailedLoginLog(logger, () => clock.now())
  }

  get isOpen(): boolean {
    return this.#tokens.length === 0 && this.#users.count === 0
  }

  /** Whether the operators would be locked out by a first user who is no admin. */
  get needsAdmin(): boolean {
    return this.isOpen && !this.#options.hasOwnOperator
  }

  get hasUsers(): boolean {
    return this.#users.count > 0
  }

  /** Logins that were refused since the node started. */
  get failedLogins(): number {
    return this.#failed
  }

  get #users(): UserDirectory {
    return this.#options.users?.() ?? noUsers
  }

  /**
   * Resolves with the user of these credentials. Rejects with MeshError: Unauthorized, Overloaded if too many
   * checks are queued, or NoQuorum if a provider's token cannot be checked now. `address` is the caller's IP address, for
   * the login throttle and the audit log.
   */
  async authenticate(credentials: Credentials, address = ''): Promise<User> {
    const known = this.authenticateSync(credentials)
    if (known !== undefined) return known
    const identity = await this.#identityOf(credentials, address)
    if (identity !== undefined) return this.#userTrusting(identity, credentials.user, address)
    const { user: name = '', password } = credentials
    if (password === undefined) throw this.rejectLogin(credentials, address)
    // Check against a dummy hash if the user has no password or is unknown, so that timing does not reveal who exists.
    const stored = this.#users.stored(name)?.password || unmatchableHash
    const check = () => this.#isPassword(name, password, stored)
    const isRight = await this.#logins.attempt(name, address, check, digestToken(`${stored}\n${password}`))
    // The user may have been removed, or have got a new password, while the password was being checked.
    if (!isRight || this.#users.stored(name)?.password !== stored) throw this.rejectLogin(credentials, address)
    return { name, kind: 'user', proof: stored }
  }

  /** Whether the credentials are a provider's token or a certificate, which only `authenticate` can check. */
  claimsIdentity({ token, password, identity }: Credentials): boolean {
    const secret = password ?? token
    return secret === undefined ? identity !== undefined : this.#options.issuers?.handles(secret.trim()) === true
  }

  /** Whether a login with this identity alone can succeed. */
  isTrusted(identity: Identity): boolean {
    return this.isOpen || this.#users.trusting(identity).length > 0
  }

  /** Unless the signature is right, only the log gets the reason for a refusal. */
  async #identityOf(credentials: Credentials, address: string): Promise<VerifiedIdentity | undefined> {
    const token = (credentials.password ?? credentials.token)?.trim()
    if (token === undefined) return credentials.identity
    const source = credentials.isRenewal ? `renewals from ${address}` : address
    return await this.#options.issuers?.verify(token, source).catch((error: unknown) => {
      throw error instanceof InvalidToken ? this.rejectLogin({ token }, address, error.message) : error
    })
  }

  #userTrusting(identity: VerifiedIdentity, named: string | undefined, address: string): User {
    const kind = identity.issuer === CERTIFICATE_ISSUER ? 'certificate' : 'token'
    const reject = (detail: string, refusal: LoginRefusal = {}) => {
      this.#failed++
      const reason = { identity: describeIdentity(identity), detail }
      this.#failureLog?.add(this.#loggedName(named), address || undefined, kind, reason)
      return new RefusedLogin(detail, refusal)
    }
    const deadlineMs = deadlineOf(identity)
    if (this.remainingMs(deadlineMs) <= 0) throw reject(`the ${kind} has expired`, { reason: 'expired' })
    const matches = this.#users.trusting(identity)
    const names = [...new Set(matches.map(({ user }) => user))]
    if (names.length === 0) throw reject(`no user trusts this ${kind}`)
    const chosen = names.length === 1 ? matches[0] : matches.find(({ user }) => user === named)
    if (chosen !== undefined) {
      const claims = this.#users.stored(chosen.user)?.claims ?? []
      if (!isDistinct(claims, identity)) {
        const needed = [...new Set([claims.join(' and '), 'sub'])].join(' or ')
        throw reject(`the user '${chosen.user}' needs the token's ${needed}, as a string or an integer below 2^53`)
      }
      const principal = this.#principalFor(chosen.user, identity)
      return {
        name: chosen.user,
        kind: 'user',
        proof: chosen.rule,
        identity,
        deadlineMs,
        ...(principal && { principal }),
      }
    }
    const listed = [...names.slice(0, NAMED_USERS_MAX), ...(names.length > NAMED_USERS_MAX ? ['…'] : [])].join(', ')
    throw reject(`several users trust this ${kind}, so name one of them: ${listed}`, {
      reason: 'several-users',
      users: names,
    })
  }

  #principalFor(name: string, identity: Identity): string | undefined {
    const claims = this.#users.stored(name)?.claims
    return claims?.length ? principalFor(name, claims, identity) : undefined
  }

  /** Whether the user's placeholders have come to name other claims since this login. */
  hasOutdatedClaims({ name, identity, principal }: User): boolean {
    return identity !== undefined && this.#principalFor(name, identity) !== principal
  }

  /** The time from now until a time of the wall clock. */
  remainingMs(untilMs: number): number {
    return untilMs - (this.#options.wallNow ?? Date.now)()
  }

  /**
   * Authenticates by a token or a login ticket, which needs no slow hash. Returns undefined for invalid credentials,
   * and for an identity or a password without a valid ticket, which only `authenticate` can check.
   */
  authenticateSync({ token, user, password, ticket }: Credentials): User | undefined {
    if (token !== undefined && this.#ownToken !== undefined && timingSafeEqual(this.#ownToken, digest(token))) {
      return tokenHolder
    }
    if (this.isOpen) return anybody
    if (password !== undefined || (user !== undefined && token === undefined))
      return this.#withTicket(user ?? '', ticket)
    // Ignore white space around a token, which a file or an environment variable often adds.
    const text = token?.trim() ?? ''
    if (text === '') return undefined
    const presented = digest(text)
    // Every token is compared, each in constant time, so timing reveals nothing about the tokens.
    const matches = this.#tokens.filter((known) => timingSafeEqual(known, presented))
    if (matches.length > 0) return tokenHolder
    const proof = digestToken(text)
    const known = this.#users.withToken(proof)
    return known === undefined || (user ?? known.name) !== known.name
      ? undefined
      : { name: known.name, kind: 'user', proof }
  }

  /** A user without verifiers gets one that matches no password, so that the exchange does not reveal who exists. */
  scramVerifier(name: string, hash: ScramHash): ScramVerifier {
    const stored = this.#users.stored(name)?.scram
    return stored ? verifierIn(stored, hash) : unmatchableVerifier(hash, this.#saltKey, name)
  }

  /**
   * Completes a SCRAM login, under the same throttle as logins with a password. `isRight` says whether the client's proof
   * has matched `verifier`. Rejects like `authenticate`.
   */
  async authenticateScram(name: string, verifier: ScramVerifier, isRight: boolean, address = ''): Promise<User> {
    // All correct SCRAM proofs of a user count as one login attempt, since a client opens many connections at once.
    await this.#logins.attempt(name, address, async () => isRight, isRight ? verifier.stored : Symbol())
    const known = this.#users.stored(name)
    if (!isRight || known === undefined || known.scram !== verifier.stored)
      throw this.rejectLogin({ user: name }, address)
    return { name, kind: 'user', proof: known.password }
  }

  /** Counts and logs a failed login. Returns the error for the caller, which reveals nothing about users. */
  rejectLogin({ token, user, password }: Credentials, address?: string, why?: string): MeshError {
    this.#failed++
    const detail = why ?? this.#options.issuers?.whyUnknown((password ?? token ?? '').trim())
    const reason = detail === undefined ? {} : { detail: truncate(detail, REASON_CHARS_MAX) }
    if (password !== undefined || (user !== undefined && token === undefined)) {
      this.#failureLog?.add(this.#loggedName(user), address || undefined, 'password', reason)
      return new MeshError('Unauthorized', 'the user or the password is not accepted')
    }
    // A login without credentials is not logged, since browsers first connect that way to find out whether any are
    // needed.
    if (token !== undefined) this.#failureLog?.add(this.#loggedName(user), address || undefined, 'token', reason)
    if (token !== undefined) return new MeshError('Unauthorized', 'the token is not accepted')
    return new RefusedLogin('the cluster needs a token, or a user and a password', { reason: 'no-credentials' })
  }

  /** Returns a new key, which no user has yet. Throws MeshError Precondition if the node has no `accessKeySecret`. */
  generateAccessKey(): AccessKey {
    return this.#accessKeys.generate()
  }

  /**
   * The user and the secret of an access key, for checking a signature. Undefined if no user has the key. Throws
   * MeshError Precondition if the node's `accessKeySecret` is missing, or is not that of the key.
   */
  accessKey(id: string): { readonly user: string; readonly secret: string } | undefined {
    const known = this.#users.withAccessKey(id)
    return known && { user: known.name, secret: this.#accessKeys.secretOf(id) }
  }

  /** A key's id is not secret, so verify the request's signature before calling this. */
  userOfAccessKey(id: string): User {
    const known = this.#users.withAccessKey(id)
    if (known === undefined) throw new MeshError('Unauthorized', 'no user has this access key')
    return { name: known.name, kind: 'user', proof: id }
  }

  /** Counts and logs a request with an unknown access key or a wrong signature. */
  rejectAccessKey(user: string, address: string | undefined): void {
    this.#failed++
    this.#failureLog?.add(this.#loggedName(user), address || undefined, 'accessKey')
  }

  /**
   * Whether the user has the permission for `subject`, which is a topic, a queue name, or a pattern. For a pattern the
   * permission must cover every matching name. Without a subject, the permission for any one name suffices.
   */
  may(user: User | undefined, permission: Need, subject?: string): boolean {
    switch (user?.kind) {
      case undefined:
        return false
      case 'anybody':
        return this.isOpen
      case 'tokenHolder':
        return true
      case 'user':
        return isAllowed(this.permissionsOf(principalOf(user)), permission, subject, this.#users)
    }
  }

  /**
   * Returns the permission to check before the user publishes on the topic. If a required permission is missing, that
   * permission is returned, so that the check fails and names it. Otherwise the result is `publish`.
   */
  needToPublish(user: User, topic: string): Need {
    return (
      (user.kind === 'user' && missingToPublish(this.permissionsOf(principalOf(user)), topic, this.#users)) || 'publish'
    )
  }

  permissionsOf(principal: string): NamedPermissions | undefined {
    return this.#users.permissionsOf(principal)
  }

  require(user: User, permission: Need, subject?: string): void {
    if (this.may(user, permission, subject)) return
    const known = user.kind === 'user' ? this.permissionsOf(principalOf(user)) : undefined
    throw new MeshError('Forbidden', refusalText(principalOf(user), known, permission, subject, this.#users))
  }

  audit(user: User, entry: Omit<AuditEntry, 'by'>): void {
    const { logger } = this.#options
    if (logger !== undefined) logAudit(logger, { ...actorOf(user), ...entry })
  }

  /** Waits in the same queue as password checks. */
  hashPassword(password: string, address = ''): Promise<string> {
    return this.#logins.enqueue(address, () => hashPassword(password))
  }

  /** Waits in the same queue as password checks. */
  deriveVerifiers(password: string, address = ''): Promise<string> {
    return this.#logins.enqueue(address, () => deriveVerifiers(password))
  }

  /** Returns the digest under which the replicated state stores a new token. */
  digestToken(token: string): string {
    // White space around a token is ignored at login.
    return digestToken(token.trim())
  }

  /** Whether the user could still log in with the same credentials. */
  isCurrent({ kind, name, proof, identity, deadlineMs }: User): boolean {
    if (kind !== 'user') return kind === 'tokenHolder' || this.isOpen
    const known = this.#users.stored(name)
    if (known === undefined || proof === undefined) return false
    if (deadlineMs !== undefined && this.remainingMs(deadlineMs) <= 0) return false
    if (proof === FORMER_LOGIN || known.trust.has(proof)) return true
    // The rule of the login is dropped, but another rule of the user may match too.
    if (identity !== undefined) return this.#users.trusting(identity).some(({ user }) => user === name)
    return known.password === proof || known.accessKeys.has(proof) || [...known.tokens.values()].includes(proof)
  }

  /**
   * Returns a ticket with which this user can log in on every node without the check of a password. It is valid until
   * the password changes.
   */
  ticketFor({ kind, name, proof = '' }: User): string | undefined {
    return kind === 'user' && this.#users.stored(name)?.password === proof ? this.#signature(name, proof) : undefined
  }

  /** Only the name of an existing user is logged, since people type their tokens and passwords into that field. */
  #loggedName(user: string | undefined): string {
    return user !== undefined && this.#users.stored(user) !== undefined ? user : 'unknown'
  }

  #withTicket(name: string, ticket: string | undefined): User | undefined {
    const proof = this.#users.stored(name)?.password
    if (ticket === undefined || !proof) return undefined
    const isValid = this.#secrets.some((each) =>
      timingSafeEqual(digest(ticket), digest(this.#signature(name, proof, each))),
    )
    return isValid ? { name, kind: 'user', proof } : undefined
  }

  /**
   * Forging a login ticket takes both the password's stored hash, which checkpoints contain, and the cluster secret.
   */
  #signature(name: string, proof: string, secret = this.#secrets[0]!): string {
    return createHmac('sha256', `${secret}\n${proof}`).update(name).digest('base64url')
  }

  async #isPassword(name: string, password: string, stored: string): Promise<boolean> {
    const presented = digest(`${stored}\n${password}`)
    const last = this.#verified.get(name)
    if (last !== undefined && timingSafeEqual(last, presented)) return true
    const isRight = await isPassword(password, stored)
    if (isRight) this.#remember(name, presented)
    return isRight
  }

  #remember(name: string, presented: Buffer): void {
    if (this.#verified.size >= VERIFIED_MAX) this.#verified.clear()
    this.#verified.set(name, presented)
  }
}

/** Who owns what the caller creates, and whose values fill the user's placeholders. */
export function principalOf({ name, principal }: User): string {
  return principal ?? name
}

/** Names the caller for the quotas of each identity. All logins with a password, token or access key of a user are one. */
export function identityOf({ name, identity, principal }: User): string {
  return principal ?? (identity === undefined ? name : `${name} ${identity.issuer}:${identity.subject}`)
}

/** The fields of an audit line that say who acted. */
export function actorOf({ name, kind, identity }: User): Pick<AuditEntry, 'by' | 'identity'> {
  return { by: name || kind, ...(identity && { identity: describeIdentity(identity) }) }
}
