/**
 * One stay of a message in a queue, while its events are read. A purge names no messages, so this file has the rules by
 * which a purge is taken as the end of a stay. Where they leave a doubt, the answer says less.
 */
import type { Client, Copy } from './findings.ts'
import { DELETES_QUEUE, EXPIRES, HAS_IN_FLIGHT, MOVES, type QueueRow, SPARES_DELAYED } from './format.ts'

/** Where a message is in the log. A backfill gives it a further position. */
export interface LogPosition {
  readonly index: number
  readonly position: number
}

export interface Purge {
  readonly atMs: number
  readonly by: Client | undefined
  /** The bits of a `CLEARED` event. */
  readonly bits: number
}

export class Stay {
  readonly copy: Copy
  readonly queue: QueueRow
  readonly at: LogPosition
  isOpen = true
  /** Whether the queue had the message when it was asked. Undefined if it was not asked. */
  isQueued: boolean | undefined
  /** Whether a gap follows the last event. */
  #hasGap = false
  /** The first purge after the last event. */
  #purge: Purge | undefined
  /** Set if `#purge` may have spared the message, which a later one has then dropped: the end that holds for all. */
  #ambiguousEnd: Copy['end'] | undefined

  constructor(queue: QueueRow, at: LogPosition, arrivedMs: number) {
    this.queue = queue
    this.at = at
    this.copy = { queue: queue.queue, arrivedMs, attempts: [], end: 'queued' }
  }

  /** Whether the message may have left without an event of its own. */
  get isDoubtful(): boolean {
    return this.#hasGap || this.#purge !== undefined
  }

  /** An event shows that the message was still in the queue. */
  seen(): void {
    this.#hasGap = false
    this.#purge = this.#ambiguousEnd = undefined
    this.isQueued = undefined
    for (const field of ['state', 'holder', 'heldSinceMs', 'heldAttempt'] as const) delete this.copy[field]
  }

  missed(): void {
    this.#hasGap = true
  }

  purged(purge: Purge): void {
    const { bits } = purge
    const earlier = this.#purge?.bits
    // A message that was in flight at a purge has an event later, unless its queue is deleted first.
    const mayHaveHeld = bits & DELETES_QUEUE && bits & HAS_IN_FLIGHT && earlier! & HAS_IN_FLIGHT
    if (earlier === undefined) this.#purge = purge
    else if (earlier & SPARES_DELAYED || mayHaveHeld)
      this.#ambiguousEnd = (this.#ambiguousEnd ?? endOf(earlier)) === endOf(bits) ? endOf(bits) : 'unknown'
    if (bits & DELETES_QUEUE || (bits & (HAS_IN_FLIGHT | SPARES_DELAYED)) === 0) this.vanish()
  }

  /** The queue no longer has the message, and no event has named it. */
  vanish(): void {
    const purge = this.#purge
    if (this.#hasGap || purge === undefined) this.close('unknown')
    else if (this.#ambiguousEnd !== undefined) this.close(this.#ambiguousEnd)
    else if (endOf(purge.bits) !== 'purged') this.close(endOf(purge.bits), purge.atMs, purge.by)
    else this.close('purged', purge.atMs, purge.by, purge.bits & DELETES_QUEUE ? 'deleted' : undefined)
  }

  close(end: Copy['end'], endedMs?: number, by?: Client, reason?: Copy['reason']): void {
    this.seen()
    this.isOpen = false
    Object.assign(this.copy, { end }, endedMs !== undefined && { endedMs }, by && { by }, reason && { reason })
  }
}

function endOf(bits: number): Copy['end'] {
  return bits & EXPIRES ? 'expired' : bits & MOVES ? 'moved' : 'purged'
}
