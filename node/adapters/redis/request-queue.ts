/** The parsed requests of a connection that wait for their turn. */
import { Deque } from '../../../wire/collections/deque.ts'
import type { Request, Services } from './command.ts'

const BYTES_MAX = 2 * 1024 * 1024
/**
 * The limit on the parsed requests of all connections together. Above it, each connection may queue only an equal share
 * of the limit. A running request takes several times its size on the heap, and thousands of clients may send long
 * pipelines at once.
 */
export const NODE_REQUEST_BYTES_MAX = 4 * 1024 * 1024
/**
 * The overhead that a request and each of its arguments add to the queue's size. This bounds the work of filling the
 * queue with tiny requests.
 */
const OVERHEAD_BYTES = 96

const sizeOf = ({ args, bytes }: Request): number => bytes + OVERHEAD_BYTES * (1 + args.length)

export class RequestQueue {
  readonly #requests = new Deque<Request>()
  readonly #node: Pick<Services, 'connections' | 'requestBudget'>
  #bytes = 0
  /**
   * The size of blank input lines. They need no reply and are not queued, but count toward the queue's size until the
   * next `remove`.
   */
  #blankBytes = 0

  constructor(node: Pick<Services, 'connections' | 'requestBudget'>) {
    this.#node = node
  }

  get isEmpty(): boolean {
    return this.#requests.size === 0 && this.#blankBytes === 0
  }

  get isFull(): boolean {
    const { connections, requestBudget } = this.#node
    if (this.#bytes + this.#blankBytes > BYTES_MAX) return true
    return !requestBudget.fits(0) && this.#bytes > requestBudget.bytesMax / connections.size
  }

  get first(): Request | undefined {
    return this.#requests.first
  }

  push(request: Request): void {
    if (request.args.length === 0) this.#blankBytes += sizeOf(request)
    else {
      this.#requests.push(request)
      this.#add(sizeOf(request))
    }
  }

  leading(most: number, test: (request: Request) => boolean): Request[] {
    const requests: Request[] = []
    for (const request of this.#requests) {
      if (requests.length === most || !test(request)) break
      requests.push(request)
    }
    return requests
  }

  remove(count: number): void {
    for (let i = 0; i < count; i++) this.#add(-sizeOf(this.#requests.shift()!))
    this.#blankBytes = 0
  }

  clear(): void {
    this.remove(this.#requests.size)
  }

  #add(bytes: number): void {
    this.#bytes += bytes
    this.#node.requestBudget.add(bytes)
  }
}
