/**
 * Hashes of passwords, and digests of tokens. A password may be weak, so its hash costs time and memory on purpose.
 * Tokens are long and random, so a plain digest is safe.
 *
 * scrypt runs in the thread pool that also writes the log, so only one hash is computed at a time (login-throttle.ts).
 */
import { createHash, randomBytes, scrypt, timingSafeEqual } from 'node:crypto'

/** Recommended by OWASP for scrypt with 16 MiB. Takes a quarter of a second. */
const COST = { ln: 14, r: 8, p: 5 } as const
const SALT_BYTES = 16
const HASH_BYTES = 32
const MEMORY_BYTES_MAX = 64 * 1024 * 1024

/** A hash that matches no password. */
export const unmatchableHash = `$scrypt$ln=14,r=8,p=5$${'A'.repeat(22)}$${'A'.repeat(43)}`

/** In the common form `$scrypt$ln=14,r=8,p=5$salt$hash`. */
export async function hashPassword(password: string, salt: Uint8Array = randomBytes(SALT_BYTES)): Promise<string> {
  const hash = await derive(password, salt)
  return `$scrypt$ln=${COST.ln},r=${COST.r},p=${COST.p}$${base64(salt)}$${base64(hash)}`
}

/** `stored` comes from `hashPassword`. The state machine accepts no other format. */
export async function isPassword(password: string, stored: string): Promise<boolean> {
  const salt = Buffer.from(stored.split('$')[3] ?? '', 'base64')
  return timingSafeEqual(digest(await hashPassword(password, salt)), digest(stored))
}

/** In hexadecimal digits. */
export function digestToken(token: string): string {
  return digest(token).toString('hex')
}

export function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest()
}

function derive(password: string, salt: Uint8Array): Promise<Buffer> {
  const options = { N: 2 ** COST.ln, r: COST.r, p: COST.p, maxmem: MEMORY_BYTES_MAX }
  // One letter can have several Unicode forms, and keyboards differ in which one they produce.
  const text = password.normalize('NFKC')
  return new Promise((resolve, reject) => {
    scrypt(text, salt, HASH_BYTES, options, (error, hash) => (error === null ? resolve(hash) : reject(error)))
  })
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64').replace(/=+$/, '')
}
