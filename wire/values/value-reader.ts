/**
 * Reads values that value-writer.ts wrote, and those that clients of the first release wrote with msgpackr. The bytes
 * are untrusted. So only the extension types of value-types.ts are read, no field reaches a prototype, and memory grows
 * only with the number of bytes.
 *
 * Also reads the MessagePack of other libraries, which differs in maps, extensions and malformed strings, and the plain
 * MessagePack of frames.
 */
import { foreignExtension, foreignMap } from './foreign-values.ts'
import { binaryTypes, Extension, MapForm } from './value-types.ts'

/** For strings of at least this length, the platform's UTF-8 decoder is faster than a loop in JavaScript. */
const LONG_STRING = 40
const KEYS_CACHED = 1024

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
const constructors: Readonly<Record<string, new (buffer: ArrayBuffer) => unknown>> = {
  ...{ Int8Array, Uint8Array, Uint8ClampedArray, Int16Array, Uint16Array, Int32Array, Uint32Array },
  ...{ Float32Array, Float64Array, BigInt64Array, BigUint64Array, DataView },
}
const errorTypes: Readonly<Record<string, ErrorConstructor>> = {
  ...{ Error, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError },
}
const scratch = new DataView(new ArrayBuffer(8))
/** Caches recently read field names by a hash of some of their bytes, since most messages repeat the same names. */
const keys: (string | undefined)[] = new Array(KEYS_CACHED).fill(undefined)

const nothing = new Uint8Array(0)
/** Scratch arrays for the characters of short strings, one for each length. */
const unitLists = Array.from({ length: LONG_STRING }, (_, length) => new Array<number>(length).fill(0))

/**
 * The input that is being decoded. Module-level state is safe here: decoding calls no application code, so it is never
 * re-entered.
 */
let bytes: Uint8Array = nothing
let at = 0
/**
 * The number of array elements that the decoder may still allocate. A real element takes at least one byte of input.
 * This budget keeps nested arrays with false lengths from allocating more elements than the input has bytes.
 */
let elementsLeft = 0
/** Whether another library has written the input. */
let isForeign = false
/**
 * True while a frame is decoded, and false for a message body. The only MessagePack extension types that a frame may
 * contain are `undefined` and dates.
 */
let isPlain = false

/** Throws unless the bytes from `start` on are exactly one value. Byte arrays in the result are views of the input. */
export function readValue(input: Uint8Array, start = 0): unknown {
  bytes = input
  at = start
  elementsLeft = input.length
  try {
    const value = read()
    if (at !== input.length)
      throw new RangeError(at > input.length ? 'the value is cut short' : 'there is more than one value')
    return value
  } finally {
    bytes = nothing
  }
}

/** Decodes MessagePack that another library has written (foreign-values.ts). A string that is not UTF-8 stays bytes. */
export function readForeignValue(input: Uint8Array): unknown {
  isForeign = true
  try {
    return readValue(input)
  } finally {
    isForeign = false
  }
}

/**
 * Decodes the MessagePack of a frame, and throws on any extension type but those for `undefined` and dates. Nodes read
 * untrusted frames, and a megabyte of other extensions, such as errors, would take seconds to decode.
 */
export function readPlainValue(input: Uint8Array, start = 0): unknown {
  isPlain = true
  try {
    return readValue(input, start)
  } finally {
    isPlain = false
  }
}

function read(): unknown {
  const token = bytes[at++]!
  if (token < 0x80) return token
  if (token < 0x90) return fields(token & 0x0f)
  if (token < 0xa0) return array(token & 0x0f)
  if (token < 0xc0) return string(token & 0x1f)
  if (token >= 0xe0) return token - 0x100
  switch (token) {
    case 0xc0:
      return null
    case 0xc2:
      return false
    case 0xc3:
      return true
    case 0xc4:
      return binary(uint8())
    case 0xc5:
      return binary(uint16())
    case 0xc6:
      return binary(uint32())
    case 0xc7:
      return extension(uint8())
    case 0xc8:
      return extension(uint16())
    case 0xc9:
      return extension(uint32())
    case 0xca:
      scratch.setUint32(0, uint32())
      return scratch.getFloat32(0)
    case 0xcb:
      return words().getFloat64(0)
    case 0xcc:
      return uint8()
    case 0xcd:
      return uint16()
    case 0xce:
      return uint32()
    case 0xcf:
      return numberOr(words().getBigUint64(0))
    case 0xd0:
      return (uint8() << 24) >> 24
    case 0xd1:
      return (uint16() << 16) >> 16
    case 0xd2:
      return uint32() >> 0
    case 0xd3:
      return numberOr(words().getBigInt64(0))
    case 0xd4:
    case 0xd5:
    case 0xd6:
    case 0xd7:
    case 0xd8:
      return extension(1 << (token - 0xd4))
    case 0xd9:
      return string(uint8())
    case 0xda:
      return string(uint16())
    case 0xdb:
      return string(uint32())
    case 0xdc:
      return array(uint16())
    case 0xdd:
      return array(uint32())
    case 0xde:
      return fields(uint16())
    case 0xdf:
      return fields(uint32())
    default:
      throw new RangeError(token === undefined ? 'the value is cut short' : `the token ${token} has no meaning`)
  }
}

