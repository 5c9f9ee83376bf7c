/** The routes for the permissions of users. permission-mapping.ts converts them. */
import type { UserInfo } from '../../../../client/index.ts'
import { MeshError } from '../../../../wire/errors.ts'
import type { UserMetadataChanges } from '../../../../wire/model/management/metadata.ts'
import { finePermissions, permissionsText } from '../../../../wire/model/permissions/types.ts'
import type { Namespace } from '../../../../wire/model/virtual-host.ts'
import { Expression } from '../definitions/expression.ts'
import { permissionSchema, userPermissionsSchema } from '../definitions/file.ts'
import type { Omission } from '../definitions/host.ts'
import {
  derivedExpressions,
  type Expressions,
  expressionsIn,
  expressionsMetadata,
} from '../definitions/user-expressions.ts'
import {
  allHosts,
  bodyOf,
  type Call,
  hostNamed,
  list,
  missing,
  NO_CONTENT,
  one,
  type PutResult,
  type Reply,
  stored,
} from './call.ts'
import { type Patterns, withExpressions, withoutHost } from './permission-mapping.ts'
import { putUser, userNamed } from './users.ts'

/** The most attempts to change a user by compare-and-set, which fails if another change of that user comes first. */
const TRIES_MAX = 20
const EVERYTHING: Expressions = { configure: '.*', write: '.*', read: '.*' }
const NOTHING: Expressions = { configure: '', write: '', read: '' }

type User = Pick<UserInfo, 'user' | 'metadata'> & Partial<Patterns>
type Row = Expressions & { readonly user: string; readonly vhost: string }
type Change = Patterns & { readonly metadata?: UserMetadataChanges }

export async function listPermissions(call: Call): Promise<Reply> {
  return list(shownRows(await call.client.admin.users(), allHosts(call)))
}

export async function listPermissionsIn(call: Call, vhost: string): Promise<Reply> {
  return list(shownRows(await call.client.admin.users(), [hostNamed(call, vhost)]))
}

export async function listPermissionsOf(call: Call, name: string): Promise<Reply> {
  return list(shownRows([await userNamed(call, name)], allHosts(call)))
}

export async function showPermissions(call: Call, vhost: string, name: string): Promise<Reply> {
  const [row] = shownRows([await userNamed(call, name)], [hostNamed(call, vhost)])
  return one(row)
}

export async function putPermissions(call: Call, vhost: string, name: string): Promise<Reply> {
  const given = bodyOf(call, permissionSchema, { user: name })
  const host = hostNamed(call, vhost)
  checkExpressions(given)
  const { hasExisted, omissions } = await setExpressions(call, host, name, given)
  return stored(hasExisted, omissions)
}

async function setExpressions(call: Call, host: Namespace, name: string, given: Expressions): Promise<PutResult> {
  const omissions: Omission[] = []
  const before = await change(call, name, (user) => {
    omissions.length = 0
    return replaced(call, user, host, given, omissions)
  })
  return { hasExisted: expressionsIn(before, host) !== undefined, omissions }
}

export async function putUserWithPermissions(call: Call, name: string): Promise<Reply> {
  const wanted = Object.entries(bodyOf(call, userPermissionsSchema).permissions ?? {})
  for (const [vhost, given] of wanted) {
    hostNamed(call, vhost)
    checkExpressions(given)
  }
  const { hasExisted, omissions } = await putUser(call, name)
  for (const [vhost, given] of wanted)
    omissions.push(...(await setExpressions(call, hostNamed(call, vhost), name, given)).omissions)
  return stored(hasExisted, omissions)
}

export async function deletePermissions(call: Call, vhost: string, name: string): Promise<Reply> {
  const host = hostNamed(call, vhost)
  await change(call, name, (user) => {
    const mayUseTopics = [...(user.rights.publish ?? []), ...(user.rights.subscribe ?? [])].some((each) =>
      host.contains(each),
    )
    if (expressionsIn(user, host) === undefined && !mayUseTopics) throw missing()
    return replaced(call, user, host, undefined)
  })
  return NO_CONTENT
}

