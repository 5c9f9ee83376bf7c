/**
 * Decodes the maps and extensions in MessagePack that another library has written. Other libraries give their own
 * meanings to the extension types of value-types.ts. So this file follows only the specification, and drops no data.
 */

/** The type of MessagePack's timestamp, the only extension that its specification defines. */
const TIMESTAMP = -1
const NANOSECONDS_MAX = 999_999_999

/**
 * Decodes another library's MessagePack extension: a Date for a timestamp that a Date can hold, and otherwise the type
 * and the raw data. `type` is a signed byte.
 */
export function foreignExtension(type: number, data: Uint8Array): Date | { type: number; data: Uint8Array } {
  return (type === TIMESTAMP ? dateOf(data) : undefined) ?? { type, data }
}

function dateOf(data: Uint8Array): Date | undefined {
  const view = new DataView(data.buffer, data.byteOffset, data.length)
  switch (data.length) {
    case 4:
      return dateAt(view.getUint32(0), 0)
    case 8:
      return dateAt((view.getUint32(0) & 3) * 2 ** 32 + view.getUint32(4), view.getUint32(0) >>> 2)
    case 12:
      return dateAt(Number(view.getBigInt64(4)), view.getUint32(0))
    default:
      return undefined
  }
}

function dateAt(seconds: number, nanoseconds: number): Date | undefined {
  const date = new Date(1000 * seconds + Math.floor(nanoseconds / 1_000_000))
  return nanoseconds > NANOSECONDS_MAX || Number.isNaN(date.getTime()) ? undefined : date
}

/**
 * Converts a decoded MessagePack map to a plain object. Returns a Map instead if a key is an object, or if two keys
 * such as 1 and '1' would become the same field.
 */
export function foreignMap(entries: readonly (readonly [unknown, unknown])[]): unknown {
  // Like JSON.parse, `fromEntries` makes `__proto__` an ordinary field.
  if (entries.every(([key]) => typeof key === 'string')) return Object.fromEntries(entries)
  const map = new Map(entries)
  if (entries.some(([key]) => typeof key === 'object' && key !== null)) return map
  const object = Object.fromEntries(entries)
  return Object.keys(object).length === map.size ? object : map
}
