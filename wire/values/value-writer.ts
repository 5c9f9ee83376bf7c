/**
 * Encodes a JavaScript value so that value-reader.ts decodes exactly the same value. If that is impossible, the error
 * names the path of the offending part. docs/reference/bodies.md has the rules for users.
 *
 * msgpackr encodes the frames, but is unsuitable for bodies. It silently changes -0, lone surrogates, functions and
 * promises. Also, the types that it decodes cannot be restricted for bodies alone.
 */
import { errorText, isAggregateError } from '../error-text.ts'
import { MeshError } from '../errors.ts'
import { TokenWriter, TooManyBytes } from './token-writer.ts'
import { binaryTypes, Extension, MapForm } from './value-types.ts'

/** The deepest nesting of a value. Deeper ones could overflow the stack of the clients that read them. */
export const DEPTH_MAX = 1000
/** An error shows at most this many field names and indexes of the path to an invalid value. */
const SHOWN_STEPS = 12
const { hasOwnProperty: hasOwn } = Object.prototype

/**
 * One step of the path to a value, for error messages: a field's name, an element's index or an entry of a Map.
 * Undefined adds nothing to the path; it is used when a value replaces its parent, as the result of toJSON does.
 */
type Step = string | number | { readonly key: string | undefined; readonly entry: number } | undefined
type Fields = Readonly<Record<string, unknown>>

/** Thrown for a value that cannot be encoded. Its path, such as `body.items[3]`, is later put before the message. */
class InvalidValue extends Error {}

/** A value that is MessagePack already. Its bytes are written as they are. */
export class EncodedValue {
  readonly bytes: Uint8Array

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
  }
}

export class ValueWriter {
  readonly #tokens = new TokenWriter()
  /** The path to the value that is being written, for error messages. Only the first `#depth` steps are valid. */
  readonly #path: Step[] = []
  #depth = 0

  /**
   * Encodes a value as MessagePack. The result begins with `reserved` bytes, whose content is undefined. It may share
   * its buffer with other results. `name` is the root of the paths in errors. Throws MeshError Validation, and
   * PayloadTooLarge as soon as there are more than `bytesMax` bytes.
   */
  write(value: unknown, name: string, reserved: number, bytesMax: number): Uint8Array {
    this.#depth = 0
    this.#tokens.begin(reserved, bytesMax)
    try {
      this.#value(value)
      return this.#tokens.end()
    } catch (error) {
      this.#tokens.undo()
      if (error instanceof TooManyBytes) {
        throw new MeshError('PayloadTooLarge', `the message has ${error.message}, above the limit of ${bytesMax}`)
      }
      const path = formatPath(name, this.#path.slice(0, this.#depth))
      if (error instanceof InvalidValue) throw new MeshError('Validation', `${path} ${error.message}`)
      // A getter or a toJSON of the application has thrown an error.
      throw new MeshError('Validation', `${path} cannot be read: ${errorText(error)}`, { cause: error })
    }
  }

  #value(value: unknown): void {
    switch (typeof value) {
      case 'string':
        return this.#tokens.string(value)
      case 'number':
        return this.#tokens.number(value)
      case 'object':
        return value === null ? this.#tokens.literal(null) : this.#object(value as Fields)
      case 'boolean':
        return this.#tokens.literal(value)
      case 'undefined':
        return this.#tokens.extensionOfByte(Extension.undefined, 0)
      case 'bigint':
        return this.#bigint(value)
      default:
        throw new InvalidValue(`is a ${typeof value}`)
    }
  }

