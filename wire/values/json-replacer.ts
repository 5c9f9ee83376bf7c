/**
 * A replacer for JSON.stringify. It converts values that JSON lacks: a BigInt becomes a string, and a Map becomes an
 * object, or a list of pairs if some key is not a string. JSON.stringify has turned a Buffer into
 * `{"type":"Buffer","data":[…]}` before this function sees it.
 */
export function jsonReplacer(_key: string, value: unknown): unknown {
  if (typeof value === 'bigint' || value instanceof RegExp) return String(value)
  if (value instanceof Set) return [...value]
  if (value instanceof Error) return { ...value, name: value.name, message: value.message }
  if (value instanceof Map) {
    const pairs = [...value]
    return pairs.every(([key]) => typeof key === 'string') ? Object.fromEntries(pairs) : pairs
  }
  return value
}
