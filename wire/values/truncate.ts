/** Truncates strings from applications that are sent along with messages, such as error messages. */

/**
 * Returns at most `charsMax` characters. A longer string is truncated, and ends with a note about that. A lone
 * surrogate cannot be encoded, so it is replaced.
 */
export function truncate(text: string, charsMax: number): string {
  if (text.length <= charsMax) return wellFormed(text)
  const note = `… (cut: ${text.length} characters in all)`
  const kept = text.slice(0, charsMax - note.length)
  // The cut may have split a surrogate pair, so a high surrogate at the end is dropped.
  return `${wellFormed(kept.replace(/[\ud800-\udbff]$/, ''))}${note}`
}

function wellFormed(text: string): string {
  return text.replace(/\p{Surrogate}/gu, '\ufffd')
}
