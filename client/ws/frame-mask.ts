/** Masks the payload of a WebSocket frame (RFC 6455 §5.3). */
import { randomFillSync } from 'node:crypto'
import { KEY_BYTES, SMALL_BYTES_MAX } from './frame-header.ts'

/** Random bytes for masking keys. Each key is used once. */
const keys = new Uint8Array(8192)
let usedKeyBytes = keys.length

/** Masks the bytes from `start` to `end` in place, and writes a new key into the four bytes before them. */
export function maskWithNewKey(bytes: Uint8Array, start: number, end: number): void {
  if (usedKeyBytes === keys.length) {
    randomFillSync(keys)
    usedKeyBytes = 0
  }
  const key = start - KEY_BYTES
  for (let i = 0; i < KEY_BYTES; i++) bytes[key + i] = keys[usedKeyBytes++]!
  let masked = 0
  if (end - start > SMALL_BYTES_MAX && (bytes.byteOffset + key) % KEY_BYTES === 0) {
    masked = (end - start) & ~15
    maskWords(new Int32Array(bytes.buffer, bytes.byteOffset + key, 1 + masked / 4))
  }
  for (let i = masked; i < end - start; i++) bytes[start + i]! ^= bytes[key + (i & 3)]!
}

/**
 * Masks the payload in place. The first 32-bit word is the masking key. The loop handles four words per step, which
 * takes a third less time than one word per step.
 */
function maskWords(words: Int32Array): void {
  const key = words[0]!
  for (let i = 1; i < words.length; i += 4) {
    words[i]! ^= key
    words[i + 1]! ^= key
    words[i + 2]! ^= key
    words[i + 3]! ^= key
  }
}
