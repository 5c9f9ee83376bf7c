/** Prepares text for a terminal: escapes control characters, and joins lines. */

/** Control characters, and those that reverse the direction of the text around them. */
const CONTROL = /[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu
const shortEscapes: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' }

/** Replaces control characters, except those in `kept`, by JSON escapes, so that JSON text still has the same value. */
export function escapeControls(text: string, kept = ''): string {
  return text.replace(CONTROL, (character) => {
    if (kept.includes(character)) return character
    return shortEscapes[character] ?? `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
  })
}

/** Replaces each line break, with the white space around it, by one space. */
export function oneLine(text: string): string {
  return text.replace(/\s+/g, (space) => (space.includes('\n') ? ' ' : space))
}
