/** Matches messages against a search text, for the searches that run in the browser. */
import type { StoredMessage } from '../../client/browser.ts'
import { decodingError, textOf, valueText } from './body-text.ts'

type Searched = Pick<StoredMessage, 'key' | 'headers' | 'body' | 'raw' | 'contentType'>

const JSON_PUNCTUATION = /[{}[\]:,"]/
const decoder = new TextDecoder()

/** Whether the key, a header, the body or one of `others` contains the text, ignoring case. */
export function contains(message: Searched, text: string, others: readonly (string | undefined)[] = []): boolean {
  const sought = text.toLowerCase()
  const has = (each = ''): boolean => each.toLowerCase().includes(sought)
  if (has(message.key) || others.some(has)) return true
  if (decodingError(message) !== undefined) return false
  if (Object.entries(message.headers).some(([name, value]) => has(`${name}: ${valueText(value)}`))) return true
  const body = textOf(message, 0)
  // Binary formats such as Protobuf are shown in hex, but have their strings in UTF-8.
  if (has(body) || (/^[\d,]+ bytes?: /.test(body) && has(decoder.decode(message.raw)))) return true
  return JSON_PUNCTUATION.test(text) && compact(body.toLowerCase()).includes(compact(sought))
}

/** Removes the spaces between JSON's tokens, since a text may be copied from an indented body. */
function compact(json: string): string {
  return json.replace(/\s+/g, ' ').replace(/ ?([{}[\]:,"]) ?/g, '$1')
}

/** The size of the body, for the limits of a search. */
export function sizeOf(message: Searched): number {
  return decodingError(message) === undefined ? message.raw.length : 0
}
