/**
 * Copies values between a node's thread and its host. Structured cloning alone drops the class and the code of an error,
 * throws for a function or a proxy, and under Jest yields objects of another realm.
 */
import { isError } from '../../wire/error-text.ts'
import { MeshError } from '../../wire/errors.ts'
import { DamagedCheckpointError, DamagedLogError, IdentityError, StorageFailedError } from '../storage/errors.ts'

const ERROR = 'meshmq.error'
const errorClasses = new Map(
  Object.entries({
    MeshError,
    DamagedCheckpointError,
    DamagedLogError,
    IdentityError,
    StorageFailedError,
    RangeError,
    TypeError,
  }),
)

/** The fields that validation would read: those of the object, inherited ones, and the getters of its class. */
export function fieldsOf<T extends object>(value: T): T {
  const names: string[] = []
  for (const name in value) names.push(name)
  for (const [name, { get }] of Object.entries(Object.getOwnPropertyDescriptors(Object.getPrototypeOf(value) ?? {})))
    if (get !== undefined && name !== '__proto__') names.push(name)
  return Object.fromEntries(names.map((name) => [name, value[name as keyof T]])) as T
}

/** Returns a value that can be posted. A function, a symbol or a cycle becomes null, which no option accepts. */
export function pack(value: unknown, outer: readonly unknown[] = []): unknown {
  if (typeof value === 'function' || typeof value === 'symbol' || outer.includes(value)) return null
  if (typeof value !== 'object' || value === null) return value
  if (value instanceof Date || ArrayBuffer.isView(value)) return value
  const path = [...outer, value]
  if (Array.isArray(value)) return value.map((each) => pack(each, path))
  const entries = Object.entries(isError(value) ? value : fieldsOf(value))
  const fields = Object.fromEntries(entries.map(([name, each]) => [name, pack(each, path)]))
  if (!isError(value)) return fields
  const { name, message, stack, cause } = value
  return { [ERROR]: { name, message, stack, ...(cause !== undefined && { cause: pack(cause, path) }) }, fields }
}

export function unpack(value: unknown): unknown {
  if (Array.isArray(value)) return Array.from(value, unpack)
  if (Object.prototype.toString.call(value) !== '[object Object]') return value
  const { [ERROR]: hidden, fields } = value as { [ERROR]?: { readonly name: string }; fields: object }
  if (hidden === undefined)
    return Object.fromEntries(Object.entries(value as object).map(([name, each]) => [name, unpack(each)]))
  const error = Object.setPrototypeOf(new Error(), (errorClasses.get(hidden.name) ?? Error).prototype)
  Object.assign(error, unpack(fields))
  for (const [name, each] of Object.entries(hidden))
    Object.defineProperty(error, name, { value: unpack(each), writable: true, configurable: true })
  return error
}
