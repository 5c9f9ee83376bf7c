/** Values of the SDK as JSON, for programs in other languages. */
import { jsonForm } from '../../../../wire/values/json-replacer.ts'

/** A value that JSON has no form for is `null`. */
export function jsonOf(value: unknown): string {
  return JSON.stringify(value, replace) ?? 'null'
}

/** JSON.stringify calls this function with the object that holds the value, before a toJSON has changed the value. */
function replace(this: Readonly<Record<string, unknown>>, key: string, value: unknown): unknown {
  const held = this[key]
  return held instanceof Uint8Array ? Buffer.from(held).toString('base64') : jsonForm(key, value)
}
