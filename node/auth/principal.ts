/** Derives a principal (wire/model/permissions/principal.ts) from the claims that a client has proved. */
import { createHash } from 'node:crypto'
import { limits } from '../../wire/limits.ts'
import { hasLoneSurrogate } from '../../wire/model/name-checks.ts'
import { encodeWord } from '../../wire/model/permissions/principal.ts'
import { type Identity, singleClaim } from '../../wire/model/trust.ts'

/** `claims` are those that the placeholders of the user name, sorted. */
export function principalFor(user: string, claims: readonly string[], identity: Identity): string {
  const values = claims.flatMap((claim) => {
    const word = encodeWord(singleClaim(identity, claim) ?? '')
    // UTF-8 turns every half of a character into the same bytes, so two such values would have one name.
    const isUsable = word !== '' && !hasLoneSurrogate(word) && Buffer.byteLength(word) <= limits.placeholderBytesMax
    return isUsable ? `${claim}=${word}` : []
  })
  // Those who lack a claim must not become one principal, with each other's sessions and jobs.
  if (values.length < claims.length) values.push(`#${digestOf(identity.claims.sub ?? identity.claims)}`)
  return [user, ...values].join(' ')
}

function digestOf(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('base64url').slice(0, 22)
}
