/** Checks messages against quotas before they are stored. */

import type { PublishFrame } from '../../../../wire/frames/publish.ts'
import { hasClaims, userNameOf } from '../../../../wire/model/permissions/principal.ts'
import type { Quota } from '../../../../wire/model/quotas.ts'
import { atLimit, clusterLimit } from '../../base/cluster-limits.ts'
import { MESSAGE_OVERHEAD_BYTES } from '../../base/message-usage.ts'
import type { Rejection } from '../outcomes.ts'
import { quotaRejection, roomInQuota } from '../quotas.ts'
import type { Route, State, Stream } from '../state.ts'
import { bytesOfCopies } from './quota-owners.ts'
import { valueQuotasOf } from './streams.ts'

const limitNames = { keys: 'storeKeys', storeBytes: 'storeBytes' } as const

/**
 * Checks a series of messages against users' quotas and the cluster's store limits, before any message is stored. Each
 * message is checked as if the earlier messages were stored already. A write that adds no usage always passes, so a
 * user above a quota can still overwrite and delete.
 */
export class PlannedUsage {
  readonly #state: State
  readonly #byQuota = new Map<string, number>()
  readonly #ofStores = { keys: 0, storeBytes: 0 }
  /** The bytes that the message being checked will add to stores, for the quota `diskBytes`. */
  #valueBytes = 0

  constructor(state: State) {
    this.#state = state
  }

  /**
   * Adds a write to a store to the user's planned usage. `keys` and `bytes` are the changes, and may be negative.
   * Returns a rejection if a quota would be exceeded.
   */
  addValue(quotaOwner: string, stream: Stream, keys: number, bytes: number): Rejection | undefined {
    const quotas = valueQuotasOf(stream)
    this.#valueBytes += bytes + keys * MESSAGE_OVERHEAD_BYTES
    return quotas && (this.add(quotaOwner, quotas[0], keys) ?? this.add(quotaOwner, quotas[1], bytes))
  }

  /**
   * Adds a message's copies in queues and uncompacted streams to the planned usage. Returns a rejection if a quota
   * would be exceeded. Call it after `addValue`.
   */
  addCopies(quotaOwner: string, size: number, queues: number, streams: number): Rejection | undefined {
    const bytes = this.#valueBytes + bytesOfCopies(size, queues, streams)
    this.#valueBytes = 0
    return this.add(quotaOwner, 'diskBytes', bytes) ?? this.add(quotaOwner, 'queuedMessages', queues)
  }

  /**
   * Adds keys or bytes to the planned usage of a store that has reserved no capacity. Returns a rejection if the
   * cluster's limit or the creator's quota would be exceeded. `creator` is empty if no quota applies.
   */
  addToStore(creator: string, name: keyof typeof limitNames, more: number): Rejection | undefined {
    const state = this.#state
    this.#ofStores[name] += more
    const most = clusterLimit(state, limitNames[name])
    if (more <= 0 || state.usage.cluster[name] + this.#ofStores[name] <= most) return this.add(creator, name, more)
    const what = name === 'keys' ? 'keys' : 'bytes'
    return atLimit(state, limitNames[name], `streams and stores would have reserved or used more than ${most} ${what}`)
  }

  /** Adds `more` to the user's planned usage of a quota. Returns a rejection if an increase exceeds the quota. */
  add(user: string, quota: Quota, more: number): Rejection | undefined {
    if (more === 0 || this.#state.users.get(user)?.quotas[quota] === undefined) return undefined
    const key = `${quota} ${userNameOf(user)}`
    const planned = (this.#byQuota.get(key) ?? 0) + more
    this.#byQuota.set(key, planned)
    return more > 0 ? quotaRejection(this.#state, user, quota, planned) : undefined
  }
}

/**
 * Checks the messages from `first` to `end` against the user's quotas. Returns the number of the first message that
 * does not fit, or `end` if all fit. Returns a rejection if no message fits. The route must not include a store.
 */
export function endWithinQuota(
  state: State,
  quotaOwner: string,
  { queues, streams = [] }: Route,
  frame: PublishFrame,
  first: number,
  end: number,
): number | Rejection {
  const room = roomInQuota(state, quotaOwner, 'diskBytes')
  const copiesMax = roomInQuota(state, quotaOwner, 'queuedMessages')
  // Bytes in streams change a principal's share of the quota, so its room must be computed again for each message.
  const last = streams.length > 0 && hasClaims(state.usage.sender ?? '') ? first + 1 : end
  for (let i = first, bytes = 0; i < last; i++) {
    bytes += bytesOfCopies(frame.size(i), queues.length, streams.length)
    if (bytes > room) return i > first ? i : quotaRejection(state, quotaOwner, 'diskBytes', bytes)!
    const copies = (i - first + 1) * queues.length
    if (copies > copiesMax) return i > first ? i : quotaRejection(state, quotaOwner, 'queuedMessages', copies)!
  }
  return last
}
