/** Reads a node's certificate, key and CAs, and checks that they match. */

import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { MeshError } from '../../../wire/errors.ts'
import { decodeText } from '../../base/text-file.ts'
import type { TlsConfig } from '../../config/config.ts'

/** The certificate, key and CAs in PEM, as options for Node's TLS functions. */
export interface Credentials {
  readonly cert: string
  readonly key: string
  /** The trusted CAs. If absent, the CAs that Node trusts are used. */
  readonly ca?: string
}

/** When a certificate expires. `what` names the certificate and its file, for operators. */
export interface Expiry {
  readonly what: string
  readonly date: Date
}

/** A certificate, key and CAs that were checked to belong together. */
export interface CheckedCredentials {
  /** The options for Node's TLS functions. Their `ca` is rewritten so that intermediate CAs are trust anchors too. */
  readonly credentials: Credentials
  readonly leaf: X509Certificate
  /** The last certificate of the node's chain that the files contain, going from the node toward the root CA. */
  readonly top: X509Certificate
  /** The expiry dates of all certificates that the node depends on. */
  readonly expiries: readonly Expiry[]
}

/** OpenSSL's trust settings in DER: `SEQUENCE { SEQUENCE { serverAuth, clientAuth } }`. */
const TRUSTED_FOR_TLS = Buffer.from('3016301406082b0601050507030106082b06010505070302', 'hex')

/** Rejects with MeshError `Validation`, which names the option whose file cannot be read. */
export async function readCredentials({ cert, key, ca }: TlsConfig): Promise<Credentials> {
  const read = async (option: string, file: string) => {
    try {
      return decodeText(await readFile(file), file)
    } catch (cause) {
      throw new MeshError('Validation', `${option}: ${(cause as Error).message}`, { cause })
    }
  }
  return {
    cert: await read('tls.cert', cert),
    key: await read('tls.key', key),
    ...(ca !== undefined && { ca: await read('tls.ca', ca) }),
  }
}

/**
 * Parses the certificate, key and CAs. Throws MeshError `Validation` if one is malformed, if the key does not belong to
 * the certificate, or if none of the given CAs has signed it.
 */
export function checkCredentials(files: TlsConfig, { cert, key, ca }: Credentials): CheckedCredentials {
  const chain = certificatesIn('tls.cert', files.cert, cert)
  const leaf = chain[0]!
  if (!leaf.checkPrivateKey(keyIn(files.key, key))) {
    throw new MeshError('Validation', `tls.key: the key in ${files.key} does not belong to ${files.cert}`)
  }
  const cas = ca === undefined ? [] : certificatesIn('tls.ca', files.ca!, ca)
  const path = pathOf(leaf, cas, chain.slice(1))
  const anchors = path.filter((each) => cas.includes(each))
  if (ca !== undefined && anchors.length === 0) {
    throw new MeshError('Validation', `tls.ca: no CA in ${files.ca} has signed the certificate in ${files.cert}`)
  }
  const ofCa = (file: string) => (each: X509Certificate) => ({
    what: `the CA certificate '${subjectOf(each)}' in ${file}`,
    date: expiryOf(each),
  })
  // List the intermediate CAs with trust settings before their plain copies, since OpenSSL keeps only the first copy.
  const trusted = [...cas.filter((each) => !isRoot(each)).map(asTrustAnchor), ca].join('')
  return {
    credentials: { cert, key, ...(ca !== undefined && { ca: trusted }) },
    leaf,
    top: path.at(-1)!,
    expiries: [
      { what: `the certificate in ${files.cert}`, date: expiryOf(leaf) },
      ...chain.slice(1).map(ofCa(files.cert)),
      ...anchors.filter(({ raw }) => !raw.equals(leaf.raw)).map(ofCa(files.ca!)),
    ],
  }
}

function certificatesIn(option: string, file: string, pem: string): X509Certificate[] {
  const blocks = pem.match(/-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----/gs) ?? []
  try {
    if (blocks.length > 0) return blocks.map((block) => new X509Certificate(block))
  } catch {
    // A certificate that cannot be parsed gets the same error as a file without any certificate.
  }
  throw new MeshError('Validation', `${option}: ${file} holds no certificate in PEM`)
}

function keyIn(file: string, pem: string): KeyObject {
  try {
    return createPrivateKey(pem)
  } catch (cause) {
    throw new MeshError('Validation', `tls.key: ${file} holds no private key in PEM, or one with a password`, { cause })
  }
}

/**
 * Returns the certificate chain from `leaf` toward its root, as far as the issuers are known. If several issuers fit,
 * the choice follows OpenSSL: a trusted CA wins over an intermediate, and a renewed CA certificate wins over an older
 * one.
 */
function pathOf(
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

/**
 * Returns an intermediate CA's certificate as a PEM block with trust settings, because OpenSSL ends a chain only at a
 * root or at such a certificate. The option `allowPartialTrustChain` would have the same effect, but Node's TLS servers
 * ignore it.
 */
function asTrustAnchor(ca: X509Certificate): string {
  const lines = Buffer.concat([ca.raw, TRUSTED_FOR_TLS])
    .toString('base64')
    .replace(/.{64}(?=.)/g, '$&\n')
  return `-----BEGIN TRUSTED CERTIFICATE-----\n${lines}\n-----END TRUSTED CERTIFICATE-----\n`
}

function isRoot(certificate: X509Certificate): boolean {
  return certificate.checkIssued(certificate)
}

function expiryOf({ validTo }: X509Certificate): Date {
  return new Date(validTo)
}

function subjectOf({ subject }: X509Certificate): string {
  // Contrary to its type, Node's `subject` is undefined for a certificate with an empty subject.
  return (subject ?? '').replaceAll('\n', ', ')
}
