/** Keeps the counters of usage.ts current while streams and stores change. */
import { userNameOf } from '../../../../wire/model/permissions/principal.ts'
import { VALUE_STORE } from '../../../../wire/redis/operations.ts'
import { Subtotal } from '../../base/tally.ts'
import { messagePosition } from '../../entry/entry.ts'
import type { CompactedMessages } from '../../stream/compacted.ts'
import type { Partition } from '../../stream/partition.ts'
import type { LoggedRange } from '../../stream/tail.ts'
import { PartitionUsage, usageOfRange } from '../../stream/usage.ts'
import { ValueUsage } from '../../stream/value-usage.ts'
import type { ApplyContext } from '../apply-context.ts'
import type { State, Stream } from '../state.ts'
import { hasDiskQuota } from './quota-owners.ts'

const KEYS_FORGOTTEN_PER_STEP = 16

/**
 * Updates what the stream counts toward its creator's quotas and the cluster's limits. Call it after a change of its
 * limits, partitions or bindings.
 */
export function recountStream(state: State, stream: Stream): void {
  recountStore(state, stream)
  for (const added of stream.partitions.slice(stream.usage.partitions)) added.creator = stream.creator
  setCount(state, stream, 'partitions', stream.partitions.length)
  setCount(state, stream, 'streamBindings', stream.bindings.size)
}

/** Updates the keys and bytes that the stream counts toward quotas. Call it when values or delayed messages change. */
export function recountStore(state: State, stream: Stream): void {
  const { usage, maxKeys, maxBytes, compacted, delayedSums } = stream
  const { keyed, keyless } = delayedSums
  const values = countsByUse(stream) ? compacted : undefined
  // Count each delayed message as one more key now, since it will be stored when due even if the stream is full.
  const ofStream = stream.keys === undefined ? 0 : stream.keys.rows.size + keyed.count
  const keys = values === undefined ? ofStream : values.values + keyed.count + keyless.count
  const bytes =
    values === undefined ? 0 : values.valueBytes + keyed.bytes + keyed.characters + keyless.bytes + keyless.characters
  setCount(state, stream, 'keys', usage.reservesKeys ? maxKeys : keys)
  setCount(state, stream, 'storeBytes', usage.reservesBytes ? maxBytes : bytes)
}

/**
 * Updates the quota usage of a keyed stream, unless the stream has reserved a fixed number of keys. First drops a few
 * keys whose messages are gone, and leaves further such keys to the retention timer. Returns the number of dropped
 * keys.
 */
export function recountKeys(state: State, stream: Stream): number {
  const { keys, usage, partitions } = stream
  if (keys === undefined || usage.reservesKeys) return 0
  const [before, { first }] = [keys.rows.size, partitions[0]!]
  keys.forgetBelow(first, KEYS_FORGOTTEN_PER_STEP)
  if ((keys.rows.first?.offset ?? first) < first) state.timers.setNoLater(stream.ageCheck, state.timeMs)
  recountStore(state, stream)
  return before - keys.rows.size
}

/**
 * Whether the stream counts toward the cluster limits `storeKeys` and `storeBytes` with its actual usage, rather than
 * only with reserved capacity. False for the store of Redis's keys, which has its own limits.
 */
export function countsByUse({ usage, name }: Stream): boolean {
  return !(usage.reservesKeys && usage.reservesBytes) && name !== VALUE_STORE
}

/** Subtracts a deleted stream and its messages from all counters. Returns the amount of work done. */
export function uncountStream(state: State, stream: Stream): number {
  for (const name of ['keys', 'storeBytes', 'partitions', 'streamBindings'] as const) setCount(state, stream, name, 0)
  stream.usage.delayedMessages?.clear()
  let work = stream.usage.delayed?.clear() ?? 0
  for (const { usage, compacted, next } of stream.partitions) {
    work += (usage?.releaseBelow(next) ?? 0) + (compacted?.usage?.clear() ?? 0)
  }
  return work
}

function setCount(
  { usage }: State,
  stream: Stream,
  name: 'keys' | 'storeBytes' | 'partitions' | 'streamBindings',
  count: number,
): void {
  const change = count - stream.usage[name]
  if (change === 0) return
  stream.usage[name] = count
  usage[name].add(stream.creator, change)
  if (name === 'keys' || name === 'storeBytes') usage.cluster[name] += change
}

/**
 * Charges messages that were just appended to a partition to their user's quota `diskBytes`, if there is one. Only dead
 * letters count for a customer, since the spans of all customers' appends would take too much memory.
 */
export function countAppended(
  { state, index, frame }: ApplyContext,
  partition: Partition,
  range: LoggedRange,
  isDeadLetter = false,
): void {
  if (!hasDiskQuota(state, range.quotaOwner)) return
  const quotaOwner = isDeadLetter ? range.quotaOwner : userNameOf(range.quotaOwner)
  partitionUsageOf(state, partition).add(quotaOwner, partition.next, usageOfRange(range))
  if (!partition.cleaning?.isActive) return
  // Only messages of the current frame have a known session. Messages that are appended later, as after a delay, do
  // not.
  const isOfFrame = range.index === index && range.position >= messagePosition(frame, 0)
  partition.cleaning.attribute(isOfFrame ? state.usage.session : undefined, quotaOwner, partition.next)
}

export function partitionUsageOf({ usage }: State, partition: Partition): PartitionUsage {
  partition.usage ??= new PartitionUsage(usage.diskBytes)
  return partition.usage
}

/** Adds delayed messages to the quota usage (`change` is 1), or subtracts them when they become due (-1). */
export function countDelayedUsage(state: State, stream: Stream, range: LoggedRange, change: 1 | -1): void {
  if (countsByUse(stream)) recountStore(state, stream)
  if (range.quotaOwner === undefined) return
  stream.usage.delayed ??= new Subtotal(state.usage.diskBytes)
  stream.usage.delayed.add(range.quotaOwner, change * usageOfRange(range))
  stream.usage.delayedMessages ??= new Subtotal(state.usage.delayedMessages)
  stream.usage.delayedMessages.add(range.quotaOwner, change * range.count)
}

/**
 * For the store of Redis's keys, returns the names of the quotas that limit each writer's keys and bytes. Returns
 * undefined for other stores, whose values count toward the quotas of the store's creator.
 */
export function valueQuotasOf({ name }: Stream) {
  return name === VALUE_STORE ? (['redisKeys', 'redisBytes'] as const) : undefined
}

export function ensureValueUsage({ usage }: State, stream: Stream, compacted: CompactedMessages): void {
  if (compacted.usage !== undefined) return
  const [keys, bytes] = valueQuotasOf(stream) ?? []
  compacted.usage = new ValueUsage(usage.diskBytes, keys && usage[keys], bytes && usage[bytes])
}
