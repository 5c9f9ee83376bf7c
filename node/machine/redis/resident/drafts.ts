/**
 * The keys that a transaction has touched, with its uncommitted changes. The state stays as it was until commit.ts writes
 * these drafts, so dropping them undoes the transaction.
 */

import { type KeyContent, namesOf, type RedisTransaction, VALUE_STORE } from '../../../../wire/redis/operations.ts'
import type { Stop } from '../../../../wire/redis/results.ts'
import { Abort, ELEMENT_UNITS, type Meter } from '../../../redis-keyspace/base/meter.ts'
import { nameOfKey } from '../../../redis-keyspace/base/names.ts'
import { ErrorReply } from '../../../redis-keyspace/base/replies.ts'
import { emptyValue, typeOf, type Value } from '../../../redis-keyspace/values/value.ts'
import type { State } from '../../state/state.ts'
import type { CompactedRow } from '../../stream/compacted.ts'
import { describe, listLength, visibleKindOf } from '../commands/keys.ts'
import { residentBytesOf } from '../directory.ts'
import { isEmptiedList, keyExpiresMs, objectAt, valueAt } from '../rules/key-names.ts'

/** The estimated memory of one draft, without its name and value. */
const DRAFT_BYTES = 200
/** What MEMORY USAGE counts for an element of a list on disk. Most queues do not record the sizes of their messages. */
const QUEUED_ELEMENT_BYTES = 100

const NEVER = Number.POSITIVE_INFINITY

/**
 * Thrown to undo a transaction that the Redis adapter must retry. `stop` names the key that has stopped it. Without it,
 * a read on a replica must be retried through the Raft log.
 */
export class Interruption {
  readonly stop: Stop | undefined

  constructor(stop?: Stop) {
    this.stop = stop
  }
}

export interface Draft {
  readonly name: string
  /** The key's committed value and TTL, from before the transaction. */
  readonly row: CompactedRow | undefined
  /** The key's type if its content is in the Raft log and not in memory. 'other' if Redis cannot use the name. */
  logged: 'value' | 'list' | 'stream' | 'other' | undefined
  value: Value | undefined
  /** The value as the adapter has read it from the log. The key moves into memory only if a command changes it. */
  loaded?: Value | undefined
  /** The machine time at which the key expires, or infinity. */
  expiresMs: number
  isChanged: boolean
  /** Whether only the groups of a stream have changed, which WATCH ignores. */
  keepsVersion: boolean
  /** Whether `value` is this transaction's own copy, which it may change. */
  isOwned: boolean
  /** Whether the key was an in-memory list. If it is emptied, the next push must then not create a queue. */
  wasList: boolean
  /** Whether the running transaction has written a value. A batch has several transactions. */
  isWritten?: boolean
  /** What the draft has added to `addedBytes`. 0 if it was used since the last measurement. */
  measuredBytes: number
}

export class Drafts {
  readonly byName = new Map<string, Draft>()
  /** Whether a transaction has made a list or a sorted set shorter. */
  hasPopped = false
  /** The memory that the transactions have added, without subtracting what any of them has freed. */
  grossBytes = 0
  /** Whether deleting one of the keys could uncover a queue, stream or emptied list with the same name. */
  shadowsKey = false
  /** False for a batch of reads, which changes no draft, and rarely uses a key twice. */
  keepsDrafts = true
  /** The keys that the running transaction has written, with their prior size and length, to detect growth and pops. */
  readonly #written: { draft: Draft; bytes: number; length: number }[] = []
  readonly #unmeasured: Draft[] = []
  #measuredBytes = 0
  readonly #state: State
  /** The values that the adapter has read from the log and sent with the transaction, by key version. */
  readonly #contents: ReadonlyMap<string, KeyContent> | undefined
  /** The keys that the transaction's `operations` use. Those run last, so its `commands` must not use these keys. */
  readonly #excluded: ReadonlySet<string> | undefined
  /** For a read on a replica: how far the node's clock is ahead of machine time. Undefined in a log entry. */
  readonly #aheadMs: number | undefined

