/**
 * The broadcasts that have reached this node, and wait for their fan-out. They are delivered in order, and count toward
 * the budget for unsent bytes. A batch is answered only after its delivery, so its sender's window is the backpressure.
 */
import { Deque } from '../../../wire/collections/deque.ts'
import { rowBytes } from '../../../wire/frames/split.ts'
import { limits } from '../../../wire/limits.ts'
import type { Broadcast } from '../../base/broadcast-listener.ts'
import type { SendBudget } from '../../base/send-budget.ts'
import { FanOut } from './fan-out.ts'
import type { Listeners } from './listeners.ts'

/** Beyond this many bytes, further batches are dropped. Only senders that no longer wait for this node get there. */
export const INBOX_BYTES_MAX = 64 * 1024 * 1024
/** The heap that a waiting broadcast or batch takes, apart from its bytes. */
const OBJECT_BYTES = 256

/** The memory that a broadcast takes while it waits. */
export function heldBytesOf([channel, , message]: Broadcast): number {
  return OBJECT_BYTES + rowBytes(message, channel)
}

interface Batch {
  readonly broadcasts: readonly Broadcast[]
  readonly bytes: number
  readonly arrivedMs: number
  readonly done: (counts: number[]) => void
}

/** Broadcasts that were lost, the last of them at `atMs`. */
interface Gap {
  count: number
  atMs: number
}

export class Inbox {
  readonly #listeners: Listeners
  readonly #budget: SendBudget
  readonly #items = new Deque<Batch | Gap>()
  /** The last item, if that is a gap. */
  #lastGap: Gap | undefined
  #bytes = 0
  #isRunning = false

  constructor(listeners: Listeners, budget: SendBudget) {
    this.#listeners = listeners
    this.#budget = budget
  }

  /** Calls `done` with the number of listeners of each broadcast, perhaps before this returns. */
  add(broadcasts: readonly Broadcast[], nowMs: number, done: Batch['done']): void {
    if (this.#bytes > INBOX_BYTES_MAX) {
      if (broadcasts.length > 0) this.addGap(broadcasts.length, nowMs)
      return done([])
    }
    const bytes = broadcasts.reduce((sum, broadcast) => sum + heldBytesOf(broadcast), OBJECT_BYTES)
    this.#hold(bytes)
    this.#lastGap = undefined
    this.#items.push({ broadcasts, bytes, arrivedMs: nowMs, done })
    this.#start()
  }

  /** Tells the listeners of lost broadcasts, after the messages that wait. */
  addGap(count: number, atMs: number): void {
    if (this.#lastGap === undefined) {
      this.#lastGap = { count: 0, atMs }
      this.#items.push(this.#lastGap)
    }
    this.#lastGap.count += count
    this.#lastGap.atMs = Math.max(this.#lastGap.atMs, atMs)
    this.#start()
  }

  #hold(bytes: number): void {
    this.#bytes += bytes
    this.#budget.add(bytes)
  }

  #start(): void {
    if (this.#isRunning) return
    this.#isRunning = true
    this.#budget.writes.run(this.#deliverAll())
  }

  *#deliverAll(): Generator<number, void> {
    while (this.#items.size > 0) {
      const item = this.#items.first!
      if ('count' in item) {
        this.#items.shift()
        if (item === this.#lastGap) this.#lastGap = undefined
        yield* this.#listeners.missed(item.count, item.atMs)
        continue
      }
      const batches = this.#takeBatches()
      const all = batches.length === 1 ? item.broadcasts : batches.flatMap(({ broadcasts }) => broadcasts)
      const counts = yield* new FanOut(this.#listeners, all, (sinceMs) => countBefore(batches, sinceMs)).run()
      let first = 0
      for (const { broadcasts, bytes, done } of batches) {
        this.#hold(-bytes)
        done(counts.slice(first, first + broadcasts.length))
        first += broadcasts.length
      }
    }
    this.#isRunning = false
  }

  /** Small batches that have accumulated share one fan-out. So a node that is behind needs fewer writes for a message. */
  #takeBatches(): Batch[] {
    const batches = [this.#items.shift() as Batch]
    let { bytes } = batches[0]!
    for (let next = this.#items.first; next !== undefined && 'bytes' in next; next = this.#items.first) {
      bytes += next.bytes
      if (bytes > 2 * limits.frameBytesTarget) break
      batches.push(next)
      this.#items.shift()
    }
    return batches
  }
}

/** How many of the broadcasts had arrived before this time. */
function countBefore(batches: readonly Batch[], timeMs: number): number {
  let count = 0
  for (const { broadcasts, arrivedMs } of batches) {
    if (arrivedMs >= timeMs) break
    count += broadcasts.length
  }
  return count
}
