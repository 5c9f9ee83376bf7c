/**
 * The fields of a small hash as one string, in insertion order. Each field is the length of its name, the length of its
 * value, the name and the value. A length has two bytes, big-endian. Checkpoints store this string.
 */

export type Field = readonly [name: string, value: string]

export const FIELD_HEADER_BYTES = 4

export function fieldHeader(name: string, value: string): string {
  return String.fromCharCode(name.length >> 8, name.length & 0xff, value.length >> 8, value.length & 0xff)
}

/** Returns the offset of the field, or the string's length if the field is missing. */
export function findField(packed: string, name: string): number {
  for (let at = 0; at < packed.length; at = endOfField(packed, at)) {
    if (lengthAt(packed, at) !== name.length) continue
    // Compare the field names backwards, since similar names usually differ at their ends.
    let i = name.length - 1
    while (i >= 0 && packed.charCodeAt(at + FIELD_HEADER_BYTES + i) === name.charCodeAt(i)) i--
    if (i < 0) return at
  }
  return packed.length
}

export function endOfField(packed: string, at: number): number {
  return endOfName(packed, at) + lengthAt(packed, at + 2)
}

export function valueAt(packed: string, at: number): string {
  return packed.slice(endOfName(packed, at), endOfField(packed, at))
}

export function unpackFields(packed: string, start: number, end: number): Field[] {
  const fields: Field[] = []
  for (let rank = 0, at = 0; rank < end; rank++, at = endOfField(packed, at)) {
    if (rank >= start) fields.push([packed.slice(at + FIELD_HEADER_BYTES, endOfName(packed, at)), valueAt(packed, at)])
  }
  return fields
}

/** Returns each of the `count` fields as its name and its value, in one array. */
export function unpackFlat(packed: string, count: number): string[] {
  const items = new Array<string>(2 * count)
  for (let i = 0, at = 0; i < items.length; i += 2) {
    const nameEnd = endOfName(packed, at)
    items[i] = packed.slice(at + FIELD_HEADER_BYTES, nameEnd)
    at = nameEnd + lengthAt(packed, at + 2)
    items[i + 1] = packed.slice(nameEnd, at)
  }
  return items
}

export function countFields(packed: string): number {
  let count = 0
  for (let at = 0; at < packed.length; at = endOfField(packed, at)) count++
  return count
}

function endOfName(packed: string, at: number): number {
  return at + FIELD_HEADER_BYTES + lengthAt(packed, at)
}

function lengthAt(packed: string, at: number): number {
  return (packed.charCodeAt(at) << 8) | packed.charCodeAt(at + 1)
}
