/**
 * Access keys, for protocols whose clients sign their requests. The node needs the secret itself to check a signature,
 * so it cannot store only a hash. Instead the cluster stores only a key's id, and the secret is an HMAC of the id under
 * the node option `accessKeySecret`. So a backup contains no secret of an access key.
 *
 * An id ends with check characters, which are an HMAC under the same option. So a node with another value of the option
 * can report that mistake, where it would otherwise only see wrong signatures.
 */
import { createHmac, randomBytes } from 'node:crypto'
import { MeshError } from '../../wire/errors.ts'
import type { AccessKey } from '../../wire/model/permissions/credentials.ts'

/** Differs from Amazon's prefixes, so that nobody mistakes an access key id for one of theirs. */
const PREFIX = 'MQ'
const RANDOM_CHARS = 14
const CHECK_CHARS = 4
const SECRET_CHARS = 40
/** Base32 of RFC 4648. */
const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567'
const CACHED_MAX = 10_000

export class AccessKeys {
  readonly #accessKeySecret: string | undefined
  /** The secrets of access keys by id. They are cached, because each signed request needs one. */
  readonly #cache = new Map<string, string>()

  constructor(accessKeySecret: string | undefined) {
    this.#accessKeySecret = accessKeySecret
  }

  /** Throws MeshError Precondition if the node option `accessKeySecret` is missing. */
  generate(): AccessKey {
    const id = this.#withCheck(PREFIX + lettersOf(randomBytes(RANDOM_CHARS)))
    return { id, secret: this.#derive(id) }
  }

  /** Throws MeshError Precondition if `accessKeySecret` is missing, or the key was generated under another value. */
  secretOf(id: string): string {
    const cached = this.#cache.get(id)
    if (cached !== undefined) return cached
    if (this.#withCheck(id.slice(0, -CHECK_CHARS)) !== id) {
      const advice = 'give all nodes the same value, or replace the key if the value has changed'
      throw new MeshError(
        'Precondition',
        `the access key ${id} was not made with this node's accessKeySecret: ${advice}`,
      )
    }
    const secret = this.#derive(id)
    if (this.#cache.size >= CACHED_MAX) this.#cache.clear()
    this.#cache.set(id, secret)
    return secret
  }

  #withCheck(start: string): string {
    return start + lettersOf(this.#hmac(`check\n${start}`).subarray(0, CHECK_CHARS))
  }

  #derive(id: string): string {
    return this.#hmac(`secret\n${id}`).toString('base64').slice(0, SECRET_CHARS)
  }

  #hmac(text: string): Buffer {
    if (this.#accessKeySecret !== undefined) return createHmac('sha256', this.#accessKeySecret).update(text).digest()
    const advice = 'start all nodes with the same random value, for example in MESHMQ_ACCESS_KEY_SECRET'
    throw new MeshError('Precondition', `access keys need the option accessKeySecret, which this node lacks: ${advice}`)
  }
}

function lettersOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => ALPHABET[byte % ALPHABET.length]).join('')
}