/**
 * An expression that cannot be evaluated allows nothing, so accepting it would silently take the user's access away.
 */
function checkExpressions(given: Expressions): void {
  for (const permission of finePermissions) {
    if (new Expression(given[permission], { steps: 0 }).isUsable) continue
    throw new MeshError('Validation', `${permission}: the regular expression is invalid, too large or not supported`)
  }
}

/** Returns the change that replaces the user's permissions in the virtual host, or without `given` removes them. */
function replaced(
  call: Call,
  user: UserInfo,
  host: Namespace,
  given: Expressions | undefined,
  omissions: Omission[] = [],
): Change {
  const patterns = withExpressions(user, host, given ?? NOTHING, call.services.publicFacts.prefixes, omissions)
  return { ...patterns, metadata: expressionsMetadata(patterns, host, given) }
}

/** Gives the user all permissions in the virtual host, unless its patterns cover the host already. */
export async function grantEverything(call: Call, host: Namespace, name: string): Promise<void> {
  await change(call, name, (user) => {
    const hasAll = JSON.stringify(derivedExpressions(user, host)) === JSON.stringify(EVERYTHING)
    return hasAll ? user : replaced(call, user, host, EVERYTHING)
  })
}

/**
 * Removes a deleted virtual host's patterns from all users. Names with the host's prefix now belong to the virtual host
 * `/`, so these patterns would apply there.
 */
export async function forgetVirtualHost(call: Call, host: Namespace): Promise<void> {
  const without = (user: UserInfo) => ({
    ...withoutHost(user, host.prefix!),
    metadata: expressionsMetadata(user, host),
  })
  for (const user of await call.client.admin.users()) {
    if (differs(user, without(user))) await change(call, user.user, without)
  }
}

export function* permissionRows(users: readonly User[], hosts: readonly Namespace[]): Iterable<Row> {
  for (const { user, rights = {}, denied = {}, metadata = {} } of users) {
    for (const host of hosts) {
      const expressions = expressionsIn({ rights, denied, metadata }, host)
      if (expressions !== undefined) yield { user, vhost: host.name, ...expressions }
    }
  }
}

/**
 * Yields each user's permissions in each virtual host, as RabbitMQ's regular expressions. If the user's actual access
 * differs from the expressions that were set, the extra field `effective` shows the actual access.
 */
function* shownRows(users: readonly UserInfo[], hosts: readonly Namespace[]): Iterable<object> {
  for (const user of users) {
    for (const host of hosts) {
      const [row] = permissionRows([user], [host])
      if (row === undefined) continue
      const effective = derivedExpressions(user, host) ?? NOTHING
      yield finePermissions.every((each) => row[each] === effective[each]) ? row : { ...row, effective }
    }
  }
}

/**
 * Changes a user's patterns by compare-and-set, since tools set the permissions of several virtual hosts at once.
 * Returns the user as it was before.
 */
export async function change(call: Call, name: string, changed: (user: UserInfo) => Change): Promise<UserInfo> {
  for (let tries = 1; ; tries++) {
    const user = await userNamed(call, name)
    const { rights, denied = {}, metadata = {} } = changed(user)
    const ifPermissions = permissionsText(user)
    if (!differs(user, { rights, denied, metadata })) return user
    try {
      await call.raw.command({ type: 'setUser', user: name, rights, denied, metadata, ifPermissions })
      return user
    } catch (error) {
      if (!(error instanceof MeshError) || error.code !== 'Conflict' || tries === TRIES_MAX) throw error
    }
  }
}

function differs(user: UserInfo, { metadata = {}, ...patterns }: Change): boolean {
  const changesMetadata = Object.entries(metadata).some(([key, value]) => value !== (user.metadata?.[key] ?? null))
  return changesMetadata || permissionsText(patterns) !== permissionsText(user)
}
