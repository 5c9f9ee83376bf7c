/**
 * The users of the cluster. A user logs in with a password, a token, an access key or an identity that it trusts. The
 * state has only hashes of passwords and tokens, and only the ids of access keys. Each session belongs to a
 * principal of its user, or to no user if its client logged in with a token of the configuration.
 */

import { type UserMetadata, userMetadataChars } from '../../../wire/model/management/metadata.ts'
import { isAllowed } from '../../../wire/model/permissions/decisions.ts'
import {
  claimsIn,
  escapeBraces,
  mapPatterns,
  patternsWithBraces,
  resolvePermissions,
} from '../../../wire/model/permissions/placeholders.ts'
import { hasClaims, userNameOf } from '../../../wire/model/permissions/principal.ts'
import {
  type DeniedPatterns,
  isPlainPermission,
  type Permission,
  patternPermissions,
  plainPermissions,
  type UserRights,
} from '../../../wire/model/permissions/types.ts'
import type { UserQuotas } from '../../../wire/model/quotas.ts'
import { ROUTES_CACHED_MAX } from '../base/constants.ts'
import { UserTally } from '../base/tally.ts'
import { type TrustEntry, TrustIndex } from './trust-index.ts'
import { Identities } from './usage/identities.ts'

const PERMISSIONS = [...Object.keys(patternPermissions), ...Object.keys(plainPermissions)] as readonly Permission[]

/** Drops empty permissions and orders the others, so that equal permissions have one representation. */
function normalized(rights: UserRights): UserRights {
  const given = PERMISSIONS.filter((permission) =>
    isPlainPermission(permission) ? rights[permission] === true : rights[permission]?.length,
  )
  return Object.fromEntries(given.map((permission) => [permission, rights[permission]]))
}

export function countPatterns(rights: UserRights): number {
  return Object.values(rights).reduce<number>((sum, value) => sum + (Array.isArray(value) ? value.length : 0), 0)
}

/** The resolved permissions of principals are cached until they have this many patterns in all. */
const RESOLVED_PATTERNS_MAX = 200_000
/** The cache is also emptied if it has more than two principals for each with a session, and this many besides. */
const RESOLVED_SPARE_MAX = 500

/** What one principal may do: the permissions of its user, with the values of the placeholders filled in. */
export interface ActingUser {
  /** The principal. */
  readonly name: string
  readonly rights: UserRights
  readonly denied: DeniedPatterns
  /** All principals of the user share them. */
  readonly quotas: UserQuotas
  mayPublish(topic: string): boolean
}

class ResolvedUser implements ActingUser {
  readonly name: string
  readonly rights: UserRights
  readonly denied: DeniedPatterns
  readonly #user: StoredUser

  constructor(user: StoredUser, principal: string) {
    const { rights, denied } = resolvePermissions(user, principal)
    this.name = principal
    this.rights = normalized(rights)
    this.denied = denied
    this.#user = user
  }

  get quotas(): UserQuotas {
    return this.#user.quotas
  }

  /** A cache of topics for each of thousands of principals would take too much memory. */
  mayPublish(topic: string): boolean {
    return isAllowed(this, 'publish', topic)
  }
}

export class StoredUser implements ActingUser {
  readonly name: string
  /** The hash of the user's password. Empty if the user has no password. */
  password = ''
  /** The SCRAM verifiers of the password. Empty unless the user has opted in. */
  scram = ''
  /** The digests of the user's login tokens, by token name. Only the class `Users` writes them, since it indexes them. */
  readonly tokens = new Map<string, string>()
  /** The ids of the user's access keys for SQS. Only the class `Users` writes them, since it indexes them. */
  readonly accessKeys = new Set<string>()
  /** The user's trust rules, by their text. Only the class `Users` writes them, since it indexes them. */
  readonly trust = new Map<string, TrustEntry>()
  quotas: UserQuotas = {}
  /** Only the class `Users` may write this field, since that class tracks the total size of all users' metadata. */
  metadata: UserMetadata = {}
  /** Whether the patterns must be resolved before they are checked. It follows from them, as `claims` does. */
  hasBraces = false
  /** The claims that the placeholders name, sorted. */
  claims: readonly string[] = []
  #rights: UserRights = {}
  #denied: DeniedPatterns = {}
  /** Whether the user may publish, by topic. This is a cache, and not part of the state. */
  readonly #publishes = new Map<string, boolean>()

  constructor(name: string) {
    this.name = name
  }

  get rights(): UserRights {
    return this.#rights
  }

  get denied(): DeniedPatterns {
    return this.#denied
  }

  /**
   * Replaces the user's permissions. Only `Users` may call this method, since it keeps the total number of patterns of
   * all users.
   */
  setPermissions(rights: UserRights, denied: DeniedPatterns): void {
    this.#rights = normalized(rights)
    this.#denied = normalized(denied)
    this.#publishes.clear()
  }

