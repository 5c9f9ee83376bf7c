/** Sums up what a transaction adds and removes. Limits, quotas and alarms are checked against this net change. */

import { StreamValue } from '../../../redis-keyspace/values/stream.ts'
import { GroupUsage, type StreamGroups } from '../../../redis-keyspace/values/stream-groups.ts'
import {
  bytesOf,
  emptyValue,
  groupsIn,
  typeOf,
  type Value,
  type ValueType,
} from '../../../redis-keyspace/values/value.ts'
import type { Rejection } from '../../state/outcomes.ts'
import type { State } from '../../state/state.ts'
import { PlannedUsage } from '../../state/usage/planned.ts'
import { isSameUser } from '../../state/usage/quota-owners.ts'
import { REGISTRATION_KEY } from '../frameworks/keys.ts'
import { storeOf } from '../rules/key-names.ts'
import { type Draft, dropIfEmpty, heapOf } from './drafts.ts'

export const EMPTY_LIST = emptyValue('list')

export class NetChange {
  /** The growth of the store's keys and bytes. */
  keys = 0
  bytes = 0
  /** The planned growth of the user's quotas. Undefined if the user has none. */
  usage: PlannedUsage | undefined
  /** The number of strings and hashes that get a new value. The metrics count them as published messages. */
  values = 0
  /** Whether a key changes that a blocked command may wait for. */
  wakes = false
  /** Whether a list or a sorted set becomes shorter, or a group reads, as when a worker receives a job. */
  pops = false
  readonly state: State
  readonly user: string
  readonly isScript: boolean
  /** The changed keys. */
  readonly drafts: Draft[] = []
  /** The growth of memory that the checks use. Removed registrations are not subtracted from it. */
  heapBytes = 0
  /** The growth of memory, with every removal subtracted. */
  exactHeapBytes = 0
  /** The growth of the keys and bytes that count toward the user's quotas. */
  ownKeys = 0
  ownBytes = 0
  /**
   * Whether any key is deleted, any collection other than a stream becomes shorter, or a stream is consumed. Producers
   * trim streams.
   */
  removes = false
  /** Whether any key gets a value that is not merely a shorter collection. */
  adds = false
  /** Whether all keys that grow are strings with a TTL, in which workers store their results. */
  addsOnlyResults = true
  /** Whether a hash, sorted set or list becomes shorter, as when a worker removes the record of a task. */
  removesRecords = false
  /** The growth of consumer groups. Undefined if none has changed. */
  groupGrowth: GroupUsage | undefined

  constructor(state: State, user: string, drafts: Iterable<Draft>, isScript: boolean) {
    this.state = state
    this.user = user
    this.isScript = isScript
    for (const draft of drafts) if (draft.isChanged) this.#count(dropIfEmpty(draft))
  }

