/** Converts between SDK values and the JSON of the clients of other protocols. */
/// <reference lib="es2026.json" />
import { mayLoseDigits } from '../../../wire/values/json-digits.ts'
import { jsonReplacer } from '../../../wire/values/json-replacer.ts'

/** Encodes a value as JSON, with bytes in base64. A value without a JSON representation becomes `null`. */
export function jsonOf(value: unknown): string {
  return JSON.stringify(value, replace) ?? 'null'
}

/** Like `JSON.parse`, but an integer beyond `Number.MAX_SAFE_INTEGER` becomes a BigInt, as it does in MessagePack. */
export function parseWithBigInts(json: string): unknown {
  if (!mayLoseDigits(json)) return JSON.parse(json)
  return JSON.parse(json, (_key: string, value: unknown, { source = '' }: { source?: string } = {}) =>
    !Number.isSafeInteger(value) && /^-?\d+$/.test(source) ? BigInt(source) : value,
  )
}

/** Returns a copy in whose arrays and plain objects `jsonOf` writes each BigInt as a number, and not as a string. */
export function withBigIntsAsNumbers<T>(value: T): T {
  if (typeof value === 'bigint') return JSON.rawJSON(String(value)) as T
  if (Array.isArray(value)) return value.map(withBigIntsAsNumbers) as T
  if (!(value instanceof Object) || Object.getPrototypeOf(value) !== Object.prototype) return value
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, withBigIntsAsNumbers(each)])) as T
}

/** Reads `this[key]`, since `value` has been through `Buffer.toJSON`. */
function replace(this: Readonly<Record<string, unknown>>, key: string, value: unknown): unknown {
  const held = this[key]
  return held instanceof Uint8Array ? Buffer.from(held).toString('base64') : jsonReplacer(key, value)
}
