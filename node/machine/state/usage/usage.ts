/**
 * Counters of each user's quota usage, and of the total usage of all stores. The counters are derived data, and are
 * recomputed when a checkpoint is restored. Queues and connections are counted in `Users` instead, and each protocol
 * counts its own objects.
 */
import type { Quota } from '../../../../wire/model/quotas.ts'
import type { MessageUsage } from '../../base/message-usage.ts'
import { principalOf } from '../../base/received.ts'
import { type Subtotal, Tally, UserTally } from '../../base/tally.ts'

/** The cache of `MessageUsage` objects is cleared when it reaches this size. */
const USAGES_CACHED_MAX = 2 ** 14

/** The amounts that one stream counts toward its creator's quotas and the cluster's limits. Updated by streams.ts. */
export class StreamUsage {
  /**
   * Whether the stream has reserved its full `maxKeys` and `maxBytes` in the quotas. If not, its actual usage counts.
   */
  reservesKeys = true
  reservesBytes = true
  keys = 0
  storeBytes = 0
  partitions = 0
  streamBindings = 0
  /** The usage of the quota `diskBytes` by the stream's delayed messages. Created on first use. */
  delayed: Subtotal | undefined
  /** The number of the stream's delayed messages by quota owner, for the quota `delayedMessages`. */
  delayedMessages: Subtotal | undefined
}

/** What a customer had of a quota when that got shares. It is valid unless the quota is lowered below `limit`. */
interface Allowance {
  readonly amount: number
  readonly limit: number
}

export class Usage {
  // The following counters are keyed by the quota owner of each message or value.
  readonly diskBytes = new UserTally()
  readonly queuedMessages = new UserTally()
  readonly deadLetters = new Tally(principalOf)
  readonly delayedMessages = new UserTally()
  readonly redisKeys = new UserTally()
  readonly redisBytes = new UserTally()
  // The following counters are keyed by the creator of each stream.
  readonly keys = new UserTally()
  readonly storeBytes = new UserTally()
  readonly partitions = new UserTally()
  readonly streamBindings = new UserTally()
  /** The bindings of queues to topics, by the creator of each queue. `Exchanges` counts the other bindings. */
  readonly topicBindings = new UserTally()
  // The following counters are keyed by the user of each session.
  readonly consumers = new UserTally()
  readonly responders = new UserTally()
  /** The cluster-wide usage that counts toward the limits `storeKeys` and `storeBytes`. */
  readonly cluster = { keys: 0, storeBytes: 0 }
  /** By customer (shares.ts). Unlike the counters, checkpoints store them. They never change after the upgrade. */
  allowances = new Map<string, { [Q in Quota]?: Allowance }>()
  /**
   * The quota owner of the messages in the frame that is being applied (quota-owners.ts). It is undefined between
   * frames, and so is not part of the state.
   */
  quotaOwner: string | undefined
  /** The principal who sends that frame's messages. It is the quota owner of their copies in queues. */
  sender: string | undefined
  /** The session of the publish frame that is being applied. */
  session: number | undefined
  /** Caches `MessageUsage` objects by quota owner and size, so that a long backlog's messages share their metadata. */
  readonly #usages = new Map<string, Map<number, MessageUsage>>()
  #cached = 0

  ofMessage(
    quotaOwner: string,
    bytes: number,
    customer?: string,
    isQueuedWhenDead = customer !== quotaOwner,
  ): MessageUsage {
    // No principal contains a line break.
    const owners = customer === undefined || customer === quotaOwner ? quotaOwner : `${quotaOwner}\n${customer}`
    const key = 4 * bytes + 2 * Number(customer === undefined) + Number(isQueuedWhenDead)
    const known = this.#usages.get(owners)?.get(key)
    if (known !== undefined) return known
    if (++this.#cached % USAGES_CACHED_MAX === 0) this.#usages.clear()
    const usage = { quotaOwner, bytes, customer, isQueuedWhenDead, totals: this }
    this.#usages.set(owners, (this.#usages.get(owners) ?? new Map<number, MessageUsage>()).set(key, usage))
    return usage
  }
}
