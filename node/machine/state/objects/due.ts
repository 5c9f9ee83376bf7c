/** What the machine has to do later: the kinds of timers and of deferred work, with the objects that they concern. */
import { Timer } from '../../base/timers.ts'
import type { Consumer } from './consumer.ts'
import type { Queue } from './queue.ts'
import type { Redrive } from './redrive.ts'
import type { BootState, Session } from './session.ts'
import type { Stream } from './stream.ts'

/** What a timer is for: its kind, and the object that it belongs to. apply/timers.ts has the handler for each kind. */
export type Due =
  | { readonly type: 'lease' | 'grace' | 'popTimeout'; readonly session: Session }
  | { readonly type: 'visibility'; readonly consumer: Consumer }
  | { readonly type: 'release' | 'expiry' | 'overflow' | 'resumption'; readonly queue: Queue }
  | { readonly type: 'throttle' | 'results' | 'schedule' | 'idleExpiry'; readonly queue: Queue }
  | { readonly type: 'redrive'; readonly redrive: Redrive }
  | { readonly type: 'dedup' | 'policyUpdate' }
  | { readonly type: 'streamDelay'; readonly stream: Stream; readonly clock: keyof Stream['delays'] }
  | { readonly type: 'streamAge'; readonly stream: Stream }
  // The following timers belong to Redis and Kafka. Their handlers are listed in protocols.ts.
  | { readonly type: 'listExpiry' | 'streamExpiry'; readonly object: Queue | Stream }
  | { readonly type: 'consumerGroup'; readonly group: string }
  | { readonly type: 'transactionTimeout'; readonly producer: number }
  | { readonly type: 'producerExpiry' | 'committedRelease' | 'conversionExpiry' }

/** Timers that are due at the same time run in this order. Add new kinds at the end. */
const TIMER_ORDER: readonly Due['type'][] = [
  'lease',
  'grace',
  'visibility',
  'release',
  'expiry',
  'redrive',
  'overflow',
  'resumption',
  'throttle',
  'dedup',
  'schedule',
  'idleExpiry',
  'streamDelay',
  'streamAge',
  'results',
  'producerExpiry',
  'transactionTimeout',
  'committedRelease',
  'consumerGroup',
  'listExpiry',
  'streamExpiry',
  'popTimeout',
  'policyUpdate',
  'conversionExpiry',
]

export function timerFor(due: Due, id: number): Timer<Due> {
  return new Timer(due, TIMER_ORDER.indexOf(due.type), id)
}

/**
 * The kinds of deferred work, each with the type of object that it works on. One entry starts such work, and later
 * entries finish it if it exceeds the budget. apply/deferred-work.ts has the handlers.
 *
 * Deferred work runs in FIFO order, so use a timer for long-running work (apply/timers.ts). Add new kinds at the end,
 * since checkpoints store a kind as its index in this list.
 */
export const workSubjects = {
  /** Requeues the unacked deliveries of a consumer, except those that its client still holds (`Consumer.held`). */
  return: 'consumer',
  /** Ends the consumers of a deleted queue. */
  cancelConsumers: 'queue',
  /** Deletes the exclusive queues of a session that has ended. */
  deleteExclusive: 'session',
  /** Detaches the sessions from a node that has restarted, or that the leader has declared lost. */
  detachBoot: 'boot',
  /**
   * Rechecks permissions after a machine upgrade, and ends the queue's consumers and bindings that are now forbidden.
   */
  recheckPermissions: 'queue',
} as const

export interface Subjects {
  readonly consumer: Consumer
  readonly queue: Queue
  readonly session: Session
  readonly boot: BootState
}

export type WorkType = keyof typeof workSubjects
export type SubjectOf<T extends WorkType> = Subjects[(typeof workSubjects)[T]]
export type Work = { readonly [T in WorkType]: { readonly type: T; readonly about: SubjectOf<T> } }[WorkType]
