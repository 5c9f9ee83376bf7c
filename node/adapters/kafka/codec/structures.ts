/** Reads and writes the fields of a request or response, as the specification lists them. */
import { type ByteReader, ByteWriter, DecodeError } from './bytes.ts'
import { type Field, NO_UUID } from './types.ts'

/**
 * The longest string of Kafka's protocol, whose length field has 15 bits. A longer string is rejected in a request, and
 * truncated in a response.
 */
const STRING_BYTES_MAX = 32_767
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

/**
 * The description of a field in one version of a request or response. All these objects have the same properties, so V8
 * reads them several times faster than the descriptions in specification.ts. That matters because a Fetch may have tens
 * of thousands of structures.
 */
interface VersionedField {
  readonly name: string
  /** The type of the value, or of each element of an array. */
  readonly type: Extract<Field['type'], string> | 'structure'
  /** The fields of a structure. Empty for other types. */
  readonly fields: readonly VersionedField[]
  readonly isArray: boolean
  /** Whether this version of the request or response has the field as an ordinary (untagged) field. */
  readonly isPresent: boolean
  readonly tag: number | undefined
  readonly isNullable: boolean
  readonly initial: unknown
}

const versioned = new WeakMap<readonly Field[], (readonly VersionedField[])[]>()

function inVersion(fields: readonly Field[], version: number): readonly VersionedField[] {
  const byVersion = versioned.get(fields) ?? []
  versioned.set(fields, byVersion)
  byVersion[version] ??= fields.map(({ name, type, isArray, from, to, nullableFrom, initial, tag }) => ({
    name,
    type: typeof type === 'string' ? type : 'structure',
    fields: typeof type === 'string' ? [] : inVersion(type, version),
    isArray: isArray === true,
    tag: (from ?? 0) <= version ? tag : undefined,
    isPresent: tag === undefined && (from ?? 0) <= version && version <= (to ?? version),
    isNullable: nullableFrom !== undefined && nullableFrom <= version,
    initial,
  }))
  return byVersion[version]
}

/** A nullable structure begins with a byte that is negative for null. */
function isNullableStructure({ type, isArray, isNullable }: VersionedField): boolean {
  return isNullable && type === 'structure' && !isArray
}

function sizeOf(type: 'int8' | 'int16' | 'int32'): 1 | 2 | 4 {
  return type === 'int32' ? 4 : type === 'int16' ? 2 : 1
}

function emptyOf({ type, isArray }: VersionedField): unknown {
  if (isArray) return []
  if (type === 'structure') return {}
  if (type === 'bytes' || type === 'records') return NO_BYTES
  return type === 'string' ? '' : type === 'uuid' ? NO_UUID : type === 'bool' ? false : 0
}

function initialOf(field: VersionedField): unknown {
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
    return this.#structure(inVersion(fields, this.#layout.version))
  }

  #structure(fields: readonly VersionedField[]): Record<string, unknown> {
    const structure: Record<string, unknown> = {}
    for (const field of fields) structure[field.name] = field.isPresent ? this.#field(field) : initialOf(field)
    this.#tags(fields, structure)
    return structure
  }

  skipTags(): void {
    this.#tags([], {})
  }

  #tags(fields: readonly VersionedField[], structure: Record<string, unknown>): void {
    const from = this.#from
    for (let left = this.#layout.isFlexible ? this.#count(from.uvarint()) : 0; left > 0; left--) {
      const [tag, size] = [from.uvarint(), from.uvarint()]
      const field = fields.find((each) => each.tag === tag)
      if (field === undefined) from.skip(size)
      else structure[field.name] = this.#field(field)
    }
  }

  #field(field: VersionedField): unknown {
    if (isNullableStructure(field) && this.#from.int(1) < 0) return null
    if (!field.isArray) return this.#element(field)
    const length = this.#length(field, 4)
    if (length === null) return null
    const elements: unknown[] = []
    for (let left = this.#count(length); left > 0; left--) elements.push(this.#element(field))
    return elements
  }

  #count(elements: number): number {
    this.#elements += elements
    if (elements > this.#from.left) throw new DecodeError('an array is cut short')
    const { inOne, inAll } = this.#limits
    if (elements > inOne) throw new DecodeError(`an array has more than ${inOne} elements`)
    if (this.#elements > inAll) throw new DecodeError(`the arrays have more than ${inAll} elements`)
    return elements
  }

  #element(field: VersionedField): unknown {
    const [{ type }, from] = [field, this.#from]
    if (type === 'structure') return this.#structure(field.fields)
    if (type === 'bool') return from.int(1) !== 0
    if (type === 'int64') return from.int64()
    if (type === 'float64') return from.take(8).readDoubleBE()
    if (type === 'uuid') return from.take(16).toString('hex')
    if (type !== 'string' && type !== 'bytes' && type !== 'records') return from.int(sizeOf(type))
    const length = this.#length(field, type === 'string' ? 2 : 4, !field.isArray)
    if (length === null) return null
    if (type !== 'string') return from.take(length)
    if (length > STRING_BYTES_MAX) throw new DecodeError(`the string '${field.name}' is too long`)
    return from.bytes.toString('utf8', from.skip(length), from.at)
  }

  #length(field: VersionedField, size: 2 | 4, mayBeNull = true): number | null {
    const length = this.#layout.isFlexible ? this.#from.uvarint() - 1 : this.#from.int(size)
    if (length >= 0) return length
    if (mayBeNull && field.isNullable) return null
    throw new DecodeError(`the field '${field.name}' is null`)
  }
}

