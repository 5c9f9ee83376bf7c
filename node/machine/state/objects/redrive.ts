/** The state of a redrive or a move. delivery/redrive.ts has the rules. */
import type { DeathReason } from '../../../../wire/frames/deliver.ts'
import type { Timer } from '../../base/timers.ts'
import { type Due, timerFor } from './due.ts'
import type { Queue } from './queue.ts'

/**
 * An incremental transfer of messages out of a queue: either of dead letters, to their source queues or to another
 * queue, or of all ready messages (a move).
 */
export class Redrive {
  readonly id: number
  /** The queue that the messages leave. */
  readonly queue: Queue
  /** If true, all ready messages are moved, in their order. If false, only dead letters. */
  readonly isMove: boolean
  /**
   * If true, the redrive or move stops when its target queue is full, and skips the messages of busy keys. Set only if
   * the client can distinguish an early stop from success.
   */
  readonly mayStop: boolean
  /** If true, the transfer waits while messages of the queue are in flight or wait for a retry. */
  readonly inOrder: boolean
  /**
   * If true, the queue is a stream group, and the move includes the messages that the group has not read from its
   * stream yet.
   */
  readonly movesUnread: boolean
  /** If true, each redriven job that is a parent in a flow gets the option `onChildFailure: 'continue'`. */
  readonly continuesParents: boolean
  /**
   * The target queue. Undefined if each dead letter goes to the queue that it came from, or if the target was deleted.
   */
  to: Queue | undefined
  /** Moves only dead letters that came from the queue with this name. Empty means any queue. */
  readonly origin: string
  /** Moves only dead letters that came from queues which this user may read. Empty means any queue. */
  readonly user: string
  /** Moves only dead letters that left their queue for this reason. Undefined means any reason. */
  readonly reason: DeathReason | undefined
  /** The most messages to move in a second. 0 means no limit. */
  readonly perSecond: number
  /** The most messages to move in all. Infinity means no limit. */
  readonly max: number
  /**
   * The order key (`endIndex`, `endNumber`) at which the transfer ends: only messages that were enqueued before it are
   * moved. So a redriven message that is dead-lettered again is not moved a second time.
   */
  readonly endIndex: number
  readonly endNumber: number
  /**
   * The name of the source queue whose dead letters are being moved. The sources are processed in the order of their
   * names.
   */
  at = ''
  moved = 0
  /** A finished redrive is remembered for a while, so that its result can be read. */
  isDone = false
  /** If the redrive or move has stopped early at a full or deleted target, the name of that target. Otherwise empty. */
  stoppedAt = ''
  isTargetDeleted = false
  isCancelled = false
  /** The user who started the redrive or move, or ''. The transfer ends if this user loses a required permission. */
  author = ''
  /** True if the redrive or move has stopped because the user who started it lost a permission for `stoppedAt`. */
  isForbidden = false
  /** The timer that fires when the next messages may be moved. */
  readonly next: Timer<Due>

  constructor(
    fields: Omit<
      Redrive,
      'at' | 'moved' | 'isDone' | 'stoppedAt' | 'isTargetDeleted' | 'isCancelled' | 'author' | 'isForbidden' | 'next'
    >,
  ) {
    this.id = fields.id
    this.queue = fields.queue
    this.isMove = fields.isMove
    this.mayStop = fields.mayStop
    this.inOrder = fields.inOrder
    this.movesUnread = fields.movesUnread
    this.continuesParents = fields.continuesParents
    this.to = fields.to
    this.origin = fields.origin
    this.user = fields.user
    this.reason = fields.reason
    this.perSecond = fields.perSecond
    this.max = fields.max
    this.endIndex = fields.endIndex
    this.endNumber = fields.endNumber
    this.next = timerFor({ type: 'redrive', redrive: this }, fields.id)
  }
}
