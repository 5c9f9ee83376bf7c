/**
 * A wait queue for the writers of each contended key. A command such as INCR is applied only if its key has not changed
 * since it was planned, so a client or a shared pipeline that writes the key without a break would defeat every other
 * writer for ever. A writer that loses a conflict therefore joins the key's wait queue. Each node sees all conflicts in
 * the log, and holds back its writes of the key while another writer is at the head of that queue.
 *
 * The wait queues only make conflicts rare. The conditions in the pipelines keep the writes correct without them.
 */
import type { PipelineResult } from '../../../../wire/redis/results.ts'
import type { Clock } from '../../shared/adapter.ts'

/**
 * The timeout for the first writer in a wait queue, in round trips (but at least `HEAD_MS_MIN`). The writer is then
 * removed from the queue, since it may never retry its write.
 */
const HEAD_ROUND_TRIPS = 4
const HEAD_MS_MIN = 20
const HEAD_MS_MAX = 1_000
/** The most keys that have a wait queue at one time. */
const KEYS_MAX = 1_024

/**
 * A writer in a wait queue. An object stands for a shared pipeline of this node. A string is a node's id, and stands
 * for all remaining writers of that node together.
 */
export type Writer = object | string

interface WaitQueue {
  readonly writers: Writer[]
  /** The callbacks to run when the first writer leaves this wait queue. */
  readonly waiters: (() => void)[]
  cancelTimer(): void
}

export class KeyWaitQueues {
  /** The time from sending the last shared pipeline until it was applied. */
  roundTripMs = 0
  readonly #clock: Pick<Clock, 'setTimer'>
  readonly #onHeadLeft: () => void
  /** A writer joins a key's queue when its write fails with a conflict, and leaves when the write succeeds. */
  readonly #queues = new Map<string, WaitQueue>()

  constructor(clock: Pick<Clock, 'setTimer'>, onHeadLeft: () => void) {
    this.#clock = clock
    this.#onHeadLeft = onHeadLeft
  }

  isContended(name: string): boolean {
    return this.#queues.has(name)
  }

  mustWait(name: string, writer: Writer): boolean {
    return (this.#queues.get(name)?.writers[0] ?? writer) !== writer
  }

  /** The key must be contended. */
  untilHeadLeaves(name: string): Promise<void> {
    return new Promise((resolve) => void this.#queues.get(name)!.waiters.push(resolve))
  }

  /** Must be called for every pipeline in the log. */
  observe(writer: Writer, { checkedKeys, conflict }: Pick<PipelineResult, 'checkedKeys' | 'conflict'>): void {
    if (this.#queues.size > 0) for (const name of checkedKeys ?? []) this.#leave(name, writer)
    if (conflict === undefined) return
    const queue = this.#queues.get(conflict)
    if (queue === undefined && this.#queues.size < KEYS_MAX) this.#startHeadTimeout(conflict, [writer])
    else if (queue?.writers.includes(writer) === false) queue.writers.push(writer)
  }

  #startHeadTimeout(name: string, writers: Writer[]): void {
    const timeoutMs = Math.min(HEAD_MS_MAX, Math.max(HEAD_MS_MIN, HEAD_ROUND_TRIPS * this.roundTripMs))
    this.#queues.set(name, {
      writers,
      waiters: [],
      cancelTimer: this.#clock.setTimer(timeoutMs, () => this.#leave(name, writers[0]!)),
    })
  }

  #leave(name: string, writer: Writer): void {
    const queue = this.#queues.get(name)
    const place = queue?.writers.indexOf(writer) ?? -1
    if (queue === undefined || place < 0) return
    queue.writers.splice(place, 1)
    if (place > 0) return
    queue.cancelTimer()
    if (queue.writers.length === 0) this.#queues.delete(name)
    else this.#startHeadTimeout(name, queue.writers)
    for (const wake of queue.waiters) wake()
    this.#onHeadLeft()
  }
}
