/**
 * Maps the queue, exchange and topic names of other protocols to the cluster's names, and back. Other brokers allow any
 * string, while the cluster's names are dot-separated words. Each character that the cluster forbids is percent-encoded
 * as UTF-8, as in URLs. Ordinary names such as `orders.new` are the same on both sides.
 */
import { limits } from '../limits.ts'

// biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what it looks for
const forbidden = /[\s\u0000-\u001f\u007f*#]/u
const escapedByte = /^%[0-9A-Fa-f]{2}/
const escapes = /(?:%[0-9A-Fa-f]{2})+/g
/** Most names, which need no escapes. Their words and those of a prefix stay well below `topicWordsMax`. */
const plain = /^[\w:/+=@-]+(?:\.[\w:/+=@-]+){0,7}$/

/**
 * Escapes a name from another protocol, so that it is valid in the cluster. Distinct names stay distinct. If the caller
 * will add a prefix, `wordsBefore` is the number of dot-separated words in that prefix.
 */
export function encodeName(name: string, wordsBefore = 0): string {
  if (plain.test(name)) return name
  let encoded = ''
  let words = wordsBefore + 1
  let isWordEmpty = true
  let at = 0
  for (const char of name) {
    const next = at + char.length
    const isSeparator: boolean = char === '.' && !isWordEmpty && next < name.length && words < limits.topicWordsMax
    if (isSeparator) words++
    const isKept =
      char === '.' ? isSeparator : char === '%' ? !escapedByte.test(name.slice(at, at + 3)) : !forbidden.test(char)
    encoded += isKept ? char : escaped(char)
    isWordEmpty = isSeparator
    at = next
  }
  return encoded
}

export function decodeName(name: string): string {
  if (!name.includes('%')) return name
  return name.replace(escapes, (bytes) => {
    try {
      return decodeURIComponent(bytes)
    } catch {
      // An escape sequence that is not valid UTF-8 stays as it is. Only an SDK client can have chosen such a name.
      return bytes
    }
  })
}

function escaped(char: string): string {
  let bytes = ''
  for (const byte of new TextEncoder().encode(char)) bytes += `%${byte.toString(16).toUpperCase().padStart(2, '0')}`
  return bytes
}