  constructor(state: State, { operations, conditions, contents }: RedisTransaction, aheadMs?: number) {
    this.#state = state
    this.#contents = contents && new Map(contents.map((each) => [each.version, each]))
    this.#aheadMs = aheadMs
    if (operations.length === 0 && conditions === undefined) return
    const predicted = conditions?.filter(({ kinds }) => kinds !== undefined).map(({ name }) => name) ?? []
    this.#excluded = new Set([...operations.flatMap(namesOf), ...predicted])
  }

  /** The estimated memory that the changes add. This visits the drafts that were used since the last call. */
  addedBytes(): number {
    for (const draft of this.#unmeasured.splice(0)) {
      const { name, row, value } = draft
      // A changed collection shares most of its memory with the committed one, and a changed string does not.
      const isCopy = typeof value === 'string' && value !== row?.value
      const growth = heapOf(name, value) - (isCopy ? 0 : heapOf(name, row?.value))
      // A key that was only read or deleted still has a draft, and nothing is freed before the commit.
      draft.measuredBytes = Math.max(growth, DRAFT_BYTES + name.length)
      this.#measuredBytes += draft.measuredBytes
    }
    return this.#measuredBytes
  }

  /**
   * Returns the transaction's working copy of a key. A collection that was emptied has no value. Without `keepsMissing`,
   * the new draft of a missing key is not kept, and must not be changed.
   */
  get(name: string, meter: Meter, keepsMissing = true): Draft {
    const known = this.byName.get(name)
    if (known !== undefined) {
      if (known.measuredBytes > 0) this.#unmeasured.push(known)
      this.#measuredBytes -= known.measuredBytes
      known.measuredBytes = 0
      return dropIfEmpty(known)
    }
    meter.charge(ELEMENT_UNITS)
    if (this.#excluded?.has(name)) throw new Interruption({ resident: name })
    const draft = this.#load(name)
    if (!keepsMissing && draft.value === undefined && draft.logged === undefined) return draft
    if (this.keepsDrafts) {
      this.byName.set(name, draft)
      this.#unmeasured.push(draft)
    }
    const { value, expiresMs } = draft
    // Expired values already load as missing. For an expired queue or stream, the adapter must await its deletion.
    if (this.#isDue(expiresMs, this.#state.timeMs)) throw new Interruption({ frozen: name })
    if (typeof value === 'object' && value.type === 'hash' && this.#isDue(value.nextExpiryMs, this.#state.wallMs)) {
      const hash = value.clone()
      while (hash.removeExpired(this.#state.wallMs, 1) > 0) meter.charge(2 * ELEMENT_UNITS)
      Object.assign(draft, { value: hash, isOwned: true, isChanged: true })
    }
    return dropIfEmpty(draft)
  }

  /** Call it before a command writes the draft's value. */
  beginWrite(draft: Draft): void {
    if (draft.isWritten) return
    draft.isWritten = true
    this.#written.push({ draft, bytes: heapOf(draft.name, draft.value), length: poppableLengthOf(draft) ?? 0 })
  }

  /** Prepares the drafts for the next transaction of a batch. Returns the number of written strings and hashes. */
  endTransaction(): number {
    let values = 0
    for (let written = this.#written.pop(); written !== undefined; written = this.#written.pop()) {
      const { draft, bytes, length } = written
      const { name, row, value } = dropIfEmpty(draft)
      draft.isWritten = false
      this.hasPopped ||= (poppableLengthOf(draft) ?? length) < length
      if (value === undefined) continue
      if (typeof value === 'string' || value.type === 'hash') values++
      draft.wasList = typeOf(value) === 'list'
      this.grossBytes += Math.max(0, heapOf(name, value) - bytes)
      this.shadowsKey ||= row === undefined && !draft.wasList && isEmptiedList(this.#state, name)
    }
    return values
  }

  /** Only a log entry can decide that a TTL has ended. Wall times are whole milliseconds, so one more may have passed. */
  #isDue(endMs: number, nowMs: number): boolean {
    if (this.#aheadMs !== undefined && endMs <= nowMs + this.#aheadMs + 1) throw new Interruption()
    return endMs <= nowMs
  }

  #load(name: string): Draft {
    const state = this.#state
    const object = objectAt(state, name)
    const kind = object === undefined && name !== VALUE_STORE ? 'value' : visibleKindOf(state, name)
    const row = kind === 'value' ? valueAt(state, name) : undefined
    const value = row?.value
    const isLogged = kind === 'value' ? row !== undefined && value === undefined : kind !== 'none'
    this.shadowsKey ||= object !== undefined && kind !== 'list' && kind !== 'stream'
    return {
      name,
      row,
      logged: isLogged ? (kind as Draft['logged']) : undefined,
      value,
      expiresMs: this.#state.downtime.expiryOf(row) ?? (isLogged ? keyExpiresMs(object) : NEVER),
      isChanged: false,
      keepsVersion: false,
      isOwned: false,
      wasList: typeof value === 'object' && value.type === 'list',
      isWritten: false,
      measuredBytes: 0,
    }
  }

  /** Loads a value that is stored in the log from the copy that the adapter sent, or throws to ask for that copy. */
  loadContent(draft: Draft, meter: Meter): void {
    const state = this.#state
    const { version } = describe({ state, nowMs: state.timeMs }, draft.name)
    const content = draft.logged === 'value' ? this.#contents?.get(version) : undefined
    if (content === undefined) throw new Interruption({ resident: draft.name })
    meter.charge(ELEMENT_UNITS * (content.items.length >> 1))
    draft.logged = undefined
    draft.value = valueOfContent(content)
    draft.loaded = draft.value
  }
}

/** The length of a list or sorted set. It is 0 for a missing key, and undefined for other types. */
function poppableLengthOf({ value }: Draft): number | undefined {
  if (value === undefined) return 0
  return typeof value === 'object' && (value.type === 'list' || value.type === 'zset') ? value.size : undefined
}

function valueOfContent({ type, items }: KeyContent): Value {
  if (type !== 'hash' || items.length < 2) return items[0] ?? ''
  const hash = emptyValue('hash')
  for (let i = 1; i < items.length; i += 2) hash.set(items[i - 1]!, items[i]!)
  return hash
}

export function heapOf(name: string, value: Value | undefined): number {
  return value === undefined ? 0 : residentBytesOf(name, value)
}

export function dropIfEmpty(draft: Draft): Draft {
  const { value } = draft
  if (typeof value === 'object' && value.size === 0 && value.type !== 'stream') {
    draft.value = undefined
    draft.expiresMs = NEVER
  }
  return draft
}

/** Returns the cluster's name for a key. Redis has no limit here, so a key that is too long undoes its transaction. */
export function checkedName(key: string, database: number, bytesMax?: number): string {
  try {
    return nameOfKey(key, database, bytesMax)
  } catch (thrown) {
    throw thrown instanceof ErrorReply ? new Abort('Validation', thrown.text.replace(/^REFUSED /, '')) : thrown
  }
}

export function isPresent({ value, logged }: Draft): boolean {
  return value !== undefined || (logged !== undefined && logged !== 'other')
}

/** The result of MEMORY USAGE. A key on disk counts as an empty key in memory, and its size on disk. */
export function sizeOf(state: State, draft: Draft): number | undefined {
  const { name, value, logged, row } = draft
  if (!isPresent(draft)) return undefined
  if (logged === undefined) return heapOf(name, value)
  const overhead = heapOf(name, '')
  if (logged === 'list') return overhead + QUEUED_ELEMENT_BYTES * listLength(state.queues.get(name)!)
  return overhead + (logged === 'stream' ? Math.round(state.streams.get(name)!.partitions[0]!.bytes) : row!.bytes)
}
