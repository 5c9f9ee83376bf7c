/** The parsed requests of a connection that wait for their turn. */
import { Deque } from '../../../wire/collections/deque.ts'
import type { Request } from './command.ts'

const BYTES_MAX = 1024 * 1024

export class RequestQueue {
  readonly #requests = new Deque<Request>()
  #bytes = 0

  get isEmpty(): boolean {
    return this.#requests.size === 0
  }

  /** No further request should be parsed. */
  get isFull(): boolean {
    return this.#bytes > BYTES_MAX
  }

  get first(): Request | undefined {
    return this.#requests.first
  }

  push(request: Request): void {
    this.#requests.push(request)
    this.#bytes += request.bytes
  }

  /** The requests before the first one that fails the test. They stay in the queue. */
  leading(most: number, test: (request: Request) => boolean): Request[] {
    const requests: Request[] = []
    for (const request of this.#requests) {
      if (requests.length === most || !test(request)) break
      requests.push(request)
    }
    return requests
  }

  /** Removes the leading requests. */
  remove(count: number): void {
    for (let i = 0; i < count; i++) this.#bytes -= this.#requests.shift()!.bytes
  }
}
