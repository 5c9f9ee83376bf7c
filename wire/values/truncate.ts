/** Limits the length of texts of users that travel beside messages, such as errors. */

/**
 * Returns at most `charsMax` characters. A longer text is cut, and says so at its end. Half of a surrogate pair cannot
 * be encoded, so it is replaced.
 */
export function boundedText(text: string, charsMax: number): string {
  if (text.length <= charsMax) return wellFormed(text)
  const note = `… (cut: ${text.length} characters in all)`
  const kept = text.slice(0, charsMax - note.length)
  // The cut may go through a character that is a surrogate pair.
  return `${wellFormed(kept.replace(/[\ud800-\udbff]$/, ''))}${note}`
}

function wellFormed(text: string): string {
  return text.replace(/\p{Surrogate}/gu, '\ufffd')
}
