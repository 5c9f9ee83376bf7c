/** The parsed requests of a connection that wait for their turn, and their share of the node's budget of requests. */
import { Deque } from '../../../wire/collections/deque.ts'
import { BudgetShare, UNCOUNTED_BYTES_MAX } from '../shared/request-budget.ts'
import type { DeferredArguments } from './codec/reader.ts'
import type { QueuedCommands, Request, Services } from './command.ts'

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

/** A running request is copied into strings when it is sent to the log, and again when it is applied. */
const COPIES = 2
/** An EXEC counts as at least its peak divided by this, which limits concurrent ones to a quarter of the heap. */
const PEAK_FACTOR = 8

/** `argumentCount` is set if the arguments are deferred: reading `args` then parses them. */
type QueuedRequest = Request & { readonly argumentCount?: number }

const sizeOf = (request: QueuedRequest): number =>
  request.bytes + OVERHEAD_BYTES * (1 + (request.argumentCount ?? request.args.length))

function withDeferred({ command, args: name, bytes }: Request, deferred: DeferredArguments): QueuedRequest {
  let args: Request['args'] | undefined
  return {
    command,
    bytes,
    argumentCount: name.length + deferred.count,
    get args() {
      args ??= name.concat(deferred.parse())
      return args
    },
  }
}

export class RequestQueue {
  readonly share: BudgetShare
  readonly #requests = new Deque<QueuedRequest>()
  readonly #node: Pick<Services, 'connections' | 'queueMemory'>
  #bytes = 0
  /**
   * The size of blank input lines. They need no reply and are not queued, but count toward the queue's size until the
   * next `remove`.
   */
  #blankBytes = 0

  constructor(node: Pick<Services, 'connections' | 'queueMemory' | 'host'>) {
    this.#node = node
    this.share = new BudgetShare(node.host.requestBudget)
  }

  get isEmpty(): boolean {
    return this.#requests.size === 0 && this.#blankBytes === 0
  }

  get isFull(): boolean {
    const { connections, queueMemory } = this.#node
    if (this.#bytes + this.#blankBytes > BYTES_MAX) return true
    return !queueMemory.fits(0) && this.#bytes > queueMemory.bytesMax / connections.size
  }

  get first(): Request | undefined {
    return this.#requests.first
  }

  /** Whether the requests may run without `admit`. */
  get isSmall(): boolean {
    return this.#bytes <= UNCOUNTED_BYTES_MAX
  }

  /**
   * Counts the requests toward the node's budget before they run. Returns a promise if they must wait for room. Inside
   * a transaction, only EXEC needs room, for the queued commands.
   */
  admit(queued: QueuedCommands | undefined): Promise<void> | undefined {
    let bytes = this.#bytes
    if (queued !== undefined) {
      const { command } = this.first!
      const isExec = command !== undefined && 'endTransaction' in command
      if (!isExec) return undefined
      const size = queued.requests.reduce((sum, each) => sum + sizeOf(each), 0)
      bytes = Math.max(size, queued.peakBytes / PEAK_FACTOR)
    }
    return bytes > UNCOUNTED_BYTES_MAX ? this.share.acquire(COPIES * bytes) : undefined
  }

  push(request: Request, deferred?: DeferredArguments): void {
    if (request.args.length === 0) this.#blankBytes += sizeOf(request)
    else {
      const queued = deferred === undefined ? request : withDeferred(request, deferred)
      this.#requests.push(queued)
      this.#add(sizeOf(queued))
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

  /** Removes the requests that have run, and frees their share of the node's budget. */
  remove(count: number, onRemoved?: (request: Request) => void): void {
    for (let i = 0; i < count; i++) {
      const request = this.#requests.shift()!
      this.#add(-sizeOf(request))
      onRemoved?.(request)
    }
    this.#blankBytes = 0
    this.share.set(0)
  }

  clear(): void {
    this.remove(this.#requests.size)
  }

  #add(bytes: number): void {
    this.#bytes += bytes
    this.#node.queueMemory.add(bytes)
  }
}
