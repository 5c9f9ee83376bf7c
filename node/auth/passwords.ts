/**
 * Hashes of passwords, and digests of tokens. A password may be weak, so its hash costs time and memory on purpose.
 * Tokens are long and random, so a plain digest is safe.
 *
 * scrypt runs in the threads that also write the log. So only one hash is made at a time (login-throttle.ts), and the others
 * wait.
 */
import { createHash, randomBytes, scrypt, timingSafeEqual } from 'node:crypto'

/** Recommended by OWASP for scrypt with 16 MiB. Takes a quarter of a second. */
const COST = { ln: 14, r: 8, p: 5 } as const
const SALT_BYTES = 16
const HASH_BYTES = 32
const MEMORY_BYTES_MAX = 64 * 1024 * 1024

/** The hash of a password that nobody knows. */
export const nobodysPassword = `$scrypt$ln=14,r=8,p=5$${'A'.repeat(22)}$${'A'.repeat(43)}`

/** In the common form `$scrypt$ln=14,r=8,p=5$salt$hash`. */
export async function hashPassword(password: string, salt: Uint8Array = randomBytes(SALT_BYTES)): Promise<string> {
  const hash = await derive(password, salt)
  return `$scrypt$ln=${COST.ln},r=${COST.r},p=${COST.p}$${base64(salt)}$${base64(hash)}`
}

/** `stored` comes from `hashPassword`. The replicated machine takes no hash of another form. */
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
  // The same letter can have several codes, and keyboards differ in which of them they type.
  const text = password.normalize('NFKC')
  return new Promise((resolve, reject) => {
    scrypt(text, salt, HASH_BYTES, options, (error, hash) => (error === null ? resolve(hash) : reject(error)))
  })
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64').replace(/=+$/, '')
}
