/**
 * Translates users with their passwords, tags and limits. A user that already exists in the cluster keeps its password
 * and its permissions.
 */

import { createHash, randomBytes } from 'node:crypto'
import { setImmediate } from 'node:timers/promises'
import type { Definitions } from '../../../../client/index.ts'
import { changedUserMetadata } from '../../../../wire/model/management/metadata.ts'
import { KNOWN_TAGS, permissionsOfTags } from '../../../../wire/model/management/user-tags.ts'
import { DEAD_LETTERS } from '../../../../wire/model/names.ts'
import { loginNameProblem, WRAPPED_PASSWORD_HASH } from '../../../../wire/model/permissions/credentials.ts'
import { isAllowed } from '../../../../wire/model/permissions/decisions.ts'
import { covers, overlaps } from '../../../../wire/model/permissions/patterns.ts'
import { finePermissions } from '../../../../wire/model/permissions/types.ts'
import { quotaProblem } from '../../../../wire/model/quotas.ts'
import { allOf, isLimitedToKnownHosts } from '../../../../wire/model/virtual-host.ts'
import { DIGEST_SALT_BYTES, type SaltedDigest, wrapDigest } from '../../../auth/passwords.ts'
import type { FileUser } from './file.ts'
import type { Host, Omission } from './host.ts'
import { type PatternPermissions, translatePermissions } from './permissions.ts'
import { expressionsMetadata } from './user-expressions.ts'

type User = NonNullable<Definitions['users']>[number]

const DIGEST_BYTES = { sha256: 32, sha512: 64 } as const
const PERMISSIONS = [...finePermissions, 'publish', 'subscribe'] as const

export interface UserContext {
  readonly hosts: readonly Host[]
  /** The prefixes of all virtual hosts, in the file and in the cluster. */
  readonly prefixes: ReadonlySet<string>
  /** The prefixes of the virtual hosts that the import adds. */
  readonly newPrefixes: readonly string[]
  readonly existing: readonly User[]
  /** If true, no user is imported, since creating the cluster's first user would end anonymous access. */
  readonly keepsOpen: boolean
  /**
   * If true, all existing users except admins are denied access to the new virtual hosts. Otherwise that applies only
   * to users who were imported from RabbitMQ.
   */
  readonly closesNewHosts?: boolean
  readonly omissions: Omission[]
}

export async function translateUsers(users: readonly FileUser[], context: UserContext): Promise<User[]> {
  const { hosts, prefixes, omissions } = context
  const inFile = new Map(users.map((user) => [user.name, user]))
  const existing = new Map(context.existing.map((user) => [user.user, user]))
  const permitted = hosts.flatMap(({ file }) => file.permissions.map(({ user }) => user))
  const translated: Promise<User>[] = []
  for (const name of new Set([...inFile.keys(), ...permitted, ...existing.keys()])) {
    const omit = (reason: string) => void omissions.push({ kind: 'user', name, reason })
    const [user, known] = [inFile.get(name), existing.get(name)]
    const problem = known === undefined ? userProblem(name, user, context.keepsOpen) : undefined
    if (problem !== undefined) {
      omit(problem)
      continue
    }
    // Yield to the event loop, so that the importing client keeps answering heartbeats during a large file.
    await setImmediate()
    const permissions = translatePermissions(name, hosts, prefixes)
    if (known === undefined) {
      translated.push(newUser(user!, permissions, hosts, omit))
      continue
    }
    if (user !== undefined)
      omit('it exists already, and keeps its password and its permissions in existing virtual hosts')
    const changes = changesForNewHosts(known, permissions, context, omit)
    if (changes !== undefined) translated.push(Promise.resolve(changes))
  }
  return await Promise.all(translated)
}

function userProblem(name: string, user: FileUser | undefined, keepsOpen: boolean): string | undefined {
  if (user === undefined) return 'the file has permissions for it, but no such user'
  if (name === 'guest')
    return 'RabbitMQ accepts it only from localhost by default, which meshmq cannot enforce for a user'
  if (keepsOpen)
    return 'the cluster needs no login yet, and the first user would end that. Pass --require-login to do so'
  return loginNameProblem('user', name)
}

async function newUser(
  user: FileUser,
  permissions: PatternPermissions,
  hosts: readonly Host[],
  omit: (reason: string) => void,
): Promise<User> {
  const tagged = permissionsOfTags(user.tags)
  const manage = tagged.admin && permissions.isUnrestricted
  for (const tag of user.tags) if (!KNOWN_TAGS.includes(tag)) omit(`the tag '${tag}' has no equivalent`)
  let quotas: User['quotas']
  for (const [limit, value] of Object.entries(user.limits)) {
    if (Number(value) < 0) continue
    if (limit === 'max-connections' && quotaProblem('connections', value) === undefined)
      quotas = { connections: value as number }
    else omit(`the limit '${limit}' has no equivalent`)
  }
  const digest = digestOf(user)
  if (typeof digest === 'string') omit(`${digest}. Set one with 'meshmq user passwd'`)
  const changes = { tags: user.tags.join() }
  for (const { file, namespace } of hosts) {
    const given = file.permissions.findLast((each) => each.user === user.name)
    // Topic permissions restrict a user further than RabbitMQ's three regular expressions show. So do not store these
    // expressions in the metadata of such a user.
    if (file.topic_permissions.some((each) => each.user === user.name)) continue
    if (given !== undefined) Object.assign(changes, expressionsMetadata(permissions, namespace, given))
  }
  return {
    user: user.name,
    ...(typeof digest !== 'string' && { password: await wrapDigest(user.name, digest) }),
    rights: withoutEmpty({ ...permissions.rights, ...tagged, manage }),
    denied: withoutEmpty(permissions.denied),
    ...(quotas && { quotas }),
    metadata: changedUserMetadata({}, changes),
  }
}

