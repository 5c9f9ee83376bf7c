/**
 * Validates the settings of `declareStream` that make a stream track its keys. Each such stream reserves its `maxKeys`
 * and `maxBytes` from the limits of the cluster.
 */

import { defaults, limits } from '../../../../wire/limits.ts'
import { clusterLimits } from '../../../../wire/model/cluster-limits.ts'
import { atLimit, clusterLimit } from '../../base/cluster-limits.ts'
import type { Fields } from '../../entry/msgpack-reader.ts'
import type { Rejection } from '../../state/outcomes.ts'
import type { State, Stream } from '../../state/state.ts'
import { invalid, isIn, precondition } from '../result.ts'

/**
 * The most keys and bytes that a stream may hold. `maxKeys` is 0 if the stream tracks no keys. `maxBytes` is 0 unless
 * the stream is a key-value store (retention 'latest').
 */
export interface KeyLimits {
  readonly maxKeys: number
  readonly maxBytes: number
}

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
  if (!wantsKeys && had.maxKeys === 0) return had
  if (partitions !== 1 || (known?.partitions.length ?? 1) > 1) return invalid('a stream with keys has one partition')
  if (known !== undefined && had.maxKeys === 0 && known.partitions[0]!.next + known.delayed > 0) {
    return precondition(`the stream '${known.name}' has had messages, so it cannot get keys any more`)
  }
  const grown = (given: unknown, before: number, initial: number) =>
    given === undefined ? before || initial : Math.max(before, given as number)
  const wanted = {
    maxKeys: grown(maxKeys, had.maxKeys, defaults.maxKeys),
    maxBytes: isStore ? grown(maxBytes, had.maxBytes, defaults.maxBytes) : 0,
  }
  state.walked += state.streams.size
  for (const [name, limit] of [['maxKeys', 'storeKeys'] as const, ['maxBytes', 'storeBytes'] as const]) {
    const most = clusterLimit(state, limit)
    const reserved = [...state.streams.values()].reduce((sum, stream) => sum + stream[name], 0)
    if (wanted[name] === had[name] || reserved - had[name] + wanted[name] <= most) continue
    const problem = `streams and stores have reserved ${reserved} of ${most} for ${name}; declare a lower ${name}`
    return atLimit(state, limit, problem)
  }
  return wanted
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
