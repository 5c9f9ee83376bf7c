/** Checks the changes of a transaction against limits, quotas and alarms, and writes them to the state. */

import { VALUE_STORE } from '../../../../wire/redis/operations.ts'
import { bytesOf, emptyValue, typeOf, type Value, type ValueType } from '../../../keyspace/values/value.ts'
import { atLimit, clusterLimit } from '../../base/cluster-limits.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { quotaRejection } from '../../state/quotas.ts'
import type { State } from '../../state/state.ts'
import { PlannedUsage } from '../../state/usage/planned.ts'
import { ensureStore, writeValue } from '../commands/values.ts'
import { putResident, residentBytes } from '../directory.ts'
import { markSharedName, objectAt, storeOf } from '../rules/key-names.ts'
import { type Draft, dropIfEmpty, heapOf } from './drafts.ts'
import { addOverrun, mayOverrun, totalOverrun, VALUE_QUOTAS } from './overruns.ts'
import { residentOf } from './state.ts'

/** An emptied in-memory list is remembered this long, so that the next push recreates it instead of a queue. */
const EMPTIED_LIST_KEPT_MS = 60_000
/** A transaction that removes elements may exceed the cluster's limits by this share, so that workers can drain. */
const DRAIN_RESERVE = 0.1
/** At the memory alarm's critical level, how much memory the transactions of workers may add in all. */
const CRITICAL_RESERVE_BYTES = 8 * 1024 * 1024

/** The most memory, and the longest TTL of a new key, of a write that counts as a worker's bookkeeping. */
const BOOKKEEPING_BYTES_MAX = 8 * 1024
const BOOKKEEPING_TTL_MS_MAX = 15 * 60_000
/** The share of the workers' headroom that such writes may use. */
const BOOKKEEPING_RESERVE = 0.75

const diskFull: Rejection = { code: 'DiskFull', message: 'the cluster has no room on its disks' }
const EMPTY_LIST = emptyValue('list')

export class Commit {
  /** The growth of the store's keys and bytes. */
  keys = 0
  bytes = 0
  /** The planned growth of the user's quotas. Undefined if the user has none. */
  usage: PlannedUsage | undefined
  /** The number of strings and hashes that get a new value. The metrics count them as published messages. */
  values = 0
  /** Whether a key changes that a blocked command may wait for. */
  wakes = false
  /** Whether a list or a sorted set becomes shorter, as when a worker receives a job. */
  pops = false
  readonly #context: ApplyContext
  readonly #user: string
  readonly #isScript: boolean
  readonly #drafts: Draft[] = []
  #heapBytes = 0
  #ownKeys = 0
  #ownBytes = 0
  /** Whether any key is deleted, or any collection other than a stream becomes shorter. Producers trim streams. */
  #removes = false
  /** Whether any key gets a value that is not merely a shorter collection. */
  #adds = false
  /** Whether all keys that grow are strings with a TTL, in which workers store their results. */
  #addsOnlyResults = true
  /** Whether a hash or a sorted set becomes shorter, as when Celery removes the record of a task. */
  #removesRecords = false
  #isOverrun = false
  #readsSortedSet = false

  constructor(context: ApplyContext, user: string, drafts: Iterable<Draft>, isScript = false) {
    this.#isScript = isScript
    this.#context = context
    this.#user = user
    for (const draft of drafts) {
      if (draft.isChanged) this.#count(dropIfEmpty(draft))
      else this.#readsSortedSet ||= typeof draft.value === 'object' && draft.value.type === 'zset'
    }
  }

  #count(draft: Draft): void {
    this.#drafts.push(draft)
    if (draft.loaded !== undefined && draft.value === draft.loaded && !draft.isOwned)
      Object.assign(draft, { logged: 'value', value: undefined })
    const { name, row, value, logged, expiresMs } = draft
    const before = row?.value
    if (draft.isOwned && (typeof value === 'string' || value?.type === 'hash')) this.values++
    if (logged !== undefined || (value !== undefined && value === before)) return
    const written = value ?? (draft.wasList ? EMPTY_LIST : undefined)
    // A key that clients see as missing may still be stored: an emptied list, or an expired value not yet removed.
    const replaced = row ?? (written === undefined ? undefined : storeOf(this.#context.state)?.compacted?.get(name))
    this.keys += Number(written !== undefined) - Number(replaced !== undefined)
    this.bytes += sizeOf(name, written) - (replaced?.bytes ?? 0)
    this.#heapBytes += heapOf(name, written) - heapOf(name, replaced?.value)
    const { quotaOwner } = this.#context.state.usage
    if (quotaOwner !== undefined && this.#ownerOf(draft) === quotaOwner) {
      const own = row?.quotaOwner === quotaOwner ? row : undefined
      this.#ownKeys += Number(value !== undefined) - Number(own !== undefined)
      this.#ownBytes += sizeOf(name, value) - (own?.bytes ?? 0)
    }
    const type = typeof before === 'object' ? before.type : undefined
    if (shrinks(draft)) {
      this.#removes ||= value === undefined || type !== 'stream'
      this.#removesRecords ||= type === 'hash' || type === 'zset'
      this.pops ||= type === 'list' || type === 'zset'
    } else if (value !== undefined) {
      this.#adds = true
      this.#addsOnlyResults &&= typeof value === 'string' && Number.isFinite(expiresMs)
    }
    // Wake blocked clients for any change of a stream, but only for a new list or sorted set: pops wait on no other.
    if (typeof value === 'object' && value.type !== 'hash' && value.type !== 'set')
      this.wakes ||= value.type === 'stream' || value.type !== type
  }

  /** A key counts for the user who last added to it, so that a worker's quota does not refuse its pop. */
  #ownerOf(draft: Draft): string | undefined {
    const { row, value } = draft
    const isSmaller = shrinks(draft) && sizeOf(draft.name, value) <= row!.bytes
    return isSmaller || value === row?.value ? row?.quotaOwner : this.#context.state.usage.quotaOwner
  }

