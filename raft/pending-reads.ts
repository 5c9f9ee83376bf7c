/**
 * The linearizable reads that wait in the driver (dissertation §6.4). The reads of one event-loop turn share one
 * request id. When a leader has confirmed the request, they resolve as soon as the state machine has applied that far.
 *
 * A retry always gets a new request id, so that a stale response cannot match it (trap 10). The driver creates the
 * promises and passes in the time.
 */
import type { ReadResult } from './base/ready.ts'
import type { LogIndex } from './base/types.ts'

/** No leader confirmed the read in time, or the driver stopped. Nothing was read; it may be tried again. */
export class ReadUnavailable extends Error {
  override readonly name = 'ReadUnavailable'
}

export interface Reader {
  readonly resolve: (index: LogIndex) => void
  readonly reject: (error: ReadUnavailable) => void
  readonly deadlineMs: number
}

/** Readers that wait until `index` is applied. */
interface Confirmed {
  readonly index: LogIndex
  readonly readers: readonly Reader[]
}

/** The most readers that may wait. Beyond it new readers are rejected. */
const READERS_MAX = 10_000

/** A request without a response for this many ticks counts as lost, and is retried. */
const ASK_AGAIN_TICKS = 20

/** Invariant: each pending reader is in exactly one of the four collections below, and #count is their number. */
export class Readers {
  /** Readers for which a request is sent in this event-loop turn. */
  #gathered: Reader[] = []
  /** Readers whose request was rejected. The next tick retries it. */
  #resting: Reader[] = []
  readonly #asked = new Map<number, { readonly readers: Reader[]; readonly tick: number }>()
  #confirmed: Confirmed[] = []
  #count = 0
  #tick = 0
  #lastRequestId: number

  /**
   * `firstRequestId` should be random, so that a response to an earlier process of this node never matches a request
   * of this one.
   */
  constructor(firstRequestId: number) {
    this.#lastRequestId = firstRequestId
  }

  /** Whether any read is pending, so that ticks are needed. */
  get isWaiting(): boolean {
    return this.#count > 0
  }

  add(reader: Reader): void {
    if (this.#count >= READERS_MAX) {
      reader.reject(new ReadUnavailable(`more than ${READERS_MAX} reads are waiting`))
      return
    }
    this.#count++
    this.#gathered.push(reader)
  }

  /** Returns a new request id for all batched readers; undefined if there are none. */
  takeRequest(): number | undefined {
    if (this.#gathered.length === 0) return undefined
    this.#lastRequestId++
    this.#asked.set(this.#lastRequestId, { readers: this.#gathered, tick: this.#tick })
    this.#gathered = []
    return this.#lastRequestId
  }

  answered({ requestId, index }: ReadResult): void {
    const asked = this.#asked.get(requestId)
    if (asked === undefined) return
    this.#asked.delete(requestId)
    if (index < 0) this.#resting.push(...asked.readers)
    else this.#confirmed.push({ index, readers: asked.readers })
  }

  applied(index: LogIndex): void {
    if (this.#confirmed.length === 0) return
    const still: Confirmed[] = []
    for (const group of this.#confirmed) {
      if (group.index > index) {
        still.push(group)
        continue
      }
      this.#count -= group.readers.length
      for (const reader of group.readers) reader.resolve(group.index)
    }
    this.#confirmed = still
  }

  /** Rejects the readers whose deadline has passed, and retries the requests that were rejected or lost. */
  tick(nowMs: number): void {
    this.#tick++
    if (this.#count === 0) return
    for (const [requestId, { readers, tick }] of this.#asked) {
      if (this.#tick - tick < ASK_AGAIN_TICKS) continue
      this.#asked.delete(requestId)
      this.#resting.push(...readers)
    }
    this.#gathered = this.#expire([...this.#gathered, ...this.#resting], nowMs)
    this.#resting = []
    this.#confirmed = this.#confirmed.map((group) => ({ ...group, readers: this.#expire(group.readers, nowMs) }))
    for (const [requestId, asked] of this.#asked) {
      this.#asked.set(requestId, { ...asked, readers: this.#expire(asked.readers, nowMs) })
    }
  }

  #expire(readers: readonly Reader[], nowMs: number): Reader[] {
    const late = readers.filter((reader) => reader.deadlineMs <= nowMs)
    this.#count -= late.length
    for (const reader of late) reader.reject(new ReadUnavailable('no leader confirmed the read in time'))
    return readers.filter((reader) => reader.deadlineMs > nowMs)
  }

  /** Rejects all readers, since the driver stops. */
  abandon(reason: string): void {
    const groups = [...this.#asked.values(), ...this.#confirmed]
    const all = [...this.#gathered, ...this.#resting, ...groups.flatMap((group) => group.readers)]
    this.#gathered = []
    this.#resting = []
    this.#asked.clear()
    this.#confirmed = []
    this.#count = 0
    for (const reader of all) reader.reject(new ReadUnavailable(reason))
  }
}