function take(length: number): number {
  const first = at
  at += length
  if (at > bytes.length) throw new RangeError('the value is cut short')
  return first
}

function uint8(): number {
  return bytes[take(1)]!
}

function uint16(): number {
  const first = take(2)
  return (bytes[first]! << 8) | bytes[first + 1]!
}

function uint32(): number {
  const first = take(4)
  return ((bytes[first]! << 24) | (bytes[first + 1]! << 16) | (bytes[first + 2]! << 8) | bytes[first + 3]!) >>> 0
}

/** Returns the next 8 bytes of the input in a reused DataView. A new DataView of the whole input would cost more. */
function words(): DataView {
  scratch.setUint32(0, uint32())
  scratch.setUint32(4, uint32())
  return scratch
}

export function numberOr(value: bigint): number | bigint {
  return value >= Number.MIN_SAFE_INTEGER && value <= Number.MAX_SAFE_INTEGER ? Number(value) : value
}

function binary(length: number): Uint8Array {
  const first = take(length)
  return bytes.subarray(first, first + length)
}

function array(length: number): unknown[] {
  elementsLeft -= length
  if (elementsLeft < 0) throw new RangeError('the value is cut short')
  const elements: unknown[] = new Array(length)
  for (let i = 0; i < length; i++) {
    if (bytes[at] === 0xd4 && bytes[at + 1] === Extension.undefined && bytes[at + 2] === 1 && !isForeign) at += 3
    else elements[i] = read()
  }
  return elements
}

function fields(size: number): unknown {
  if (isForeign) return foreignFields(size)
  const object: Record<string, unknown> = {}
  for (let i = 0; i < size; i++) {
    const token = bytes[at]!
    if (token >= 0xa0 && token < 0xc0) {
      at++
      object[shortKey(token & 0x1f)] = read()
      continue
    }
    const key = read()
    // Only a Map can have an object as a key. Clients of the first release wrote Maps as plain MessagePack maps.
    if (typeof key === 'object' && key !== null) return entries(new Map(Object.entries(object)), key, size - i)
    object[key === '__proto__' ? '__proto_' : String(key)] = read()
  }
  return object
}

function foreignFields(size: number): unknown {
  const pairs: [unknown, unknown][] = []
  for (let i = 0; i < size; i++) pairs.push([read(), read()])
  return foreignMap(pairs)
}

/** Reads `size` more entries of a map. The key of the first one has been read already. */
function entries(map: Map<unknown, unknown>, firstKey: unknown, size: number): Map<unknown, unknown> {
  map.set(firstKey, read())
  for (let i = 1; i < size; i++) map.set(read(), read())
  return map
}

/**
 * Reads a field's name. The name `__proto__` is changed, because assigning it would set the object's prototype. Clients
 * of the first release could send that name.
 */
function shortKey(length: number): string {
  const first = at
  const slot = ((length << 5) ^ (bytes[first]! << 2) ^ bytes[first + length - 1]!) & (KEYS_CACHED - 1)
  const cached = keys[slot]
  if (cached !== undefined && cached.length === length && isAt(cached, first)) {
    at += length
    return cached
  }
  // The cast is safe: `string` returns bytes only for input from other libraries, which never reaches this function.
  const key = string(length) as string
  if (key === '__proto__') return '__proto_'
  // The cache lookup compares characters with bytes, so a field name with multi-byte characters is not cached.
  if (key.length === length) keys[slot] = key
  return key
}

function isAt(text: string, first: number): boolean {
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) !== bytes[first + i]) return false
  return true
}

function string(length: number): string | Uint8Array {
  const first = take(length)
  if (length >= LONG_STRING) return longString(first, length)
  const units = unitLists[length]!
  for (let i = 0; i < length; i++) {
    const byte = bytes[first + i]!
    if (byte >= 0x80) return characters(first, length)
    units[i] = byte
  }
  return String.fromCharCode.apply(null, units)
}

function longString(first: number, length: number): string | Uint8Array {
  try {
    return decoder.decode(bytes.subarray(first, first + length))
  } catch {
    return characters(first, length)
  }
}

/**
 * Decodes UTF-8, and also accepts lone surrogates that are encoded in three bytes. Other invalid bytes become U+FFFD.
 * If another library wrote the input, an invalid string is returned as bytes instead, since older libraries write
 * binary data as strings.
 */
