/**
 * Derives the RSA key that signs envelopes from a secret. So all nodes have the same key, also after a restart, and
 * neither the log nor a backup contains it. The derivation must never change, since stored envelopes name the key's
 * certificate.
 */
import { checkPrime, createPrivateKey, hkdfSync, type KeyObject } from 'node:crypto'
import { promisify } from 'node:util'

const PRIME_BYTES = 128
const EXPONENT = 65_537n

const isPrime = promisify<bigint, boolean>(checkPrime)

export async function deriveSigningKey(secret: string): Promise<KeyObject> {
  const [p, q] = [await derivePrime(secret, 'p'), await derivePrime(secret, 'q')]
  const d = inverse(EXPONENT, (p - 1n) * (q - 1n))
  const numbers = { n: p * q, e: EXPONENT, d, p, q, dp: d % (p - 1n), dq: d % (q - 1n), qi: inverse(q, p) }
  const fields = Object.entries(numbers).map(([name, value]) => [name, toBase64Url(value)])
  return createPrivateKey({ format: 'jwk', key: { kty: 'RSA', ...Object.fromEntries(fields) } })
}

/** Tries candidates in a fixed order. About one in 355 is prime. */
async function derivePrime(secret: string, label: string): Promise<bigint> {
  for (let attempt = 0; ; attempt++) {
    const bytes = Buffer.from(hkdfSync('sha256', secret, 'meshmq sns signing key', `${label} ${attempt}`, PRIME_BYTES))
    // Set the two highest bits, so that the product of two such primes has the full bit length of the RSA key.
    const candidate = BigInt(`0x${bytes.toString('hex')}`) | (3n << BigInt(8 * PRIME_BYTES - 2)) | 1n
    if (candidate % EXPONENT !== 1n && !hasSmallFactor(candidate) && (await isPrime(candidate))) return candidate
  }
}

/** Rejects most candidates without the primality test, which runs in the thread pool and is slow on a busy node. */
function hasSmallFactor(odd: bigint): boolean {
  for (let divisor = 3n; divisor < 2_000n; divisor += 2n) if (odd % divisor === 0n) return true
  return false
}

/** The modular inverse, by the extended Euclidean algorithm. */
function inverse(value: bigint, modulus: bigint): bigint {
  let previous = { rest: modulus, factor: 0n }
  let current = { rest: value % modulus, factor: 1n }
  while (current.rest > 1n) {
    const quotient = previous.rest / current.rest
    const next = { rest: previous.rest % current.rest, factor: previous.factor - quotient * current.factor }
    previous = current
    current = next
  }
  return (current.factor + modulus) % modulus
}

function toBase64Url(value: bigint): string {
  const hex = value.toString(16)
  return Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, 'hex').toString('base64url')
}