  #count(draft: Draft): void {
    this.drafts.push(draft)
    if (draft.loaded !== undefined && draft.value === draft.loaded && !draft.isOwned)
      Object.assign(draft, { logged: 'value', value: undefined })
    const { name, row, value, logged, expiresMs } = draft
    const before = row?.value
    if (draft.isOwned && (typeof value === 'string' || value?.type === 'hash')) this.values++
    if (logged !== undefined || (value !== undefined && value === before)) return
    const written = value ?? (draft.wasList ? EMPTY_LIST : undefined)
    // A key that clients see as missing may still be stored: an emptied list, or an expired value not yet removed.
    const replaced = row ?? (written === undefined ? undefined : storeOf(this.state)?.compacted?.get(name))
    this.keys += counted(name, Number(written !== undefined) - Number(replaced !== undefined))
    this.bytes += counted(name, sizeOf(name, written) - (replaced?.bytes ?? 0))
    const heapBytes = heapOf(name, written) - heapOf(name, replaced?.value)
    this.heapBytes += counted(name, heapBytes)
    this.exactHeapBytes += heapBytes
    const { quotaOwner } = this.state.usage
    if (quotaOwner !== undefined && isSameUser(this.ownerOf(draft), quotaOwner)) {
      const own = isSameUser(row?.quotaOwner, quotaOwner) ? row : undefined
      this.ownKeys += counted(name, Number(value !== undefined) - Number(own !== undefined))
      this.ownBytes += counted(name, sizeOf(name, value) - (own?.bytes ?? 0))
    }
    if (groupsIn(value) !== groupsIn(replaced?.value)) this.#countGroups(draft, groupsIn(replaced?.value))
    const type = typeof before === 'object' ? before.type : undefined
    if (shrinks(draft)) {
      this.removes ||= value === undefined || type !== 'stream'
      this.removesRecords ||= type === 'hash' || type === 'zset' || type === 'list'
      this.pops ||= type === 'list' || type === 'zset'
    } else if (value !== undefined) {
      this.adds = true
      this.addsOnlyResults &&= typeof value === 'string' && Number.isFinite(expiresMs)
    }
    // Wake blocked clients for any change of a stream, but only for a new list or sorted set: pops wait on no other.
    if (typeof value === 'object' && value.type !== 'hash' && value.type !== 'set')
      this.wakes ||= value.type === 'stream' || value.type !== type
  }

  #countGroups(draft: Draft, replaced: StreamGroups): void {
    const groups = groupsIn(draft.value)
    this.groupGrowth ??= new GroupUsage()
    this.groupGrowth.replace(replaced, groups)
    if (!isConsumed(draft)) return
    this.removes = true
    this.pops ||= groups.read > replaced.read
  }

  writes(type: ValueType): boolean {
    return this.drafts.some(({ value }) => value !== undefined && typeOf(value) === type)
  }

  /** Sets `usage`, and returns a rejection if it exceeds a quota. */
  planUsage(): Rejection | undefined {
    const { state, ownKeys, ownBytes } = this
    const { quotaOwner } = state.usage
    if (quotaOwner === undefined) return undefined
    this.usage = new PlannedUsage(state)
    return (
      this.usage.addValue(quotaOwner, storeOf(state)!, ownKeys, ownBytes) ?? this.usage.addCopies(quotaOwner, 0, 0, 0)
    )
  }

  /** A key counts for the user who last added to it, so that a worker's quota does not refuse its pop. */
  ownerOf(draft: Draft): string | undefined {
    const { row, value } = draft
    const isSmaller = (shrinks(draft) || isConsumed(draft)) && sizeOf(draft.name, value) <= row!.bytes
    return isSmaller || value === row?.value ? row?.quotaOwner : this.state.usage.quotaOwner
  }
}

/** A removed registration makes no room for other keys, since each `RENAME` could otherwise refill its reserve. */
function counted(name: string, growth: number): number {
  return growth < 0 && REGISTRATION_KEY.test(name) ? 0 : growth
}

function sizeOf(name: string, value: Value | undefined): number {
  return value === undefined ? 0 : name.length + bytesOf(value)
}

function shrinks({ row, value }: Draft): boolean {
  if (value === undefined) return row !== undefined
  return typeof value === 'object' && typeof row?.value === 'object' && value.size < row.value.size
}

/** Whether a worker has used a stream's groups. A producer changes them too, if it trims entries that they have not read. */
function isConsumed({ row, value }: Draft): boolean {
  const before = row?.value
  if (!(before instanceof StreamValue && value instanceof StreamValue) || before.groups === value.groups) return false
  return value.added === before.added || value.groups.usage.total.pending !== before.groups.usage.total.pending
}

/** By how many members a sorted set becomes shorter. 0 for other types. */
export function removedMembersOf({ row, value }: Draft): number {
  if (typeof row?.value !== 'object' || row.value.type !== 'zset') return 0
  return Math.max(0, row.value.size - (typeof value === 'object' ? value.size : 0))
}
