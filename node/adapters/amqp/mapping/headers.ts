/** Converts message headers between AMQP field tables and the SDK's objects. */

import type { Headers } from '../../../../wire/message/message.ts'
import { jsonOf } from '../../shared/json.ts'
import { isArray } from '../codec/field-writer.ts'
import { Decimal, type Table, type Value } from '../codec/types.ts'

/** The maximum length of a name in a table, bytes. */
const NAME_BYTES_MAX = 255
/** Values that are nested deeper than this become JSON, since clients reject deeply nested tables. */
const DEPTH_MAX = 50

/** Converts a table for SDK consumers. A decimal becomes the nearest number. */
export function headersOf(table: Table): Headers {
  const headers: Record<string, unknown> = {}
  for (const name of Object.keys(table)) {
    // The SDK refuses a header named `__proto__`, since it could replace the prototype of an object.
    if (name !== '__proto__') headers[name] = plainOf(table[name]!)
  }
  return headers
}

function plainOf(value: Value): unknown {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array || value instanceof Date) return value
  if (value instanceof Decimal) return value.toNumber()
  return isArray(value) ? value.map(plainOf) : headersOf(value)
}

/** Converts headers for AMQP consumers. Headers whose names are too long for AMQP are omitted. */
export function tableOf(headers: Headers, depth = 1): Table {
  const table: Record<string, Value> = {}
  for (const [name, value] of Object.entries(headers)) {
    if (Buffer.byteLength(name) <= NAME_BYTES_MAX) table[name] = fieldOf(value, depth)
  }
  return table
}

function fieldOf(value: unknown, depth: number): Value {
  switch (typeof value) {
    case 'string':
    case 'number':
    case 'boolean':
    case 'bigint':
      return value
    case 'object':
      return value === null ? null : objectOf(value, depth)
    default:
      return null
  }
}

function objectOf(value: object, depth: number): Value {
  if (value instanceof Uint8Array) return value
  // An AMQP timestamp cannot hold a time before 1970, so such a date becomes an ISO string.
  if (value instanceof Date) return value.getTime() >= 0 ? value : (JSON.parse(jsonOf(value)) as string | null)
  if (depth >= DEPTH_MAX) return jsonOf(value)
  if (Array.isArray(value)) return Array.from(value, (each) => fieldOf(each, depth + 1))
  if (Object.getPrototypeOf(value) === Object.prototype) return tableOf(value, depth + 1)
  // Any other object, such as a Map or a Set, is converted by way of JSON.
  return fieldOf(JSON.parse(jsonOf(value)), depth + 1)
}