  #object(object: Fields): void {
    if (object instanceof Uint8Array) return this.#tokens.binary(object)
    if (typeof object.toJSON !== 'function') {
      if (Object.getPrototypeOf(object) === Object.prototype) return this.#fields(object)
      if (Array.isArray(object)) return this.#array(object)
    }
    this.#special(object)
  }

  #fields(object: Fields): void {
    const opened = this.#tokens.openMap()
    const depth = this.#descend()
    let size = 0
    for (const key in object) {
      // V8 drops this check from a `for in` loop, but not `Object.hasOwn`.
      if (!hasOwn.call(object, key)) continue
      this.#path[depth] = key
      if (key === '__proto__') throw new InvalidValue('has a name that a field cannot have')
      this.#tokens.string(key)
      this.#value(object[key])
      size++
    }
    this.#depth--
    this.#tokens.closeMap(opened, size)
  }

  #array(array: readonly unknown[]): void {
    const { length } = array
    this.#tokens.arrayHeader(length)
    const depth = this.#descend()
    for (let i = 0; i < length; i++) {
      this.#path[depth] = i
      const element = array[i]
      if (element === undefined && !(i in array)) this.#tokens.extensionOfByte(Extension.undefined, 1)
      else this.#value(element)
    }
    this.#depth--
  }

  /** Writes an object that is neither plain nor an array, or that has a toJSON. */
  #special(object: Fields): void {
    if (ArrayBuffer.isView(object)) return this.#view(object)
    if (object instanceof EncodedValue) return this.#tokens.encoded(object.bytes)
    const kind = kindOf(object)
    if (kind === 'Date' && !hasOwnFormat(object)) return this.#date(Date.prototype.getTime.call(object))
    if (typeof object.toJSON === 'function') return this.#converted(object, object.toJSON(this.#lastKey()))
    if (Array.isArray(object)) return this.#array(object)
    switch (kind) {
      case 'Map':
        return this.#map([...Map.prototype.entries.call(object)])
      case 'Set':
        this.#tokens.extensionOfByte(Extension.set, 0)
        return this.#array([...Set.prototype.values.call(object)])
      case 'RegExp':
        this.#tokens.extensionOfByte(Extension.regExp, 0)
        return this.#array([object.source, object.flags])
      case 'ArrayBuffer':
        return this.#binary(kind, new Uint8Array(object as unknown as ArrayBuffer))
      case 'String':
      case 'Number':
      case 'Boolean':
      case 'BigInt':
        return this.#value(Reflect.apply(unboxed[kind], object, []))
    }
    if (kind === 'Error' || object instanceof Error) return this.#error(object as unknown as Error)
    const problem = contentProblem(object)
    if (problem !== undefined) throw new InvalidValue(problem)
    this.#fields(object)
  }

  /** Writes the result of an object's toJSON. If toJSON returns `this`, writes the fields, as JSON.stringify does. */
  #converted(object: Fields, json: unknown): void {
    if (json === object) return Array.isArray(object) ? this.#array(object) : this.#fields(object)
    // Each toJSON call counts toward the nesting limit. Otherwise results that again have a toJSON could recurse
    // forever.
    this.#path[this.#descend()] = undefined
    this.#value(json)
    this.#depth--
  }

  #map(entries: readonly (readonly [unknown, unknown])[]): void {
    const hasObjects = entries.some(([key]) => typeof key === 'object' && key !== null)
    this.#tokens.extensionOfWords(Extension.map, [hasObjects ? MapForm.pairs : MapForm.map])
    const opened = hasObjects ? undefined : this.#tokens.openMap()
    if (hasObjects) this.#tokens.arrayHeader(entries.length)
    const depth = this.#descend()
    entries.forEach(([key, value], entry) => {
      this.#path[depth] = { key: typeof key === 'string' ? key : undefined, entry }
      if (hasObjects) this.#tokens.arrayHeader(2)
      this.#value(key)
      this.#value(value)
    })
    this.#depth--
    if (opened !== undefined) this.#tokens.closeMap(opened, entries.length)
  }

  #error(error: Error): void {
    const known = ['name', 'message', 'stack', 'cause']
    const errors = isAggregateError(error) ? error.errors : undefined
    if (errors !== undefined) known.push('errors')
    const names = Object.keys(error).filter((name) => !known.includes(name))
    // An AggregateError is written with the name `Error`. Clients of the first release read only name, message and
    // cause, and would otherwise mistake the message for the list of errors.
    const name = errors !== undefined && error.name === 'AggregateError' ? 'Error' : error.name
    const parts: [Step, unknown][] = [
      ['name', name],
      ['message', error.message],
      ['cause', error.cause],
    ]
    if (names.length > 0 || errors !== undefined) {
      parts.push([undefined, Object.fromEntries(names.map((field) => [field, (error as unknown as Fields)[field]]))])
    }
    if (errors !== undefined) parts.push(['errors', errors])
    this.#tokens.extensionOfByte(Extension.error, 0)
    this.#tokens.arrayHeader(parts.length)
    const depth = this.#descend()
    for (const [step, part] of parts) {
      this.#path[depth] = step
      if ((step === 'name' || step === 'message') && typeof part !== 'string') throw new InvalidValue('is not a string')
      this.#value(part)
    }
    this.#depth--
  }

  /** Even a small one is written as an extension, since the reader returns MessagePack's integers as numbers. */
  #bigint(value: bigint): void {
    const bytes = bytesOfBigint(value)
    this.#tokens.extension(Extension.bigint, bytes[0]!, bytes.subarray(1))
  }

  #date(ms: number): void {
    if (Number.isNaN(ms)) return this.#tokens.extensionOfByte(Extension.date, 0xff)
    const seconds = Math.floor(ms / 1000)
    const nanoseconds = (ms - 1000 * seconds) * 1_000_000
    if (seconds < 0 || seconds > 0xffffffff) {
      return this.#tokens.extensionOfWords(Extension.date, [nanoseconds, Math.floor(seconds / 2 ** 32), seconds])
    }
    this.#tokens.extensionOfWords(Extension.date, nanoseconds === 0 ? [seconds] : [4 * nanoseconds, seconds])
  }

  #view(view: ArrayBufferView): void {
    const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength)
    // The constructor does not reliably tell the array's type: it may be a subclass, or come from another realm.
    const type: string = viewType.call(view) ?? 'DataView'
    if (type === 'Uint8Array') this.#tokens.binary(bytes)
    else this.#binary(type, bytes)
  }

  #binary(type: string, bytes: Uint8Array): void {
    const code = binaryTypes.indexOf(type)
    if (code < 0) throw new InvalidValue(`is a ${type}, which other clients cannot read`)
    this.#tokens.extension(Extension.binary, code, bytes)
  }

  /** Returns the slot in `#path` for the value's name. */
  #descend(): number {
    if (this.#depth === DEPTH_MAX)
      throw new InvalidValue(`lies deeper than ${DEPTH_MAX} levels; does it contain itself?`)
    return this.#depth++
  }

  #lastKey(): string {
    const step = this.#depth === 0 ? undefined : this.#path[this.#depth - 1]
    return typeof step === 'object' || step === undefined ? '' : String(step)
  }
}

