/**
 * The headers of a message, or the arguments of a binding, as one text. Headers exchanges compare these texts. Values are
 * equal if they would be equal for RabbitMQ, whatever their types are: 1, 1n and 1.0 are the same, and so are a text and its
 * bytes.
 *
 * The text is JSON: an object with the names in their order. Values that JSON lacks, and lists and tables, are arrays
 * with one text, such as `["list 1,2"]`. An empty array stands for a value that is too long to be compared.
 */

/** Longer values are not compared. A binding with such a value is refused, so no message can match it. */
const HEADER_CHARS_MAX = 1024

/** The text of no headers at all. */
export const NO_HEADERS = '{}'
/** The text of a value that is too long to be compared. */
export const INCOMPARABLE = '[]'

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

export function headersText(headers: Readonly<Record<string, unknown>>): string {
  return fieldsText(new Map(Object.keys(headers).map((name) => [name, valueText(headers[name])])))
}

/** The same from the texts of the values by their names. */
export function fieldsText(texts: ReadonlyMap<string, string>): string {
  const names = [...texts.keys()].sort()
  return `{${names.map((name) => `${JSON.stringify(name)}:${texts.get(name)}`).join(',')}}`
}

export function valueText(value: unknown): string {
  const text = plainText(value)
  return text.length > HEADER_CHARS_MAX ? INCOMPARABLE : text
}

function plainText(value: unknown): string {
  if (value === undefined || value === null) return 'null'
  if (typeof value === 'string') return JSON.stringify(value)
  if (typeof value === 'boolean') return String(value)
  if (typeof value === 'number') return Number.isFinite(value) ? String(value) : other(`number ${value}`)
  // An integer that a float cannot hold equals no float, so it stands apart.
  if (typeof value === 'bigint') return BigInt(Number(value)) === value ? String(Number(value)) : other(`${value}`)
  if (value instanceof Uint8Array) return bytesText(value)
  if (value instanceof Date) return String(Math.floor(value.getTime() / 1000))
  if (Array.isArray(value)) return other(`list ${value.map(valueText).join(',')}`)
  return other(`table ${headersText(value as Readonly<Record<string, unknown>>)}`)
}

function bytesText(bytes: Uint8Array): string {
  try {
    return JSON.stringify(decoder.decode(bytes))
  } catch {
    return other(`bytes ${Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')}`)
  }
}

function other(text: string): string {
  return JSON.stringify([text])
}
