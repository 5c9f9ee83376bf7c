/** The identity that a client proves with its certificate. */
import { X509Certificate } from 'node:crypto'
import type { TLSSocket } from 'node:tls'
import { CERTIFICATE_ISSUER } from '../../../wire/model/trust.ts'
import { truncate } from '../../../wire/values/truncate.ts'
import type { VerifiedIdentity } from '../../auth/identity.ts'
import { type Authorities, signerOf, subjectOf } from './chain.ts'

/** Anybody can present a certificate, so its names are truncated in the log. */
const NAME_CHARS_MAX = 255
/** OpenSSL's errors for a chain that ends at no trusted CA. */
const UNKNOWN_CA = /UNABLE_TO_GET_ISSUER|UNABLE_TO_VERIFY_LEAF|SELF_SIGNED/

/** Undefined unless the client has presented a valid certificate from a CA of `tls.clientCa`. */
export function identityOf(socket: TLSSocket, authorities: Authorities): VerifiedIdentity | undefined {
  if (!socket.authorized) return undefined
  const presented = socket.getPeerCertificate(true)
  const signer = signerOf(presented, authorities)
  if (signer?.option !== 'clientCa') return undefined
  const names = parseAltNames(presented.subjectaltname ?? '')
  return {
    issuer: CERTIFICATE_ISSUER,
    subject: nameOf(signer.leaf),
    claims: {
      cn: valuesOf(presented.subject?.CN),
      o: valuesOf(presented.subject?.O),
      ou: valuesOf(presented.subject?.OU),
      dns: names('DNS'),
      uri: names('URI'),
      email: names('email'),
      ca: signer.clientCas.flatMap(namesOfCa),
    },
    expiresAtMs: signer.expiresAtMs,
  }
}

/** Node gives a list if the subject has an attribute several times. */
function valuesOf(attribute: string | readonly string[] | undefined): string[] {
  return [attribute ?? []].flat()
}

/**
 * The names by which a rule can require this CA. They come from the node's own file, since a CA could give any name to
 * an intermediate that a client presents. All but the fingerprint outlast a rotation of the CA's key.
 */
function namesOfCa(ca: X509Certificate): string[] {
  const uris = parseAltNames(ca.subjectAltName ?? '')('URI')
  return [...valuesOf(ca.toLegacyObject().subject?.CN), ...spellingsOf(ca), ...uris, ca.fingerprint256]
}

/** The subject as OpenSSL prints it: since 3.2, before that, with `-nameopt RFC2253`, and as `-subj` takes it. */
function spellingsOf(ca: X509Certificate): Set<string> {
  // Node escapes the values as RFC 2253 does, except for the characters outside ASCII.
  const parts = (ca.subject ?? '').split('\n')
  const plain = parts.map((part) => part.replace(/\\([,+<>;])/g, '$1'))
  const quoted = plain.map((part, i) => (part === parts[i] ? part : part.replace(/=(.*)/, '="$1"')))
  const spaced = quoted.map((part) => part.replace('=', ' = '))
  const printed = [quoted.join(', '), spaced.join(', '), parts.toReversed().join(',')]
  const inAscii = (text: string) => text.replace(/\P{ASCII}+/gu, (each) => encodeURI(each).replaceAll('%', '\\'))
  return new Set([subjectOf(ca), ...printed, ...printed.map(inAscii), `/${plain.join('/')}`])
}

/** For logs and listings. The subject may be empty, or the same for many clients. URIs lead, as the text is truncated. */
function nameOf(leaf: X509Certificate): string {
  const names = parseAltNames(leaf.subjectAltName ?? '')
  const labelled = (kind: string) => names(kind).map((name) => `${kind}:${name}`)
  return [...labelled('URI'), subjectOf(leaf), ...labelled('DNS'), ...labelled('email')].filter(Boolean).join(', ')
}

/** The fields for the log if the caller has presented an invalid certificate. `ownPem` is the node's certificate. */
export function problemOf(socket: TLSSocket, ownPem: string): Readonly<Record<string, string>> | undefined {
  const raw = socket.authorized ? undefined : socket.getPeerCertificate()?.raw
  if (raw === undefined) return undefined
  const leaf = new X509Certificate(raw)
  const error = String(socket.authorizationError)
  const isCaUnknown = UNKNOWN_CA.test(error)
  // Members present their certificates even without `tls.ca`, and then authenticate with the secret.
  if (isCaUnknown && leaf.issuer === new X509Certificate(ownPem).issuer) return undefined
  return {
    subject: truncate(nameOf(leaf), NAME_CHARS_MAX),
    issuer: truncate((leaf.issuer ?? '').replaceAll('\n', ', '), NAME_CHARS_MAX),
    reason: isCaUnknown ? `its chain leads to no CA in tls.clientCa (${error})` : error,
  }
}

/**
 * Parses Node's list of subject alternative names, `DNS:a.example, URI:"…"`, and returns a lookup by kind. Node writes a
 * value that has commas, quotes or control characters as a JSON string, whose contents must not pass for further names.
 */
function parseAltNames(text: string): (kind: string) => string[] {
  const entries = (text.match(/(?:"(?:[^"\\]|\\.)*"|[^,"])+/g) ?? []).map((entry) => entry.trimStart())
  return (kind) =>
    entries
      .filter((entry) => entry.startsWith(`${kind}:`))
      .map((entry) => entry.slice(kind.length + 1))
      .map((value) => (value.startsWith('"') ? JSON.parse(value) : value))
}
