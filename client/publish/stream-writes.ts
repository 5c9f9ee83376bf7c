/**
 * Encodes stream appends and writes to key-value stores, which are messages whose attributes name their stream. The
 * functions throw MeshError Validation for invalid arguments.
 */
import { MeshError } from '../../wire/errors.ts'
import { checkStoreName, checkText } from '../../wire/model/name-checks.ts'
import { EXPECTED_OFFSET_MAX, type KeyWrite, keyWriteOf, storeDestination } from '../../wire/model/stream.ts'
import { callersTrace } from '../base/handler-context.ts'
import { wholeNumber } from '../base/options.ts'
import { encodeChecked } from '../message/encode.ts'
import type { Packed } from './pending-items.ts'
import { type AppendOptions, attributesOf } from './publish-options.ts'

/** Options of `store.set` and `tx.set`. */
export interface SetOptions {
  /**
   * The key is deleted after this many milliseconds, up to a year. Default: never, also if its previous value had a
   * TTL.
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
 * Validates a key to read or delete in a store. Unlike a key to set, it may be empty, because a message with an empty
 * routing key can create such a key.
 */
export function storedKeyOf(key: unknown): string {
  return key === '' ? '' : checkText('key', key)
}

function expectedOf(name: string, value: number | null | undefined): number | null | undefined {
  return value === undefined || value === null ? value : wholeNumber(name, value, 0, EXPECTED_OFFSET_MAX)
}
