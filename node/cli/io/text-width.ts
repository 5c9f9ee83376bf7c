/** Measures and shortens text in terminal columns. It takes a while to load, so commands import it when they need it. */

import stringWidth from 'string-width'

const ASCII = /^[ -~]*$/
/**
 * Only this many UTF-16 units of a text are split into characters, which is slow. A longer text
 * does not fit on a line anyway.
 */
const MEASURED_LENGTH_MAX = 1_024
const segmenter = new Intl.Segmenter()

/** Returns the number of terminal columns that the text takes. The text must have no control characters. */
export function widthOf(text: string): number {
  if (ASCII.test(text)) return text.length
  return stringWidth(text.slice(0, MEASURED_LENGTH_MAX)) + Math.max(0, text.length - MEASURED_LENGTH_MAX)
}

/** Replaces the middle of text that is too wide by an ellipsis. Long names often differ only at one end. */
export function shorten(text: string, width: number): string {
  if (widthOf(text) <= width) return text
  const start = fitting(charactersOf(text.slice(0, MEASURED_LENGTH_MAX)), Math.ceil((width - 1) / 2)).join('')
  const end = fitting(charactersOf(text.slice(-MEASURED_LENGTH_MAX)).reverse(), width - 1 - widthOf(start))
  return `${start}…${end.reverse().join('')}`
}

/** Splits text into what a reader sees as characters, so that no flag or composed emoji is cut in two. */
function charactersOf(text: string): string[] {
  return ASCII.test(text) ? [...text] : Array.from(segmenter.segment(text), ({ segment }) => segment)
}

function fitting(characters: readonly string[], width: number): string[] {
  let used = 0
  const count = characters.findIndex((character) => {
    used += widthOf(character)
    return used > width
  })
  return characters.slice(0, count)
}
