/** Runs the reads of a session one at a time, since each may hold a message of maximum size in memory. */
import type { Clock } from '../../../raft/index.ts'
import { within } from '../../base/clock.ts'
import type { Machine } from '../../machine/index.ts'
import type { ClientSession } from '../client-session.ts'

/** If the cluster has a bucket, a read waits at most this long for the previous read. */
const BUCKET_WAIT_MS = 50
/** This many small reads count as one. They share their trips to the disk, and their answers share socket writes. */
const SMALL_READS_MAX = 32
const HAS_GROWN = Symbol('has grown')

/** Small reads that wait for their turn. */
interface Batch {
  readonly reads: (() => Promise<unknown>)[]
  readonly outcomes: Promise<PromiseSettledResult<unknown>[]>
}

export class SerialReads {
  readonly #machine: Pick<Machine, 'bucket'>
  readonly #clock: Clock
  readonly #last = new WeakMap<ClientSession, Promise<unknown>>()
  readonly #batches = new WeakMap<ClientSession, Batch>()

  constructor(machine: Pick<Machine, 'bucket'>, clock: Clock) {
    this.#machine = machine
    this.#clock = clock
  }

  /**
   * Runs `read` after the session's previous read has finished. If the bucket has objects, a slow read may be waiting
   * for a download, so it delays the next read by at most `BUCKET_WAIT_MS`.
   */
  run<Value>(session: ClientSession, read: () => Promise<Value>): Promise<Value> {
    const last = this.#last.get(session) ?? Promise.resolve()
    const readWhenSendable = () => session.untilSendable()?.then(read) ?? read()
    const reading = last.then(readWhenSendable, readWhenSendable)
    const untilSlow = () => within(this.#clock, BUCKET_WAIT_MS, reading).catch(() => {})
    const mayDownload = Boolean(this.#machine.bucket.current?.totals.objects)
    this.#last.set(session, mayDownload ? last.then(untilSlow, untilSlow) : reading)
    return reading
  }

  /**
   * Like `run`, but runs `read` together with the session's other small reads that are waiting. `isSmall` is asked again
   * at its turn, since a value may have grown meanwhile.
   */
  async runSmall(session: ClientSession, read: () => Promise<unknown>, isSmall: () => boolean): Promise<unknown> {
    if (!isSmall()) return await this.run(session, read)
    const waiting = this.#batches.get(session)
    const batch = waiting !== undefined && waiting.reads.length < SMALL_READS_MAX ? waiting : this.#addBatch(session)
    const count = batch.reads.push(() => (isSmall() ? read() : Promise.resolve(HAS_GROWN)))
    const outcome = (await batch.outcomes)[count - 1]!
    if (outcome.status === 'rejected') throw outcome.reason
    return outcome.value === HAS_GROWN ? await this.run(session, read) : outcome.value
  }

  #addBatch(session: ClientSession): Batch {
    const batch: Batch = {
      reads: [],
      outcomes: this.run(session, () => {
        if (this.#batches.get(session) === batch) this.#batches.delete(session)
        return Promise.allSettled(batch.reads.map((read) => read()))
      }),
    }
    this.#batches.set(session, batch)
    return batch
  }
}
