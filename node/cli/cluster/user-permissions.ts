/** Computes the changes to a user's permissions (`rights`) for `meshmq user allow` and `meshmq user deny`. */

import type { UserChanges, UserInfo, UserRights } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { DEAD_LETTERS } from '../../../wire/model/names.ts'
import {
  closedSource,
  hasPlainPermission,
  isAllowed,
  sharedSourceOf,
} from '../../../wire/model/permissions/decisions.ts'
import { isKeyPattern, sharesNames, splitKeyPattern } from '../../../wire/model/permissions/patterns.ts'
import { forAnyValue, includesForEachValue } from '../../../wire/model/permissions/placeholders.ts'
import {
  finePermissions,
  isFinePermission,
  isPatternPermission,
  isPlainPermission,
  type PatternRight,
} from '../../../wire/model/permissions/types.ts'
import { allOf } from '../../../wire/model/virtual-host.ts'

export interface PermissionChanges {
  readonly changes: UserChanges
  /** Warnings for the operator, such as that the user never had a permission that was to be revoked. */
  readonly notes: readonly string[]
}

/** The name patterns for which a user has one permission (`allowed`), and the exceptions to them (`denied`). */
interface Patterns {
  readonly allowed: readonly string[]
  readonly denied: readonly string[]
}

/** Throws MeshError Precondition if a denied pattern would still block a part of the requested permissions. */
export function allow(user: UserInfo, requested: UserRights): PermissionChanges {
  const changes = changesOf(user, requested, true, (permission, { allowed, denied }, patterns) => {
    const left = denied.filter((each) => !patterns.some((pattern) => includesForEachValue(pattern, each)))
    // A denial of `queues` also blocks `read`, `write` and `configure`.
    for (const each of [...left, ...(isFinePermission(permission) ? (user.denied?.queues ?? []) : [])]) {
      const blocked = patterns.find((pattern) => sharesNames(each, pattern))
      if (blocked === undefined) continue
      const advice = `allow ${left.includes(each) ? '' : '--queues '}'${each}' first, then deny the patterns that '${user.user}' must not use`
      throw new MeshError(
        'Precondition',
        `--${permission} '${blocked}' falls under the denied pattern '${each}': ${advice}`,
      )
    }
    return { allowed: [...new Set([...allowed, ...patterns])], denied: left }
  })
  return { changes, notes: [] }
}

/**
 * Computes the changes that revoke the requested permissions. An allowed pattern is removed if a revoked pattern covers
 * it completely. If a revoked pattern overlaps what is still allowed, it is added to the denied patterns.
 */
export function deny(user: UserInfo, requested: UserRights): PermissionChanges {
  const notes: string[] = []
  const changes = changesOf(user, requested, false, (permission, { allowed, denied }, patterns) => {
    const left = allowed.filter((each) => !patterns.some((pattern) => includesForEachValue(pattern, each)))
    const isGiven = (by: readonly string[], pattern: string) =>
      by.some((each) => sharesNames(forAnyValue(each), forAnyValue(pattern)))
    // The permission `queues` includes `read`, `write` and `configure`. Denying `queues` denies all three.
    const related = isFinePermission(permission)
      ? (['queues'] as const)
      : permission === 'queues'
        ? finePermissions
        : []
    const others = related.flatMap((each) => user.rights[each] ?? [])
    for (const pattern of patterns.filter((each) => !isGiven([...allowed, ...others], each))) {
      notes.push(`'${user.user}' had no permission '${permission}' for '${pattern}'`)
    }
    const exceptions = patterns.filter((each) => isGiven([...left, ...others], each))
    for (const stream of new Set(exceptions.filter(isKeyPattern).map((each) => splitKeyPattern(each)[0]))) {
      if (isAllowed(user, 'read stream', stream)) notes.push(`'${user.user}' can now read '${stream}' only key by key`)
    }
    return { allowed: left, denied: [...new Set([...denied, ...exceptions])] }
  })
  for (const permission of Object.keys(requested).filter(isPlainPermission)) {
    if (hasPlainPermission({ ...user.rights, ...changes.rights }, permission)) {
      notes.push(
        `'${user.user}' still has the permission '${permission}', since 'manage' and 'admin' include it: deny these too`,
      )
    } else if (!hasPlainPermission(user.rights, permission))
      notes.push(`'${user.user}' had no permission '${permission}'`)
  }
  const after = { rights: { ...user.rights, ...changes.rights }, denied: { ...user.denied, ...changes.denied } }
  const host = [...(requested.queues ?? []), ...(requested.read ?? [])].find(
    (each) => each === allOf(each.split('.')[0]!),
  )
  const names = { isStreamOrGroup: () => false, sourceOf: sharedSourceOf }
  if (isAllowed(user, 'read', DEAD_LETTERS, names) && closedSource(after, 'read', DEAD_LETTERS, names)) {
    notes.push(`'${user.user}' now gets from '${DEAD_LETTERS}' only the dead letters of queues that it may read`)
  }
  if (host !== undefined && isAllowed(after, 'read', DEAD_LETTERS, names)) {
    notes.push(`'${user.user}' can still read the dead letters of '${host}' in '${DEAD_LETTERS}': deny that queue too`)
  }
  return { changes, notes }
}

function changesOf(
  user: UserInfo,
  requested: UserRights,
  isGiven: boolean,
  change: (permission: PatternRight, previous: Patterns, patterns: readonly string[]) => Patterns,
): UserChanges {
  const rights: Record<string, boolean | readonly string[]> = {}
  const exceptions: Record<string, readonly string[]> = {}
  for (const permission of Object.keys(requested)) {
    if (!isPatternPermission(permission)) {
      rights[permission] = isGiven
      continue
    }
    const previous = { allowed: user.rights[permission] ?? [], denied: user.denied?.[permission] ?? [] }
    const { allowed, denied } = change(permission, previous, requested[permission] ?? [])
    rights[permission] = allowed
    if (denied.length !== previous.denied.length) exceptions[permission] = denied
  }
  return { rights, denied: exceptions }
}
