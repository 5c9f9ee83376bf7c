/** Publisher confirms. The confirms of one event-loop turn are combined into one `basic.ack` where possible. */
import type { Method } from '../codec/types.ts'

export class Confirms {
  readonly #send: (method: Method) => void
  #last = 0
  /** The lowest sequence number of a publish on this channel that the cluster has neither stored nor rejected yet. */
  #firstPending = 1
  /** The sequence numbers of the finished (stored or rejected) publishes that `#firstPending` has not passed yet. */
  readonly #ahead = new Set<number>()
  /** The sequence numbers of publishes that the cluster has stored, but that are not confirmed to the client yet. */
  #stored: number[] = []

  constructor(send: (method: Method) => void) {
    this.#send = send
  }

  next(): number {
    return ++this.#last
  }

  store(publish: number): void {
    // The cluster's results for one frame arrive synchronously, so a flush in a microtask can confirm them together.
    if (this.#stored.length === 0) queueMicrotask(() => this.#flush())
    this.#stored.push(publish)
    this.#ahead.add(publish)
  }

  reject(publish: number): void {
    this.#ahead.add(publish)
    this.#send({ name: 'basic.nack', deliveryTag: publish, multiple: false, requeue: false })
  }

  #flush(): void {
    while (this.#ahead.delete(this.#firstPending)) this.#firstPending++
    const stored = this.#stored
    this.#stored = []
    // One `basic.ack` confirms all publishes below the first pending one. Rejected publishes among them have already
    // had their `basic.nack`.
    const covered = stored.filter((publish) => publish < this.#firstPending)
    if (covered.length > 0)
      this.#ack(
        covered.reduce((a, b) => Math.max(a, b)),
        covered.length > 1,
      )
    for (const publish of stored) if (publish > this.#firstPending) this.#ack(publish, false)
  }

  #ack(deliveryTag: number, multiple: boolean): void {
    this.#send({ name: 'basic.ack', deliveryTag, multiple })
  }
}
