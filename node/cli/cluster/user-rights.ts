/** What `meshmq user allow` and `meshmq user deny` change. Afterwards the user has what was allowed, and lacks what was denied. */
import type { UserChanges, UserInfo, UserRights } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import {
  covers,
  includesRight,
  isPatternRight,
  overlaps,
  type PatternRight,
  type Right,
} from '../../../wire/model/rights.ts'

export interface RightChanges {
  readonly changes: UserChanges
  /** What the operator should know about the result. */
  readonly notes: readonly string[]
}

/** The patterns of one right, and the exceptions from them. */
interface Patterns {
  readonly allowed: readonly string[]
  readonly denied: readonly string[]
}

/** Throws MeshError Precondition if a denied pattern would keep a part of the rights from the user. */
export function allow(user: UserInfo, asked: UserRights): RightChanges {
  const changes = changesOf(user, asked, true, (right, { allowed, denied }, patterns) => {
    const left = denied.filter((each) => !patterns.some((pattern) => covers(pattern, each)))
    for (const each of left) {
      const blocked = patterns.find((pattern) => overlaps(each, pattern))
      if (blocked === undefined) continue
      const advice = `allow '${each}' first, then deny what '${user.user}' must not have`
      throw new MeshError('Precondition', `--${right} '${blocked}' falls under the denied pattern '${each}': ${advice}`)
    }
    return { allowed: [...new Set([...allowed, ...patterns])], denied: left }
  })
  return { changes, notes: [] }
}

/** Removes the patterns that the denied ones cover. What a wider pattern still gives becomes an exception from it. */
export function deny(user: UserInfo, asked: UserRights): RightChanges {
  const notes: string[] = []
  const changes = changesOf(user, asked, false, (right, { allowed, denied }, patterns) => {
    const left = allowed.filter((each) => !patterns.some((pattern) => covers(pattern, each)))
    const isGiven = (by: readonly string[], pattern: string) => by.some((each) => overlaps(each, pattern))
    for (const pattern of patterns.filter((each) => !isGiven(allowed, each))) {
      notes.push(`'${user.user}' had no right '${right}' for '${pattern}'`)
    }
    return { allowed: left, denied: [...new Set([...denied, ...patterns.filter((each) => isGiven(left, each))])] }
  })
  for (const right of (Object.keys(asked) as Right[]).filter((each) => !isPatternRight(each))) {
    if (includesRight({ ...user.rights, ...changes.rights }, right)) {
      notes.push(`'${user.user}' still has the right '${right}', since 'manage' and 'admin' include it: deny these too`)
    } else if (!includesRight(user.rights, right)) notes.push(`'${user.user}' had no right '${right}'`)
  }
  return { changes, notes }
}

function changesOf(
  user: UserInfo,
  asked: UserRights,
  isGiven: boolean,
  change: (right: PatternRight, former: Patterns, patterns: readonly string[]) => Patterns,
): UserChanges {
  const rights: Record<string, boolean | readonly string[]> = {}
  const exceptions: Record<string, readonly string[]> = {}
  for (const right of Object.keys(asked)) {
    if (!isPatternRight(right)) {
      rights[right] = isGiven
      continue
    }
    const former = { allowed: user.rights[right] ?? [], denied: user.denied?.[right] ?? [] }
    const { allowed, denied } = change(right, former, asked[right] ?? [])
    rights[right] = allowed
    // Clusters with older rules have no exceptions, and need none for most changes.
    if (denied.length !== former.denied.length) exceptions[right] = denied
  }
  return { rights, denied: exceptions }
}
