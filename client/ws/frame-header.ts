/** The header of a WebSocket frame (RFC 6455 §5.2). */

/**
 * Frames up to this size bypass the library `ws` when read, and are written in batches. `ws` reads larger frames, which
 * it unmasks with native code.
 */
export const SMALL_BYTES_MAX = 1024

/** The first byte of a frame that is a whole binary message. */
export const WHOLE_BINARY = 0x82
/** This bit of the first byte marks the last frame of a message. */
export const FINAL = 0x80
/** This bit of the first byte marks a frame that belongs to no message, such as a ping. */
export const CONTROL = 0x08

/** The bit in a header's second byte that announces a masking key. Only the client end masks its frames. */
export const MASKED = 0x80
export const KEY_BYTES = 4
/**
 * The low seven bits of a header's second byte are the payload length. These two values say that the length is in the
 * next 2 or 8 bytes instead.
 */
export const LENGTH_OF_2_BYTES = 126
export const LENGTH_OF_8_BYTES = 127

/** The size of the header, with the masking key, before a payload of this length. */
export function headerBytesOf(length: number, isMasked: boolean): number {
  return (length < LENGTH_OF_2_BYTES ? 2 : length < 0x10000 ? 4 : 10) + (isMasked ? KEY_BYTES : 0)
}

/** Writes the header of a whole binary message, except for the masking key. */
export function writeHeader(to: Uint8Array, at: number, length: number, isMasked: boolean): void {
  const lengthBytes = headerBytesOf(length, false) - 2
  const short = lengthBytes === 0 ? length : lengthBytes === 2 ? LENGTH_OF_2_BYTES : LENGTH_OF_8_BYTES
  to[at] = WHOLE_BINARY
  to[at + 1] = (isMasked ? MASKED : 0) | short
  for (let i = lengthBytes + 1, rest = length; i > 1; i--, rest >>>= 8) to[at + i] = rest
}
