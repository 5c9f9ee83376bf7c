/**
 * Names of queues and exchanges on their way between AMQP and the cluster. RabbitMQ allows any text, while names here
 * are words between dots. So each character that the cluster forbids becomes `%` and two hex digits for each of its
 * bytes in UTF-8, as in URLs. Usual names stay as they are: `orders.new` is `orders.new` on both sides.
 */
import { limits } from '../../../../wire/limits.ts'

// biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what it looks for
const forbidden = /[\s\u0000-\u001f\u007f*#]/u
const escapedByte = /^%[0-9A-Fa-f]{2}/
const escapes = /(?:%[0-9A-Fa-f]{2})+/g
const plain = /^[\w-]+(?:\.[\w-]+)?$/

/** Returns the cluster's name for a name of AMQP. Different names stay different. */
export function encodeName(name: string): string {
  if (plain.test(name)) return name
  let encoded = ''
  let words = 1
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

/** Returns the name of AMQP for a name of the cluster. */
export function decodeName(name: string): string {
  if (!name.includes('%')) return name
  return name.replace(escapes, (bytes) => {
    try {
      return decodeURIComponent(bytes)
    } catch {
      // A program of the SDK gave this name, and the bytes are no text.
      return bytes
    }
  })
}

function escaped(char: string): string {
  let bytes = ''
  for (const byte of new TextEncoder().encode(char)) bytes += `%${byte.toString(16).toUpperCase().padStart(2, '0')}`
  return bytes
}
