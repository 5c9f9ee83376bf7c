/** The parsed requests of a connection that wait for their turn. */
import { Deque } from '../../../wire/collections/deque.ts'
import type { Request } from './command.ts'

const BYTES_MAX = 2 * 1024 * 1024
/**
 * The overhead that a request and each of its arguments add to the queue's size. This bounds the work of filling the
 * queue with tiny requests.
 */
const OVERHEAD_BYTES = 96

const sizeOf = ({ args, bytes }: Request): number => bytes + OVERHEAD_BYTES * (1 + args.length)

export class RequestQueue {
  readonly #requests = new Deque<Request>()
  #bytes = 0
  /** Blank lines need no reply and are not kept. They count towards the queue's size until the next `remove`. */
  #blankBytes = 0

  get isEmpty(): boolean {
    return this.#requests.size === 0 && this.#blankBytes === 0
  }

  /** Whether the waiting requests exceed the queue's size limit, so that the connection should stop parsing input. */
  get isFull(): boolean {
    return this.#bytes + this.#blankBytes > BYTES_MAX
  }

  get first(): Request | undefined {
    return this.#requests.first
  }

  push(request: Request): void {
    if (request.args.length === 0) this.#blankBytes += sizeOf(request)
    else {
      this.#requests.push(request)
      this.#bytes += sizeOf(request)
    }
  }

  /**
   * Returns up to `most` requests from the front, stopping at the first that fails the test. They stay in the queue.
   */
  leading(most: number, test: (request: Request) => boolean): Request[] {
    const requests: Request[] = []
    for (const request of this.#requests) {
      if (requests.length === most || !test(request)) break
      requests.push(request)
    }
    return requests
  }

  remove(count: number): void {
    for (let i = 0; i < count; i++) this.#bytes -= sizeOf(this.#requests.shift()!)
    this.#blankBytes = 0
  }
}