/** Record batches are passed to `onRecords` instead of being written, so that the caller need not copy them. */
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
    this.#structure(inVersion(fields, this.#layout.version), structure)
  }

  /** Like `write`, but yields after each element of the outermost arrays, which may list thousands of topics. */
  *writeInSteps(fields: readonly Field[], structure: Readonly<Record<string, unknown>>): Generator<undefined, void> {
    const current = inVersion(fields, this.#layout.version)
    for (const field of current) {
      if (!field.isPresent) continue
      const value = structure[field.name]
      if (!Array.isArray(value)) {
        this.#optional(field, value)
        continue
      }
      this.#length(value.length, 4)
      for (const element of value) {
        this.#element(field, element)
        yield
      }
    }
    this.#tags(current, structure)
  }

  #structure(fields: readonly VersionedField[], structure: Readonly<Record<string, unknown>>): void {
    for (const field of fields) if (field.isPresent) this.#optional(field, structure[field.name])
    this.#tags(fields, structure)
  }

  #optional(field: VersionedField, given: unknown): void {
    // An absent error message must be null, because clients treat an empty string as an error.
    const value = given !== undefined ? given : field.name === 'errorMessage' ? null : initialOf(field)
    if (isNullableStructure(field)) {
      this.#out.int(1, value === null ? -1 : 1)
      if (value !== null) this.#field(field, value)
    } else if (value !== null) this.#field(field, value)
    else if (field.isNullable) this.#length(-1, field.type === 'string' && !field.isArray ? 2 : 4)
    else this.#field(field, emptyOf(field))
  }

  #tags(fields: readonly VersionedField[], structure: Readonly<Record<string, unknown>>): void {
    if (!this.#layout.isFlexible) return
    let tags = 0
    for (const field of fields) if (field.tag !== undefined) tags++
    this.#out.uvarint(tags)
    if (tags > 0) for (const field of fields) this.#tagged(field, structure[field.name])
  }

  #tagged(field: VersionedField, value: unknown): void {
    if (field.tag === undefined) return
    const content = new ByteWriter()
    new StructureWriter(content, this.#layout).#field(field, value ?? initialOf(field))
    this.#out.uvarint(field.tag)
    this.#out.uvarint(content.at)
    this.#out.put(content.written)
  }

  #field(field: VersionedField, value: unknown): void {
    if (!field.isArray) return this.#element(field, value)
    this.#length((value as unknown[]).length, 4)
    for (const element of value as unknown[]) this.#element(field, element)
  }

  #element({ type, fields }: VersionedField, value: unknown): void {
    const out = this.#out
    if (type === 'structure') return this.#structure(fields, value as Record<string, unknown>)
    if (type === 'bool') return out.byte(Number(value))
    if (type === 'int64') return out.int64(value as number)
    if (type === 'float64') return this.#float(value as number)
    if (type === 'uuid') return out.put(Buffer.from(value as string, 'hex'))
    if (type !== 'string' && type !== 'bytes' && type !== 'records') return out.int(sizeOf(type), value as number)
    if (type === 'string') return this.#string(value as string)
    const bytes = value as Buffer
    this.#length(bytes.length, 4)
    if (type === 'records') this.#onRecords(bytes)
    else out.put(bytes)
  }

  #float(value: number): void {
    const at = this.#out.reserve(8)
    this.#out.bytes.writeDoubleBE(value, at)
  }

  #string(text: string): void {
    const length = Buffer.byteLength(text)
    this.#length(Math.min(length, STRING_BYTES_MAX), 2)
    if (length > STRING_BYTES_MAX) return this.#out.put(Buffer.from(text).subarray(0, STRING_BYTES_MAX))
    const at = this.#out.reserve(length)
    this.#out.bytes.write(text, at)
  }

  #length(length: number, size: 2 | 4): void {
    if (this.#layout.isFlexible) this.#out.uvarint(length + 1)
    else this.#out.int(size, length)
  }
}
