/**
 * Shows a user's permissions as Kafka's ACLs, and converts ACLs to patterns. An ACL becomes a pattern that applies only
 * to streams or only to Kafka groups. So it grants no access to, say, a queue of the same name (ADR 47).
 */
import type { UserInfo } from '../../../../wire/frames/queries.ts'
import { isAllowed } from '../../../../wire/model/permissions/decisions.ts'
import {
  asStreamPattern,
  isKeyPattern,
  type ObjectKind,
  splitKind,
  withKind,
} from '../../../../wire/model/permissions/patterns.ts'
import type { FinePermission, PatternRight, Permissions } from '../../../../wire/model/permissions/types.ts'
import { Operation } from '../acl-operations.ts'
import { Code, KafkaError } from '../errors.ts'
import { ANY, isSelected, patternOf, type Resource, ResourceType, resourcesOf } from './resources.ts'

const PermissionType = { deny: 2, allow: 3 } as const
const USER = 'User:'
const ANY_HOST = '*'

export interface Acl extends Resource {
  readonly principal: string
  readonly host: string
  readonly operation: number
  readonly permissionType: number
}

/** The filter of a DescribeAcls or DeleteAcls request. A field that is null or `ANY` matches every ACL. */
export interface AclFilter {
  readonly resourceTypeFilter: number
  readonly resourceNameFilter: string | null
  readonly patternTypeFilter: number
  readonly principalFilter: string | null
  readonly hostFilter: string | null
  readonly operation: number
  readonly permissionType: number
}

export interface Entry {
  readonly part: 'rights' | 'denied'
  readonly permission: PatternRight
  readonly pattern: string
}

export interface ShownAcl {
  readonly acl: Acl
  readonly entries: readonly Entry[]
  /**
   * Set if this ACL comes from a permission pattern that also grants other operations or resources. DeleteAcls cannot
   * remove such a pattern.
   */
  readonly wider: Entry | undefined
}

interface Equivalent {
  readonly permission: FinePermission
  readonly kind: ObjectKind
  readonly operations: readonly number[]
}

const { all, read, write, create, alter, alterConfigs } = Operation

const equivalents = new Map<number, readonly Equivalent[]>([
  [
    ResourceType.topic,
    [
      { permission: 'read', kind: 'stream', operations: [read] },
      { permission: 'write', kind: 'stream', operations: [write] },
      { permission: 'configure', kind: 'new-stream', operations: [create] },
      { permission: 'configure', kind: 'stream', operations: [create, Operation.delete, alter, alterConfigs] },
    ],
  ],
  [
    ResourceType.group,
    [
      { permission: 'read', kind: 'group', operations: [read] },
      { permission: 'configure', kind: 'group', operations: [Operation.delete] },
    ],
  ],
])

export function userOf({ principal }: Acl): string {
  if (principal.startsWith(USER) && principal !== `${USER}*`) return principal.slice(USER.length)
  throw refused(`the principal must be ${USER}NAME, since each permission belongs to one user`)
}

/** A user with any permission on a resource may do both Describe and DescribeConfigs. */
export function isDescribe({ operation }: Acl): boolean {
  return operation === Operation.describe || operation === Operation.configs
}

/**
 * Converts an ACL to the permission patterns to add to this user. Throws KafkaError with the reason if no patterns
 * would allow or deny exactly what the ACL does.
 */
export function entriesFor(acl: Acl, user: Permissions): Entry[] {
  const { resourceType, operation, permissionType } = acl
  const known = equivalents.get(resourceType)
  if (resourceType === ResourceType.transactionalId) {
    throw refused('a transactional id needs no ACL: it belongs to the first user with a Write ACL who uses it')
  }
  if (known === undefined) throw refused('only topics and groups have ACLs. Idempotent writes need none')
  if (acl.host !== ANY_HOST) throw refused(`the host must be ${ANY_HOST}, since permissions do not depend on addresses`)
  const isDenial = permissionType === PermissionType.deny
  if (!isDenial && permissionType !== PermissionType.allow) throw refused('the permission type must be Allow or Deny')
  const names = patternOf(acl)
  if (names === undefined) throw refused('the resource is not a valid literal name or prefix')
  const isTopic = resourceType === ResourceType.topic
  const wanted = known.filter(({ kind, operations }) =>
    operation === all ? kind !== 'new-stream' : operations.length === 1 && operations[0] === operation,
  )
  if (wanted.length > 0) {
    const part = isDenial ? 'denied' : 'rights'
    return wanted.map(({ permission, kind }) => ({ part, permission, pattern: withKind(kind, names) }))
  }
  if (isDescribe(acl)) {
    if (!isDenial && isAllowed(user, isTopic ? 'see stream' : 'read group', names)) return []
    throw refused('Describe and DescribeConfigs come with Read, Write or Create, and cannot be allowed or denied alone')
  }
  if (!known.some(({ operations }) => operations.includes(operation)))
    throw refused('the resource has no such operation')
  if (!isDenial && isAllowed(user, 'delete stream', names)) return []
  throw refused("Delete, Alter and AlterConfigs are one permission, 'configure', which would cover more. Use All")
}

