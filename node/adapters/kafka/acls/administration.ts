/** DescribeAcls, CreateAcls and DeleteAcls, which show and change the permissions of users. They need `admin`. */

import { MeshError } from '../../../../wire/errors.ts'
import type { UserInfo } from '../../../../wire/frames/queries.ts'
import {
  type DeniedPatterns,
  finePermissions,
  type Permissions,
  permissionsText,
} from '../../../../wire/model/permissions/types.ts'
import { systemClock } from '../../../base/clock.ts'
import { nextTurn, runInTimeSlices } from '../../../base/time-slice.ts'
import { attempt, Code, type Failure, failureOf, KafkaError, type Translation } from '../errors.ts'
import type { Handler, RequestContext } from '../request-context.ts'
import {
  type Acl,
  type AclFilter,
  aclsOf,
  type Entry,
  entriesFor,
  isDescribe,
  refused,
  type ShownAcl,
  userOf,
} from './mapping.ts'
import type { Resource } from './resources.ts'

/** The most ACLs or filters in one request, which bounds its work. */
const ITEMS_MAX = 1_000
/** The most attempts to change a user. Each conflict means that another change of that user has succeeded. */
const ATTEMPTS_MAX = 100

const translation: Translation = {
  Forbidden: Code.clusterAuthorizationFailed,
  Validation: Code.invalidRequest,
  LimitExceeded: Code.policyViolation,
}

export const describeAcls: Handler<'DescribeAcls'> = (filter, context) =>
  attempt(async () => {
    const resources = new Map<string, Resource & { readonly acls: Acl[] }>()
    const users = await usersOf(context)
    for (const { acl } of await runInTimeSlices(systemClock, aclsOfAll(users, filter))) {
      const key = `${acl.resourceType} ${acl.patternType} ${acl.resourceName}`
      resources.getOrInsertComputed(key, () => ({ ...acl, acls: [] })).acls.push(acl)
    }
    return { resources: [...resources.values()] }
  }, translation)

export const createAcls: Handler<'CreateAcls'> = async ({ creations }, context) => {
  const acls = creations.map((each) => ({ ...each, patternType: each.resourcePatternType }))
  const users = await attempt(() => usersToChange(context, acls.length), translation)
  if ('errorCode' in users) return { results: acls.map(() => users) }
  const results = new Map<Acl, Failure | undefined>()
  const byUser = new Map<UserInfo, Acl[]>()
  // Apply the ACLs for Describe last. Such an ACL is accepted only if the user may already see the resource, and the
  // other ACLs of the request may grant that.
  for (const acl of acls.toSorted((a, b) => Number(isDescribe(a)) - Number(isDescribe(b)))) {
    const failure = failureIn(() => {
      const name = userOf(acl)
      const user = users.find((each) => each.user === name)
      if (user === undefined) throw refused("there is no such user: create it with 'meshmq user add'")
      byUser.getOrInsert(user, []).push(acl)
    })
    results.set(acl, failure)
  }
  for (const [first, own] of byUser) {
    const failure = await changeUser(context, first, (user) => {
      let permissions: Permissions = user
      for (const acl of own) {
        const add = () => {
          permissions = changed(permissions, entriesFor(acl, permissions), true)
        }
        results.set(acl, failureIn(add))
      }
      return permissions
    })
    for (const acl of own) results.set(acl, results.get(acl) ?? failure)
  }
  return { results: acls.map((acl) => results.get(acl) ?? {}) }
}

export const deleteAcls: Handler<'DeleteAcls'> = async ({ filters }, context) => {
  const users = await attempt(() => usersToChange(context, filters.length), translation)
  if ('errorCode' in users) return { filterResults: filters.map(() => users) }
  const filterResults = filters.map(() => ({ matchingAcls: [] as (Acl & Partial<Failure>)[] }))
  for (const first of users) {
    await nextTurn(systemClock)
    let matches: ShownAcl[][] = []
    const failure = await changeUser(context, first, async (user) => {
      matches = await runInTimeSlices(systemClock, matchesOf(user, filters))
      return changed(
        user,
        matches.flat().flatMap(({ entries, wider }) => (wider === undefined ? entries : [])),
        false,
      )
    })
    for (const [i, shown] of matches.entries()) {
      for (const { acl, wider } of shown)
        filterResults[i]!.matchingAcls.push({ ...acl, ...(wider ? tooWide(wider) : failure) })
    }
  }
  return { filterResults }
}

