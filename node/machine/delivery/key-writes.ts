/**
 * Checks messages before they are written to streams that track keys: the `expectedOffset` of a conditional append, and
 * the limits on keys and bytes. Also refuses messages for a stream that has no Redis ids left, and those that would
 * exceed a quota for messages or values.
 */

import type { PublishFrame } from '../../../wire/frames/publish.ts'
import { limits } from '../../../wire/limits.ts'
import type { CommonAttributes } from '../../../wire/message/attributes.ts'
import type { LimitName } from '../../../wire/model/cluster-limits.ts'
import { readKeyWrite } from '../../../wire/model/stream.ts'
import { VALUE_STORE } from '../../../wire/redis/operations.ts'
import { typeOf, type Value } from '../../redis-keyspace/values/value.ts'
import { atLimit } from '../base/cluster-limits.ts'
import type { Rejection } from '../state/outcomes.ts'
import type { Route, State, Stream } from '../state/state.ts'
import { PlannedUsage } from '../state/usage/planned.ts'
import { isSameUser, quotaOwnerOf } from '../state/usage/quota-owners.ts'
import { countsByUse, recountStore } from '../state/usage/streams.ts'
import { envelopeOf } from '../stream/envelope.ts'
import { isHidden, isKey } from '../stream/key-directory.ts'
import { partitionOf } from '../stream/partitioner.ts'
import { charactersMaxOf, compactionKeyOf } from './compaction.ts'

/** Each new message cleans up at most this many stale keys. A key is stale once retention has removed its messages. */
const FORGOTTEN_KEYS_MAX = 16

interface Last {
  readonly offset: number
  readonly bytes: number
  readonly quotaOwner?: string | undefined
  readonly value?: Value | undefined
}

/** The predicted state of a stream with keys, assuming that all messages accepted so far are stored. */
interface Planned {
  next: number
  moreKeys: number
  moreCharacters: number
  bytes: number
  /**
   * Totals for the stream's delayed messages: their count, the length of their keys, and the bytes of keys and values.
   */
  delayed: number
  delayedCharacters: number
  delayedBytes: number
  /** For each key that the messages checked so far will write, its newest message. Undefined for a deleted key. */
  readonly lasts: Map<string, Last | undefined>
}

/** Whether `KeyWrites` must check each message on this route. */
export function keepsKeys({ streams }: Route): boolean {
  return (
    streams?.some(
      ({ maxKeys, compacted, partitions }) => maxKeys > 0 || compacted !== undefined || partitions[0]!.isOutOfIds,
    ) === true
  )
}

/** Returns the offset of the key's last message, or undefined if there is none or retention has removed it. */
export function lastOffsetOf({ keys, compacted, partitions }: Stream, key: string): number | undefined {
  const offset = compacted === undefined ? keys?.get(key) : compacted.getVisible(key)?.offset
  return compacted === undefined && offset !== undefined && offset < partitions[0]!.first ? undefined : offset
}

/**
 * Checks a series of messages against the key limits and `expectedOffset` conditions of their streams. Each message is
 * checked as if those accepted before it were already stored.
 */
export class KeyWrites {
  readonly #planned = new Map<Stream, Planned>()
  readonly #state: State
  readonly #partition: number | undefined
  /** The keys and bytes that the accepted messages will add to the compacted streams. */
  #compactedKeys = 0
  #compactedBytes = 0
  #quotaOwner: string | undefined
  /** Whether quotas are checked. False for dead letters, which are stored even above a quota. */
  #checksQuotas = true
  #plannedUsage: PlannedUsage | undefined

  /** `partition` is set if all messages are addressed to one partition of a stream, as those of a Kafka batch are. */
  constructor(state: State, partition?: number) {
    this.#state = state
    this.#partition = partition
    this.#quotaOwner = state.usage.quotaOwner
  }

  static forDeadLetter(state: State): KeyWrites {
    const writes = new KeyWrites(state)
    writes.#quotaOwner = undefined
    writes.#checksQuotas = false
    return writes
  }

