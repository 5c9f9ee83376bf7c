/** The consumers of queues, and the channels in which they share a prefetch limit. */
import { UnackedDeliveries } from '../../backlog/unacked.ts'
import type { Ranges } from '../../base/ranges.ts'
import { Timer } from '../../base/timers.ts'
import type { RunningJob } from '../results.ts'
import { type Due, timerFor } from './due.ts'
import type { Queue } from './queue.ts'
import type { Session } from './session.ts'

/** Consumers of a session that share a prefetch limit. */
export class Channel {
  readonly session: Session
  readonly number: number
  /** The shared prefetch limit: the most unacked deliveries of all the channel's consumers together. */
  limit = Number.POSITIVE_INFINITY
  /**
   * Number of unacked deliveries of the channel's consumers. Those of ended consumers count until they are requeued.
   */
  open = 0
  /** The channel's consumers, in the order of their ids. */
  readonly consumers = new Map<number, Consumer>()
  /**
   * True while the channel's consumers have reached their shared prefetch limit. They are then left out of the round
   * robin of their queues.
   */
  isFull = false
  /**
   * The id of the channel's consumer that got the last message. When the channel has capacity again, the consumers
   * after it are served first.
   */
  last = 0

  constructor(session: Session, number: number) {
    this.session = session
    this.number = number
  }

  /** How many more unacked deliveries the channel's prefetch limit allows. Below 0 if the limit was lowered. */
  get capacity(): number {
    return this.limit - this.open
  }
}

/** A session's subscription to a queue: until it is cancelled, or for one receive. */
export class Consumer {
  readonly id: number
  /**
   * The session that owns the consumer. It changes only when an SQS receive gets its messages and moves to
   * `State.detached`.
   */
  session: Session
  readonly queue: Queue
  /**
   * The user toward whose quota the consumer counts, even after an SQS receive has left that user's session. Empty
   * before machine version 6.
   */
  user = ''
  /** Maximum number of unacked deliveries. The unused part is its credit, unless its channel has less capacity. */
  readonly prefetch: number
  /** The prefetch in effect, which the memory alarm lowers. */
  window: number
  /** The channel whose prefetch limit this consumer shares with others. Undefined for most consumers. */
  channel: Channel | undefined
  readonly visibilityTimeoutMs: number
  /** The number of the consumer's next delivery. It is above every delivery number that the consumer has used. */
  nextDelivery = 1
  readonly open = new UnackedDeliveries()
  /**
   * The numbers of the deliveries that stay in flight during a requeue, because the client still holds them. Set only
   * while the consumer's other unacked deliveries wait to be requeued. The queue dispatches nothing meanwhile.
   */
  held: Ranges | undefined
  /** True if the consumer was cancelled, or its session or queue is gone. */
  ended = false
  /**
   * The deliveries that may have reached a handler. When the consumer's deliveries are requeued, only these count as
   * attempts. Undefined means that all deliveries count.
   */
  handedOver: Ranges | undefined
  /**
   * While the consumer's deliveries are being requeued: true if its client has presumably crashed. The crash is then
   * counted against the messages, to detect poison messages.
   */
  hasCrashed = false
  /**
   * The numbers of the unacked deliveries that the client has asked to keep. They are not requeued when the session is
   * detached, but only at their deadlines.
   */
  readonly kept = new Set<number>()
  /** The deliveries up to this number may be with a handler, and are kept if the client falls silent. */
  claimedUpTo = 0
  /** True if the client reports which deliveries a handler has started, and resumes the consumer after a suspension. */
  reportsStarts = false
  /** The numbers of the unacked deliveries for which the client has reported that a handler has started. */
  readonly started = new Set<number>()
  /** The progress and results that the client has reported, by delivery number. Undefined for most consumers. */
  jobs: Map<number, RunningJob> | undefined
  /** True while the consumer gets no messages, until its client resumes it (delivery/suspension.ts). */
  isSuspended = false
  /**
   * The consumer's neighbours in its queue's round robin, a circular list of the consumers with credit. Undefined while
   * the consumer is not in that list.
   */
  next: Consumer | undefined
  previous: Consumer | undefined
  /**
   * The timer that requeues deliveries whose visibility timeout has ended. It fires no later than the earliest deadline
   * of the consumer's unacked deliveries.
   */
  readonly visibility: Timer<Due>
  /**
   * For a receive, the timer that ends the wait for messages. Undefined for other consumers. After the consumer's
   * creation, only `retireConsumer` changes this field.
   */
  wait: Timer<Consumer> | undefined
  /**
   * A receive on a stream group may wait beyond its timeout for a backfill. This is then the machine time of that
   * timeout. Infinity for all other consumers.
   */
  timedOutMs = Number.POSITIVE_INFINITY
  /** True for a receive that has got its messages. It ends when all of them are settled or requeued. */
  served = false
  /** True for an SQS receive, whose deliveries are detached from its session (delivery/detached.ts). */
  isSqsReceive = false
  /** True for an SQS receive that gets several messages of a key at once, as from a FIFO queue. */
  batchesKeys = false
  /**
   * True if this SQS receive may get a requeued message while later messages with the same key are in flight. Set only
   * together with `batchesKeys`.
   */
  retriesKeys = false
  /**
   * The id that the client gave an SQS receive, so that a retry with the same id gets the same messages. Empty if the
   * receive cannot be retried in this way.
   */
  requestId = ''
  /** True for an exclusive consumer. The queue then accepts no other consumers, except one-off receives. */
  isExclusive = false
  /** Consumers with a higher priority get messages first. */
  priority = 0
  /** The fencing token: the log index at which this consumer became the single active consumer. 0 if it never was. */
  fence = 0

  constructor(
    id: number,
    session: Session,
    queue: Queue,
    prefetch: number,
    visibilityTimeoutMs: number,
    isReceive: boolean,
  ) {
    this.id = id
    this.session = session
    this.queue = queue
    this.prefetch = prefetch
    this.window = prefetch
    this.visibilityTimeoutMs = visibilityTimeoutMs
    this.visibility = timerFor({ type: 'visibility', consumer: this }, id)
    this.wait = isReceive ? new Timer(this, 0, id) : undefined
  }
}
