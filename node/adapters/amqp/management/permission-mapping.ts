/** Changes a user's patterns to match RabbitMQ's three regular expressions for one virtual host. */
import { MeshError } from '../../../../wire/errors.ts'
import { DEAD_LETTERS } from '../../../../wire/model/names.ts'
import { isAllowed } from '../../../../wire/model/permissions/decisions.ts'
import { hasKind, includesPattern, sharesNames } from '../../../../wire/model/permissions/patterns.ts'
import { finePermissions, type Permissions } from '../../../../wire/model/permissions/types.ts'
import { allOf, type Namespace, prefixIn } from '../../../../wire/model/virtual-host.ts'
import { readRabbitFile } from '../definitions/file.ts'
import { Host, type Omission } from '../definitions/host.ts'
import { translatePermissions } from '../definitions/permissions.ts'
import type { Expressions } from '../definitions/user-expressions.ts'

export type Patterns = Permissions

/** The meshmq permissions whose patterns are derived from RabbitMQ's permissions. */
const LISTS = ['queues', ...finePermissions, 'publish', 'subscribe'] as const
type Lists = Record<(typeof LISTS)[number], string[]>

/**
 * Returns the user's patterns with the permissions for one virtual host replaced. The user's access to other virtual
 * hosts stays the same. Throws MeshError Precondition if patterns cannot express the result.
 */
export function withExpressions(
  user: Patterns & { readonly user: string },
  host: Namespace,
  { configure, write, read }: Expressions,
  prefixes: ReadonlySet<string>,
  omissions: Omission[],
): Patterns {
  const file = readRabbitFile({ permissions: [{ user: user.user, configure, write, read }] }, host.name).hosts[0]!
  const wanted: Patterns = translatePermissions(
    user.user,
    [new Host(file, prefixes, omissions, { steps: 0 })],
    prefixes,
  )
  const isInHost = (pattern: string) => prefixIn(pattern, prefixes) === host.prefix
  // Leave out patterns that apply to only one kind of object, such as `#stream:` patterns. They represent Kafka's ACLs,
  // which RabbitMQ's permissions neither show nor replace.
  const [rights, denied] = [listsOf(user.rights, isPlain), listsOf(user.denied, isPlain)]
  const previouslyDenied = listsOf(denied)
  const [wantedAllowed, wantedDenied] = [listsOf(wanted.rights), listsOf(wanted.denied)]
  const others = host.prefix === undefined ? [...prefixes].map(allOf) : []
  for (const list of LISTS) {
    // A wildcard in the virtual host `/` may also grant access to other virtual hosts. The user's patterns in `/` are
    // being replaced, so preserve that access with an explicit pattern for each such host.
    const open = others.filter(
      (all) => rights[list].some((each) => includesPattern(each, all)) && !denied[list].includes(all),
    )
    const kept = [...rights[list].filter((each) => !isInHost(each)), ...open]
    const isOpen = (all: string) => others.includes(all) && isAllowed(user, list, all)
    const added = wantedDenied[list].filter((each) => (host.prefix === undefined ? !isOpen(each) : isInHost(each)))
    rights[list] = [...new Set([...kept, ...wantedAllowed[list]])]
    denied[list] = [...new Set([...denied[list].filter((each) => !isInHost(each)), ...added])]
  }
  if (host.prefix === undefined) {
    // Keep the previous denied patterns that also restrict the user's access to other virtual hosts.
    const elsewhere = LISTS.flatMap((list) => rights[list]).filter((each) => !isInHost(each))
    for (const list of LISTS) {
      const stays = previouslyDenied[list].filter((each) => elsewhere.some((kept) => sharesNames(each, kept)))
      denied[list] = [...new Set([...denied[list], ...stays])]
    }
  } else {
    // The user's wildcard patterns for `/` also match the names in this virtual host. So deny those names, unless the
    // user is granted the whole virtual host.
    const all = allOf(host.prefix)
    for (const list of [...finePermissions, 'publish'] as const) {
      const sources = list === 'publish' ? rights[list] : [...rights.queues, ...rights[list]]
      const isReached = sources.some((each) => !isInHost(each) && sharesNames(each, all))
      if (isReached && !isAllowed(wanted, list, all)) denied[list].push(all)
      // The cluster's shared dead-letter queue may hold messages of this virtual host. So deny that queue unless the
      // user may use the whole virtual host.
      const isClosed = list !== 'publish' && !isAllowed(wanted, list, all)
      if (isClosed && isAllowed({ rights, denied }, list, DEAD_LETTERS)) denied[list].push(DEAD_LETTERS)
    }
  }
  const result = { rights, denied }
  for (const list of LISTS) {
    const needed = [
      ...wantedAllowed[list].filter((each) => isAllowed(wanted, list, each)),
      ...listsOf(user.rights, isPlain)[list].filter(
        (each) => !isInHost(each) && prefixIn(each, prefixes) && isAllowed(user, list, each),
      ),
    ]
    const lost = needed.find((each) => !isAllowed(result, list, each) && prefixIn(each, prefixes) !== undefined)
    if (lost === undefined) continue
    const cause = `a user with wildcards in '/' has either all of another virtual host or nothing of it`
    throw new MeshError('Precondition', `the user '${user.user}' cannot have '${list}' for '${lost}': ${cause}`)
  }
  for (const list of LISTS) {
    rights[list].push(...listsOf(user.rights, hasKind)[list])
    denied[list].push(...listsOf(user.denied, hasKind)[list])
  }
  return result
}

export function withoutHost({ rights, denied }: Patterns, prefix: string): Patterns {
  const without = (lists: Lists) =>
    Object.fromEntries(LISTS.map((list) => [list, lists[list].filter((each) => !each.startsWith(`${prefix}.`))]))
  return { rights: { ...rights, ...without(listsOf(rights)) }, denied: { ...denied, ...without(listsOf(denied)) } }
}

/** Returns the user's patterns, extended by the patterns that were added between `before` and `after`. */
export function withAdditions(user: Patterns, before: Partial<Patterns>, after: Partial<Patterns>): Patterns {
  const merged = (part: 'rights' | 'denied') => {
    const [own, old, added] = [user, before, after].map((each) => listsOf(each[part])) as [Lists, Lists, Lists]
    const additions = (list: keyof Lists) => added[list].filter((each) => !old[list].includes(each))
    return {
      ...user[part],
      ...Object.fromEntries(LISTS.map((list) => [list, [...new Set([...own[list], ...additions(list)])]])),
    }
  }
  return { rights: merged('rights'), denied: merged('denied') }
}

function isPlain(pattern: string): boolean {
  return !hasKind(pattern)
}

function listsOf(lists: Patterns['denied'] = {}, isWanted = (_pattern: string) => true): Lists {
  return Object.fromEntries(LISTS.map((list) => [list, (lists[list] ?? []).filter(isWanted)])) as Lists
}
