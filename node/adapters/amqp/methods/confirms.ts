/** Tells a client which of its publishes the cluster has stored. One method can cover all decisions of a turn. */
import type { Method } from '../codec/types.ts'

export class Confirms {
  readonly #send: (method: Method) => void
  #last = 0
  /** The lowest publish without a decision. */
  #undecided = 1
  /** Decided publishes behind that one. */
  readonly #ahead = new Set<number>()
  /** Stored publishes that the client does not know of yet. */
  #stored: number[] = []

  constructor(send: (method: Method) => void) {
    this.#send = send
  }

  /** Returns the number of the next publish. */
  next(): number {
    return ++this.#last
  }

  store(publish: number): void {
    // All outcomes of a frame are told in one turn, before this microtask runs.
    if (this.#stored.length === 0) queueMicrotask(() => this.#tell())
    this.#stored.push(publish)
    this.#ahead.add(publish)
  }

  refuse(publish: number): void {
    this.#ahead.add(publish)
    this.#send({ name: 'basic.nack', deliveryTag: publish, multiple: false, requeue: false })
  }

  #tell(): void {
    while (this.#ahead.delete(this.#undecided)) this.#undecided++
    const stored = this.#stored
    this.#stored = []
    // Refused ones among them are known to the client already.
    const covered = stored.filter((publish) => publish < this.#undecided)
    if (covered.length > 0)
      this.#ack(
        covered.reduce((a, b) => Math.max(a, b)),
        covered.length > 1,
      )
    for (const publish of stored) if (publish > this.#undecided) this.#ack(publish, false)
  }

  #ack(deliveryTag: number, multiple: boolean): void {
    this.#send({ name: 'basic.ack', deliveryTag, multiple })
  }
}
