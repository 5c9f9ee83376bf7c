/**
 * The option `batch` of `queue.consume`: it collects dispatched messages into batches, and reads each message's outcome
 * from what the handler returns. Leases, retries and settlement are those of single messages (handler-subscription.ts).
 */
import { Deque } from '../../wire/collections/deque.ts'
import { MeshError } from '../../wire/errors.ts'
import { isObject } from '../../wire/guards.ts'
import type { Clock } from '../base/clock.ts'
import type { Delivery } from '../message/delivery.ts'
import { PermanentError } from '../message/settlement.ts'
import type { BatchSettings } from './subscribe-options.ts'

export class Batcher {
  readonly #settings: BatchSettings
  readonly #clock: Clock
  /** Handles a batch. Never rejects. */
  readonly #run: (batch: Delivery[]) => Promise<void>
  /** The batches that wait for a running one to end. */
  readonly #complete = new Deque<Delivery[]>()
  #growing: Delivery[] = []
  #running = 0
  #cancelWait = () => {}

  constructor(settings: BatchSettings, clock: Clock, run: (batch: Delivery[]) => Promise<void>) {
    this.#settings = settings
    this.#clock = clock
    this.#run = run
  }

  /** A redelivered message is a batch of its own, so that one bad message cannot use up the attempts of others. */
  add(delivery: Delivery): void {
    const isAlone = delivery.attempt > 1
    if (isAlone) this.#endBatch()
    const size = this.#growing.push(delivery)
    if (isAlone || size === this.#settings.max) this.#endBatch()
    else if (size === 1) this.#wait()
    this.#start()
  }

  /** Removes and returns the messages whose handler has not started. */
  clear(): Delivery[] {
    this.#endBatch()
    const waiting: Delivery[] = []
    while (this.#complete.size > 0) waiting.push(...this.#complete.shift()!)
    return waiting
  }

  #wait(): void {
    const batch = this.#growing
    const end = () => {
      if (this.#growing !== batch) return
      this.#endBatch()
      this.#start()
    }
    if (this.#settings.waitMs === 0) this.#clock.defer(end)
    else this.#cancelWait = this.#clock.setTimer(this.#settings.waitMs, end)
  }

  #endBatch(): void {
    if (this.#growing.length === 0) return
    this.#cancelWait()
    this.#complete.push(this.#growing)
    this.#growing = []
  }

  #start(): void {
    while (this.#running < this.#settings.concurrency && this.#complete.size > 0) {
      const batch = this.#complete.shift()!.filter(({ isOpen }) => isOpen)
      if (batch.length === 0) continue
      this.#running++
      void this.#run(batch).then(() => {
        this.#running--
        this.#start()
      })
    }
  }
}

/** Calls the handler of a batch of `size` messages, and resolves with the outcome of each. */
export async function outcomesOf(size: number, call: () => unknown): Promise<PromiseSettledResult<unknown>[]> {
  try {
    const returned = await call()
    if (!Array.isArray(returned) || !returned.some(isOutcome)) return Array(size).fill({ status: 'fulfilled' })
    if (returned.length === size && returned.every(isOutcome)) return returned
    throw new MeshError('Validation', `the handler must return an outcome for each of its ${size} messages, or none`)
  } catch (error) {
    // Which message is to blame shows only when they come again, one by one.
    const isUnclear = size > 1 && error instanceof PermanentError
    return Array(size).fill({
      status: 'rejected',
      reason: isUnclear ? new Error(error.message, { cause: error }) : error,
    })
  }
}

function isOutcome(value: unknown): value is PromiseSettledResult<unknown> {
  return (
    isObject(value) &&
    (value.status === 'fulfilled' ? 'value' in value : value.status === 'rejected' && 'reason' in value)
  )
}
