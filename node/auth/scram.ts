/**
 * The server's side of SCRAM (RFC 5802 and RFC 7677), without channel binding. The cluster stores a verifier for each hash
 * function, with which it can check a client's proof of the password. Like Kafka and its clients, it takes the password's
 * UTF-8 bytes without SASLprep.
 */
import { createHash, createHmac, pbkdf2, randomBytes, timingSafeEqual } from 'node:crypto'
import { promisify } from 'node:util'
import { MeshError } from '../../wire/errors.ts'

/** The PBKDF2 iterations: the minimum of RFC 7677, and Kafka's default. A client repeats them for each connection. */
const ITERATIONS = 4096
const SALT_BYTES = 16
const NONCE_BYTES = 18
const KEY_BYTES = { sha256: 32, sha512: 64 } as const
const HASHES = ['sha256', 'sha512'] as const

export type ScramHash = (typeof HASHES)[number]

export interface ScramVerifier {
  /** The stored text that this verifier was read from. */
  readonly stored: string
  readonly salt: Buffer
  readonly storedKey: Buffer
  readonly serverKey: Buffer
}

/** Returns the stored form of a password's verifiers: `$scram$i=4096$salt`, then two keys for each hash function. */
export async function deriveVerifiers(password: string, salt: Buffer = randomBytes(SALT_BYTES)): Promise<string> {
  const parts = [salt]
  for (const hash of HASHES) {
    const salted = await promisify(pbkdf2)(password, salt, ITERATIONS, KEY_BYTES[hash], hash)
    parts.push(
      createHash(hash)
        .update(hmac(hash, salted, 'Client Key'))
        .digest(),
      hmac(hash, salted, 'Server Key'),
    )
  }
  return `$scram$i=${ITERATIONS}$${parts.map((part) => part.toString('base64').replace(/=+$/, '')).join('$')}`
}

/** `stored` needs no validation, since the state machine accepts only the format that `deriveVerifiers` produces. */
export function verifierIn(stored: string, hash: ScramHash): ScramVerifier {
  const [salt, ...keys] = stored
    .split('$')
    .slice(3)
    .map((part) => Buffer.from(part, 'base64'))
  const at = 2 * HASHES.indexOf(hash)
  return { stored, salt: salt!, storedKey: keys[at]!, serverKey: keys[at + 1]! }
}

/** Returns a verifier that matches no password. Its salt is always the same for one user, like that of a real one. */
export function unmatchableVerifier(hash: ScramHash, saltKey: string | Buffer, user: string): ScramVerifier {
  const salt = hmac('sha256', saltKey, `scram salt\n${user}`).subarray(0, SALT_BYTES)
  return { stored: 'none', salt, storedKey: randomBytes(KEY_BYTES[hash]), serverKey: randomBytes(KEY_BYTES[hash]) }
}

export class ScramExchange {
  readonly user: string
  readonly verifier: ScramVerifier
  /** The server's reply to the first message of the SCRAM client. */
  readonly challenge: string
  readonly #hash: ScramHash
  readonly #header: string
  readonly #firstMessage: string
  readonly #nonces: readonly string[]

  /** Takes the client's first message. Throws MeshError Unauthorized if it is malformed. */
  constructor(
    hash: ScramHash,
    message: string,
    verifierOf: (user: string) => ScramVerifier,
    serverNonce = randomBytes(NONCE_BYTES).toString('base64url'),
  ) {
    const [, header, actingAs, bare, name, clientNonce] =
      /^([ny],(?:a=([^,]*))?,)(n=((?:[^,=]|=2C|=3D){1,256}),r=([\x21-\x2b\x2d-\x7e]{1,256})(?:,.*)?)$/s.exec(message) ??
      []
    if (name === undefined || (actingAs || name) !== name) {
      throw new MeshError(
        'Unauthorized',
        'the SCRAM message is malformed, asks for channel binding, or names two users',
      )
    }
    this.user = name.replaceAll('=2C', ',').replaceAll('=3D', '=')
    this.verifier = verifierOf(this.user)
    this.#hash = hash
    this.#header = header!
    this.#firstMessage = bare!
    const nonce = clientNonce + serverNonce
    // Also accept the nonce that librdkafka before 2.6.1 signs, which has the client's nonce twice.
    this.#nonces = [nonce, clientNonce + nonce]
    this.challenge = `r=${nonce},s=${this.verifier.salt.toString('base64')},i=${ITERATIONS}`
  }

  /** Takes the client's final message. Returns the server's final message, or undefined if the proof is wrong. */
  finish(message: string): string | undefined {
    const [, signed, binding, nonce = '', proofText = ''] =
      /^(c=([^,]*),r=([^,]*)(?:,.*)?),p=([^,]*)$/s.exec(message) ?? []
    if (binding !== Buffer.from(this.#header).toString('base64') || !this.#nonces.includes(nonce)) return undefined
    const { storedKey, serverKey } = this.verifier
    const transcript = `${this.#firstMessage},${this.challenge},${signed}`
    const [proof, signature] = [Buffer.from(proofText, 'base64'), hmac(this.#hash, storedKey, transcript)]
    if (proof.length !== signature.length) return undefined
    const clientKey = proof.map((byte, i) => byte ^ signature[i]!)
    if (!timingSafeEqual(createHash(this.#hash).update(clientKey).digest(), storedKey)) return undefined
    return `v=${hmac(this.#hash, serverKey, transcript).toString('base64')}`
  }
}

function hmac(hash: ScramHash, key: string | Buffer, text: string): Buffer {
  return createHmac(hash, key).update(text).digest()
}
