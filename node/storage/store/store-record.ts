/**
 * The small records of the store: plain JSON that contains the version of its format. The store adds the checksum.
 *
 * The meaning of each record is defined in its own file.
 */
import { IdentityError } from '../errors.ts'
import type { Store } from './store.ts'

/**
 * Reads the JSON record under `key`, or undefined if there is none. Rejects with DamagedValueError, or with
 * IdentityError if the record has another `format`, as when a later release wrote it.
 */
export async function readRecord<T>(store: Store, key: string, format: number): Promise<T | undefined> {
  const bytes = await store.get(key)
  if (bytes === undefined) return undefined
  const { format: found, ...record } = JSON.parse(new TextDecoder().decode(bytes)) as { format: number }
  if (found === format) return record as T
  throw new IdentityError('UnknownFormat', `'${key}' in the store has format ${found}, this program knows ${format}`)
}

export function recordPut(key: string, format: number, record: object): readonly [string, Uint8Array] {
  return [key, new TextEncoder().encode(JSON.stringify({ format, ...record }))]
}
