/**
 * Implements `client.status()`, which reports events such as reconnects. Any number of iterators may read them. An
 * event without a reader is dropped silently.
 */
import type { MeshError } from '../../wire/errors.ts'
import type { Clock } from './clock.ts'
import { DONE, EndableIterator } from './endable-iterator.ts'
import type { Logger } from './logger.ts'

/** An event of `client.status()`. */
export type Status =
  /**
   * The client is connected through this server, for the first time or again. Without a preceding `disconnected`, the
   * session was handed over from a stopping node.
   */
  | { readonly type: 'connected'; readonly server: string; readonly node: string; readonly session: number }
  /** The connection to this server was lost. Pending calls keep waiting until their deadlines. */
  | { readonly type: 'disconnected'; readonly server: string; readonly error: MeshError }
  /** The next attempt to connect starts in `delayMs`. `error` says why the last attempt failed. */
  | { readonly type: 'reconnecting'; readonly attempt: number; readonly delayMs: number; readonly error: MeshError }
  /**
   * The cluster has lost the session. Calls that were sent and had no outcome have failed with `SessionLost`.
   * Subscriptions and responders are being set up again.
   */
  | { readonly type: 'sessionLost' }
  /**
   * The leases of unsettled messages were lost, and their signals are aborted. Messages that are lost together are
   * reported together: there are `count` of them, and `topic` and `id` are those of the first.
   */
  | { readonly type: 'leaseLost'; readonly topic: string; readonly id: string; readonly count: number }
  /** A subscription has ended, and delivers no more messages. */
  | { readonly type: 'subscriptionEnded'; readonly pattern: string; readonly error: MeshError }
  /** A responder has ended, and gets no more requests. */
  | { readonly type: 'responderEnded'; readonly pattern: string; readonly error: MeshError }
  /** The last event. Without `error` the application has closed the client. */
  | { readonly type: 'closed'; readonly error?: MeshError }

export interface LostMessage {
  readonly topic: string
  readonly id: string
}

/** The maximum number of events that are buffered for a slow reader. Beyond it the oldest ones are dropped. */
const BACKLOG_MAX = 256

export class StatusFeed {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #followers = new Set<Follower>()
  #last: Status | undefined
  /** The first message whose lease was lost in this event-loop turn, and the number of such messages. */
  #lost: (LostMessage & { count: number }) | undefined

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock
    this.#logger = logger
  }

  /** All leases that are lost in one event-loop turn are reported in one status event. */
  leaseLost({ topic, id }: LostMessage): void {
    if (this.#lost !== undefined) {
      this.#lost.count++
      return
    }
    this.#lost = { topic, id, count: 1 }
    this.#clock.defer(() => this.#emitLost())
  }

  emit(status: Status): void {
    this.#emitLost()
    if (this.#last?.type === 'closed') return
    this.#last = status
    for (const follower of this.#followers) follower.push(status)
  }

  #emitLost(): void {
    const lost = this.#lost
    if (lost === undefined) return
    this.#lost = undefined
    this.#logger.warn('messages went back to their queues before they were settled', { ...lost })
    this.emit({ type: 'leaseLost', ...lost })
  }

  /**
   * Returns an iterator of the events from now on, until the client is closed or the loop is left. Iterators are
   * independent of each other.
   */
  follow(): AsyncIterableIterator<Status> & AsyncDisposable {
    const follower = new Follower(() => this.#followers.delete(follower))
    this.#followers.add(follower)
    if (this.#last?.type === 'closed') follower.push(this.#last)
    return follower
  }
}

class Follower extends EndableIterator<Status> {
  readonly #leave: () => void
  readonly #backlog: Status[] = []
  #waiting: ((result: IteratorResult<Status>) => void)[] = []
  #over = false

  constructor(leave: () => void) {
    super()
    this.#leave = leave
  }

  push(status: Status): void {
    const waiting = this.#waiting.shift()
    if (waiting !== undefined) waiting({ done: false, value: status })
    else if (this.#backlog.push(status) > BACKLOG_MAX) this.#backlog.shift()
    if (status.type === 'closed') this.#end()
  }

  next(): Promise<IteratorResult<Status>> {
    const status = this.#backlog.shift()
    if (status !== undefined) return Promise.resolve({ done: false, value: status })
    if (this.#over) return Promise.resolve(DONE)
    return new Promise((resolve) => this.#waiting.push(resolve))
  }

  protected leave(): void {
    this.#backlog.length = 0
    this.#end()
  }

  #end(): void {
    this.#over = true
    this.#leave()
    for (const waiting of this.#waiting) waiting(DONE)
    this.#waiting = []
  }
}
