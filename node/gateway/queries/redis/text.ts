/** Turns Redis's strings, which may hold any bytes, into text for display. */
import { isUtf8 } from 'node:buffer'

/** Matches one character of UTF-8 beyond ASCII, or else one such byte. */
const NOT_ASCII = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[\x80-\xff]/g

/** Decodes the bytes of a Latin-1 string as UTF-8, and writes each invalid byte as `\xNN`. */
export function displayText(latin1: string): string {
  const whole = Buffer.from(latin1, 'latin1')
  if (isUtf8(whole)) return whole.toString()
  return latin1.replace(NOT_ASCII, (match) => {
    const bytes = match.length > 1 && Buffer.from(match, 'latin1')
    if (bytes && isUtf8(bytes)) return bytes.toString()
    return Array.from(match, (byte) => `\\x${byte.charCodeAt(0).toString(16)}`).join('')
  })
}