const viewType = Object.getOwnPropertyDescriptor(Object.getPrototypeOf(Uint8Array.prototype), Symbol.toStringTag)!.get!
const unboxed = {
  String: String.prototype.valueOf,
  Number: Number.prototype.valueOf,
  Boolean: Boolean.prototype.valueOf,
  BigInt: BigInt.prototype.valueOf,
}

/** Returns an object's built-in type name, such as `Map`. Unlike `instanceof`, this works across JavaScript realms. */
function kindOf(object: object): string {
  return Object.prototype.toString.call(object).slice(8, -1)
}

/** Whether this is an instance of a subclass of Date that has its own toJSON. */
function hasOwnFormat(date: Fields): boolean {
  return !Object.hasOwn(Object.getPrototypeOf(date), 'getTime') && date.toJSON !== Date.prototype.toJSON
}

/**
 * Returns why the content of an object cannot be serialized, or undefined. Only its fields are written, so an object
 * whose content is reachable only through methods is rejected.
 */
function contentProblem(object: Fields): string | undefined {
  if (typeof object.then === 'function') return 'is a promise; wait for its result'
  if (Object.keys(object).length > 0) return undefined
  for (let at = Object.getPrototypeOf(object); at !== null; at = Object.getPrototypeOf(at)) {
    const isLast = Object.getPrototypeOf(at) === null
    const members = Reflect.ownKeys(at).filter((name) => name !== 'constructor')
    if (!isLast && members.length > 0) return `is a ${nameOf(object)}, which shows no fields and has no toJSON`
  }
  return undefined
}

function nameOf(object: Fields): string {
  const kind = kindOf(object)
  const type = object.constructor
  return kind === 'Object' && typeof type === 'function' && type.name !== '' ? type.name : kind
}

/** Encodes a BigInt in big-endian two's complement, with as few bytes as possible. */
function bytesOfBigint(value: bigint): Uint8Array {
  const isNegative = value < 0n
  let digits = (isNegative ? ~value : value).toString(16)
  if (digits.length % 2 === 1) digits = `0${digits}`
  // Add a leading zero byte if the highest bit is set, because that bit would be read as the sign.
  if (digits.charCodeAt(0) >= 0x38) digits = `00${digits}`
  const bytes = new Uint8Array(digits.length / 2)
  for (let i = 0; i < bytes.length; i++) {
    const byte = Number.parseInt(digits.slice(2 * i, 2 * i + 2), 16)
    bytes[i] = isNegative ? ~byte : byte
  }
  return bytes
}

/** The path of a value, for errors: `body.items[3].done`. */
export function formatPath(name: string, path: readonly Step[]): string {
  const texts = path
    .filter((step) => step !== undefined)
    .map((step) => {
      if (typeof step === 'number') return `[${step}]`
      if (typeof step === 'string')
        return /^[\p{ID_Start}$_][\p{ID_Continue}$]*$/u.test(step) ? `.${step}` : `[${JSON.stringify(step)}]`
      return step.key !== undefined ? `.get(${JSON.stringify(step.key)})` : `[entry ${step.entry}]`
    })
  const shown = texts.length > SHOWN_STEPS ? [...texts.slice(0, SHOWN_STEPS), '…'] : texts
  return `${name}${shown.join('')}`
}
