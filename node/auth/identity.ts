/** An identity that a client has proved, with a provider's token or with a certificate. */
import { CERTIFICATE_ISSUER, type Identity } from '../../wire/model/trust.ts'
import { truncate } from '../../wire/values/truncate.ts'

/** How far the clocks of a provider and a node may differ, milliseconds. */
export const CLOCK_TOLERANCE_MS = 30_000
/** Longer claims are truncated in logs and listings. */
const SHOWN_CHARS_MAX = 255

export interface VerifiedIdentity extends Identity {
  /** The token's `exp`, or the end of the certificate, in milliseconds since 1970. */
  readonly expiresAtMs: number
  /** The token's `sub`, or the certificate's subject and alternative names. */
  readonly subject?: string | undefined
}

/** The time at which the connections of this identity end, in milliseconds since 1970. */
export function deadlineOf({ issuer, expiresAtMs }: VerifiedIdentity): number {
  return issuer === CERTIFICATE_ISSUER ? expiresAtMs : expiresAtMs + CLOCK_TOLERANCE_MS
}

/** Names the identity for the audit log and the list of connections: `corp:ann (ann@acme.example)`. */
export function describeIdentity({ issuer, subject = '', claims: { email } }: VerifiedIdentity): string {
  const shown = (claim: string) => truncate(claim, SHOWN_CHARS_MAX).replace(/\p{Control}/gu, ' ')
  const hasEmail = typeof email === 'string' && issuer !== CERTIFICATE_ISSUER
  return `${issuer}:${shown(subject)}${hasEmail ? ` (${shown(email)})` : ''}`
}

const identities = new WeakMap<object, VerifiedIdentity>()

/** Records the verified certificate of a TLS socket. It logs in a client that sends no other credentials. */
export function setSocketIdentity(socket: object, identity: VerifiedIdentity): void {
  identities.set(socket, identity)
}

export function socketIdentity(socket: object): VerifiedIdentity | undefined {
  return identities.get(socket)
}
