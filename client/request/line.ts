/** Requests that wait, first in, first out. Any of them can leave in constant time. */
import { Deque } from '../../wire/collections/deque.ts'

/** Requests that have left stay in the deque until it is this much longer than twice the number of the others. */
const LEFT_MAX = 64

export interface Lined {
  /** The line in which the request waits. */
  line: object | undefined
}

export class Line<T extends Lined> {
  readonly #requests = new Deque<T>()
  #size = 0

  get size(): number {
    return this.#size
  }

  /** The line must not be empty. */
  get first(): T {
    while (this.#requests.first!.line !== this) this.#requests.shift()
    return this.#requests.first!
  }

  push(request: T): void {
    request.line = this
    this.#requests.push(request)
    this.#size++
  }

  remove(request: T): void {
    request.line = undefined
    if (--this.#size === 0) this.#requests.clear()
    else if (this.#requests.size > 2 * this.#size + LEFT_MAX) this.#requests.retain(({ line }) => line === this)
  }
}
