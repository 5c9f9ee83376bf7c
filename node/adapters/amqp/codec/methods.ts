/**
 * Decodes and encodes methods by the table of the specification. Publish, deliver and ack have hand-written fast paths,
 * because they are most of the traffic.
 */
import { AmqpError } from './errors.ts'
import { FieldReader } from './field-reader.ts'
import type { FieldWriter } from './field-writer.ts'
import { methodTable } from './specification.ts'
import type { FieldType, Method, MethodName, Table } from './types.ts'

interface Field {
  readonly name: string
  readonly type: FieldType
  /** A reserved field is skipped when read, and written as zero. */
  readonly isReserved: boolean
}

interface Definition {
  readonly name: MethodName
  /** The class id and the method id combined into one number, as on the wire. */
  readonly id: number
  readonly fields: readonly Field[]
}

const definitions = new Map<MethodName, Definition>()
const byId = new Map<number, Definition>()
for (const [key, { classId, methodId, fields }] of Object.entries(methodTable)) {
  const name = key as MethodName
  const list = Object.entries(fields).map(([field, type]) => {
    return { name: field, type: type as FieldType, isReserved: field.startsWith('reserved') }
  })
  const definition = { name, id: classId * 0x1_0000 + methodId, fields: list }
  definitions.set(name, definition)
  byId.set(definition.id, definition)
}

const PUBLISH = idOf('basic.publish')
const ACK = idOf('basic.ack')
const DELIVER = idOf('basic.deliver')

/** Throws AmqpError. */
export function readMethod(payload: Uint8Array): Method {
  const reader = new FieldReader(payload)
  const id = reader.long()
  const method = id === PUBLISH ? readPublish(reader) : id === ACK ? readAck(reader) : readFields(reader, id)
  reader.finish()
  return method
}

export function writeMethod(writer: FieldWriter, method: Method): void {
  if (method.name === 'basic.deliver') return writeDeliver(writer, method)
  if (method.name === 'basic.ack') return writeAck(writer, method)
  const { id, fields } = definitions.get(method.name)!
  writer.long(id)
  const values = method as unknown as Readonly<Record<string, unknown>>
  let bits = 0
  let bitCount = 0
  for (const { name, type, isReserved } of fields) {
    const value = isReserved ? undefined : values[name]
    if (type === 'bit') {
      if (value === true) bits |= 1 << bitCount
      bitCount++
      continue
    }
    if (bitCount > 0) writer.octet(bits)
    bits = bitCount = 0
    writeField(writer, type, value)
  }
  if (bitCount > 0) writer.octet(bits)
}

function readFields(reader: FieldReader, id: number): Method {
  const definition = byId.get(id)
  if (definition === undefined) {
    throw new AmqpError(503, `class ${id >>> 16} has no method ${id & 0xffff}`)
  }
  const method: Record<string, unknown> = { name: definition.name }
  let bits = 0
  let bitCount = 0
  for (const { name, type, isReserved } of definition.fields) {
    let value: unknown
    if (type === 'bit') {
      if (bitCount === 0) bits = reader.octet()
      value = ((bits >> bitCount) & 1) === 1
      bitCount++
    } else {
      bitCount = 0
      value = readField(reader, type)
    }
    if (!isReserved) method[name] = value
  }
  return method as unknown as Method
}

function readPublish(reader: FieldReader): Method {
  reader.short()
  const exchange = reader.shortstr()
  const routingKey = reader.shortstr()
  const bits = reader.octet()
  return { name: 'basic.publish', exchange, routingKey, mandatory: (bits & 1) !== 0, immediate: (bits & 2) !== 0 }
}

function readAck(reader: FieldReader): Method {
  return { name: 'basic.ack', deliveryTag: reader.longlong(), multiple: (reader.octet() & 1) !== 0 }
}

function writeDeliver(writer: FieldWriter, method: Extract<Method, { name: 'basic.deliver' }>): void {
  writer.long(DELIVER)
  writer.shortstr(method.consumerTag)
  writer.longlong(method.deliveryTag)
  writer.octet(method.redelivered ? 1 : 0)
  writer.shortstr(method.exchange)
  writer.shortstr(method.routingKey)
}

function writeAck(writer: FieldWriter, { deliveryTag, multiple }: Extract<Method, { name: 'basic.ack' }>): void {
  writer.long(ACK)
  writer.longlong(deliveryTag)
  writer.octet(multiple ? 1 : 0)
}

/** Reads a field of any type but `bit`. */
export function readField(reader: FieldReader, type: FieldType): unknown {
  switch (type) {
    case 'octet':
      return reader.octet()
    case 'short':
      return reader.short()
    case 'long':
      return reader.long()
    case 'longlong':
    case 'timestamp':
      return reader.longlong()
    case 'shortstr':
      return reader.shortstr()
    case 'longstr':
      return reader.longstr()
    case 'table':
      return reader.table()
    case 'bit':
      throw new Error('several bits share an octet')
  }
}

/**
 * Writes a method field of any type but `bit`. An undefined value is written as zero, or as an empty string or table.
 */
export function writeField(writer: FieldWriter, type: FieldType, value: unknown): void {
  switch (type) {
    case 'octet':
      return writer.octet((value as number | undefined) ?? 0)
    case 'short':
      return writer.short((value as number | undefined) ?? 0)
    case 'long':
      return writer.long((value as number | undefined) ?? 0)
    case 'longlong':
    case 'timestamp':
      return writer.longlong((value as number | undefined) ?? 0)
    case 'shortstr':
      return writer.shortstr((value as string | undefined) ?? '')
    case 'longstr':
      return writer.longstr((value as Uint8Array | undefined) ?? new Uint8Array(0))
    case 'table':
      return writer.table((value as Table | undefined) ?? {})
    case 'bit':
      throw new Error('several bits share an octet')
  }
}

/** Returns the name of the method in a method frame without decoding its fields, or undefined if it is unknown. */
export function nameOf(payload: Uint8Array): MethodName | undefined {
  return payload.length < 4 ? undefined : byId.get(new FieldReader(payload).long())?.name
}

/** Returns the ids with which `connection.close` and `channel.close` refer to a method. */
export function numbersOf(name: MethodName): { readonly classId: number; readonly methodId: number } {
  return methodTable[name]
}

export function hasContent(name: MethodName): boolean {
  return methodTable[name].hasContent
}

function idOf(name: MethodName): number {
  return definitions.get(name)!.id
}
