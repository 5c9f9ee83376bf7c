/**
 * Creates a test CA and the certificates that it signs. The keys are ECDSA P-256, which every TLS library supports
 * and which is cheap for a server.
 *
 * The npm packages that this file imports are large, so commands load it only when they need it.
 */
import 'reflect-metadata'
import { createPrivateKey, KeyObject } from 'node:crypto'
import { isIP } from 'node:net'
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  KeyUsageFlags,
  KeyUsagesExtension,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
  X509CertificateGenerator,
} from '@peculiar/x509'

const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }

/** A certificate and its private key, both in PEM. */
export interface Issued {
  readonly cert: string
  readonly key: string
}

export interface Validity {
  readonly notBefore: Date
  readonly notAfter: Date
}

export async function makeAuthority(name: string, validity: Validity): Promise<Issued> {
  const keys = await makeKeys()
  const certificate = await X509CertificateGenerator.createSelfSigned({
    ...validity,
    name: [{ CN: [name] }],
    keys,
    signingAlgorithm: algorithm,
    extensions: [
      // Path length 0: the CA signs certificates of nodes or clients, but no intermediate CAs.
      new BasicConstraintsExtension(true, 0, true),
      new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  })
  return issued(certificate, keys)
}

/**
 * Issues a node's certificate for `hosts`, the names and addresses under which peers and clients reach the node. The
 * node uses the certificate as a server, and as a client when it dials its peers.
 */
export function makeCertificate(authority: Issued, hosts: readonly string[], validity: Validity): Promise<Issued> {
  return sign(authority, hosts[0]!, hosts, [ExtendedKeyUsage.serverAuth, ExtendedKeyUsage.clientAuth], validity)
}

/** Issues a client's certificate. Each of `altNames` is a URI, an email address or a host. */
export function makeClientCertificate(
  authority: Issued,
  commonName: string,
  altNames: readonly string[],
  validity: Validity,
): Promise<Issued> {
  return sign(authority, commonName, altNames, [ExtendedKeyUsage.clientAuth], validity)
}

async function sign(
  authority: Issued,
  commonName: string,
  altNames: readonly string[],
  usages: ExtendedKeyUsage[],
  validity: Validity,
): Promise<Issued> {
  const names = altNames.map((value) => ({ type: kindOf(value), value }))
  const keys = await makeKeys()
  const signer = new X509Certificate(authority.cert)
  const certificate = await X509CertificateGenerator.create({
    ...validity,
    subject: [{ CN: [commonName] }],
    issuer: signer.subjectName,
    publicKey: keys.publicKey,
    signingKey: await readKey(authority.key),
    signingAlgorithm: algorithm,
    extensions: [
      new BasicConstraintsExtension(false, undefined, true),
      new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
      new ExtendedKeyUsageExtension(usages),
      ...(names.length > 0 ? [new SubjectAlternativeNameExtension(names)] : []),
      await AuthorityKeyIdentifierExtension.create(signer.publicKey),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  })
  return issued(certificate, keys)
}

function kindOf(altName: string): 'ip' | 'url' | 'email' | 'dns' {
  if (isIP(altName) !== 0) return 'ip'
  if (altName.includes(':')) return 'url'
  return altName.includes('@') ? 'email' : 'dns'
}

function makeKeys(): Promise<CryptoKeyPair> {
  return crypto.subtle.generateKey(algorithm, true, ['sign', 'verify'])
}

function readKey(pem: string): Promise<CryptoKey> {
  const der = createPrivateKey(pem).export({ type: 'pkcs8', format: 'der' })
  return crypto.subtle.importKey('pkcs8', der, algorithm, false, ['sign'])
}

function issued(certificate: X509Certificate, { privateKey }: CryptoKeyPair): Issued {
  const key = KeyObject.from(privateKey).export({ type: 'pkcs8', format: 'pem' })
  return { cert: `${certificate.toString('pem')}\n`, key: String(key) }
}
