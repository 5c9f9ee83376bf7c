/** Turns Redis's strings, which may hold any bytes, into text for display. */

/** Matches the bytes of what may be one character of UTF-8 beyond ASCII, or else one such byte. */
const NOT_ASCII = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[\x80-\xff]/g
const BYTE_ESCAPES = Array.from({ length: 256 }, (_, byte) => `\\x${byte.toString(16)}`)

/** Decodes the bytes of a Latin-1 string as UTF-8, and writes each invalid byte as `\xNN`. */
export function displayText(latin1: string): string {
  const escaped = (bytes: string) => Array.from(bytes, (byte) => BYTE_ESCAPES[byte.charCodeAt(0)]).join('')
  const character = (bytes: string) =>
    bytes.length === 1 ? BYTE_ESCAPES[bytes.charCodeAt(0)]! : (decoded(bytes) ?? escaped(bytes))
  return decoded(latin1) ?? latin1.replace(NOT_ASCII, character)
}

/** Undefined if the bytes are not UTF-8. */
function decoded(latin1: string): string | undefined {
  const text = Buffer.from(latin1, 'latin1').toString()
  return !text.includes('\ufffd') || Buffer.from(text).toString('latin1') === latin1 ? text : undefined
}
