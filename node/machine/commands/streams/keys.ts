/**
 * Validates the `declareStream` settings that make a stream track its keys. If a declaration sets `maxKeys` or
 * `maxBytes` explicitly, that capacity is reserved from the cluster's limits.
 */

import { defaults, limits } from '../../../../wire/limits.ts'
import { clusterLimits } from '../../../../wire/model/cluster-limits.ts'
import { VALUE_STORE } from '../../../../wire/redis/operations.ts'
import { atLimit, clusterLimit } from '../../base/cluster-limits.ts'
import type { Fields } from '../../entry/msgpack-reader.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { keepKeys, type State, type Stream } from '../../state/state.ts'
import { invalid, isIn, precondition } from '../result.ts'

/**
 * The most keys and bytes that a stream may hold. `maxKeys` is 0 if the stream tracks no keys. `maxBytes` is 0 unless
 * the stream is a key-value store (retention 'latest').
 */
export interface KeyLimits {
  readonly maxKeys: number
  readonly maxBytes: number
  readonly reservesKeys: boolean
  readonly reservesBytes: boolean
}

/** Maps each limit of a stream to the counter of reserved capacity and to the cluster-wide limit on that counter. */
const RESERVATIONS = [
  ['maxKeys', 'keys', 'storeKeys'],
  ['maxBytes', 'storeBytes', 'storeBytes'],
] as const

/** Returns the key limits that the stream has after the command. A declaration can only raise them. */
export function keyLimitsOf(state: State, known: Stream | undefined, fields: Fields): KeyLimits | Rejection {
  const { maxKeys, maxBytes, partitions = 1 } = fields
  const isStore = fields.latest === true
  const wantsKeys = isStore || fields.keys === true
  const problem = problemOf(state, fields, isStore, wantsKeys)
  if (problem !== undefined) return invalid(problem)
  const had = { maxKeys: known?.maxKeys ?? 0, maxBytes: known?.maxBytes ?? 0 }
  if (wantsKeys && (known === undefined ? fields.compacted === true : known.kind === 'compacted')) {
    return precondition(`'${fields.stream}' is compacted, and keeps its keys in its own way`)
  }
  if (known !== undefined && isStore !== known.maxBytes > 0) {
    return precondition(`'${known.name}' ${isStore ? 'is not' : 'is'} a store, or a stream with the retention 'latest'`)
  }
  if (!wantsKeys && had.maxKeys === 0) return { ...had, reservesKeys: true, reservesBytes: true }
  if (partitions !== 1 || (known?.partitions.length ?? 1) > 1) return invalid('a stream with keys has one partition')
  if (known !== undefined && had.maxKeys === 0 && known.partitions[0]!.next + known.delayed > 0) {
    return precondition(`the stream '${known.name}' has had messages, so it cannot get keys any more`)
  }
  const grown = (given: unknown, before: number, initial: number) =>
    given === undefined ? before || initial : Math.max(before, given as number)
  const initial = initialLimitsOf(state, isStore && fields.stream === VALUE_STORE)
  // A declaration reserves cluster capacity for `maxKeys` or `maxBytes` only if it raises the stream's limit.
  const reserves = (given: unknown, before: number, isReserved = false) =>
    isReserved || !state.rules.countsUsage || ((given as number | undefined) ?? 0) > before
  const wanted = {
    maxKeys: grown(maxKeys, had.maxKeys, initial.maxKeys),
    maxBytes: isStore ? grown(maxBytes, had.maxBytes, initial.maxBytes) : 0,
    reservesKeys: reserves(maxKeys, had.maxKeys, had.maxKeys > 0 && known?.usage.reservesKeys),
    reservesBytes: !isStore || reserves(maxBytes, had.maxBytes, known?.usage.reservesBytes),
  }
  return clusterRejection(state, known, wanted) ?? wanted
}

export function reservedBy({ maxKeys, maxBytes, reservesKeys, reservesBytes }: KeyLimits) {
  return { keys: reservesKeys ? maxKeys : 0, storeBytes: reservesBytes ? maxBytes : 0 }
}

export function applyKeyLimits(stream: Stream, { maxKeys, maxBytes, reservesKeys, reservesBytes }: KeyLimits): void {
  if (maxKeys === 0) return
  keepKeys(stream, maxKeys, maxBytes)
  Object.assign(stream.usage, { reservesKeys, reservesBytes })
}

function initialLimitsOf(state: State, isRedisStore: boolean): Pick<KeyLimits, 'maxKeys' | 'maxBytes'> {
  if (!isRedisStore) return defaults
  return { maxKeys: clusterLimit(state, 'redisKeys'), maxBytes: clusterLimit(state, 'redisBytes') }
}

function clusterRejection(state: State, known: Stream | undefined, wanted: KeyLimits): Rejection | undefined {
  const { rules, usage, streams } = state
  // Earlier machine versions summed the reservations in a loop. Under their rules, that loop must still count as work.
  if (!rules.countsUsage) state.workUnits += streams.size
  for (const [name, counter, limit] of RESERVATIONS) {
    const [most, present] = [clusterLimit(state, limit), usage.cluster[counter]]
    const added = reservedBy(wanted)[counter] - (known?.usage[counter] ?? 0)
    if (added <= 0 || present + added <= most) continue
    const verb = rules.countsUsage ? 'reserved or used' : 'reserved'
    return atLimit(
      state,
      limit,
      `streams and stores have ${verb} ${present} of ${most} for ${name}; declare a lower ${name}`,
    )
  }
  return undefined
}

function problemOf({ rules }: State, fields: Fields, isStore: boolean, wantsKeys: boolean): string | undefined {
  const { maxKeys, maxBytes, retention } = fields
  const keysMax = rules.hasClusterLimits ? clusterLimits.storeKeys.highest : limits.keysMax
  const bytesMax = rules.hasClusterLimits ? clusterLimits.storeBytes.highest : limits.latestBytesMax
  if (isStore && Object.keys(retention as object).length > 0) return "the retention 'latest' has no other limits"
  if (maxKeys !== undefined && !(wantsKeys && isIn(maxKeys, keysMax))) {
    return `maxKeys needs keys, and must be a whole number from 1 to ${keysMax}`
  }
  if (maxBytes !== undefined && !(isStore && isIn(maxBytes, bytesMax))) {
    return `maxBytes needs the retention 'latest', and must be a whole number from 1 to ${bytesMax}`
  }
  return undefined
}
