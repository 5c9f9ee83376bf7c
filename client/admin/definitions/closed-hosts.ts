/**
 * The cluster denies a new virtual host to the users whose wildcards stand for `/`. A file that lists the virtual host
 * implies these denials, so that neither its first import nor a later one removes them. Granting the host does.
 */
import { covers } from '../../../wire/model/permissions/patterns.ts'
import type { DeniedPatterns } from '../../../wire/model/permissions/types.ts'
import {
  allOf,
  deniedForNewHost,
  isLimitedToKnownHosts,
  prefixOf,
  ROOT_HOST,
} from '../../../wire/model/virtual-host.ts'
import type { Definitions } from './definitions.ts'

type User = NonNullable<Definitions['users']>[number]
type List = keyof DeniedPatterns

export function withClosedHosts(file: Definitions, cluster: Definitions, prune: readonly string[]): Definitions {
  const { virtualHosts = [], virtualHostMetadata = [], users } = file
  const hosts = new Set([...virtualHosts, ...virtualHostMetadata.map(({ name }) => name)])
  hosts.delete(ROOT_HOST)
  if (hosts.size === 0 || users === undefined) return file
  const known = new Set(cluster.virtualHosts)
  const existing = new Map(cluster.users?.map((each) => [each.user, each]))

  const close = (wanted: User): User => {
    const present = existing.get(wanted.user)
    if (present === undefined) return wanted
    const { rights: presentRights = {}, password } = present
    if (!isLimitedToKnownHosts({ rights: presentRights, password: password ?? '' })) return wanted
    const kept = prune.some((pattern) => covers(pattern, wanted.user)) ? undefined : present
    const rights = { ...kept?.rights, ...wanted.rights }
    const denied = { ...kept?.denied, ...wanted.denied }
    // The denials that the user has once the virtual hosts are added, which precedes the change of the user.
    let stored = present.denied ?? {}
    for (const host of hosts) {
      const prefix = prefixOf(host)
      if (!known.has(host)) stored = deniedForNewHost({ rights: presentRights, denied: stored }, prefix) ?? stored
      const needed = deniedForNewHost({ rights, denied }, prefix)
      for (const [list, patterns] of Object.entries(stored) as [List, readonly string[]][]) {
        if (!patterns.includes(allOf(prefix))) continue
        const added = needed?.[list]?.filter((pattern) => patterns.includes(pattern)) ?? []
        denied[list] = [...new Set([...(denied[list] ?? []), ...added])]
      }
    }
    return Object.keys(denied).length === 0 ? wanted : { ...wanted, denied }
  }
  return { ...file, users: users.map(close) }
}