  get patterns(): number {
    return countPatterns(this.#rights) + countPatterns(this.#denied)
  }

  /** Whether the user may change users and can log in to do so. An access key is not enough for that. */
  get isAdmin(): boolean {
    return this.#rights.admin === true && (this.password !== '' || this.tokens.size > 0 || this.trust.size > 0)
  }

  mayPublish(topic: string): boolean {
    const known = this.#publishes.get(topic)
    if (known !== undefined) return known
    const may = isAllowed(this, 'publish', topic)
    if (this.#publishes.size >= ROUTES_CACHED_MAX) this.#publishes.clear()
    this.#publishes.set(topic, may)
    return may
  }
}

export class Users {
  readonly #byName = new Map<string, StoredUser>()
  readonly #byToken = new Map<string, StoredUser>()
  readonly #byAccessKey = new Map<string, StoredUser>()
  readonly trust = new TrustIndex()
  readonly #hasPlaceholders: () => boolean
  /** A cache, and not part of the state. */
  readonly #resolved = new Map<string, ResolvedUser>()
  #resolvedPatterns = 0
  #patterns = 0
  #metadataChars = 0
  /**
   * The number of queues and streams that each user has created, for the quota. The count outlasts the deletion of the
   * user, as does the count of sessions in `connections`.
   */
  readonly queues = new UserTally()
  /** Number of attached sessions by the name of their user. */
  readonly connections = new UserTally()
  /** Number of attached and detached sessions by the name of their user. */
  readonly sessions = new UserTally()
  readonly identities = new Identities()
  /**
   * The bytes of adapters' queue settings, as counted for `limits.protocolBytesMax`, by the user who created the queue.
   */
  readonly protocolBytes = new UserTally()

  /** `hasPlaceholders` tells whether the machine version has them. Before that, braces are ordinary characters. */
  constructor(hasPlaceholders: () => boolean) {
    this.#hasPlaceholders = hasPlaceholders
  }

  get size(): number {
    return this.#byName.size
  }

  get tokens(): ReadonlyMap<string, StoredUser> {
    return this.#byToken
  }

  get accessKeys(): ReadonlyMap<string, StoredUser> {
    return this.#byAccessKey
  }

  get patterns(): number {
    return this.#patterns
  }

  get metadataChars(): number {
    return this.#metadataChars
  }

  /** Iterates over the users in the order of their creation. */
  [Symbol.iterator](): IterableIterator<StoredUser> {
    return this.#byName.values()
  }

  /** The user with its credentials, and with its patterns as they were set. Check permissions with `get`. */
  stored(name: string): StoredUser | undefined {
    return this.#byName.get(name)
  }

  get(principal: string): ActingUser | undefined {
    const user = this.#byName.get(principal)
    if (user === undefined ? !hasClaims(principal) : !user.hasBraces) return user
    return this.#resolved.get(principal) ?? this.#resolve(principal)
  }

  #resolve(principal: string): ActingUser | undefined {
    const user = this.#byName.get(userNameOf(principal))
    if (user === undefined) return undefined
    const hasDeparted = this.#resolved.size > 2 * this.identities.size + RESOLVED_SPARE_MAX
    if (hasDeparted || this.#resolvedPatterns > RESOLVED_PATTERNS_MAX) this.#forgetResolved()
    const resolved = new ResolvedUser(user, principal)
    this.#resolved.set(principal, resolved)
    this.#resolvedPatterns += 1 + user.patterns
    return resolved
  }

  #forgetResolved(): void {
    this.#resolved.clear()
    this.#resolvedPatterns = 0
  }

  /** At the upgrade to the machine version with placeholders, keeps the meaning of the patterns that have `{{`. */
  escapeStoredBraces(): void {
    for (const user of this) {
      if (patternsWithBraces(user).length === 0) continue
      this.setPermissions(user, mapPatterns(user.rights, escapeBraces), mapPatterns(user.denied, escapeBraces))
    }
  }

  withToken(digest: string): StoredUser | undefined {
    return this.#byToken.get(digest)
  }

  add(name: string): StoredUser {
    const user = new StoredUser(name)
    this.#byName.set(name, user)
    return user
  }

  delete(user: StoredUser): void {
    this.setPermissions(user, {}, {})
    this.setMetadata(user, {})
    for (const name of [...user.tokens.keys()]) this.setToken(user, name, undefined)
    for (const id of user.accessKeys) this.removeAccessKey(user, id)
    for (const rule of user.trust.keys()) this.dropRule(user, rule)
    this.#byName.delete(user.name)
  }

  setPermissions(user: StoredUser, rights: UserRights, denied: DeniedPatterns): void {
    this.#patterns -= user.patterns
    user.setPermissions(rights, denied)
    this.#patterns += user.patterns
    user.hasBraces = this.#hasPlaceholders() && patternsWithBraces(user).length > 0
    user.claims = user.hasBraces ? claimsIn(user) : []
    this.#forgetResolved()
  }

  setMetadata(user: StoredUser, metadata: UserMetadata): void {
    this.#metadataChars += userMetadataChars(metadata) - userMetadataChars(user.metadata)
    user.metadata = metadata
  }

  /** Adds or replaces the token with this name. If `digest` is undefined, deletes it. */
  setToken(user: StoredUser, name: string, digest: string | undefined): void {
    const previous = user.tokens.get(name)
    if (previous !== undefined) this.#byToken.delete(previous)
    user.tokens.delete(name)
    if (digest === undefined) return
    user.tokens.set(name, digest)
    this.#byToken.set(digest, user)
  }

  addAccessKey(user: StoredUser, id: string): void {
    user.accessKeys.add(id)
    this.#byAccessKey.set(id, user)
  }

  removeAccessKey(user: StoredUser, id: string): void {
    if (user.accessKeys.delete(id)) this.#byAccessKey.delete(id)
  }

  addRule(user: StoredUser, rule: string): void {
    if (!user.trust.has(rule)) user.trust.set(rule, this.trust.add(user.name, rule))
  }

  dropRule(user: StoredUser, rule: string): void {
    const entry = user.trust.get(rule)
    if (entry !== undefined) this.trust.delete(entry)
    user.trust.delete(rule)
  }
}
