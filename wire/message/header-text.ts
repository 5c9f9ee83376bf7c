/**
 * The headers of a message, or the arguments of a binding, as one canonical string. Headers exchanges compare these
 * strings. Values are equal if they would be equal for RabbitMQ, regardless of their types: 1, 1n and 1.0 are the same,
 * and so are a string and its bytes.
 *
 * The string is JSON: an object with sorted names. Values that JSON lacks, and lists and tables, are arrays with one
 * string, such as `["list 1,2"]`. An empty array stands for a value that is too long to be compared.
 */

/**
 * The longest header value, as encoded here, that headers exchanges compare. A binding with a longer value is rejected,
 * so a message's longer value could never match.
 */
const HEADER_CHARS_MAX = 1024

export const NO_HEADERS = '{}'
/** The placeholder for a header value that is too long for headers exchanges to compare. */
export const INCOMPARABLE = '[]'

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

export function headersText(headers: Readonly<Record<string, unknown>>): string {
  return fieldsText(new Map(Object.keys(headers).map((name) => [name, valueText(headers[name])])))
}

/** Joins headers into their canonical string, sorted by name. Each value must be the result of `valueText` already. */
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
  // A BigInt is encoded like the equal float. If no float is exactly equal, the BigInt gets a separate encoding.
  if (typeof value === 'bigint') {
    const float = Number(value)
    return Number.isFinite(float) && BigInt(float) === value ? String(float) : other(`${value}`)
  }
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
