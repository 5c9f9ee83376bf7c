/** Follows a certificate to its CA, and tells by that CA whether it is a member's or a client's. */
import { X509Certificate } from 'node:crypto'
import type { DetailedPeerCertificate } from 'node:tls'

/** The CAs of a node that has the option `clientCa`. */
export interface Authorities {
  readonly ca: readonly X509Certificate[]
  readonly clientCa: readonly X509Certificate[]
  /** Both lists, as the option `ca` of a TLS server, since Node has only one list for a port. */
  readonly pem: string
}

/** The option that has the CA of a certificate, and when the first certificate on the way to that CA expires. */
export interface Signer {
  readonly option: 'ca' | 'clientCa'
  readonly leaf: X509Certificate
  /** The certificates of `clientCa` whose keys are on the way from the leaf to its root. */
  readonly clientCas: readonly X509Certificate[]
  readonly expiresAtMs: number
}

/**
 * Tells a member's certificate from a client's, after OpenSSL has verified it against the CAs of both. Node links the
 * presented certificates by their names alone, so their signatures are checked again.
 */
export function signerOf(presented: DetailedPeerCertificate, authorities: Authorities): Signer | undefined {
  const linked = new Set<DetailedPeerCertificate>()
  // A root is its own issuer, and Node gives an empty object if there is no certificate.
  for (let each = presented; each?.raw !== undefined && !linked.has(each); each = each.issuerCertificate)
    linked.add(each)
  const chain = [...linked].map(({ raw }) => new X509Certificate(raw))
  return chain.length === 0 ? undefined : nearestSigner(chain, authorities)
}

/** The CA that is nearest to the leaf decides, because a CA of one option may be below a CA of the other. */
export function nearestSigner(
  [leaf, ...rest]: readonly X509Certificate[],
  authorities: Authorities,
): Signer | undefined {
  const intermediates = rest.filter((each) => each.ca)
  let expiresAtMs = Number.POSITIVE_INFINITY
  const path = pathOf(leaf!, [...authorities.ca, ...authorities.clientCa], intermediates)
  const clientCas = authorities.clientCa.filter((ca) => path.some(({ publicKey }) => publicKey.equals(ca.publicKey)))
  for (const each of path) {
    expiresAtMs = Math.min(expiresAtMs, expiryOf(each).getTime())
    const option = (['ca', 'clientCa'] as const).find((name) =>
      authorities[name].some(({ raw }) => raw.equals(each.raw)),
    )
    if (option !== undefined) return { option, leaf: leaf!, clientCas, expiresAtMs }
  }
  return undefined
}

/**
 * Returns the certificate chain from `leaf` toward its root, as far as the issuers are known. If several issuers fit,
 * the choice follows OpenSSL: a trusted CA wins over an intermediate, and a renewed CA certificate wins over an older
 * one.
 */
export function pathOf(
  leaf: X509Certificate,
  cas: readonly X509Certificate[],
  intermediates: readonly X509Certificate[],
): X509Certificate[] {
  const newestFirst = [...cas].sort((one, other) => expiryOf(other).getTime() - expiryOf(one).getTime())
  // CAs may have signed each other, so each certificate is used once.
  const unused = new Set([...newestFirst, ...intermediates.filter((each) => !isRoot(each))])
  const path = [leaf]
  for (;;) {
    const last = path.at(-1)!
    const issuer = [...unused].find((each) => last.checkIssued(each) && last.verify(each.publicKey))
    if (issuer === undefined) return path
    path.push(issuer)
    if (isRoot(issuer)) return path
    unused.delete(issuer)
  }
}

export function isRoot(certificate: X509Certificate): boolean {
  return certificate.checkIssued(certificate)
}

export function expiryOf({ validTo }: X509Certificate): Date {
  return new Date(validTo)
}

export function subjectOf({ subject }: X509Certificate): string {
  // Contrary to its type, Node's `subject` is undefined for a certificate with an empty subject.
  return (subject ?? '').replaceAll('\n', ', ')
}
