/** The deliveries of a channel that its client has not settled, by their tags. */
import { AmqpError } from '../codec/errors.ts'

export type Tagged<Delivery> = readonly [tag: number, delivery: Delivery]

export class Unacknowledged<Delivery> {
  /** The deliveries by tag, in ascending order of the tags. */
  #open = new Map<number, Delivery>()

  deliveries(): IterableIterator<Delivery> {
    return this.#open.values()
  }

  get(tag: number): Delivery | undefined {
    return this.#open.get(tag)
  }

  add(tag: number, delivery: Delivery): void {
    this.#open.set(tag, delivery)
  }

  /**
   * Removes and returns the delivery with this tag. With `multiple` it also removes all earlier deliveries, or all
   * deliveries if the tag is 0. Throws AmqpError 406 if there is no such delivery.
   */
  take(tag: number, multiple: boolean): Tagged<Delivery>[] {
    if (tag === 0 && multiple) return this.takeAll()
    const delivery = this.#open.get(tag)
    if (delivery === undefined) throw new AmqpError(406, `unknown delivery tag ${tag}`)
    const taken: Tagged<Delivery>[] = []
    if (!multiple) taken.push([tag, delivery])
    else {
      for (const entry of this.#open) {
        if (entry[0] > tag) break
        taken.push(entry)
      }
    }
    for (const [each] of taken) this.#open.delete(each)
    return taken
  }

  takeAll(): Tagged<Delivery>[] {
    const taken = [...this.#open]
    this.#open.clear()
    return taken
  }

  /** Makes deliveries unacknowledged again, after the transaction that settled them was rolled back. */
  putBack(taken: readonly Tagged<Delivery>[]): void {
    if (taken.length > 0) this.#open = new Map([...this.#open, ...taken].sort(([a], [b]) => a - b))
  }
}