/** Returns the user's password as RabbitMQ stores it, or why there is none. */
function digestOf({ password, password_hash: hash, hashing_algorithm: hashing }: FileUser): SaltedDigest | string {
  if (!hash) {
    if (!password) return 'it has no password'
    const salt = randomBytes(DIGEST_SALT_BYTES)
    return { algorithm: 'sha256', salt, digest: createHash('sha256').update(salt).update(password).digest() }
  }
  const algorithm = /sha(256|512)$/.exec(hashing?.toLowerCase() ?? 'sha256')?.[0] as
    | SaltedDigest['algorithm']
    | undefined
  if (algorithm === undefined) return `its password is left out, since '${hashing}' is not supported`
  const bytes = Buffer.from(hash, 'base64')
  const [salt, digest] = [bytes.subarray(0, DIGEST_SALT_BYTES), bytes.subarray(DIGEST_SALT_BYTES)]
  if (digest.length === DIGEST_BYTES[algorithm]) return { algorithm, salt, digest }
  return `its password is left out, since 'password_hash' is not a salted ${algorithm} hash`
}

/**
 * Adjusts an existing user's permissions to the virtual hosts that the import adds. That is needed because the user's
 * wildcards would also match the names in these hosts.
 *
 * A user from an earlier import gets exactly what the file grants in the new hosts. A user that an operator has created
 * is changed only with `closesNewHosts`, and never if it is an admin. For an unchanged user the result is undefined,
 * and a non-admin's access to the new hosts is reported.
 */
function changesForNewHosts(
  known: User,
  wanted: PatternPermissions,
  { newPrefixes, closesNewHosts }: UserContext,
  omit: (reason: string) => void,
): User | undefined {
  const { rights = {}, denied = {} } = known
  if (newPrefixes.length === 0) return undefined
  const isImported = WRAPPED_PASSWORD_HASH.test(known.password ?? '') || isLimitedToKnownHosts({ rights })
  if (!isImported && (!closesNewHosts || rights.admin)) {
    const reached = newPrefixes
      .map(allOf)
      .filter((all) => PERMISSIONS.some((permission) => isAllowed({ rights, denied }, permission, all)))
    if (reached.length > 0 && !rights.admin) {
      omit(`its patterns also cover new virtual hosts. Use 'meshmq user deny' to exclude ${reached.join(', ')}`)
    }
    return undefined
  }
  const changed = { rights: { ...rights }, denied: { ...denied } }
  const isNew = (pattern: string) => pattern.includes('.') && newPrefixes.includes(pattern.split('.')[0]!)
  const addNew = (
    part: 'rights' | 'denied',
    list: keyof PatternPermissions['denied'],
    more: readonly string[] = [],
  ) => {
    const added = wanted[part][list].filter((each) => isNew(each) && (part === 'rights' || !each.endsWith('#')))
    changed[part][list] = [...new Set([...(changed[part][list] ?? []), ...more, ...added])]
  }
  for (const permission of [...finePermissions, 'publish'] as const) {
    // The permission `queues` includes `read`, `write` and `configure`, so its patterns count for each of them.
    const lists = permission === 'publish' ? [permission] : (['queues', permission] as const)
    const own = lists.flatMap((list) => rights[list] ?? [])
    const added = lists.flatMap((list) => wanted.rights[list]).filter(isNew)
    const closed = newPrefixes
      .map(allOf)
      .filter((all) => !added.includes(all) && own.some((each) => overlaps(each, all)))
    if (added.some((pattern) => closed.some((all) => covers(all, pattern)))) {
      omit(`it gets no '${permission}' for a part of a new virtual host, since its wildcards would cover the rest`)
    }
    addNew('rights', permission)
    addNew('denied', permission, permission !== 'publish' && closed.length > 0 ? [...closed, DEAD_LETTERS] : closed)
  }
  addNew('rights', 'queues')
  addNew('denied', 'queues')
  // Adding the virtual hosts denies them to this user. An empty list lifts that where the file grants them.
  const lifted = ([...finePermissions, 'publish'] as const).filter((list) =>
    [list, ...(list === 'publish' ? [] : ['queues' as const])].some((each) => wanted.rights[each].some(isNew)),
  )
  const denials = { ...Object.fromEntries(lifted.map((list) => [list, []])), ...withoutEmpty(changed.denied) }
  return { user: known.user, rights: withoutEmpty(changed.rights), denied: denials }
}

function withoutEmpty<T extends Readonly<Record<string, boolean | readonly string[] | undefined>>>(
  rights: T,
): Partial<T> {
  return Object.fromEntries(
    Object.entries(rights).filter(([, value]) => value === true || (value && value.length > 0)),
  ) as Partial<T>
}
