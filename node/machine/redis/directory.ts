/** Keeps in-memory (resident) Redis values in the store `meshmq.keys`, which tracks versions, expiry and quotas. */

import { defaults } from '../../../wire/limits.ts'
import { DEFAULT_RESIDENT_PREFIXES, residentPrefixesProblem } from '../../../wire/model/management/keyspace.ts'
import { latin1Of } from '../../redis-keyspace/base/bytes.ts'
import { bytesOfName, withoutDatabase } from '../../redis-keyspace/base/names.ts'
import { bytesOf, type Value } from '../../redis-keyspace/values/value.ts'
import { applyRedisLimit } from '../commands/limits.ts'
import { type CommandResult, invalid } from '../commands/result.ts'
import type { Fields } from '../entry/msgpack-reader.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { keyDirectoryOf, type Session, type State } from '../state/state.ts'
import { writeValue } from './commands/values.ts'
import { storeOf, valueAt } from './rules/key-names.ts'

export { residentBytesOf } from '../stream/key-directory.ts'
export { hashOfName } from '../stream/name-index.ts'

/** The most values of one page, whatever the client asks for. */
export const PAGE_KEYS_MAX = 10_000

/**
 * Sets a key's in-memory value, without any checks. The store must exist, and `expiresMs` is in machine time. The old
 * value can no longer be read, even through a `CompactedRow` that the caller still holds.
 */
export function putResident(
  context: ApplyContext,
  name: string,
  value: Value,
  expiresMs: number,
  quotaOwner: string | undefined,
  version?: number,
): void {
  const bytes = name.length + bytesOf(value)
  writeValue(context, name, { index: 0, position: 0, bytes, expiresMs, quotaOwner, value }, version)
}

/** The estimated heap of all resident keys, which counts toward the limit `redisMemory`. */
export function residentBytes(state: State): number {
  return keyDirectoryOf(state)?.total.memoryBytes ?? 0
}

/** The number of values in a database, in the log or in memory. As in Redis, expired keys count until removed. */
export function valueCount(state: State, database: number): number {
  return keyDirectoryOf(state)?.byDatabase[database]?.keys ?? 0
}

/**
 * Returns one page of SCAN: the names of unexpired values, ordered by hash and then by name. A cursor is the hash at
 * which a page begins, and the returned cursor is 0 after the last page. `work` is the number of visited names, about
 * `count`. Only names with the prefix are returned. If there are few, the first page has all, sorted by name.
 */
export function scanValues(
  state: State,
  database: number,
  cursor: number,
  count: number,
  prefix = '',
): { names: string[]; cursor: number; work: number } {
  const index = keyDirectoryOf(state)?.names[database]
  const only = cursor === 0 && prefix !== '' ? index?.onlyPage(prefix, PAGE_KEYS_MAX) : undefined
  const page = only ?? index?.page(cursor, count) ?? { names: [], cursor: 0 }
  const names = page.names.filter((name) => name.startsWith(prefix) && valueAt(state, name) !== undefined)
  return { names, cursor: page.cursor, work: page.names.length }
}

/** Whether the name has a prefix for which new lists and streams are kept in memory (resident). */
export function isResidentName({ rules, residentPrefixes = DEFAULT_RESIDENT_PREFIXES }: State, name: string): boolean {
  const escaped = withoutDatabase(name)
  const key = escaped.includes('%') ? latin1Of(bytesOfName(escaped)) : escaped
  return rules.hasResidentKeys && residentPrefixes.some((prefix) => key.startsWith(prefix))
}

/** Sets the name prefixes for which new lists and streams are kept in memory. Existing keys are not converted. */
export function setResidentPrefixes({ state }: ApplyContext, _session: Session, { prefixes }: Fields): CommandResult {
  const problem = residentPrefixesProblem(prefixes)
  if (problem !== undefined) return invalid(problem)
  state.residentPrefixes = (prefixes as readonly string[] | null) ?? undefined
  return undefined
}

/**
 * Raises the default key and byte limits of the store of Redis's keys, at the upgrade to machine version 7. Limits that
 * an operator or a declaration has set stay unchanged.
 */
export function raiseDefaultLimits(state: State): void {
  const store = storeOf(state)
  if (store?.maxKeys === defaults.maxKeys && !state.limits.has('redisKeys')) applyRedisLimit(state, 'redisKeys')
  if (store?.maxBytes === defaults.maxBytes && !state.limits.has('redisBytes')) applyRedisLimit(state, 'redisBytes')
}
