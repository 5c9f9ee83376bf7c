/**
 * Counters of what each user has of the resources that quotas limit, and of what all stores have together. They are
 * derived data: a restore counts them again. `Users` counts queues and connections, and each protocol its own objects.
 */
import type { Charge } from '../../base/charge.ts'
import { type Subtotal, Tally } from '../../base/tally.ts'

/** The number of shared `Charge` objects at which their cache is emptied. */
const CHARGES_CACHED_MAX = 2 ** 14

/** What one stream adds to the counters of its creator and of the cluster. streams.ts keeps it current. */
export class StreamUsage {
  /**
   * Whether the stream counts with its `maxKeys`, and with its `maxBytes`. If not, it counts with the
   * keys or bytes that it has.
   */
  reservesKeys = true
  reservesBytes = true
  keys = 0
  storeBytes = 0
  partitions = 0
  streamBindings = 0
  /** What its delayed messages count toward the quota `diskBytes`. Undefined if none ever counted. */
  delayed: Subtotal | undefined
  /** Likewise for the quota `delayedMessages`. */
  delayedMessages: Subtotal | undefined
}

export class Usage {
  // By the payer of each message or value.
  readonly diskBytes = new Tally()
  readonly queuedMessages = new Tally()
  readonly delayedMessages = new Tally()
  readonly redisKeys = new Tally()
  readonly redisBytes = new Tally()
  // By the creator of each stream.
  readonly keys = new Tally()
  readonly storeBytes = new Tally()
  readonly partitions = new Tally()
  readonly streamBindings = new Tally()
  /** The bindings of queues to topics, by the creator of each queue. `Exchanges` counts the other bindings. */
  readonly topicBindings = new Tally()
  // By the user of each session.
  readonly consumers = new Tally()
  readonly responders = new Tally()
  /** The use of the cluster's limits `storeKeys` and `storeBytes`. */
  readonly cluster = { keys: 0, storeBytes: 0 }
  /**
   * The payer of the messages in the frame that is being applied (payers.ts). It is undefined between frames, and so
   * is not part of the state.
   */
  payer: string | undefined
  /** The session of the publish frame that is being applied. */
  session: number | undefined
  /** A cache, by payer and bytes, so that the messages of a long backlog share their metadata. */
  readonly #charges = new Map<string, Map<number, Charge>>()
  #cached = 0

  charge(payer: string, bytes: number): Charge {
    const known = this.#charges.get(payer)?.get(bytes)
    if (known !== undefined) return known
    if (++this.#cached % CHARGES_CACHED_MAX === 0) this.#charges.clear()
    const charge = { payer, bytes, total: this.diskBytes, messages: this.queuedMessages }
    this.#charges.set(payer, (this.#charges.get(payer) ?? new Map<number, Charge>()).set(bytes, charge))
    return charge
  }
}
