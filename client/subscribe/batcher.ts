/**
 * The option `batch` of `queue.consume`: it collects dispatched messages into batches, and calls their handler. Leases,
 * retries and settlement are those of single messages (handler-subscription.ts).
 */
import { Deque } from '../../wire/collections/deque.ts'
import { isObject } from '../../wire/guards.ts'
import type { Clock } from '../base/clock.ts'
import { type Delivery, untilAllHeld } from '../message/delivery.ts'
import { PermanentError } from '../message/settlement.ts'
import type { BatchSettings } from './subscribe-options.ts'

interface BatchOwner {
  readonly queue: string | undefined
  /** Handles a batch. Never rejects. */
  run(batch: Delivery[]): Promise<void>
  /** Called when there is room for further messages. */
  dispatch(): void
  /** Whether a message is being validated, and so is about to be added. */
  isValidating(): boolean
}

export class Batcher {
  readonly #settings: BatchSettings
  readonly #clock: Clock
  readonly #owner: BatchOwner
  /** The batches that wait for a running one to end. */
  readonly #complete = new Deque<Delivery[]>()
  #growing: Delivery[] = []
  #isDue = false
  #running = 0
  /** True while the next batch waits for the cluster to confirm its leases. */
  #isAsking = false
  #cancelWait = () => {}

  constructor(settings: BatchSettings, clock: Clock, owner: BatchOwner) {
    this.#settings = settings
    this.#clock = clock
    this.#owner = owner
  }

  /**
   * Messages stay in the consumer's buffer until a handler is free, so that a backlog gives full batches. They are
   * validated one at a time, which keeps their order.
   */
  get hasRoom(): boolean {
    return this.#running < this.#settings.concurrency && !this.#isAsking && !this.#owner.isValidating()
  }

  /** A message that may have failed is a batch of its own, so that it cannot use up the attempts of others. */
  add(delivery: Delivery): void {
    const isAlone = mayHaveFailed(delivery, this.#owner.queue)
    if (isAlone) this.#endBatch()
    const size = this.#growing.push(delivery)
    if (isAlone || size === this.#settings.max) this.#endBatch()
    else if (size === 1) this.#wait(delivery)
    this.#start()
  }

  /** Call it after each dispatch, since a batch that is due waits for the messages that are being validated. */
  startIfDue(): void {
    if (!this.#isDue || this.#owner.isValidating()) return
    this.#endBatch()
    this.#start()
  }

  /** Removes and returns the messages whose handler has not started. */
  clear(): Delivery[] {
    this.#endBatch()
    const waiting: Delivery[] = []
    while (this.#complete.size > 0) waiting.push(...this.#complete.shift()!)
    return waiting
  }

  #wait({ lease }: Delivery): void {
    const batch = this.#growing
    const end = () => {
      if (this.#growing !== batch) return
      this.#isDue = true
      this.startIfDue()
    }
    // The handler needs the other half of the lease.
    const waitMs = Math.min(this.#settings.waitMs, (lease!.visibilityTimeoutMs + lease!.extendMaxMs) / 2)
    if (waitMs === 0) this.#clock.defer(end)
    else this.#cancelWait = this.#clock.setTimer(waitMs, end)
  }

  #endBatch(): void {
    if (this.#growing.length === 0) return
    this.#cancelWait()
    this.#isDue = false
    this.#complete.push(this.#growing)
    this.#growing = []
  }

  #start(): void {
    while (this.#running < this.#settings.concurrency && this.#complete.size > 0 && !this.#isAsking) {
      // A batch may have waited for further messages or for a handler, and the process may have paused meanwhile.
      const asking = untilAllHeld(this.#complete.first!, this.#clock.now())
      if (asking !== undefined) return void this.#startAfter(asking)
      const batch = this.#complete.shift()!.filter(({ isOpen }) => isOpen)
      if (batch.length === 0) continue
      this.#running++
      void this.#owner.run(batch).then(() => {
        this.#running--
        this.#start()
        this.#owner.dispatch()
      })
    }
  }

  async #startAfter(asking: Promise<unknown>): Promise<void> {
    this.#isAsking = true
    await asking
    this.#isAsking = false
    this.#start()
    this.#owner.dispatch()
  }
}

/** A redrive resets the attempts, so only its records show that a message has failed in this queue before. */
function mayHaveFailed({ attempt, row }: Delivery, queue: string | undefined): boolean {
  if (attempt > 1 && row.neverFailed !== true) return true
  if (row.deaths === undefined) return false
  return row.deaths.some((death) => death.queue === queue && (death.reason === 'failed' || death.reason === 'rejected'))
}

/**
 * Calls the handler of a batch of `size` messages. Rejects if it throws, or returns an array with a failure. A place in
 * that array does not tell which message has failed, since the handler may have sorted or grouped the messages.
 */
export async function callForBatch(size: number, call: () => unknown): Promise<void> {
  try {
    const returned = await call()
    for (const outcome of Array.isArray(returned) ? await Promise.allSettled(returned) : []) {
      const item: unknown = outcome.status === 'fulfilled' ? outcome.value : outcome
      if (item instanceof Error) throw item
      if (isRejection(item)) throw item.reason
    }
  } catch (error) {
    // Which message is to blame shows only when they come again, one by one.
    throw size > 1 && error instanceof PermanentError ? new Error(error.message, { cause: error }) : error
  }
}

/** A row of a database may have these two fields too, but then it has others. */
function isRejection(value: unknown): value is PromiseRejectedResult {
  return isObject(value) && value.status === 'rejected' && 'reason' in value && Object.keys(value).length === 2
}
