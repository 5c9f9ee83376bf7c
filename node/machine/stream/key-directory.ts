/**
 * The indexes and totals of the current values in the store of Redis's keys. They are derived from the rows, so a
 * restore builds them again.
 */

import { DATABASES, databaseOf } from '../../redis-keyspace/base/names.ts'
import { GroupUsage, type StreamGroups } from '../../redis-keyspace/values/stream-groups.ts'
import { groupsIn, heapBytesOf, type Value } from '../../redis-keyspace/values/value.ts'
import { Heap } from '../base/heap.ts'
import { UserTally } from '../base/tally.ts'
import { REGISTRATION_KEY } from '../redis/frameworks/keys.ts'
import type { CompactedRow } from './compacted-row.ts'
import type { KeySelection } from './key-selection.ts'
import { NameIndex } from './name-index.ts'

/** The fixed memory overhead of a Redis key in bytes, without its name and value. */
const ROW_HEAP_BYTES = 360

class KeyTotals {
  keys = 0
  /** The size of the names and values, which counts toward `redisBytes`. */
  bytes = 0
  /** The estimated memory use of the in-memory (resident) keys, which counts toward `redisMemory`. */
  memoryBytes = 0

  add(keys: number, bytes: number, memoryBytes: number): void {
    this.keys += keys
    this.bytes += bytes
    this.memoryBytes += memoryBytes
  }
}

/** Estimates the bytes of memory that an in-memory (resident) key uses, with its row and its index entries. */
export function residentBytesOf(name: string, value: Value): number {
  return ROW_HEAP_BYTES + name.length + heapBytesOf(value)
}

/** Whether only Redis clients can read the value. Other protocols can read just strings and hashes as messages. */
export function isHidden(value: Value | undefined): boolean {
  return typeof value === 'object' && value.type !== 'hash'
}

/** Whether the key exists for Redis clients. An emptied list stays stored for a while, but does not exist for them. */
export function isKey({ value }: Pick<CompactedRow, 'value'>): boolean {
  return typeof value !== 'object' || value.type !== 'list' || value.size > 0
}

/** The Unix time at which the first field of an in-memory hash expires. Infinity for any other key. */
export function fieldExpiryOf(row: CompactedRow | undefined): number {
  const value = row?.value
  return typeof value === 'object' && value.type === 'hash' ? value.nextExpiryMs : Number.POSITIVE_INFINITY
}

export class KeyDirectory {
  readonly names = Array.from({ length: DATABASES }, () => new NameIndex())
  readonly total = new KeyTotals()
  readonly byDatabase = Array.from({ length: DATABASES }, () => new KeyTotals())
  /** The number of keys with a TTL in each database. */
  readonly expiringKeys = Array.from({ length: DATABASES }, () => 0)
  /** The number of hashes that have fields with a TTL in each database. */
  readonly hashesWithFieldTtls = Array.from({ length: DATABASES }, () => 0)
  /** The totals by the user who wrote each key last. The name is empty for keys without a known user. */
  readonly byUser = new Map<string, KeyTotals>()
  /** The size of the keys with which workers register, in all and by their last writer. They have their own reserve. */
  registrationBytes = 0
  readonly registrationBytesByUser = new UserTally()
  /** The number of keys whose values are in memory and not in the log. */
  residents = 0
  /** The consumer groups of the streams in memory, and the names of the streams that have some. */
  readonly groupUsage = new GroupUsage()
  readonly streamsWithGroups = new Set<string>()
  selection: KeySelection | undefined
  readonly #positions = new Map<CompactedRow, number>()
  /** The hashes that have fields with a TTL, with the earliest expiry first. */
  readonly expiringFields = new Heap<CompactedRow>(
    {
      of: (row) => this.#positions.get(row) ?? -1,
      set: (row, position) => void (position < 0 ? this.#positions.delete(row) : this.#positions.set(row, position)),
    },
    (a, b) => (fieldExpiryOf(a) - fieldExpiryOf(b) || a.offset - b.offset) < 0,
  )

  /** Updates the indexes and totals after a key's value has changed. An undefined row stands for a missing value. */
  replace(name: string, previous: CompactedRow | undefined, next: CompactedRow | undefined): void {
    const database = databaseOf(name)
    const addedKeys = this.#count(database, next, 1) + this.#count(database, previous, -1)
    if (addedKeys > 0) this.names[database]!.add(name)
    else if (addedKeys < 0) this.names[database]!.delete(name)
    if (Number.isFinite(fieldExpiryOf(previous))) this.expiringFields.remove(previous!)
    if (Number.isFinite(fieldExpiryOf(next))) this.expiringFields.put(next!)
    this.selection?.update(name, next?.value)
    this.#replaceGroups(name, groupsIn(previous?.value), groupsIn(next?.value))
    if (!REGISTRATION_KEY.test(name)) return
    if (next !== undefined) this.#countRegistration(next, 1)
    if (previous !== undefined) this.#countRegistration(previous, -1)
  }

  #replaceGroups(name: string, before: StreamGroups, after: StreamGroups): void {
    if (before === after) return
    this.groupUsage.replace(before, after)
    if (after.size > 0) this.streamsWithGroups.add(name)
    else this.streamsWithGroups.delete(name)
  }

  #countRegistration({ key, value, bytes, writer = '' }: CompactedRow, change: 1 | -1): void {
    const size = value === undefined ? ROW_HEAP_BYTES + bytes : residentBytesOf(key, value)
    this.registrationBytes += change * size
    this.registrationBytesByUser.add(writer, change * size)
  }

  /** Adds a key to the usage totals, or subtracts it. Returns the change of the number of keys. */
  #count(database: number, row: CompactedRow | undefined, change: 1 | -1): number {
    if (row === undefined) return 0
    const { key, value, writer = '' } = row
    const keys = isKey(row) ? change : 0
    const bytes = change * row.bytes
    const memoryBytes = value === undefined ? 0 : change * residentBytesOf(key, value)
    if (value !== undefined) this.residents += change
    if (!this.byUser.has(writer)) this.byUser.set(writer, new KeyTotals())
    const ofUser = this.byUser.get(writer)!
    ofUser.add(keys, bytes, memoryBytes)
    if (ofUser.bytes === 0) this.byUser.delete(writer)
    this.byDatabase[database]!.add(keys, bytes, memoryBytes)
    if (Number.isFinite(row.expiresMs)) this.expiringKeys[database]! += keys
    if (Number.isFinite(fieldExpiryOf(row))) this.hashesWithFieldTtls[database]! += keys
    this.total.add(keys, bytes, memoryBytes)
    return keys
  }
}