/**
 * Returns the user's ACLs that the filter selects. If the filter names no operation, ACLs that together cover all
 * operations on a resource are returned as one ACL with the operation All.
 */
export function aclsOf(user: UserInfo, filter: AclFilter): ShownAcl[] {
  const principal = USER + user.user
  if ((filter.principalFilter ?? principal) !== principal || (filter.hostFilter ?? ANY_HOST) !== ANY_HOST) return []
  const shown: ShownAcl[] = []
  for (const [resourceType, known] of equivalents) {
    if (filter.resourceTypeFilter !== ANY && filter.resourceTypeFilter !== resourceType) continue
    const operationCount = new Set(known.flatMap(({ operations }) => operations)).size
    for (const part of ['rights', 'denied'] as const) {
      const permissionType = part === 'rights' ? PermissionType.allow : PermissionType.deny
      if (filter.permissionType !== ANY && filter.permissionType !== permissionType) continue
      for (const { resource, sources } of sourcesByResource(user, part, resourceType)) {
        if (!isSelected(resource, filter.patternTypeFilter, filter.resourceNameFilter)) continue
        const present = new Set(sources.flatMap(({ operations }) => operations))
        const listed = present.size === operationCount ? [all] : [...present]
        const isListed = listed.includes(filter.operation) || present.has(filter.operation)
        for (const operation of filter.operation === ANY ? listed : isListed ? [filter.operation] : []) {
          const own = sources.filter(({ operations }) => operation === all || operations.includes(operation))
          const takesAll = operation === all || filter.operation === ANY
          shown.push({
            acl: { ...resource, principal, host: ANY_HOST, operation, permissionType },
            entries: own.map(({ entry }) => entry),
            wider: own.find(({ isExact, operations }) => !isExact || !(takesAll || operations.length === 1))?.entry,
          })
        }
      }
    }
  }
  return shown
}

interface Source {
  readonly entry: Entry
  readonly operations: readonly number[]
  /** Whether the permission pattern covers only this Kafka resource, and no other object. */
  readonly isExact: boolean
}

function sourcesByResource(user: UserInfo, part: Entry['part'], resourceType: number) {
  const found = new Map<string, { readonly resource: Resource; readonly sources: Source[] }>()
  for (const permission of ['queues', 'read', 'write', 'configure'] as const) {
    for (const pattern of user[part]?.[permission] ?? []) {
      const entry = { part, permission, pattern }
      const [kind, names] = splitKind(asSeenByKafka(entry))
      const isExact = kind !== undefined && !isKeyPattern(pattern)
      const [operations, resources] = [operationsOf(user, entry, resourceType), resourcesOf(resourceType, names)]
      for (const resource of operations.length === 0 ? [] : resources) {
        const key = `${resource.patternType} ${resource.resourceName}`
        found
          .getOrInsertComputed(key, () => ({ resource, sources: [] }))
          .sources.push({ entry, operations, isExact: isExact && resources.length === 1 })
      }
    }
  }
  return found.values()
}

/** A granted key gives a Kafka client nothing, while a denied key closes its whole topic. */
function asSeenByKafka({ part, pattern }: Entry): string {
  return part === 'denied' ? asStreamPattern(pattern) : pattern
}

function operationsOf(user: Permissions, entry: Entry, resourceType: number): number[] {
  const { part, permission, pattern } = entry
  const [kind] = splitKind(asSeenByKafka(entry))
  const operations = equivalents
    .get(resourceType)!
    .filter((each) => (permission === 'queues' || permission === each.permission) && (kind ?? each.kind) === each.kind)
    .flatMap((each) => each.operations)
  if (permission !== 'queues' || part === 'denied' || resourceType !== ResourceType.topic) return operations
  // The permission `queues` never implies Kafka's Delete, and implies Write only if the user also has `publish`.
  return operations.filter(
    (each) => each !== Operation.delete && (each !== write || isAllowed(user, 'publish', pattern)),
  )
}

export function refused(reason: string): KafkaError {
  return new KafkaError(Code.invalidRequest, reason)
}