function characters(first: number, length: number): string | Uint8Array {
  const end = first + length
  let text = ''
  let i = first
  while (i < end) {
    const lead = bytes[i++]!
    if (lead < 0x80) {
      text += String.fromCharCode(lead)
      continue
    }
    const more = lead >= 0xf0 ? 3 : lead >= 0xe0 ? 2 : 1
    let point = lead & (0x3f >> more)
    let read = 0
    while (read < more && i < end && (bytes[i]! & 0xc0) === 0x80) {
      point = (point << 6) | (bytes[i++]! & 0x3f)
      read++
    }
    const isComplete = lead >= 0xc2 && lead < 0xf5 && read === more && point >= [0x80, 0x800, 0x10000][more - 1]!
    // In a frame, a lone surrogate is replaced by U+FFFD, since the state machine rejects lone surrogates.
    const isAllowed = point < 0x110000 && !(isPlain && point >= 0xd800 && point < 0xe000)
    if (isComplete && isAllowed) text += String.fromCodePoint(point)
    else if (isForeign) return bytes.subarray(first, end)
    else text += '\ufffd'
  }
  return text
}

function extension(length: number): unknown {
  const type = uint8()
  const first = take(length)
  if (isForeign) return foreignExtension((type << 24) >> 24, bytes.subarray(first, at))
  if (isPlain && type !== Extension.undefined && type !== Extension.date) {
    throw new RangeError(`the extension type ${type} is only for bodies`)
  }
  switch (type) {
    case Extension.undefined:
      return undefined
    case Extension.bigint:
      return bigint(first, length)
    case Extension.error:
      return error(list('an Error'))
    case Extension.map:
      return bytes[at - 1] === MapForm.pairs ? new Map(list('a Map').map(pair)) : map()
    case Extension.set:
      return new Set(list('a Set'))
    case Extension.binary:
      return typed(first, length)
    case Extension.regExp: {
      const [source, flags] = list('a RegExp')
      return new RegExp(String(source), String(flags))
    }
    case Extension.date:
      return date(first, length)
    default:
      throw new RangeError(`the extension type ${type} has no meaning`)
  }
}

/** Reads the array with the content of an Error, Map, Set or RegExp, which follows its extension token. */
function list(what: string): unknown[] {
  const value = read()
  if (!Array.isArray(value)) throw new RangeError(`${what} must be followed by an array`)
  return value
}

function map(): Map<unknown, unknown> {
  const token = uint8()
  if (token === 0xde) return entriesOf(uint16())
  if (token === 0xdf) return entriesOf(uint32())
  throw new RangeError('a Map must be followed by its entries')
}

function entriesOf(size: number): Map<unknown, unknown> {
  return size === 0 ? new Map() : entries(new Map(), read(), size)
}

function pair(entry: unknown): [unknown, unknown] {
  if (!Array.isArray(entry)) throw new RangeError('an entry of a Map must be a pair')
  return [entry[0], entry[1]]
}

function bigint(first: number, length: number): bigint {
  let digits = ''
  for (let i = first; i < first + length; i++) digits += bytes[i]!.toString(16).padStart(2, '0')
  const value = BigInt(`0x${digits}`)
  return length > 0 && bytes[first]! >= 0x80 ? value - (1n << BigInt(8 * length)) : value
}

function typed(first: number, length: number): unknown {
  const type = binaryTypes[bytes[first]!]
  // The bytes are copied, since the elements of a typed array must be aligned.
  const { buffer } = new Uint8Array(bytes.subarray(first + 1, first + length))
  if (type === 'ArrayBuffer') return buffer
  const Type = constructors[type ?? '']
  if (Type === undefined) throw new RangeError(`the binary type ${bytes[first]} has no meaning`)
  return new Type(buffer)
}

function date(first: number, length: number): Date {
  if (length !== 4 && length !== 8 && length !== 12) return new Date(Number.NaN)
  const word = (i: number) => new DataView(bytes.buffer, bytes.byteOffset + first + 4 * i, 4).getUint32(0)
  if (length === 4) return new Date(1000 * word(0))
  if (length === 8) return new Date(1000 * ((word(0) % 4) * 2 ** 32 + word(1)) + Math.floor(word(0) / 4) / 1_000_000)
  return new Date(1000 * ((word(1) >> 0) * 2 ** 32 + word(2)) + word(0) / 1_000_000)
}

function error([name, message, cause, given, errors]: readonly unknown[]): Error {
  const options = cause === undefined ? undefined : { cause }
  const text = String(message)
  const Type = Object.hasOwn(errorTypes, String(name)) ? errorTypes[String(name)]! : Error
  const result = Array.isArray(errors) ? new AggregateError(errors, text, options) : new Type(text, options)
  const title = result instanceof AggregateError && name === 'Error' ? result.name : String(name)
  if (result.name !== title) define(result, 'name', title, false)
  // Replace the stack trace, which would only show the decoder. This also frees the memory of the captured trace.
  result.stack = text === '' ? title : `${title}: ${text}`
  if (typeof given === 'object' && given !== null) {
    for (const [field, value] of Object.entries(given)) define(result, field, value, true)
  }
  return result
}

function define(target: object, name: string, value: unknown, enumerable: boolean): void {
  Object.defineProperty(target, name, { value, enumerable, writable: true, configurable: true })
}
