/**
 * Collects the messages of a transaction or a Kafka batch, and then stores them queue by queue. Messages with keys are
 * stored one by one, and that is about twice as fast while the queue's indexes stay in the CPU's cache.
 */

import type { PublishFrame } from '../../../wire/frames/publish.ts'
import { FAN_OUT_WRITERS_MAX } from '../base/constants.ts'
import type { Queue, State } from '../state/state.ts'

/** Stores certain messages in a queue, and returns the number of stored ranges. */
export type QueueWriter = (queue: Queue) => number

export class FanOutBuffer {
  readonly #writers = new Map<Queue, QueueWriter[]>()
  #count = 0

  /** Returns a buffer if the frame has keys or priorities. Earlier machine versions store message by message. */
  static for({ rules }: State, frame: PublishFrame): FanOutBuffer | undefined {
    return rules.countsSeparateMessages && frame.isOrdered ? new FanOutBuffer() : undefined
  }

  add(queues: readonly Queue[], write: QueueWriter): void {
    for (const queue of queues) {
      const writers = this.#writers.get(queue)
      if (writers === undefined) this.#writers.set(queue, [write])
      else writers.push(write)
    }
    if (++this.#count === FAN_OUT_WRITERS_MAX) this.flush()
  }

  /** Stores the collected messages. Call this before anything else reads or changes their queues. */
  flush(): void {
    if (this.#count === 0) return
    for (const [queue, writers] of this.#writers) for (const write of writers) write(queue)
    this.#writers.clear()
    this.#count = 0
  }
}
