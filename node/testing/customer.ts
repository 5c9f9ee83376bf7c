/** Logs a client of the test mesh in as a user, with claims that no identity provider has to sign. */
import { MeshError } from '../../wire/errors.ts'
import { issuerOfRule, singleClaim } from '../../wire/model/trust.ts'
import { FORMER_LOGIN, type User } from '../auth/access.ts'
import { isDistinct, principalFor } from '../auth/principal.ts'
import type { NodeCore } from '../core/core.ts'

/** The issuer of a login whose user has no trust rule. */
const ISSUER = 'test'
/** The last time that a `Date` can hold, since such a login does not expire. */
const NEVER_MS = 8.64e15

export type Claims = Readonly<Record<string, unknown>>

/** Returns the login that a token with these claims would give, if the user trusted it. Throws MeshError Unauthorized. */
export function loginAs({ users }: NodeCore['replica']['machine'], name: string, claims: Claims | undefined): User {
  const known = users.stored(name)
  if (known === undefined)
    throw new MeshError('Unauthorized', `there is no user '${name}': add it with admin.setUser or importDefinitions`)
  // This proof needs no credential, and is valid for as long as the user exists.
  const user = { name, kind: 'user', proof: FORMER_LOGIN } as const
  if (claims === undefined) return user
  const [rule] = known.trust.keys()
  const identity = { issuer: rule === undefined ? ISSUER : issuerOfRule(rule), claims }
  if (!isDistinct(known.claims, identity)) {
    const needed = [...new Set([known.claims.join(' and '), 'sub'])].join(' or ')
    throw new MeshError('Unauthorized', `the user '${name}' needs ${needed} in claims, as a string or an integer`)
  }
  return {
    ...user,
    identity: { ...identity, subject: singleClaim(identity, 'sub'), expiresAtMs: NEVER_MS },
    principal: known.claims.length > 0 ? principalFor(name, known.claims, identity) : undefined,
  }
}
