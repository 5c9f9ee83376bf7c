/** Signs envelopes as SNS does, and serves the certificate with which consumers verify them. */
import { hash, type KeyObject, sign } from 'node:crypto'
import { promisify } from 'node:util'
import { AwsError } from '../codec/errors.ts'
import type { Call } from '../operation.ts'
import { certificateOf } from './certificate.ts'
import { deriveSigningKey } from './signing-key.ts'

/**
 * The secret for the signing key of a node without `accessKeySecret`. It may be public, since such a node serves only a
 * cluster without users on loopback, where anybody may publish anyway.
 */
const PUBLIC_SECRET = 'meshmq-loopback'
const PATH_PREFIX = '/SimpleNotificationService-'
const SIGNED_FIELDS = ['Message', 'MessageId', 'Subject', 'Timestamp', 'TopicArn', 'Type'] as const

export type SignedFields = Readonly<Record<(typeof SIGNED_FIELDS)[number], string | undefined>>

export interface Signature {
  readonly SignatureVersion: string
  readonly Signature: string
  readonly SigningCertURL: string
}

interface Signer {
  readonly key: KeyObject
  readonly certificate: string
  readonly path: string
  /** Signatures are made one at a time, so that writes of the log do not queue behind them in the thread pool. */
  last: Promise<unknown>
}

const signers = new WeakMap<Call['host'], Promise<Signer>>()
const signInPool = promisify(sign)

function signerOf(host: Call['host']): Promise<Signer> {
  return signers.getOrInsertComputed(host, () => createSigner(host.config.accessKeySecret ?? PUBLIC_SECRET))
}

async function createSigner(secret: string): Promise<Signer> {
  const key = await deriveSigningKey(secret)
  const certificate = certificateOf(key)
  const path = `${PATH_PREFIX}${hash('sha256', certificate).slice(0, 32)}.pem`
  return { key, certificate, path, last: Promise.resolve() }
}

export async function signatureOf(call: Call, fields: SignedFields, version: '1' | '2'): Promise<Signature> {
  const signer = await signerOf(call.host)
  const signed = signer.last.then(() => {
    const lines = SIGNED_FIELDS.map((name) => (fields[name] === undefined ? '' : `${name}\n${fields[name]}\n`))
    return signInPool(version === '1' ? 'sha1' : 'sha256', Buffer.from(lines.join('')), signer.key)
  })
  signer.last = signed.catch(() => {})
  return {
    SignatureVersion: version,
    Signature: (await signed).toString('base64'),
    SigningCertURL: call.baseUrl + signer.path,
  }
}

export function isCertificatePath(path: string): boolean {
  return path.startsWith(PATH_PREFIX) && path.endsWith('.pem')
}

/** Returns the signing certificate in PEM if `path` is its path. It is public, so the request needs no login. */
export async function certificateAt(host: Call['host'], path: string): Promise<string> {
  const signer = await signerOf(host)
  if (path === signer.path) return signer.certificate
  throw new AwsError('NotFound', "The certificate was not made with this node's accessKeySecret.", 404)
}
