/** Manages the users of the cluster: their credentials, permissions and quotas. */

import { MeshError } from '../../wire/errors.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'
import type { UserInfo } from '../../wire/frames/queries.ts'
import { isObject } from '../../wire/guards.ts'
import { featureVersions } from '../../wire/machine-version.ts'
import { rejectProblem } from '../../wire/model/name-checks.ts'
import { type AccessKey, accessKeyProblem, loginNameProblem } from '../../wire/model/permissions/credentials.ts'
import { isKeyPattern } from '../../wire/model/permissions/patterns.ts'
import {
  type DeniedPatterns,
  patternPermissions,
  plainPermissions,
  type UserRights,
} from '../../wire/model/permissions/types.ts'
import { deniedProblem, permissionProblem } from '../../wire/model/permissions/validation.ts'
import { ALL_QUOTAS, type QuotaChanges, quotaProblem } from '../../wire/model/quotas.ts'
import { trustProblem, trustWarnings } from '../../wire/model/trust.ts'
import type { CallOptions } from '../base/abort.ts'
import type { Settings } from '../base/connect-options.ts'
import { flag, shown } from '../base/option-values.ts'
import { defined, rejectUnknown } from '../base/options.ts'
import type { Session } from '../session.ts'

const PERMISSIONS = [...Object.keys(patternPermissions), ...Object.keys(plainPermissions)]

/** The changes of `admin.setUser`. Fields that are not named stay as they are. */
export interface UserChanges {
  /** The new password. Null removes it. */
  readonly password?: string | null | undefined
  /**
   * True lets Kafka clients use the new `password` with SCRAM. The cluster then also stores verifiers, from which a weak
   * password is much cheaper to guess than from its hash. False removes them. Default: a user's change of its own
   * password keeps SCRAM, and any other new password removes the verifiers.
   */
  readonly scram?: boolean | undefined
  /**
   * Tokens by names of your choice, up to 100, each of 16 characters or more. Null removes one. Several tokens allow a
   * rotation without downtime.
   */
  readonly tokens?: Readonly<Record<string, string | null>> | undefined
  /**
   * Access keys by id, up to 10: true adds one from `generateAccessKey`, and null removes one. A key belongs to one
   * user.
   */
  readonly accessKeys?: Readonly<Record<string, true | null>> | undefined
  /**
   * Rules for the identities that may log in as this user, such as `corp:groups=platform`, up to 1,000: true adds one,
   * and null drops one and ends its connections. A rule is `ISSUER:CLAIM=VALUE`, with further `&CLAIM=VALUE` that must
   * all match. The issuer is a name in the node option `issuers`, or `certificate`.
   */
  readonly trust?: Readonly<Record<string, true | null>> | undefined
  /**
   * The user's permissions. Each one that is named here is replaced. An empty list or `false` removes it. A pattern may
   * have placeholders, such as `inbox.{{sub}}.#`. A pattern of `read` such as `#key:carts/{{sub}}` allows reading only
   * the matching keys of one stream or store.
   */
  readonly rights?: UserRights | undefined
  /**
   * Exceptions from the permissions: names that match these patterns are denied. Each list that is named here is
   * replaced.
   */
  readonly denied?: DeniedPatterns | undefined
  /**
   * The most that the user may have of each shared resource, such as queues and connections, and the limits for each
   * of its identities, such as `messagesPerSecond`. Null removes a quota. Default: no limit.
   */
  readonly quotas?: QuotaChanges | undefined
}

type Limits = Pick<UserChanges, 'accessKeys' | 'trust' | 'rights' | 'denied' | 'quotas'>

/** Throws MeshError Validation if an access key, a trust rule, a permission, a denied pattern or a quota is not valid. */
function checkPermissions({ accessKeys, trust, rights, denied, quotas }: Limits): void {
  rejectUnknown('rights', rights, PERMISSIONS)
  rejectUnknown('denied', denied, Object.keys(patternPermissions))
  rejectUnknown('quotas', quotas, ALL_QUOTAS)
  if (accessKeys !== undefined && (typeof accessKeys !== 'object' || Array.isArray(accessKeys))) {
    throw new MeshError('Validation', 'accessKeys must be an object that maps ids to true or null')
  }
  if (trust !== undefined && !isObject(trust)) {
    throw new MeshError(
      'Validation',
      "trust must be an object that maps rules to true or null: { 'corp:sub=ann': true }",
    )
  }
  const parts = [
    [accessKeys, accessKeyProblem],
    [trust, trustProblem],
    [rights, permissionProblem],
    [denied, deniedProblem],
    [quotas, quotaValueProblem],
  ] as const
  for (const [part, problemOf] of parts) {
    for (const [name, value] of Object.entries(defined(part ?? {}))) {
      rejectProblem(problemOf(name, value))
    }
  }
}

/** The state machine's text cannot show the value, since it must not change. */
function quotaValueProblem(quota: string, value: unknown): string | undefined {
  const problem = quotaProblem(quota, value)
  return problem && `${problem}, not ${typeof value === 'string' ? `the string '${value}'` : shown(value)}`
}

export async function listUsers(session: Session, options?: CallOptions): Promise<UserInfo[]> {
  const signal = rejectUnknown('users', options)
  return (await session.queries.ask('users', { consistent: true }, { signal })).users
}

