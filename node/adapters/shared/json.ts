/** Encodes SDK values as JSON, for the clients of other protocols. */
import { jsonReplacer } from '../../../wire/values/json-replacer.ts'

/** Encodes a value as JSON, with bytes in base64. A value without a JSON representation becomes `null`. */
export function jsonOf(value: unknown): string {
  return JSON.stringify(value, replace) ?? 'null'
}

/** Reads `this[key]`, since `value` has been through `Buffer.toJSON`. */
function replace(this: Readonly<Record<string, unknown>>, key: string, value: unknown): unknown {
  const held = this[key]
  return held instanceof Uint8Array ? Buffer.from(held).toString('base64') : jsonReplacer(key, value)
}
