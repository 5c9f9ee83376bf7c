/** The sessions of clients, and the boots of the nodes to which they are attached. */
import type { OutcomeNotice } from '../../../../wire/frames/session.ts'
import type { Timer } from '../../base/timers.ts'
import type { Attachment } from '../effect.ts'
import type { Channel, Consumer } from './consumer.ts'
import { type Due, timerFor } from './due.ts'
import type { Queue } from './queue.ts'

/** The replicated state of one boot (one run of a node's process), mainly the sessions that are attached to it. */
export class BootState {
  readonly node: string
  readonly bootId: number
  /** Attached sessions. In order of their epochs, because each attachment puts its session at the end. */
  readonly sessions = new Set<Session>()
  /** True if the leader has lost contact with this run of the node, and no session has been attached to it since. */
  lost = false
  /**
   * The size of the node's heap, which bounds the memory of long Redis scripts. 0 if the node is no member, or has not
   * reported it. A new boot keeps the size of the previous one until it reports its own.
   */
  heapBytes = 0
  /**
   * Attachments to this boot (run of a node) are invalid if their epoch is below this value. So one step can invalidate
   * all attachments, although the sessions are only detached later, as deferred work.
   */
  voidBelow = 0
  /**
   * The machine time at which this boot's attachments were last invalidated all at once (`voidBelow`). The grace
   * periods and leases of their sessions count from this time.
   */
  voidAtMs = 0

  /**
   * Maps the nonce of an `openSession` command to the id of its session, so that a resent command does not open a
   * second session. Holds this boot's last `OPENINGS_REMEMBERED_MAX` sessions, in log order.
   */
  readonly openings = new Map<number, number>()

  constructor(node: string, bootId: number) {
    this.node = node
    this.bootId = bootId
  }
}

export class Session {
  readonly id: number
  readonly name: string
  /**
   * The principal that the session belongs to: its user's name, with the values of that user's placeholders. Empty if
   * its client logged in with a token of the configuration, or without credentials.
   */
  readonly user: string
  readonly leaseMs: number
  readonly detachGraceMs: number
  /** True if the client runs in the process of its node, and so cannot outlive that process. */
  isLocal = false
  /** True if the session's latest connection logged in with an identity that the user trusts. */
  isTrusted = false
  /** Tells apart the trusted identities that have the same `user`, for the quotas of each identity. Empty otherwise. */
  identity = ''
  /**
   * The tag of the client's protocol. Empty if it is unknown, as in all sessions that began before machine version 6.
   */
  protocol = ''
  /**
   * The session's registered stream readers, by reader number. They are tracked in order to refuse a change that would
   * make a stream unreadable for them, such as a second partition. Undefined for most sessions.
   */
  streamReaders: Map<number, { readonly stream: number; readonly name: string }> | undefined
  /** True if the outcome of a message with a `dedupId` tells the client the position of that message in the log. */
  reportsPositions = false
  /** The sequence number of the session's last applied message or command. Each of them increases it by one. */
  lastSequence = 0
  /** The client has seen all outcomes up to this sequence. Invariant: at most `lastSequence`, and never falls. */
  seen = 0
  /**
   * The rejections and results that the client has not acknowledged yet, ordered by sequence number. There are at most
   * `limits.outcomesPerSessionMax`.
   */
  readonly outcomes = new Map<number, OutcomeNotice>()
  /**
   * The number of the client's newest connection that has attached this session. The client numbers its connections, so
   * a delayed attach from an older one can be refused.
   */
  connection: number
  /**
   * The session's last attachment, or undefined while it is detached. The attachment's boot may have ended, so use
   * `currentAttachment` to read this field.
   */
  attached: { readonly to: Attachment; readonly boot: BootState } | undefined
  readonly consumers = new Map<number, Consumer>()
  readonly listeners = new Map<number, Listening>()
  readonly exclusiveQueues = new Set<Queue>()
  /** The session's channels by their numbers. Undefined if it never had one, as is usual. */
  channels: Map<number, Channel> | undefined
  /** Number of unacked deliveries of all the session's consumers. */
  open = 0
  /** The timer that ends the session if it stays detached for the length of its lease. */
  readonly lease: Timer<Due>
  /** The timer that requeues the session's unacked deliveries if it stays detached for its grace period. */
  readonly grace: Timer<Due>

  constructor(id: number, name: string, leaseMs: number, detachGraceMs: number, connection: number, user = '') {
    this.id = id
    this.name = name
    this.user = user
    this.leaseMs = leaseMs
    this.detachGraceMs = detachGraceMs
    this.connection = connection
    this.lease = timerFor({ type: 'lease', session: this }, id)
    this.grace = timerFor({ type: 'grace', session: this }, id)
  }
}

/** A session's registration as a responder to the requests that match a pattern. */
export interface Listening {
  readonly id: number
  readonly session: Session
  readonly pattern: string
}

/** An attached session that responds to requests on a topic. */
export interface Listener {
  readonly session: number
  readonly listener: number
  readonly pattern: string
  readonly to: Attachment
}

/** Returns the session's attachment. Undefined if the session is detached, or its node has restarted or was lost. */
export function currentAttachment(session: Session): Attachment | undefined {
  const attached = session.attached
  return attached !== undefined && attached.to.epoch >= attached.boot.voidBelow ? attached.to : undefined
}
