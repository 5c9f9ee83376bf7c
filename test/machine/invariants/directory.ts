/** The invariants of the rows and indexes of Redis's values. */
import { isDeepStrictEqual } from 'node:util'
import { storeOf } from '../../../node/machine/redis/rules/key-names.ts'
import type { State } from '../../../node/machine/state/state.ts'
import { fieldExpiryOf, isKey, KeyDirectory } from '../../../node/machine/stream/key-directory.ts'
import { databaseOf } from '../../../node/redis-keyspace/base/names.ts'
import { bytesOf } from '../../../node/redis-keyspace/values/value.ts'

export function* directoryViolations(state: State): Iterable<string> {
  const compacted = storeOf(state)?.compacted
  if (compacted === undefined) return
  const [directory, recounted] = [compacted.directory!, new KeyDirectory()]
  const rows = [...compacted.rows.from(0)]
  for (const row of rows) {
    const { key, value, index, isTombstone, bytes } = row
    const isCurrent = compacted.get(key) === row
    if (isCurrent) recounted.replace(key, undefined, row)
    else if (compacted.getVisible(key)?.value !== undefined) yield `an old row of the resident key '${key}'`
    if ((value !== undefined) !== (index === 0 && !isTombstone)) yield `the form of '${key}'`
    // A size that differs also reveals a committed value that was changed in place.
    if (value !== undefined && !(isCurrent && bytes === key.length + bytesOf(value))) yield `the value of '${key}'`
  }
  for (const part of ['total', 'byDatabase', 'byUser', 'residents', 'groupUsage', 'streamsWithGroups'] as const)
    if (!isDeepStrictEqual(directory[part], recounted[part])) yield `the directory's ${part}`
  const keys = rows.filter((row) => compacted.get(row.key) === row && isKey(row)).map(({ key }) => key)
  for (const [database, index] of directory.names.entries()) {
    const expected = keys.filter((key) => databaseOf(key) === database).sort()
    if (index.page(0, Infinity).names.sort().join() !== expected.join()) yield `the names of database ${database}`
  }
  const { size, first } = directory.expiringFields
  if (size !== rows.filter((row) => fieldExpiryOf(row) < Infinity).length || first !== recounted.expiringFields.first)
    yield 'the hashes with expiring fields'
}