  /** Accounts for other writes to a store, which the caller has checked separately. Call it before `reserve`. */
  include(store: Stream, growth: { keys: number; bytes: number; usage: PlannedUsage | undefined }): void {
    const planned = this.#plannedFor(store)
    planned.moreKeys += growth.keys
    planned.bytes += growth.bytes
    this.#plannedUsage = growth.usage
  }

  get #usage(): PlannedUsage {
    this.#plannedUsage ??= new PlannedUsage(this.#state)
    return this.#plannedUsage
  }

  /**
   * Checks the frame's message `i` against all streams of the route. Returns a rejection, or reserves space for the
   * message. `isLater` means that the message is delayed. A delayed message cannot be rejected when it becomes due, so
   * space stays reserved for it until then, as if its key were new.
   */
  reserve(route: Route, frame: PublishFrame, i: number, attributes: CommonAttributes | undefined, isLater: boolean) {
    const { target, streams = [] } = route
    // Check the stream that the message is addressed to before the others. Then a conflict with its `expectedOffset` is
    // reported in preference to a limit of another stream.
    let rejection = target && this.#reserve(target, frame, i, attributes?.keyWrite, isLater)
    for (const stream of streams) {
      const isTarget = stream === target
      if (stream.kind !== 'compacted' || this.#state.rules.cleansSegments)
        rejection ??= isTarget ? undefined : this.#reserve(stream, frame, i, 0, isLater)
      else if (isTarget) rejection ??= this.#reserveCompacted(stream, frame, i, this.#partition, attributes?.keyWrite)
      else rejection ??= this.#reserveCompacted(stream, frame, i, undefined, 0)
    }
    if (rejection !== undefined || this.#quotaOwner === undefined) return rejection
    return this.reserveCopies(frame.size(i), route.queues.length, countUncompacted(streams))
  }

  /**
   * Checks the quota `diskBytes` for one message that is stored in the given numbers of queues and uncompacted streams.
   */
  reserveCopies(size: number, queues: number, streams: number): Rejection | undefined {
    return this.#quotaOwner === undefined ? undefined : this.#usage.addCopies(this.#quotaOwner, size, queues, streams)
  }

  /**
   * Checks a write against the cluster-wide limits of compacted streams, which apply before machine version 6. A new
   * key that occurs twice in a frame is counted twice. An overwrite that adds no bytes is accepted until the usage is
   * twice the limits.
   */
  #reserveCompacted(stream: Stream, frame: PublishFrame, i: number, number: number | undefined, keyWrite = 0) {
    const key = compactionKeyOf(envelopeOf(frame, i))
    const { partitions } = stream
    const compacted = partitions[number ?? partitionOf(frame.keyOf(i), frame.session, partitions.length)]!.compacted!
    const last = compacted.get(key)
    const isDelete = readKeyWrite(keyWrite).kind === 'delete'
    const isNew = last === undefined && !isDelete
    const moreBytes = isDelete ? 0 : Math.max(0, frame.size(i) + key.length - (last?.bytes ?? 0))
    const { compactedValues, compactedValueBytes } = this.#state.streamTotals
    this.#compactedKeys += Number(isNew)
    this.#compactedBytes += moreBytes
    // Even an overwrite needs a limit, because in a Kafka transaction both values are kept until the transaction ends.
    const { compactedKeysMax: keysMax, compactedBytesMax: bytesMax } = limits
    if (compactedValues + this.#compactedKeys > (isNew ? keysMax : 2 * keysMax))
      return full(`the compacted streams would have more than ${keysMax} keys`)
    if (compactedValueBytes + this.#compactedBytes > (moreBytes > 0 ? bytesMax : 2 * bytesMax))
      return full(`the values of the compacted streams would have more than ${bytesMax} bytes`)
    return undefined
  }

  /**
   * Predicts whether a stream of the route would reject a message with this key and size. It checks the streams' limits
   * on keys and bytes, and the quotas of `user`. Returns the rejection, and changes no state.
   */
  static foresee(
    state: State,
    { queues, streams = [] }: Route,
    key: string,
    size: number,
    user: string,
  ): Rejection | undefined {
    const writes = new KeyWrites(state)
    writes.#quotaOwner = quotaOwnerOf(state, user)
    for (const stream of streams) {
      const { maxKeys, keys, partitions } = stream
      if (partitions[0]!.isOutOfIds) return outOfIds(stream)
      const mayForgetKey = (keys?.rows.first?.offset ?? Number.POSITIVE_INFINITY) < partitions[0]!.first
      const rejection = maxKeys === 0 || mayForgetKey ? undefined : writes.#plan(stream, key, size, 0, false)
      if (rejection !== undefined) return rejection
    }
    return writes.reserveCopies(size, queues.length, countUncompacted(streams))
  }

  #reserve(stream: Stream, frame: PublishFrame, i: number, keyWrite = 0, isLater: boolean): Rejection | undefined {
    if (stream.partitions[0]!.isOutOfIds) return outOfIds(stream)
    if (stream.maxKeys === 0) return undefined
    // First forget keys whose messages retention has removed, which may make room for this message's key.
    stream.keys?.forgetBelow(stream.partitions[0]!.first, FORGOTTEN_KEYS_MAX)
    if (stream.keys !== undefined && countsByUse(stream)) recountStore(this.#state, stream)
    const key = stream.compacted === undefined ? frame.keyOf(i) : compactionKeyOf(envelopeOf(frame, i))
    return this.#plan(stream, key, frame.size(i), keyWrite, isLater)
  }

  #plan(
    stream: Stream,
    key: string | undefined,
    size: number,
    keyWrite: number,
    isLater: boolean,
  ): Rejection | undefined {
    const { name, compacted, maxKeys, maxBytes } = stream
    const planned = this.#plannedFor(stream)
    const { expected, kind } = readKeyWrite(keyWrite)
    const isDelete = kind === 'delete'
    if (key === undefined) {
      if (expected !== undefined) return { code: 'Validation', message: 'expectedOffset needs a key' }
      planned.next += Number(!isLater)
      return undefined
    }
    const last = planned.lasts.has(key) ? planned.lasts.get(key) : lastOf(stream, key)
    const unmet = expected === undefined ? undefined : conditionRejection(name, key, expected, last)
    if (unmet !== undefined) return unmet
    const bytes = compacted === undefined || isDelete ? 0 : size + key.length
    const [moreKeys, moreBytes] = [Number(!isDelete) - Number(last !== undefined), bytes - (last?.bytes ?? 0)]
    const keys = (compacted?.values ?? stream.keys!.rows.size) + planned.moreKeys + planned.delayed
    const moreCharacters = planned.moreCharacters + planned.delayedCharacters + key.length
    const characters = (compacted?.valueCharacters ?? stream.keys!.characters) + moreCharacters
    const also = isLater || planned.delayed > 0 ? ', with its delayed messages' : ''
    if (moreKeys > 0 && keys >= maxKeys) {
      return this.#full(stream, 'redisKeys', `'${name}' has ${maxKeys} keys${also}, which is its maxKeys`)
    }
    if (moreKeys > 0 && characters > charactersMaxOf(this.#state, stream)) {
      return this.#full(
        stream,
        'redisKeys',
        `the keys of '${name}' would have more than ${charactersMaxOf(this.#state, stream)} characters${also}; raise its maxKeys`,
      )
    }
    const addedBytes = moreBytes + planned.delayedBytes
    if ((isLater ? addedBytes : moreBytes) > 0 && planned.bytes + addedBytes > maxBytes) {
      return this.#full(
        stream,
        'redisBytes',
        `the values of '${name}' would have more than ${maxBytes} bytes${also}, which is its maxBytes`,
      )
    }
    const excess = this.#planValue(stream, isLater ? undefined : last, isDelete ? undefined : bytes)
    if (excess !== undefined) return excess
    if (isLater) {
      planned.delayed++
      planned.delayedCharacters += key.length
      planned.delayedBytes += bytes
      return undefined
    }
    planned.moreCharacters += moreKeys * key.length
    planned.lasts.set(key, isDelete ? undefined : { offset: planned.next, bytes, quotaOwner: this.#quotaOwner })
    planned.next++
    planned.moreKeys += moreKeys
    planned.bytes += moreBytes
    return undefined
  }

  /**
   * Checks a write to a store against the quotas of the write's quota owner. Unless the store has reserved its
   * capacity, the quotas of the store's creator and the cluster's limits are checked too. `bytes` is undefined for a
   * deletion. For a stream that only tracks keys and holds no values, only the number of keys is checked.
   */
  #planValue(store: Stream, replaced: Last | undefined, bytes: number | undefined): Rejection | undefined {
    const [quotaOwner, keys] = [this.#quotaOwner, Number(bytes !== undefined)]
    let rejection: Rejection | undefined
    if (countsByUse(store)) {
      const creator = this.#checksQuotas ? store.creator : ''
      const [moreKeys, moreBytes] = [keys - Number(replaced !== undefined), (bytes ?? 0) - (replaced?.bytes ?? 0)]
      if (!store.usage.reservesKeys && moreKeys !== 0) rejection = this.#usage.addToStore(creator, 'keys', moreKeys)
      if (!store.usage.reservesBytes && moreBytes !== 0)
        rejection ??= this.#usage.addToStore(creator, 'storeBytes', moreBytes)
    }
    if (rejection !== undefined || quotaOwner === undefined || store.compacted === undefined) return rejection
    const own = isSameUser(replaced?.quotaOwner, quotaOwner) ? replaced : undefined
    return this.#usage.addValue(quotaOwner, store, keys - Number(own !== undefined), (bytes ?? 0) - (own?.bytes ?? 0))
  }

  #full({ name }: Stream, ofRedis: LimitName, message: string): Rejection {
    return name === VALUE_STORE ? atLimit(this.#state, ofRedis, message) : full(message)
  }

  #plannedFor(stream: Stream): Planned {
    const { compacted, partitions, delayedSums } = stream
    const { next } = partitions[0]!
    const known = this.#planned.get(stream)
    if (known !== undefined) return known
    const { keyed, keyless } = delayedSums
    const sumOf = (name: 'count' | 'characters' | 'bytes') =>
      keyed[name] + (compacted === undefined ? 0 : keyless[name])
    const planned = {
      next,
      moreKeys: 0,
      moreCharacters: 0,
      delayed: sumOf('count'),
      delayedCharacters: sumOf('characters'),
      delayedBytes: compacted === undefined ? 0 : sumOf('bytes') + sumOf('characters'),
      bytes: compacted?.valueBytes ?? 0,
      lasts: new Map(),
    }
    this.#planned.set(stream, planned)
    return planned
  }
}

function countUncompacted(streams: readonly Stream[]): number {
  return streams.reduce((count, { compacted }) => count + Number(compacted === undefined), 0)
}

function lastOf(stream: Stream, key: string): Last | undefined {
  if (stream.compacted !== undefined) return stream.compacted.get(key)
  const offset = lastOffsetOf(stream, key)
  return offset === undefined ? undefined : { offset, bytes: 0 }
}

function conditionRejection(
  name: string,
  key: string,
  expected: number | null,
  last: Last | undefined,
): Rejection | undefined {
  const visible = isHidden(last?.value) ? undefined : last
  // If only Redis clients can read the key's value, do not report `Conflict`. The client would reread the key, find
  // nothing, and retry forever.
  if (last !== visible && isKey(last!)) {
    const message = `the key '${key}' of '${name}' is a Redis ${typeOf(last!.value!)}, which only Redis clients can read`
    return { code: 'Precondition', message }
  }
  return expected === (visible?.offset ?? null) ? undefined : conflict(name, key, expected, visible)
}

/** Builds the rejection of a conditional append. `keyEnd` is the offset after the key's last message, or 0. */
function conflict(name: string, key: string, expected: number | null, last: Last | undefined): Rejection {
  const text = (offset: number | null | undefined) => (typeof offset === 'number' ? `at offset ${offset}` : 'absent')
  const message = `the key '${key}' of '${name}' is ${text(last?.offset)}, not ${text(expected)}`
  return { code: 'Conflict', message, result: { keyEnd: (last?.offset ?? -1) + 1 } }
}

function outOfIds({ name }: Stream): Rejection {
  return full(`the stream '${name}' has no ids left, since a Redis XADD has used one of the highest possible ids`)
}

function full(message: string): Rejection {
  return { code: 'LimitExceeded', message }
}
