/** Derives a principal (wire/model/permissions/principal.ts) from the claims that a client has proved. */
import { createHash } from 'node:crypto'
import { limits } from '../../wire/limits.ts'
import { hasLoneSurrogate } from '../../wire/model/name-checks.ts'
import { encodeWord } from '../../wire/model/permissions/principal.ts'
import { CERTIFICATE_ISSUER, type Identity, singleClaim } from '../../wire/model/trust.ts'

/** `claims` are those that the placeholders of the user name, sorted. Check `isDistinct` before a login. */
export function principalFor(user: string, claims: readonly string[], identity: Identity): string {
  const values = claims.flatMap((claim) => {
    const word = wordOf(identity, claim)
    return word === undefined ? [] : `${claim}=${word}`
  })
  const missing = claims.filter((claim) => wordOf(identity, claim) === undefined)
  // Those who lack a claim must not become one principal, with each other's sessions and jobs.
  if (missing.length > 0) values.push(`missing:${missing.join(',')}#${digestOf(subjectOf(identity) ?? '')}`)
  return [user, ...values].join(' ')
}

/** Whether the identity has a principal that is the same at each login, and that no other values lead to. */
export function isDistinct(claims: readonly string[], identity: Identity): boolean {
  return subjectOf(identity) !== undefined || claims.every((claim) => wordOf(identity, claim) !== undefined)
}

function wordOf(identity: Identity, claim: string): string | undefined {
  const word = encodeWord(singleClaim(identity, claim) ?? '')
  // UTF-8 turns every half of a character into the same bytes, so two such values would have one name.
  const isUsable = word !== '' && !hasLoneSurrogate(word) && Buffer.byteLength(word) <= limits.placeholderBytesMax
  return isUsable ? word : undefined
}

/** The fields of a certificate stay the same, while those of a token change with each one. */
function subjectOf(identity: Identity): unknown {
  return identity.issuer === CERTIFICATE_ISSUER ? identity.claims : singleClaim(identity, 'sub') || undefined
}

function digestOf(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('base64url').slice(0, 22)
}
