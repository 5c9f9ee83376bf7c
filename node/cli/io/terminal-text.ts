/** Prepares text for a terminal: escapes control characters, and measures and shortens text in columns. */

/** Control characters, and those that reverse the direction of the text around them. */
const CONTROL = /[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu
const shortEscapes: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' }
/** Characters that take two columns: emoji, East Asian scripts, and full-width forms. */
const WIDE = /[\p{Emoji_Presentation}\p{sc=Han}\u3000-\u30ff\uac00-\ud7a3\uff01-\uff60]/u
const ASCII = /^[ -~]*$/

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

/** Returns the number of terminal columns that the text takes. The text must have no control characters. */
export function widthOf(text: string): number {
  return ASCII.test(text) ? text.length : [...text].reduce((sum, character) => sum + columnsOf(character), 0)
}

/** Replaces the middle of text that is too wide by an ellipsis. Long names often differ only at one end. */
export function shorten(text: string, width: number): string {
  if (widthOf(text) <= width) return text
  const characters = [...text]
  const start = fitting(characters, Math.ceil((width - 1) / 2)).join('')
  const end = fitting(characters.reverse(), width - 1 - widthOf(start))
  return `${start}…${end.reverse().join('')}`
}

function fitting(characters: readonly string[], width: number): string[] {
  let used = 0
  const count = characters.findIndex((character) => {
    used += columnsOf(character)
    return used > width
  })
  return characters.slice(0, count)
}

function columnsOf(character: string): number {
  if (/[\p{Mn}\p{Cf}]/u.test(character)) return 0
  return WIDE.test(character) ? 2 : 1
}
