/**
 * The codec for message properties: flags say which ones are present, and their values follow. An edit preserves the
 * publisher's bytes for all other properties.
 */
import { AmqpError } from './errors.ts'
import { FieldReader } from './field-reader.ts'
import { FieldWriter } from './field-writer.ts'
import { readField, writeField } from './methods.ts'
import { propertyTable } from './specification.ts'
import type { FieldType, Properties, Value } from './types.ts'

const list = Object.entries(propertyTable).map(([name, type], index) => {
  return { name: name as keyof Properties, type: type as FieldType, flag: 1 << (15 - index) }
})
/** The lowest bit of the property flags, which says that another word of flags follows. No known property needs one. */
const MORE_FLAGS = 1

export const noProperties = new Uint8Array(2)
const noBytes = new Uint8Array(0)

const writer = new FieldWriter()

/** `onTypeL` gets the offset of each type tag `L` in the headers (see `withPortableLongs`). Throws AmqpError. */
export function readProperties(bytes: Uint8Array, onTypeL?: (position: number) => void): Properties {
  const reader = new FieldReader(bytes, onTypeL)
  const flags = readFlags(reader)
  const properties: Record<string, unknown> = {}
  for (const { name, type, flag } of list) if ((flags & flag) !== 0) properties[name] = readField(reader, type)
  reader.finish()
  return properties
}

/**
 * Rewrites the type tag `L` to `l` at these offsets. Celery writes `L`, which amqplib cannot read. Negative values keep
 * `L`, because older Python clients read `l` as unsigned.
 */
export function withPortableLongs(bytes: Uint8Array, positions: readonly number[]): Uint8Array {
  if (positions.length === 0) return bytes
  const copy = Buffer.from(bytes)
  for (const position of positions) if (copy.readInt8(position + 1) >= 0) copy.write('l', position)
  return copy
}

/** Reads only the flags, and never throws. */
export function hasProperty([high = 0, low = 0]: Uint8Array, wanted: keyof Properties): boolean {
  return list.some(({ name, flag }) => name === wanted && (((high << 8) | low) & flag) !== 0)
}

export function headerSizes(bytes: Uint8Array): Map<string, number> {
  const sizes = new Map<string, number>()
  const reader = new FieldReader(bytes)
  const flags = readFlags(reader)
  for (const { name, type, flag } of list) {
    if ((flags & flag) === 0) continue
    if (name !== 'headers') readField(reader, type)
    else reader.visitTable((header, entry) => sizes.set(header, (sizes.get(header) ?? 0) + entry.length))
  }
  return sizes
}

export function writeProperties(properties: Properties): Uint8Array {
  return editProperties(noProperties, properties)
}

/** An undefined value in `changes` removes a property. The bytes of all other properties are preserved. */
export function editProperties(bytes: Uint8Array, changes: Properties): Uint8Array {
  return edit(bytes, (name) => {
    if (!Object.hasOwn(changes, name)) return undefined
    const value = changes[name]
    return { isThere: value !== undefined, write: (type) => writeField(writer, type, value) }
  })
}

/** Appends the headers in `changes`. An undefined value removes a header. All other headers keep their bytes. */
export function editHeaders(bytes: Uint8Array, changes: Readonly<Record<string, Value | undefined>>): Uint8Array {
  return edit(bytes, (name, old) => {
    if (name !== 'headers') return undefined
    return { isThere: true, write: () => writeHeaders(old, changes) }
  })
}

interface Replacement {
  /** Whether the edited message has this property. False removes the property. */
  readonly isThere: boolean
  readonly write: (type: FieldType) => void
}

/**
 * Copies encoded properties, and calls `replace` for each property with its old bytes, which are empty if the message
 * does not have it. If `replace` returns undefined, the property stays unchanged.
 */
function edit(
  bytes: Uint8Array,
  replace: (name: keyof Properties, old: Uint8Array) => Replacement | undefined,
): Uint8Array {
  const reader = new FieldReader(bytes)
  const flags = readFlags(reader)
  writer.undo(0)
  writer.short(0)
  let newFlags = 0
  for (const { name, type, flag } of list) {
    const first = reader.position
    const wasThere = (flags & flag) !== 0
    if (wasThere) readField(reader, type)
    // Most properties are absent, and a view of nothing costs as much as any other.
    const old = wasThere ? bytes.subarray(first, reader.position) : noBytes
    const replacement = replace(name, old)
    if (replacement?.isThere) replacement.write(type)
    else if (replacement === undefined && wasThere) writer.bytes(old)
    if (replacement?.isThere ?? wasThere) newFlags |= flag
  }
  reader.finish()
  const edited = writer.take()
  edited.writeUInt16BE(newFlags)
  return edited
}

function writeHeaders(old: Uint8Array, changes: Readonly<Record<string, Value | undefined>>): void {
  writer.long(0)
  const from = writer.size
  if (old.length > 0) {
    new FieldReader(old).visitTable((name, entry) => {
      if (!Object.hasOwn(changes, name)) writer.bytes(entry)
    })
  }
  writer.entries(changes)
  writer.patchLong(from)
}

function readFlags(reader: FieldReader): number {
  const flags = reader.short()
  if ((flags & MORE_FLAGS) !== 0) throw new AmqpError(502, 'the message has flags of unknown properties')
  return flags
}
