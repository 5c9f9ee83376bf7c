/** The header of a WebSocket frame (RFC 6455 §5.2). */

/** Frames up to this size bypass ws. ws handles larger frames, because it masks them with native code. */
export const SMALL_BYTES_MAX = 1024

/** The first byte of a frame that is a whole binary message. */
export const WHOLE_BINARY = 0x82
/** This bit of the first byte marks the last frame of a message. */
export const FINAL = 0x80
/** This bit of the first byte marks a frame that belongs to no message, such as a ping. */
export const CONTROL = 0x08

/**
 * The bit of the second byte which says that a masking key follows the length. Only the client end masks its frames.
 */
export const MASKED = 0x80
export const KEY_BYTES = 4
/** The other bits of the second byte are the length. These values say that the length is in the next 2 or 8 bytes. */
export const LENGTH_OF_2_BYTES = 126
export const LENGTH_OF_8_BYTES = 127
