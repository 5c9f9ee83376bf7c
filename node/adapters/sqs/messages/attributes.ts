/** The attributes of messages: their rules, their size and their MD5. */
import { createHash, hash } from 'node:crypto'
import { invalidParameter, quoted } from '../codec/errors.ts'
import { bytes, structure, text, type ValueOf } from '../codec/shapes.ts'
import { FORBIDDEN_CHARACTERS } from '../codec/xml.ts'

const ATTRIBUTES_MAX = 10
const NAME = /^[\p{L}\p{Nd}_-]+(\.[\p{L}\p{Nd}_-]+)*$/u
const NUMBER = /^[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d+)?$/

export const attributeValue = structure({ StringValue: text, BinaryValue: bytes, DataType: text })

/** A validated message attribute. `value` is bytes for the type Binary, and a string otherwise. */
export interface Attribute {
  readonly type: string
  readonly value: string | Uint8Array
}

export type Attributes = ReadonlyMap<string, Attribute>

export function isAttributeName(name: string): boolean {
  return name.length <= 256 && NAME.test(name) && !/^(aws|amazon)\./i.test(name)
}

export function checkedAttributes(
  given: ReadonlyMap<string, ValueOf<typeof attributeValue>> = new Map(),
  most = ATTRIBUTES_MAX,
): Attributes {
  if (given.size > most) throw invalidParameter(`The message has ${given.size} attributes, and may have ${most}.`)
  const attributes = new Map<string, Attribute>()
  for (const [name, { DataType: type = '', StringValue, BinaryValue }] of given) {
    const invalid = (problem: string) => invalidParameter(`The message attribute ${quoted(name)} ${problem}.`)
    if (!isAttributeName(name)) throw invalid('has an invalid name')
    const base = /^(String|Number|Binary)(\..+)?$/.exec(type)?.[1]
    if (base === undefined || type.length > 256 || FORBIDDEN_CHARACTERS.test(type)) {
      throw invalid('must have a DataType that is String, Number or Binary, or one of these with a dot and a label')
    }
    const value = base === 'Binary' ? BinaryValue : StringValue
    if (value === undefined || value.length === 0) throw invalid(`must have a non-empty value of the type ${base}`)
    if (typeof value === 'string' && FORBIDDEN_CHARACTERS.test(value)) throw invalid('has a forbidden character')
    if (base === 'Number' && (value.length > 256 || !NUMBER.test(value as string))) throw invalid('is not a number')
    attributes.set(name, { type, value })
  }
  return attributes
}

export function attributeValuesOf(attributes: Attributes): Map<string, ValueOf<typeof attributeValue>> {
  return new Map(
    Array.from(attributes, ([name, { type: DataType, value }]) => {
      return [name, typeof value === 'string' ? { DataType, StringValue: value } : { DataType, BinaryValue: value }]
    }),
  )
}

/** Returns the size of a message in bytes, as SQS and SNS count it toward their limits. */
export function sizeOf(body: string, attributes: Attributes): number {
  let size = Buffer.byteLength(body)
  for (const [name, { type, value }] of attributes)
    size += Buffer.byteLength(name) + Buffer.byteLength(type) + Buffer.byteLength(value)
  return size
}

export function md5Of(body: string): string {
  return hash('md5', body)
}

/**
 * Computes the MD5 by Amazon's rule: the attributes are sorted by name, each name, type and value is preceded by its
 * length, and one byte before the value tells text from binary.
 */
export function md5OfAttributes(attributes: Attributes): string | undefined {
  if (attributes.size === 0) return undefined
  const md5 = createHash('md5')
  const add = (part: string | Uint8Array) => {
    const length = Buffer.alloc(4)
    length.writeUInt32BE(Buffer.byteLength(part))
    md5.update(length).update(part)
  }
  for (const name of [...attributes.keys()].sort()) {
    const { type, value } = attributes.get(name)!
    add(name)
    add(type)
    md5.update(Uint8Array.of(typeof value === 'string' ? 1 : 2))
    add(value)
  }
  return md5.digest('hex')
}
