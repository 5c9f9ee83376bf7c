/**
 * Encodes stream appends and writes to key-value stores, which are messages whose attributes name their stream. The
 * functions throw MeshError Validation for invalid arguments.
 */
import { MeshError } from '../../wire/errors.ts'
import { checkStoreName, checkText } from '../../wire/model/name-checks.ts'
import { EXPECTED_OFFSET_MAX, type KeyWrite, keyWriteOf, storeDestination } from '../../wire/model/stream.ts'
import { callersTrace } from '../base/handler-context.ts'
import { wholeNumber } from '../base/option-values.ts'
import { encodeChecked } from '../message/encode.ts'
import { allValid, type StandardSchema, type ValidationResult, validateOutgoing } from '../message/schema.ts'
import type { Packed } from './pending-items.ts'
import { type AppendOptions, attributesOf } from './publish-options.ts'

/** Options of `store.set` and `tx.set`. */
export interface SetOptions {
  /**
   * The key is deleted after this many milliseconds, up to a year. Default: no expiry, even if the old value had one.
   */
  readonly ttlMs?: number | undefined
  /**
   * Makes the write conditional: it fails with `Conflict` unless the key's value has this revision. With `null` it
   * fails if the key has any value.
   */
  readonly ifRevision?: number | null | undefined
}

export function appendAttributes(stream: string, options: AppendOptions | undefined): Packed['attributes'] {
  const expected = expectedOf('expectedOffset', options?.expectedOffset)
  if (expected !== undefined && options?.key === undefined)
    throw new MeshError('Validation', 'expectedOffset needs a key')
  return { ...attributesOf(options, false), stream, keyWrite: keyWriteOf({ expected, kind: 'set' }) }
}

export interface Typed {
  readonly name: string
  readonly schema?: StandardSchema | undefined
}

export function validateAppend(stream: Typed, topic: Typed, body: unknown): Promise<ValidationResult> | undefined {
  if (stream.schema === undefined && topic.schema === undefined) return undefined
  return allValid([
    topic.schema && validateOutgoing(topic.schema, body, `the message to '${topic.name}'`),
    stream.schema && validateOutgoing(stream.schema, body, `the message to the stream '${stream.name}'`),
  ])
}

export function validateValue(
  { name, schema }: Typed,
  key: string,
  value: unknown,
): Promise<ValidationResult> | undefined {
  return schema && validateOutgoing(schema, value, `the value of the key '${key}' in the store '${name}'`)
}

export function storeWrite(
  store: string,
  kind: KeyWrite['kind'],
  key: string,
  value: unknown,
  options?: SetOptions,
): Packed {
  checkStoreName(store)
  const keyWrite = keyWriteOf({ expected: expectedOf('ifRevision', options?.ifRevision), kind })
  const attributes = {
    ...attributesOf({ ttlMs: options?.ttlMs }, false),
    key: kind === 'delete' ? storedKeyOf(key) : checkText('key', key),
  }
  const bytes = kind === 'delete' ? new Uint8Array(0) : encodeChecked(value, undefined, callersTrace())
  return { destination: storeDestination(store), bytes, attributes: { ...attributes, stream: store, keyWrite } }
}

/**
 * Validates the key of a store read or delete. The empty key cannot be set directly, but is allowed here, because a
 * message with an empty routing key can create it.
 */
export function storedKeyOf(key: unknown): string {
  return key === '' ? '' : checkText('key', key)
}

function expectedOf(name: string, value: number | null | undefined): number | null | undefined {
  return value === undefined || value === null ? value : wholeNumber(name, value, 0, EXPECTED_OFFSET_MAX)
}
