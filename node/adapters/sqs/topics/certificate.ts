/**
 * Wraps the public signing key in a self-signed X.509 certificate (RFC 5280), the form in which consumers of SNS read it.
 * All other fields are fixed, so a node needs no library for certificates.
 */
import { createPublicKey, type KeyObject, sign, X509Certificate } from 'node:crypto'

const tags = { integer: 2, bits: 3, null: 5, oid: 6, utf8: 12, utcTime: 23, time: 24, sequence: 48, set: 49 } as const
const COMMON_NAME = Buffer.from('550403', 'hex')
const SHA256_WITH_RSA = Buffer.from('2a864886f70d01010b', 'hex')

/** Returns the certificate in PEM. It never expires. */
export function certificateOf(key: KeyObject): string {
  const serialNumber = der('integer', Buffer.of(1))
  const algorithm = der('sequence', der('oid', SHA256_WITH_RSA), der('null'))
  const name = der('sequence', der('set', der('sequence', der('oid', COMMON_NAME), der('utf8', 'meshmq SNS'))))
  const validity = der('sequence', der('utcTime', '200101000000Z'), der('time', '99991231235959Z'))
  const publicKey = createPublicKey(key).export({ type: 'spki', format: 'der' })
  const content = der('sequence', serialNumber, algorithm, name, validity, name, publicKey)
  const signature = der('bits', Buffer.of(0), sign('sha256', content, key))
  return new X509Certificate(der('sequence', content, algorithm, signature)).toString()
}

/** Encodes one value of less than 64 KiB in DER. */
function der(tag: keyof typeof tags, ...parts: (Buffer | string)[]): Buffer {
  const content = Buffer.concat(parts.map((part) => Buffer.from(part)))
  const { length } = content
  const size = length < 128 ? [length] : length < 256 ? [0x81, length] : [0x82, length >> 8, length & 255]
  return Buffer.concat([Buffer.of(tags[tag], ...size), content])
}