function* aclsOfAll(users: readonly UserInfo[], filter: AclFilter): Generator<undefined, ShownAcl[]> {
  const shown: ShownAcl[][] = []
  for (const user of users) {
    shown.push(aclsOf(user, filter))
    yield
  }
  return shown.flat()
}

/**
 * Returns the user's matching ACLs for each filter of a DeleteAcls request, and yields after each filter. An ACL is
 * listed only under the first filter that deletes it, so overlapping filters do not multiply the response's size.
 */
function* matchesOf(user: UserInfo, filters: readonly AclFilter[]): Generator<undefined, ShownAcl[][]> {
  const matches: ShownAcl[][] = []
  const listed = new Set<string>()
  const isNew = ({ acl, wider }: ShownAcl) => {
    const key = [acl.resourceType, acl.patternType, acl.operation, acl.permissionType, !wider, acl.resourceName].join()
    return !listed.has(key) && listed.add(key)
  }
  for (const filter of filters) {
    matches.push(aclsOf(user, filter).filter(isNew))
    yield
  }
  return matches
}

function tooWide({ part, permission, pattern }: Entry): Failure {
  const command = `meshmq user ${part === 'rights' ? 'deny' : 'allow'}`
  return failureOf(
    refused(`the ACL is a part of the pattern '${pattern}' of '${permission}': change that with '${command}'`),
  )
}

function failureIn(work: () => void): Failure | undefined {
  try {
    return void work()
  } catch (error) {
    return failureOf(error)
  }
}

async function usersOf({ raw }: RequestContext): Promise<readonly UserInfo[]> {
  const { users, isOpen } = await raw.query('users', { consistent: true })
  if (isOpen)
    throw new KafkaError(Code.securityDisabled, 'the cluster has no users and no tokens, and so no permissions')
  return users
}

async function usersToChange(context: RequestContext, items: number): Promise<readonly UserInfo[]> {
  const users = await usersOf(context)
  if (items > ITEMS_MAX) throw refused(`a request may have ${ITEMS_MAX} ACLs or filters`)
  return users
}

function changed({ rights, denied = {} }: Permissions, entries: readonly Entry[], isAdded: boolean): Permissions {
  const parts = { rights: { ...rights }, denied: { ...denied } }
  for (const { part, permission, pattern } of entries) {
    const present = parts[part][permission] ?? []
    if (present.includes(pattern) === isAdded) continue
    parts[part][permission] = isAdded ? [...present, pattern] : present.filter((each) => each !== pattern)
  }
  return parts
}

/**
 * Changes a user's permissions by compare-and-set, since tools such as Terraform send many ACLs of one user at once.
 * `edit` is called again after each conflict.
 */
function changeUser(
  context: RequestContext,
  first: UserInfo,
  edit: (user: UserInfo) => Permissions | Promise<Permissions>,
): Promise<Failure | undefined> {
  const change = async () => {
    let user: UserInfo | undefined = first
    for (let attempts = 1; user !== undefined; attempts++) {
      const [wanted, ifPermissions] = [await edit(user), permissionsText(user)]
      if (permissionsText(wanted) === ifPermissions) return undefined
      const command = {
        type: 'setUser',
        user: user.user,
        rights: listsOf(wanted.rights),
        denied: listsOf(wanted.denied),
        ifPermissions,
      } as const
      try {
        return void (await context.raw.command(command))
      } catch (error) {
        if (!(error instanceof MeshError) || error.code !== 'Conflict' || attempts === ATTEMPTS_MAX) throw error
      }
      user = (await usersOf(context)).find((each) => each.user === first.user)
    }
    throw refused('the user has been removed')
  }
  return attempt(change, translation)
}

/**
 * Returns only the permissions that ACLs can change, so that writing them back cannot undo a concurrent change of
 * `admin` or `manage`.
 */
function listsOf(patterns: DeniedPatterns = {}): DeniedPatterns {
  return Object.fromEntries(finePermissions.map((permission) => [permission, patterns[permission] ?? []]))
}
