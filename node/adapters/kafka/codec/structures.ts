/** Reads and writes the fields of a request or response, as the specification lists them. */
import { type ByteReader, type ByteWriter, DecodeError } from './bytes.ts'
import { type Field, NO_UUID } from './types.ts'

/**
 * The longest string of Kafka's protocol, whose length field has 15 bits. A longer string is rejected in a request, and
 * truncated in a response.
 */
const STRING_BYTES_MAX = 32_767
const SIZES = { int8: 1, int16: 2, int32: 4 } as const
const NO_BYTES = Buffer.alloc(0)

export interface Layout {
  readonly version: number
  readonly isFlexible: boolean
}

/** The most elements in one array, and in all arrays of a message. */
export interface ElementLimits {
  readonly inOne: number
  readonly inAll: number
}

const NO_LIMITS: ElementLimits = { inOne: Number.POSITIVE_INFINITY, inAll: Number.POSITIVE_INFINITY }

function isIn({ from = 0, to = Number.POSITIVE_INFINITY }: Field, { version }: Layout): boolean {
  return from <= version && version <= to
}

function isNullable({ nullableFrom = Number.POSITIVE_INFINITY }: Field, { version }: Layout): boolean {
  return nullableFrom <= version
}

/** A nullable structure begins with a byte that is negative for null. */
function isNullableStructure(field: Field, layout: Layout): boolean {
  return typeof field.type !== 'string' && !field.isArray && isNullable(field, layout)
}

function emptyOf({ type, isArray }: Field): unknown {
  if (isArray) return []
  if (typeof type !== 'string') return {}
  if (type === 'bytes' || type === 'records') return NO_BYTES
  return type === 'string' ? '' : type === 'uuid' ? NO_UUID : type === 'bool' ? false : 0
}

function initialOf(field: Field): unknown {
  return field.initial === undefined ? emptyOf(field) : field.initial
}

/** Decodes a request by its list of fields. Throws DecodeError. Byte fields in the result are views of the input. */
export class StructureReader {
  readonly #from: ByteReader
  readonly #layout: Layout
  readonly #limits: ElementLimits
  #elements = 0

  constructor(from: ByteReader, layout: Layout, limits = NO_LIMITS) {
    this.#limits = limits
    this.#from = from
    this.#layout = layout
  }

  read(fields: readonly Field[]): Record<string, unknown> {
    const structure: Record<string, unknown> = {}
    for (const field of fields)
      structure[field.name] = isIn(field, this.#layout) ? this.#field(field) : initialOf(field)
    this.skipTags()
    return structure
  }

  skipTags(): void {
    const from = this.#from
    for (let left = this.#layout.isFlexible ? this.#count(from.uvarint()) : 0; left > 0; left--) {
      from.uvarint()
      from.skip(from.uvarint())
    }
  }

  #field(field: Field): unknown {
    if (isNullableStructure(field, this.#layout) && this.#from.int(1) < 0) return null
    if (!field.isArray) return this.#element(field)
    const length = this.#length(field, 4)
    return length === null ? null : Array.from({ length: this.#count(length) }, () => this.#element(field))
  }

  #count(elements: number): number {
    this.#elements += elements
    if (elements > this.#from.left) throw new DecodeError('an array is cut short')
    const { inOne, inAll } = this.#limits
    if (elements > inOne) throw new DecodeError(`an array has more than ${inOne} elements`)
    if (this.#elements > inAll) throw new DecodeError(`the arrays have more than ${inAll} elements`)
    return elements
  }

  #element(field: Field): unknown {
    const [{ type }, from] = [field, this.#from]
    if (typeof type !== 'string') return this.read(type)
    if (type === 'bool') return from.int(1) !== 0
    if (type === 'int64') return from.int64()
    if (type === 'uuid') return from.take(16).toString('hex')
    if (type !== 'string' && type !== 'bytes' && type !== 'records') return from.int(SIZES[type])
    const length = this.#length(field, type === 'string' ? 2 : 4, !field.isArray)
    if (length === null) return null
    if (type !== 'string') return from.take(length)
    if (length > STRING_BYTES_MAX) throw new DecodeError(`the string '${field.name}' is too long`)
    return from.bytes.toString('utf8', from.skip(length), from.at)
  }

  #length(field: Field, size: 2 | 4, mayBeNull = true): number | null {
    const length = this.#layout.isFlexible ? this.#from.uvarint() - 1 : this.#from.int(size)
    if (length >= 0) return length
    if (mayBeNull && isNullable(field, this.#layout)) return null
    throw new DecodeError(`the field '${field.name}' is null`)
  }
}

/**
 * Encodes a response by its list of fields. Record batches are passed to `onRecords` instead of being written, so that
 * the caller can send them without a copy.
 */
export class StructureWriter {
  readonly #out: ByteWriter
  readonly #layout: Layout
  readonly #onRecords: (records: Buffer) => void

  constructor(out: ByteWriter, layout: Layout, onRecords = (records: Buffer) => out.put(records)) {
    this.#out = out
    this.#layout = layout
    this.#onRecords = onRecords
  }

  write(fields: readonly Field[], structure: Readonly<Record<string, unknown>>): void {
    for (const field of fields) {
      if (!isIn(field, this.#layout)) continue
      const given = structure[field.name]
      // An absent error message must be null, because clients treat an empty string as an error.
      const value = given !== undefined ? given : field.name === 'errorMessage' ? null : initialOf(field)
      if (isNullableStructure(field, this.#layout)) {
        this.#out.int(1, value === null ? -1 : 1)
        if (value !== null) this.#field(field, value)
      } else if (value !== null) this.#field(field, value)
      else if (isNullable(field, this.#layout)) this.#length(-1, field.type === 'string' && !field.isArray ? 2 : 4)
      else this.#field(field, emptyOf(field))
    }
    if (this.#layout.isFlexible) this.#out.uvarint(0)
  }

  #field(field: Field, value: unknown): void {
    if (!field.isArray) return this.#element(field, value)
    this.#length((value as unknown[]).length, 4)
    for (const element of value as unknown[]) this.#element(field, element)
  }

  #element({ type }: Field, value: unknown): void {
    const out = this.#out
    if (typeof type !== 'string') return this.write(type, value as Record<string, unknown>)
    if (type === 'bool') return out.byte(Number(value))
    if (type === 'int64') return out.int64(value as number)
    if (type === 'uuid') return out.put(Buffer.from(value as string, 'hex'))
    if (type !== 'string' && type !== 'bytes' && type !== 'records') return out.int(SIZES[type], value as number)
    const bytes = type === 'string' ? Buffer.from(value as string).subarray(0, STRING_BYTES_MAX) : (value as Buffer)
    this.#length(bytes.length, type === 'string' ? 2 : 4)
    if (type === 'records') this.#onRecords(bytes)
    else out.put(bytes)
  }

  #length(length: number, size: 2 | 4): void {
    if (this.#layout.isFlexible) this.#out.uvarint(length + 1)
    else this.#out.int(size, length)
  }
}