  /**
   * Returns why the changes must not be written. Creates the store if it is missing, for which an id must be left.
   * Changes that `drain` may use the reserves.
   */
  rejection(isDiskFull: boolean, drain = this.#removes): Rejection | undefined {
    if (this.#drafts.length === 0) return undefined
    const { state } = this.#context
    const noStore = ensureStore(this.#context)
    if (noStore !== undefined) return noStore
    // Writes that remove data may use all the headroom above the limits. A user who has just popped is probably a
    // worker, but gets only half of it, since producers often log in as the same user.
    const reserve = drain ? 1 : state.memory.hasJustPopped(this.#user, state.timeMs) ? 0.5 : 0
    const rejection = isDiskFull && this.#adds && !this.#removes ? diskFull : this.#roomRejection(state, reserve)
    if (rejection === undefined) return undefined
    const types = this.#drafts.map(({ value }) => (value === undefined ? undefined : typeOf(value)))
    if (this.#isBookkeeping(types) && this.#bookkeepingRejection(state, types) === undefined) return undefined
    this.#isOverrun =
      !this.#isScript && types.includes('hash') && types.includes('zset') && mayOverrun(state, this.#user)
    return this.#isOverrun ? undefined : rejection
  }

  fitsWithoutReserve(): boolean {
    return this.#roomRejection(this.#context.state, 0) === undefined
  }

  /**
   * Whether the changes are those that a worker makes before its first pop, or during a long job: it takes a lock,
   * registers in a set, or reports progress in a hash and a stream. A new job would grow a list or a sorted set.
   */
  #isBookkeeping(types: readonly (ValueType | undefined)[]): boolean {
    if (this.#heapBytes > BOOKKEEPING_BYTES_MAX) return false
    if (this.#isRegistration(types)) return true
    return this.#drafts.every(({ row, value, expiresMs }, i) => {
      const type = types[i]
      if (type === undefined || type === 'set' || value === row?.value) return true
      if (type === 'stream') return types.includes('hash')
      if (type === 'list' || type === 'zset')
        return typeof row?.value === 'object' && row.value.size >= (value as typeof row.value).size
      return (
        (type === 'hash' && row?.value !== undefined) ||
        expiresMs <= this.#context.state.timeMs + BOOKKEEPING_TTL_MS_MAX
      )
    })
  }

  /** A Celery worker registers a queue with a script. It adds to a set, and may extend a deadline in a sorted set. */
  #isRegistration(types: readonly (ValueType | undefined)[]): boolean {
    if (types.length > 2 || !types.includes('set')) return false
    return types.length === 2 ? types.includes('zset') : this.#readsSortedSet
  }

  /**
   * Bookkeeping may exceed quotas as it does limits, so that a worker can start and drain a full backlog. A script may
   * do so only to register.
   */
  #bookkeepingRejection(state: State, types: readonly (ValueType | undefined)[]): Rejection | undefined {
    if (this.#isScript && !this.#isRegistration(types)) return this.#roomRejection(state, BOOKKEEPING_RESERVE)
    const excess = BOOKKEEPING_RESERVE * DRAIN_RESERVE
    // The records of popped tasks must not use up this reserve, since only a running worker removes them.
    const overrun = totalOverrun(state)
    return (
      this.#alarmRejection(state, BOOKKEEPING_RESERVE + overrun / CRITICAL_RESERVE_BYTES) ??
      this.#limitRejection(state, 1 + excess, overrun) ??
      this.#adjustedQuotaRejection(state, excess, residentOf(state).overruns.get(this.#user))
    )
  }

  /** Checks the memory alarm, limits and quotas. `reserve` (0 to 1) is the usable share of the workers' headroom. */
  #roomRejection(state: State, reserve: number): Rejection | undefined {
    return (
      this.#alarmRejection(state, reserve) ??
      this.#limitRejection(state, 1 + reserve * DRAIN_RESERVE) ??
      this.#quotaRejection(state) ??
      (this.#isScript ? this.#reserveRejection(state, (1 - reserve) * DRAIN_RESERVE) : undefined)
    )
  }

  #alarmRejection({ memory }: State, reserve: number): Rejection | undefined {
    if (!memory.isRaised || this.#heapBytes <= 0) return undefined
    const passes =
      memory.level === 'critical'
        ? reserve > 0 && memory.residentGrowth + this.#heapBytes <= reserve * CRITICAL_RESERVE_BYTES
        : reserve > 0 || this.#addsOnlyResults
    return passes ? undefined : memory.rejection
  }

  /** Checks the cluster's limits as if each were larger by this factor, and by these bytes of memory. */
  #limitRejection(state: State, factor: number, bytes = 0): Rejection | undefined {
    const { maxKeys, maxBytes, compacted } = storeOf(state)!
    if (this.keys > 0 && compacted!.values + this.keys > factor * maxKeys + keysIn(bytes)) {
      return atLimit(state, 'redisKeys', `'${VALUE_STORE}' has ${maxKeys} keys, which is its maxKeys`)
    }
    if (this.bytes > 0 && compacted!.valueBytes + this.bytes > factor * maxBytes + bytes) {
      const message = `the values of '${VALUE_STORE}' would have more than ${maxBytes} bytes, which is its maxBytes`
      return atLimit(state, 'redisBytes', message)
    }
    return memoryLimitRejection(state, this.#heapBytes, factor + bytes / clusterLimit(state, 'redisMemory'))
  }

  #quotaRejection(state: State): Rejection | undefined {
    const { quotaOwner } = state.usage
    if (quotaOwner === undefined) return undefined
    this.usage = new PlannedUsage(state)
    return (
      this.usage.addValue(quotaOwner, storeOf(state)!, this.#ownKeys, this.#ownBytes) ??
      this.usage.addCopies(quotaOwner, 0, 0, 0)
    )
  }

  /** The scripts of workers may not exceed a quota. So a script that only adds must leave this share of it free. */
  #reserveRejection(state: State, share: number): Rejection | undefined {
    const rejection = this.#adjustedQuotaRejection(state, -share)
    if (rejection === undefined) return undefined
    return { ...rejection, message: `${rejection.message} (its last tenth is kept for scripts that remove elements)` }
  }

  /** Checks the user's quotas as if each were larger by this share, which may be negative, and by these bytes of memory. */
  #adjustedQuotaRejection(state: State, share: number, bytes = 0): Rejection | undefined {
    if (state.usage.quotaOwner === undefined) return undefined
    const { quotas } = state.users.get(this.#user)!
    for (const quota of VALUE_QUOTAS) {
      const more = quota === 'redisKeys' ? this.#ownKeys : this.#ownBytes
      if (more <= 0) continue
      const extra = share * (quotas[quota] ?? 0) + (quota === 'redisKeys' ? keysIn(bytes) : bytes)
      const rejection = quotaRejection(state, this.#user, quota, more - Math.trunc(extra))
      if (rejection !== undefined) return rejection
    }
    return undefined
  }

  write(): void {
    const context = this.#context
    const { state } = context
    for (const draft of this.#drafts) {
      const { name, row, value, logged, expiresMs, wasList } = draft
      if (value !== undefined) {
        putResident(context, name, value, expiresMs, this.#ownerOf(draft))
        const shadowed = objectAt(state, name)
        if (shadowed !== undefined) markSharedName(state, shadowed)
        if (typeof value === 'object') state.onReady?.(name)
      } else if (logged !== undefined) writeValue(context, name, { ...row!, expiresMs })
      else if (wasList) putResident(context, name, EMPTY_LIST, state.timeMs + EMPTIED_LIST_KEPT_MS, undefined)
      else if (row !== undefined) writeValue(context, name, undefined)
    }
    state.totals.published += this.values
    if (this.#isOverrun || (this.#removesRecords && this.#heapBytes < 0)) addOverrun(state, this.#user, this.#heapBytes)
    if (this.pops) state.memory.recordPop(this.#user, state.timeMs)
    if (state.memory.level === 'critical') state.memory.residentGrowth += this.#heapBytes
  }
}

export function memoryLimitRejection(state: State, moreBytes: number, factor = 1): Rejection | undefined {
  if (moreBytes <= 0) return undefined
  const most = clusterLimit(state, 'redisMemory')
  if (residentBytes(state) + residentOf(state).reservedBytes + moreBytes <= factor * most) return undefined
  return atLimit(state, 'redisMemory', `the Redis keys would need more than ${most} bytes of memory`)
}

/** The most keys that fit into this much memory. */
function keysIn(bytes: number): number {
  return bytes / heapOf('', '')
}

function sizeOf(name: string, value: Value | undefined): number {
  return value === undefined ? 0 : name.length + bytesOf(value)
}

function shrinks({ row, value }: Draft): boolean {
  if (value === undefined) return row !== undefined
  return typeof value === 'object' && typeof row?.value === 'object' && value.size < row.value.size
}
