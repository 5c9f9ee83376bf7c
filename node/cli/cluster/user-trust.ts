/** The flags `--trust` and `--drop-trust` of `meshmq user`. */

import type { UserInfo } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { rejectProblem } from '../../../wire/model/name-checks.ts'
import { type TrustChanges, trustProblem } from '../../../wire/model/trust.ts'

export interface TrustOptions {
  readonly trust?: readonly string[]
  readonly dropTrust?: readonly string[]
}

export function trustChangesOf({ trust = [], dropTrust = [] }: TrustOptions): TrustChanges {
  for (const rule of [...trust, ...dropTrust]) rejectProblem(trustProblem(rule, true))
  const both = trust.find((rule) => dropTrust.includes(rule))
  if (both !== undefined) throw new MeshError('Validation', `the rule '${both}' is in both --trust and --drop-trust`)
  return Object.fromEntries([...trust.map((rule) => [rule, true]), ...dropTrust.map((rule) => [rule, null])])
}

/** Dropping an unknown rule is an error, so that a mistyped rule does not look like a successful revocation. */
export function checkDroppedRules({ user, trust = [] }: UserInfo, { dropTrust = [] }: TrustOptions): void {
  const unknown = dropTrust.find((rule) => !trust.includes(rule))
  if (unknown === undefined) return
  throw new MeshError('NotFound', `the user '${user}' has no trust rule '${unknown}': see meshmq user ls`)
}
