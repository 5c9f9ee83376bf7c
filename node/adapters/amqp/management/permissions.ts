/** The routes for the permissions of users. permission-mapping.ts converts them. */
import type { UserInfo } from '../../../../client/index.ts'
import { MeshError } from '../../../../wire/errors.ts'
import { permissionsText } from '../../../../wire/model/permissions.ts'
import type { Namespace } from '../../../../wire/model/virtual-host.ts'
import { permissionSchema } from '../definitions/file.ts'
import type { Omission } from '../definitions/host.ts'
import { allHosts, bodyOf, type Call, hostNamed, list, missing, NO_CONTENT, one, type Reply, stored } from './call.ts'
import { type Expressions, expressionsIn, type Patterns, withExpressions, withoutHost } from './permission-mapping.ts'
import { userNamed } from './users.ts'

/** How often a change is tried while other changes of the same user get ahead of it. */
const TRIES_MAX = 20
const EVERYTHING: Expressions = { configure: '.*', write: '.*', read: '.*' }
const NOTHING: Expressions = { configure: '', write: '', read: '' }

type User = Pick<UserInfo, 'user'> & Partial<Patterns>

export async function listPermissions(call: Call): Promise<Reply> {
  return list(permissionRows(await call.client.admin.users(), allHosts(call)))
}

export async function listPermissionsIn(call: Call, vhost: string): Promise<Reply> {
  return list(permissionRows(await call.client.admin.users(), [hostNamed(call, vhost)]))
}

export async function listPermissionsOf(call: Call, name: string): Promise<Reply> {
  return list(permissionRows([await userNamed(call, name)], allHosts(call)))
}

export async function showPermissions(call: Call, vhost: string, name: string): Promise<Reply> {
  const [row] = permissionRows([await userNamed(call, name)], [hostNamed(call, vhost)])
  return one(row)
}

export async function putPermissions(call: Call, vhost: string, name: string): Promise<Reply> {
  const given = bodyOf(call, permissionSchema, { user: name })
  const host = hostNamed(call, vhost)
  const omissions: Omission[] = []
  const before = await change(call, name, (user) => {
    omissions.length = 0
    return withExpressions(user, host, given, call.services.publicFacts.prefixes, omissions)
  })
  return stored(expressionsIn(before, host) !== undefined, omissions)
}

export async function deletePermissions(call: Call, vhost: string, name: string): Promise<Reply> {
  const host = hostNamed(call, vhost)
  await change(call, name, (user) => {
    const mayUseTopics = [...(user.rights.publish ?? []), ...(user.rights.subscribe ?? [])].some((each) =>
      host.contains(each),
    )
    if (expressionsIn(user, host) === undefined && !mayUseTopics) throw missing()
    return withExpressions(user, host, NOTHING, call.services.publicFacts.prefixes, [])
  })
  return NO_CONTENT
}

/** Gives the user all permissions in the virtual host, unless its patterns cover the host already. */
export async function grantEverything(call: Call, host: Namespace, name: string): Promise<void> {
  await change(call, name, (user) => {
    const hasAll = JSON.stringify(expressionsIn(user, host)) === JSON.stringify(EVERYTHING)
    return hasAll ? user : withExpressions(user, host, EVERYTHING, call.services.publicFacts.prefixes, [])
  })
}

/** Removes the patterns for a deleted virtual host from all users, since they would now match names in `/`. */
export async function forgetVirtualHost(call: Call, prefix: string): Promise<void> {
  for (const user of await call.client.admin.users()) {
    const isAffected = permissionsText(withoutHost(user, prefix)) !== permissionsText(user)
    if (isAffected) await change(call, user.user, (current) => withoutHost(current, prefix))
  }
}

/** Describes the permissions of these users in these virtual hosts, as RabbitMQ does. */
export function* permissionRows(users: readonly User[], hosts: readonly Namespace[]): Iterable<object> {
  for (const { user, rights = {}, denied = {} } of users) {
    for (const host of hosts) {
      const expressions = expressionsIn({ rights, denied }, host)
      if (expressions !== undefined) yield { user, vhost: host.name, ...expressions }
    }
  }
}

/**
 * Changes a user's patterns by compare-and-set, since tools set the permissions of several virtual hosts at once.
 * Returns the user as it was before.
 */
export async function change(call: Call, name: string, changed: (user: UserInfo) => Patterns): Promise<UserInfo> {
  for (let tries = 1; ; tries++) {
    const user = await userNamed(call, name)
    const { rights, denied = {} } = changed(user)
    const ifPermissions = permissionsText(user)
    if (permissionsText({ rights, denied }) === ifPermissions) return user
    try {
      await call.raw.command({ type: 'setUser', user: name, rights, denied, ifPermissions })
      return user
    } catch (error) {
      if (!(error instanceof MeshError) || error.code !== 'Conflict' || tries === TRIES_MAX) throw error
    }
  }
}
