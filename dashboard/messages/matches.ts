/** Matches messages against a search text, for the searches that run in the browser. */
import type { StoredMessage } from '../../client/browser.ts'
import { headersOf, keyTexts } from '../../wire/message/record-fields.ts'
import { decodingError, isBinary, textOf, valueText } from './body-text.ts'

type Searched = Pick<StoredMessage, 'key' | 'headers' | 'body' | 'raw' | 'contentType' | 'kafka'>

const JSON_PUNCTUATION = /[{}[\]:,"]/
const JSON_ESCAPES = /(?:\\(?:u[\da-fA-F]{4}|["\\/bfnrt])){1,1000}/g
/** JSON in a string of JSON, as in an envelope, is escaped once more for each level. */
const ESCAPE_LEVELS_MAX = 3
const decoder = new TextDecoder()

/** Whether the key, a header, the body or one of `others` contains the text, ignoring case and escapes. */
export function contains(message: Searched, text: string, others: readonly (string | undefined)[] = []): boolean {
  const sought = formsOf(text)
  const has = (each = ''): boolean => includesAny(formsOf(each), sought)
  if ([message.key, ...keyTexts(message, valueText), ...others].some(has)) return true
  if (decodingError(message) !== undefined) return false
  if (headersOf(message).some(([name, value]) => has(`${name}: ${valueText(value)}`))) return true
  const body = textOf(message, 0)
  // Binary formats such as Protobuf are shown in hex, but have their strings in UTF-8.
  if (has(body) || (isBinary(message) && has(decoder.decode(message.raw)))) return true
  return JSON_PUNCTUATION.test(text) && includesAny(formsOf(body).map(compact), sought.map(compact))
}

function includesAny(texts: readonly string[], sought: readonly string[]): boolean {
  return texts.some((text) => sought.some((each) => text.includes(each)))
}

/** The text in lower case: as it is, and with JSON's escapes decoded. Python writes `ü` as `\u00fc`, and PHP `/` as `\/`. */
function formsOf(text: string): string[] {
  const forms = [text]
  while (forms.length <= ESCAPE_LEVELS_MAX && forms.at(-1)!.includes('\\'))
    forms.push(forms.at(-1)!.replace(JSON_ESCAPES, (escapes) => JSON.parse(`"${escapes}"`)))
  return forms.map((form) => form.toLowerCase())
}

/** Removes the spaces between JSON's tokens, since a text may be copied from an indented body. */
function compact(json: string): string {
  return json.replace(/\s+/g, ' ').replace(/ ?([{}[\]:,"]) ?/g, '$1')
}

/** The size of the body, for the limits of a search. */
export function sizeOf(message: Searched): number {
  return decodingError(message) === undefined ? message.raw.length : 0
}