export async function generateAccessKey(session: Session, options?: CallOptions): Promise<AccessKey> {
  const signal = rejectUnknown('generateAccessKey', options)
  return await session.queries.ask('generateAccessKey', {}, { signal })
}

export async function setUser(
  session: Session,
  settings: Settings,
  user: string,
  changes: UserChanges,
  options?: CallOptions,
): Promise<void> {
  checkName('user', user)
  rejectUnknown(
    'setUser',
    changes,
    ['password', 'scram', 'tokens', 'accessKeys', 'trust', 'rights', 'denied', 'quotas'],
    'second',
  )
  const { password, tokens, accessKeys, trust, rights, denied, quotas } = changes ?? {}
  if (flag('scram', changes?.scram, false) && typeof password !== 'string') {
    throw new MeshError(
      'Validation',
      'scram needs the password in the same call, since the cluster stores only its hash',
    )
  }
  checkPermissions(changes ?? {})
  for (const name of Object.keys(tokens ?? {})) checkName('token', name)
  const signal = rejectUnknown('setUser', options)
  await preventLockout(session, changes, signal)
  await untilPermissionsApply(session, [changes ?? {}], settings.publishTimeoutMs, signal)
  const scram = changes?.scram ?? (typeof password === 'string' ? await ownScram(session, user, signal) : undefined)
  const hash = (what: 'hashPassword' | 'scramVerifiers' | 'digestToken', secret: string | null) =>
    secret === null ? null : session.queries.ask(what, { secret }, { signal })
  const digests: Record<string, string | null> = {}
  for (const [name, token] of Object.entries(defined(tokens ?? {}))) digests[name] = await hash('digestToken', token)
  await command(session, settings, signal, {
    type: 'setUser',
    user,
    ...(password !== undefined && { password: await hash('hashPassword', password) }),
    ...(scram !== undefined && { scram: await hash('scramVerifiers', scram ? password! : null) }),
    ...(tokens !== undefined && { tokens: digests }),
    ...(accessKeys !== undefined && { accessKeys: defined(accessKeys ?? {}) }),
    ...(trust !== undefined && { trust: defined(trust) }),
    ...(rights !== undefined && { rights: defined(rights) }),
    ...(denied !== undefined && { denied: defined(denied) }),
    ...(quotas !== undefined && { quotas: defined(quotas) }),
  })
}

/** Waits until the cluster's machine version knows all patterns of these users. */
export async function untilPermissionsApply(
  { machineVersion }: Session,
  users: readonly Pick<UserChanges, 'rights' | 'denied'>[],
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<void> {
  if (users.some(({ rights, denied }) => rights?.read?.some(isKeyPattern) || denied?.read?.some(isKeyPattern)))
    await machineVersion.until(featureVersions.keyPatterns, 'permissions for keys', timeoutMs, signal)
}

/** True if the client acts as this user, and the user has SCRAM. */
async function ownScram(
  { queries }: Session,
  user: string,
  signal: AbortSignal | undefined,
): Promise<true | undefined> {
  const { login } = await queries.ask('cluster', {}, { signal })
  return (login?.user === user && login.hasScram) || undefined
}

export async function removeUser(
  session: Session,
  settings: Settings,
  user: string,
  options?: CallOptions,
): Promise<void> {
  checkName('user', user)
  const signal = rejectUnknown('removeUser', options)
  await command(session, settings, signal, { type: 'removeUser', user })
}

async function command(session: Session, settings: Settings, signal: AbortSignal | undefined, command: ControlCommand) {
  await session.publisher.command(command, settings.publishTimeoutMs, undefined, signal)
}

/**
 * Throws Precondition if the change would lock everyone out. A cluster without users or tokens is open to all, until
 * its first user is created. So that user must be an admin who can log in.
 */
export async function preventLockout(
  session: Session,
  changes: Pick<UserChanges, 'password' | 'tokens' | 'trust' | 'rights'>,
  signal: AbortSignal | undefined,
): Promise<void> {
  const query = { consistent: true, omitsUsers: true }
  const { isOpen } = await session.queries.ask('users', query, { signal }).catch((error: unknown) => {
    // `Forbidden` shows that the cluster already requires a login. Continue, because the change itself may be allowed,
    // for example if it sets the user's own password.
    if (error instanceof MeshError && error.code === 'Forbidden') return { isOpen: false }
    throw error
  })
  if (!isOpen || (changes?.rights?.admin === true && (await canLogIn(session, changes, signal)))) return
  const why = 'the first user of a cluster without tokens must be able to make others'
  const login = "a password or a token, or a trust rule whose issuer the node knows and which has no '*'"
  const how = `give it the permission 'admin', and ${login}`
  throw new MeshError('Precondition', `${why}: ${how}`)
}

async function canLogIn(
  session: Session,
  { password, tokens, trust }: Pick<UserChanges, 'password' | 'tokens' | 'trust'>,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  if (password || Object.values(tokens ?? {}).some(Boolean)) return true
  const cluster = await session.queries.ask('cluster', {}, { signal })
  return Object.entries(trust ?? {}).some(([rule, isAdded]) => isAdded && trustWarnings([rule], cluster).length === 0)
}

function checkName(noun: 'user' | 'token', name: unknown): void {
  const problem = typeof name === 'string' ? loginNameProblem(noun, name) : `the name of the ${noun} must be a string`
  rejectProblem(problem)
}
