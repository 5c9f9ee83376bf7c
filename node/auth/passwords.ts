/**
 * Hashes of passwords, and digests of tokens. A password may be weak, so its hash costs time and memory on purpose.
 * Tokens are long and random, so a plain digest is safe.
 *
 * scrypt runs in the thread pool that also writes the log, so only one hash is computed at a time (login-throttle.ts).
 */
import { createHash, randomBytes, scrypt, timingSafeEqual } from 'node:crypto'

/** The scrypt parameters that OWASP recommends for 16 MiB of memory. One hash takes a quarter of a second. */
const COST = { ln: 14, r: 8, p: 5 } as const
const SALT_BYTES = 16
export const DIGEST_SALT_BYTES = 4
const HASH_BYTES = 32
const MEMORY_BYTES_MAX = 64 * 1024 * 1024

/**
 * A well-formed hash that matches no password. Logins of unknown users are checked against it, to take equally long.
 */
export const unmatchableHash = `$scrypt$ln=14,r=8,p=5$${'A'.repeat(22)}$${'A'.repeat(43)}`

/** A password hash imported from another system: one fast digest over the salt and then the password in UTF-8. */
export interface SaltedDigest {
  readonly algorithm: 'sha256' | 'sha512'
  /** The salt that precedes the password in the digest. It has `DIGEST_SALT_BYTES` bytes. */
  readonly salt: Uint8Array
  readonly digest: Uint8Array
}

/** Hashes a password with scrypt. The result has the common form `$scrypt$ln=14,r=8,p=5$salt$hash`. */
export function hashPassword(password: string, salt: Uint8Array = randomBytes(SALT_BYTES)): Promise<string> {
  // Normalize the password, because one letter can have several Unicode forms, and keyboards differ in which they type.
  return storedForm('scrypt', password.normalize('NFKC'), salt)
}

/**
 * Converts a password hash imported from another system to a stored hash, by hashing it again with scrypt. So the
 * password stays valid and is as costly to guess as any other. The result has the form
 * `$scrypt-sha256$ln=14,r=8,p=5$salt$hash`, and is always the same for one user and digest.
 */
export function wrapDigest(user: string, salted: SaltedDigest): Promise<string> {
  // The imported salt is too short, so pad it with a digest of the user's name. Padding it with bytes derived from the
  // password's digest would let an attacker check guesses without scrypt.
  const salt = Buffer.concat([salted.salt, digest(user)], SALT_BYTES)
  return storedForm(`scrypt-${salted.algorithm}`, salted.digest, salt)
}

/** `stored` comes from `hashPassword` or `wrapDigest`; the state machine accepts no other format. */
export async function isPassword(password: string, stored: string): Promise<boolean> {
  const [, scheme = '', , saltText = ''] = stored.split('$')
  const salt = Buffer.from(saltText, 'base64')
  const [, algorithm] = scheme.split('-')
  const inner = algorithm && createHash(algorithm).update(salt.subarray(0, DIGEST_SALT_BYTES)).update(password).digest()
  const presented = await (inner ? storedForm(scheme, inner, salt) : hashPassword(password, salt))
  return timingSafeEqual(digest(presented), digest(stored))
}

export function digestToken(token: string): string {
  return digest(token).toString('hex')
}

export function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest()
}

async function storedForm(scheme: string, secret: string | Uint8Array, salt: Uint8Array): Promise<string> {
  return `$${scheme}$ln=${COST.ln},r=${COST.r},p=${COST.p}$${base64(salt)}$${base64(await derive(secret, salt))}`
}

function derive(secret: string | Uint8Array, salt: Uint8Array): Promise<Buffer> {
  const options = { N: 2 ** COST.ln, r: COST.r, p: COST.p, maxmem: MEMORY_BYTES_MAX }
  return new Promise((resolve, reject) => {
    scrypt(secret, salt, HASH_BYTES, options, (error, hash) => (error === null ? resolve(hash) : reject(error)))
  })
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64').replace(/=+$/, '')
}
