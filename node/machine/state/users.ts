/**
 * The users of the cluster. A user logs in with a password or a token, of which the state has only hashes, or with an
 * access key, of which it has only the id. Each session belongs to its user, or to no user if its client logged in with
 * a token of the configuration.
 */

import {
  type DeniedPatterns,
  isAllowed,
  isPlainPermission,
  type Permission,
  patternPermissions,
  plainPermissions,
  type UserRights,
} from '../../../wire/model/permissions.ts'
import type { UserQuotas } from '../../../wire/model/quotas.ts'
import { ROUTES_CACHED_MAX } from '../base/constants.ts'
import { Tally } from '../base/tally.ts'

const RIGHTS = [...Object.keys(patternPermissions), ...Object.keys(plainPermissions)] as readonly Permission[]

/** Drops empty rights and orders the others, so that equal rights have one representation. */
function normalized(rights: UserRights): UserRights {
  const given = RIGHTS.filter((right) => (isPlainPermission(right) ? rights[right] === true : rights[right]?.length))
  return Object.fromEntries(given.map((right) => [right, rights[right]]))
}

export function countPatterns(rights: UserRights): number {
  return Object.values(rights).reduce<number>((sum, value) => sum + (Array.isArray(value) ? value.length : 0), 0)
}

export class StoredUser {
  readonly name: string
  /** A hash; empty if the user has no password. */
  password = ''
  /** Digests by the names of the tokens. Only `Users` writes them. */
  readonly tokens = new Map<string, string>()
  /** The ids of the access keys. Only `Users` writes them. */
  readonly accessKeys = new Set<string>()
  quotas: UserQuotas = {}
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

  /** Only `Users` calls it. */
  setPermissions(rights: UserRights, denied: DeniedPatterns): void {
    this.#rights = normalized(rights)
    this.#denied = normalized(denied)
    this.#publishes.clear()
  }

  /** Number of patterns in all rights, denied ones included. */
  get patterns(): number {
    return countPatterns(this.#rights) + countPatterns(this.#denied)
  }

  /** Can change users, and can log in to do so, which an access key does not allow. */
  get isAdmin(): boolean {
    return this.#rights.admin === true && (this.password !== '' || this.tokens.size > 0)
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
  #patterns = 0
  /** Number of queues by creator. Queues outlast their user, as sessions do. */
  readonly queues = new Tally()
  /** Attached sessions by the names of their users. */
  readonly connections = new Tally()

  get size(): number {
    return this.#byName.size
  }

  /** Digests of all tokens. */
  get tokens(): ReadonlyMap<string, StoredUser> {
    return this.#byToken
  }

  /** The users by the ids of their access keys. */
  get accessKeys(): ReadonlyMap<string, StoredUser> {
    return this.#byAccessKey
  }

  /** Number of patterns in the rights of all users. */
  get patterns(): number {
    return this.#patterns
  }

  /** In the order in which they were made. */
  [Symbol.iterator](): IterableIterator<StoredUser> {
    return this.#byName.values()
  }

  get(name: string): StoredUser | undefined {
    return this.#byName.get(name)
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
    for (const name of [...user.tokens.keys()]) this.setToken(user, name, undefined)
    for (const id of user.accessKeys) this.removeAccessKey(user, id)
    this.#byName.delete(user.name)
  }

  setPermissions(user: StoredUser, rights: UserRights, denied: DeniedPatterns): void {
    this.#patterns -= user.patterns
    user.setPermissions(rights, denied)
    this.#patterns += user.patterns
  }

  /** Without a digest the token is deleted. */
  setToken(user: StoredUser, name: string, digest: string | undefined): void {
    const former = user.tokens.get(name)
    if (former !== undefined) this.#byToken.delete(former)
    user.tokens.delete(name)
    if (digest === undefined) return
    user.tokens.set(name, digest)
    this.#byToken.set(digest, user)
  }

  addAccessKey(user: StoredUser, id: string): void {
    user.accessKeys.add(id)
    this.#byAccessKey.set(id, user)
  }

  /** Does nothing if the key is not this user's. */
  removeAccessKey(user: StoredUser, id: string): void {
    if (user.accessKeys.delete(id)) this.#byAccessKey.delete(id)
  }
}
