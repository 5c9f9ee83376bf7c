/**
 * The state of one machine: sessions, queues, streams, consumers, listeners, boots, timers and deferred work. It is a
 * function of the applied entries alone, except for the two caches, on which no result depends.
 *
 * Maps keyed by generated ids are filled in log order, so they iterate in the order of the ids. Iteration is therefore
 * deterministic, also in a restored state that is filled in that order (trap 31).
 *
 * This file has only data and simple accessors. The rules are in the other folders, and the invariants in
 * test/machine/invariants/invariants.ts.
 */

import { Deque } from '../../../wire/collections/deque.ts'
import type { DeathReason } from '../../../wire/frames/deliver.ts'
import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import { limits } from '../../../wire/limits.ts'
import { FIRST_MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { LimitName } from '../../../wire/model/cluster-limits.ts'
import type { TermSpan } from '../../../wire/model/links/term-history.ts'
import { type Source, sharedSourceOf } from '../../../wire/model/permissions.ts'
import type { ProtocolDefaults } from '../../../wire/model/protocol-defaults.ts'
import type { AmqpDeclaration, ChangeableSettings, StoredQueueSettings } from '../../../wire/model/queue-settings.ts'
import type { RetentionLimits } from '../../../wire/model/stream.ts'
import { type ListEnd, VALUE_STORE } from '../../../wire/redis/operations.ts'
import { Backlog } from '../backlog/backlog.ts'
import { UnackedDeliveries } from '../backlog/unacked.ts'
import { Endpoints } from '../base/endpoints.ts'
import type { Heap } from '../base/heap.ts'
import { MemoryAlarm } from '../base/memory-alarm.ts'
import type { Ranges } from '../base/ranges.ts'
import type { RateLimiter } from '../base/rate-limiter.ts'
import { rulesOf } from '../base/rules.ts'
import { Timer, Timers } from '../base/timers.ts'
import { TopicCache } from '../matchers/topic-cache.ts'
import { TopicTrie } from '../matchers/topic-trie.ts'
import { BucketState } from '../stream/bucket.ts'
import { CleaningState } from '../stream/cleaning.ts'
import { CompactedMessages } from '../stream/compacted.ts'
import { Cursor } from '../stream/cursor.ts'
import { type DelayedRange, DelayedSum, delayedRanges } from '../stream/delayed-ranges.ts'
import { KeyOffsets } from '../stream/key-offsets.ts'
import type { Partition } from '../stream/partition.ts'
import { StreamTotals } from '../stream/totals.ts'
import { BlockedPops } from './blocked-pops.ts'
import { DedupIds } from './dedup/ids.ts'
import type { Attachment } from './effect.ts'
import { type Binding, type Exchange, Exchanges } from './exchanges.ts'
import { Flows, type JobSet } from './flows/table.ts'
import { Overrides } from './overrides.ts'
import type { AppliedPolicies } from './policies/applied.ts'
import { Policies } from './policies/table.ts'
import { type QueueResults, Results, type RunningJob } from './results.ts'
import { Schedules } from './schedules.ts'
import type { SqsReceives } from './sqs-receives.ts'
import { StreamDeadLetters } from './stream-dead-letters.ts'
import { StreamUsage, Usage } from './usage/usage.ts'
import { Users } from './users.ts'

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
  | { readonly type: 'producerExpiry' | 'committedRelease' }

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
]

export function timerFor(due: Due, id: number): Timer<Due> {
  return new Timer(due, TIMER_ORDER.indexOf(due.type), id)
}

/**
 * The kinds of deferred work, each with the type of its subject. One entry starts such work, and later entries finish
 * it if it exceeds the budget. Work is done in FIFO order, so long-running work must be a timer instead
 * (apply/timers.ts). Checkpoints store the index in this list, so new kinds go to the end. apply/deferred-work.ts has a
 * rule for each.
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
  /** Ends the consumers and bindings of a queue that the rules of a new machine version forbid. */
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

/** The replicated state of one boot (one run of a node's process), mainly the sessions that are attached to it. */
export class BootState {
  readonly node: string
  readonly bootId: number
  /** Attached sessions. In order of their epochs, because each attachment puts its session at the end. */
  readonly sessions = new Set<Session>()
  /** True if the leader has lost contact with this run of the node, and no session has been attached to it since. */
  lost = false
  /**
   * Sessions that were attached to this boot with an epoch below this one count as detached, even before deferred work
   * has detached them. So all attachments of a boot can end in one step.
   */
  voidBelow = 0
  /**
   * The machine time at which this boot's attachments were last invalidated all at once (`voidBelow`). The grace
   * periods and leases of their sessions count from this time.
   */
  voidAtMs = 0

  /**
   * The ids of the last OPENINGS_REMEMBERED_MAX sessions that this boot has opened, by the nonce of their command, in
   * log order. With them, a resent `openSession` does not open a second session.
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
   * The name of the user that the session belongs to. Empty if its client logged in with a token of the configuration,
   * or without credentials.
   */
  readonly user: string
  readonly leaseMs: number
  readonly detachGraceMs: number
  /** True if the client runs in the process of its node, and so cannot outlive that process. */
  isLocal = false
  /** The tag of the client's protocol. Empty: unknown, as in all sessions that began before machine version 6. */
  protocol = ''
  /**
   * The readers that the session has registered on streams, by reader number, so that a change of a stream that would
   * lock them out can be refused. Undefined for most sessions.
   */
  streamReaders: Map<number, { readonly stream: number; readonly name: string }> | undefined
  /** True if the outcome of a message with a `dedupId` tells the client the position of that message in the log. */
  reportsPositions = false
  /** The sequence number of the session's last applied message or command. Each of them increases it by one. */
  lastSequence = 0
  /** The client has seen all outcomes up to this sequence. Invariant: at most `lastSequence`, and never falls. */
  seen = 0
  /** Outcomes above `seen` that are not plain success, in order of sequence; at most limits.outcomesPerSessionMax. */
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

/** Consumers of a session that share a prefetch limit. */
export class Channel {
  readonly session: Session
  readonly number: number
  /** Maximum number of unacked deliveries of all its consumers. */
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
  /** The user toward whose quota the consumer counts, also while it is detached. Empty before machine version 6. */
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
   * Set while this consumer's unacked deliveries wait to be requeued: the numbers of those that its client still holds,
   * and that therefore stay in flight. The queue dispatches nothing until the requeue is done.
   */
  held: Ranges | undefined
  /** True if the consumer was cancelled, or its session or queue is gone. */
  ended = false
  /**
   * While the consumer's deliveries are being requeued: those that may have reached a handler, and so count as
   * attempts. Undefined means that any of them may have.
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
  /** True if the client reports which deliveries a handler has started, and resumes the consumer after a suspension. */
  reportsStarts = false
  /** The numbers of the unacked deliveries for which the client has reported that a handler has started. */
  readonly started = new Set<number>()
  /** The progress and results that the client has reported, by delivery number. Undefined for most consumers. */
  jobs: Map<number, RunningJob> | undefined
  /** True while the consumer gets no messages, until its client resumes it (delivery/suspension.ts). */
  isSuspended = false
  /**
   * The neighbours in the circular list from which the queue serves its consumers with credit, round robin. Undefined
   * while the consumer is not in that list.
   */
  next: Consumer | undefined
  previous: Consumer | undefined
  /**
   * The timer that requeues deliveries whose visibility timeout has ended. It fires no later than the earliest deadline
   * of the consumer's unacked deliveries.
   */
  readonly visibility: Timer<Due>
  /**
   * For a receive: the timer that ends it if no message arrives. Undefined for other consumers. Only `retireConsumer`
   * changes it later.
   */
  wait: Timer<Consumer> | undefined
  /**
   * The machine time at which this receive timed out, if it then went on to wait for a backfill of its stream group.
   * Infinity for all other consumers.
   */
  timedOutMs = Number.POSITIVE_INFINITY
  /** True for a receive that has got its messages. It ends when all of them are settled or requeued. */
  served = false
  /** True for an SQS receive, whose deliveries are detached from its session (delivery/detached.ts). */
  isSqsReceive = false
  /** True for an SQS receive that gets several messages of a key at once, as from a FIFO queue. */
  batchesKeys = false
  /**
   * True for an SQS receive with `batchesKeys` that may get a requeued message while later ones of its key are in
   * flight.
   */
  retriesKeys = false
  /**
   * The id that the client gave an SQS receive, so that a retry with the same id gets the same messages. Empty if the
   * receive cannot be retried in this way.
   */
  requestId = ''
  /** True if this consumer demands the queue for itself: no other consumer is admitted, except receives. */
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

/**
 * The part of a queue's or stream's state as a Redis key that rules outside redis/ need. redis/state/key-state.ts has
 * the rest.
 */
export interface RedisKey {
  /** Fires when the key's TTL ends. */
  readonly expiry: Timer<Due>
  /**
   * Whether the last pop from the queue's front moved its message to another list, as LMOVE does. The client may push
   * such a message back, so the empty list is kept longer.
   */
  readonly wasPopAMove: boolean
  /**
   * The machine time until which the stream counts as in use by Redis clients, after their last XADD. Until then, a
   * change that would make it unusable for Redis is refused.
   */
  readonly activeUntilMs: number
}

/** The settings that control how messages are dispatched. */
export type DispatchPolicy = Pick<ChangeableSettings, 'perKey' | 'rate' | 'singleActive'>

export class Queue {
  readonly id: number
  readonly name: string
  readonly durable: boolean
  /** The session that the queue is exclusive to. */
  owner: Session | undefined
  /** The user against whose quota the queue counts. Empty: none. */
  creator = ''
  /**
   * If the queue is used as a Redis list: which end of the list (left or right) is the back of the queue, where new
   * messages join.
   */
  pushedAt: ListEnd | undefined
  asKey: RedisKey | undefined
  /**
   * True if a Redis push has created the queue and nobody has declared it. It is then deleted when it is empty and
   * unused.
   */
  isTransient = false
  /** Set if the queue is a stream group, which gets its messages from a stream. */
  group: StreamGroup | undefined
  /**
   * The settings that applications have declared. `settingOf` returns the effective ones. Only `changeSettings` writes
   * this field.
   */
  settings: StoredQueueSettings = {}
  /** RabbitMQ's policies that apply to the queue. Undefined for most queues. */
  policies: AppliedPolicies | undefined
  /**
   * The settings that are only defaults of the protocol that created the queue. A second protocol may replace them
   * (commands/defaults.ts).
   */
  defaults: ProtocolDefaults | undefined
  /** The user who set the declared `deadLetter`, and with whose permissions dead letters go there. Empty: none. */
  deadLetterAuthor = ''
  /** How many queues name this one as their `deadLetter`. */
  deadLetterOf = 0
  /**
   * True if the queue existed without `perKey` at the upgrade to machine version 6. SQS receives then still get the
   * messages of each key in order, as they did before the upgrade.
   */
  predatesUnorderedReceives = false
  /** The number of consumers with `isExclusive`. */
  exclusiveConsumers = 0
  readonly bindings = new Set<string>()
  readonly consumers = new Map<number, Consumer>()
  /** How many of the queue's consumers are receives. */
  receives = 0
  /** The indexes of the queue's SQS receives. Undefined if it never had one. */
  sqsReceives: SqsReceives<Consumer> | undefined
  /** The queue's messages that are not in flight. */
  readonly backlog = new Backlog()
  /** The consumer with credit and priority 0 whose turn in the round robin is next. Only consumer-ring.ts writes it. */
  ring: Consumer | undefined
  /**
   * For each consumer priority other than 0, the consumer with credit whose turn in the round robin is next, highest
   * priority first. Undefined for most queues.
   */
  otherRings: Consumer[] | undefined
  /**
   * The consumer that will get the next possible poison message. Such a message is delivered alone, so this consumer is
   * left out of the round robin until it has settled all its deliveries.
   */
  reserved: Consumer | undefined
  /** With `singleActive`, the only consumer that gets messages. If it has ended, the next consumer succeeds it. */
  active: Consumer | undefined
  /**
   * The cached settings `perKey`, `rate` and `singleActive`. Undefined for most queues. Only `applyPolicy` writes it.
   */
  policy: DispatchPolicy | undefined
  /**
   * Enforces the queue's setting `rate`. Undefined if there is no such setting, or if no recent delivery still counts
   * against the rate.
   */
  limiter: RateLimiter | undefined
  unsettled = 0
  /**
   * How many of the queue's consumers have unacked deliveries that wait to be requeued. Dispatch pauses until it is 0.
   */
  returning = 0
  deleted = false
  /** Whether the queue is waiting in `State.dirtyQueues` for its ready messages to be dispatched. */
  isDirty = false
  /** The timer that fires when the first delayed message is due. */
  readonly release: Timer<Due>
  /** The timer that removes expired messages. It fires no later than the next expiry of a message's TTL. */
  readonly expiry: Timer<Due>
  /**
   * The machine time since which the queue has continuously had a TTL for its messages. Infinity if it has none. Only
   * `applyTtl` writes this field.
   */
  ttlSinceMs = Number.POSITIVE_INFINITY
  /** The timer that drops the oldest messages while the queue exceeds its length limits. */
  readonly overflow: Timer<Due>
  /** An operator has paused delivery from the queue. */
  isPaused = false
  /** The timer that ends a pause of limited duration. */
  readonly resumption: Timer<Due>
  /** The timer that fires when a rate limiter of the queue or of one of its keys must be checked. */
  readonly throttle: Timer<Due>
  /** The timer that fires when the wall clock reaches the time of the first scheduled message. */
  readonly schedule: Timer<Due>
  /** The timer that fires when the queue has been unused for its `expiresMs`. */
  readonly idleExpiry: Timer<Due>
  published = 0
  delivered = 0
  settled = 0
  redelivered = 0
  /**
   * The total size and the number of the messages that were stored without a size since the queue was last empty
   * (size-estimate.ts).
   */
  unsizedBytes = 0
  unsizedCount = 0
  /** Messages that left this queue as dead letters. */
  deadLettered = 0
  /**
   * Deliveries that ended without an acknowledgement, for the node's samples. It is not part of the state: no rule reads
   * it, and it is 0 after a checkpoint is restored. So only its changes have a meaning.
   */
  failedDeliveries = 0
  /**
   * The stored results of the queue's jobs, or undefined if there are none. Only delivery/results.ts writes this field.
   */
  results: QueueResults<Queue, Due> | undefined
  /** The jobs of flows whose messages are in the queue, in an arbitrary order. Undefined if there are none. */
  flowJobs: JobSet<Queue> | undefined

  /** The declared settings, combined with the queue's policies. Overrides are not included. */
  get settingsWithPolicies(): StoredQueueSettings {
    const { policies, settings } = this
    return policies === undefined ? settings : policies.ofQueue(settings, this.owner !== undefined).settings
  }

  /** Number of messages in the queue: ready, delayed, blocked, or delivered and not settled. */
  get length(): number {
    return this.backlog.length + this.unsettled
  }

  constructor(id: number, name: string, durable: boolean, owner: Session | undefined) {
    this.id = id
    this.name = name
    this.durable = durable
    this.owner = owner
    this.release = timerFor({ type: 'release', queue: this }, id)
    this.expiry = timerFor({ type: 'expiry', queue: this }, id)
    this.overflow = timerFor({ type: 'overflow', queue: this }, id)
    this.resumption = timerFor({ type: 'resumption', queue: this }, id)
    this.throttle = timerFor({ type: 'throttle', queue: this }, id)
    this.schedule = timerFor({ type: 'schedule', queue: this }, id)
    this.idleExpiry = timerFor({ type: 'idleExpiry', queue: this }, id)
  }
}

/**
 * An incremental transfer of messages out of a queue: either of dead letters, to their source queues or to another
 * queue, or of all ready messages (a move).
 */
export class Redrive {
  readonly id: number
  /** The queue that the messages leave. */
  readonly queue: Queue
  /** True: all ready messages are moved, in their order. False: only dead letters. */
  readonly isMove: boolean
  /**
   * If true, the transfer stops when its target queue is full, and skips the messages of busy keys. It is set only for
   * clients that can tell such an early stop from success.
   */
  readonly mayStop: boolean
  /** True: the transfer waits while messages of the queue are in flight or wait for a retry. */
  readonly inOrder: boolean
  /**
   * True: the queue is a stream group, and the move includes the messages that the group has not read from its stream
   * yet.
   */
  readonly movesUnread: boolean
  /**
   * The target queue. Undefined if each dead letter goes to the queue that it came from, or if the target was deleted.
   */
  to: Queue | undefined
  /** Moves only dead letters that came from the queue with this name. Empty: from any queue. */
  readonly origin: string
  /** Moves only dead letters that came from queues which this user may read. Empty: from any queue. */
  readonly user: string
  /** Moves only dead letters that left their queue for this reason. Undefined: for any reason. */
  readonly reason: DeathReason | undefined
  /** The most messages to move in a second. 0: no limit. */
  readonly perSecond: number
  /** The most messages to move in all. Infinity: no limit. */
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
  /**
   * The name of the target at which the transfer stopped, because it was full or was deleted. Empty if it did not stop
   * early.
   */
  stoppedAt = ''
  isTargetDeleted = false
  isCancelled = false
  /** The user who started the transfer, which ends when that user loses a permission for it. Empty: none. */
  author = ''
  /** True if the transfer stopped because its author lost a permission for the queue `stoppedAt`. */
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

/** A stream's retention limits, which apply to each partition separately. Infinity means no limit. */
export type Retention = { readonly [Limit in keyof RetentionLimits]-?: number }

/**
 * The delayed messages of a stream whose due times use the same clock (machine time or the wall clock), and the timer
 * that fires when the first of them is due.
 */
export interface StreamDelay {
  readonly ranges: Heap<DelayedRange>
  readonly timer: Timer<Due>
}

/**
 * - `plain` keeps all messages until its retention removes them.
 * - `keyed` does so too. It has one partition, and indexes the last offset of each key.
 * - `store` has one partition, keeps only the last message of each key, and has its own limits on keys and bytes.
 * - `compacted` keeps only the last message of each key, as a compacted Kafka topic does. It may have any number of
 *   partitions. It is stored like a plain stream, or before machine version 6 like a store.
 */
export type StreamKind = 'plain' | 'keyed' | 'store' | 'compacted'

/** Keeps messages in order until its retention removes them. */
export class Stream {
  readonly id: number
  readonly name: string
  /** The user against whose quotas the stream counts. Empty: none. */
  readonly creator: string
  /**
   * Tells apart streams with the same id in clusters that were restored from one backup. It begins as the time of the
   * stream's creation, and changes with each restore, since offsets are then used again for other messages.
   */
  epoch = 0
  /** The id of the cluster that created the stream, if it was restored from a backup. Otherwise empty. */
  origin = ''
  /** The declared retention. `effectiveRetention` is the one that removes messages. */
  retention: Retention
  /** RabbitMQ's policies that apply to the stream. Undefined for most streams. */
  policies: AppliedPolicies | undefined
  /**
   * The settings that are only defaults of the protocol that created the stream, and that a second protocol may
   * replace. Undefined for stores, and for streams from before machine version 6.
   */
  defaults: ProtocolDefaults | undefined
  /** A segment file grows up to this size. */
  segmentBytes = limits.segmentBytesMax
  /** Whether closed segments move to the bucket. It cannot be turned off. */
  offload = false
  /** The patterns of topics, each with the wall-clock time at which it was bound. That is 0 before machine version 7. */
  readonly bindings = new Map<string, number>()
  readonly partitions: Partition[] = []
  /** How many queues name this stream as their `deadLetter`. */
  deadLetterOf = 0
  /** The stream groups that read this stream, in the order of their ids. */
  readonly groups = new Set<StreamGroup>()
  /**
   * The stream's Redis consumer groups by name, in the order of their creation. The values have no type here, because
   * rules outside redis/ use only the names (see redis/state/redis.ts).
   */
  readonly redisGroups = new Map<string, unknown>()
  asKey: RedisKey | undefined
  kind: StreamKind = 'plain'
  /** The most keys that a keyed stream or a store may have. It is 0 for the other kinds. */
  maxKeys = 0
  keys: KeyOffsets | undefined
  /** The most bytes that a store may have. It is 0 for the other kinds. */
  maxBytes = 0
  readonly usage = new StreamUsage()
  /** The topic configuration that the Kafka adapter stores with the stream. The machine does not interpret it. */
  config = ''
  /** The machine time until which the stream refuses stored batches, because it has just refused one. */
  refusesStoredUntilMs = 0
  /** The arguments with which an AMQP client has created the stream. */
  amqp: AmqpDeclaration | undefined
  /**
   * The timer that fires when the oldest messages have reached the age of the retention, or up to a second later, and
   * when a value expires.
   */
  readonly ageCheck: Timer<Due>
  readonly delays: { readonly machine: StreamDelay; readonly wall: StreamDelay }
  /** The number of messages in `delays`. */
  delayed = 0
  /**
   * How many messages, key characters and bytes the stream's delayed messages will add when they become due, separately
   * for messages with and without a key.
   */
  readonly delayedSums = { keyed: new DelayedSum(), keyless: new DelayedSum() }

  /** The declared retention, combined with the stream's policies. */
  get effectiveRetention(): Retention {
    return this.policies === undefined ? this.retention : this.policies.ofStream(this.retention).settings
  }

  /** The rows of the first partition of a store, or of a compacted stream before machine version 6. */
  get compacted(): CompactedMessages | undefined {
    return this.partitions[0]?.compacted
  }

  constructor(id: number, name: string, creator: string, retention: Retention) {
    this.id = id
    this.name = name
    this.creator = creator
    this.retention = retention
    this.ageCheck = timerFor({ type: 'streamAge', stream: this }, id)
    const delayBy = (clock: keyof Stream['delays']) => {
      return { ranges: delayedRanges(), timer: timerFor({ type: 'streamDelay', stream: this, clock }, id) }
    }
    this.delays = { machine: delayBy('machine'), wall: delayBy('wall') }
  }
}

/**
 * Sets the limits of a stream that tracks its keys. With `maxBytes` above 0 the stream is a store, and is compacted.
 */
export function keepKeys(stream: Stream, maxKeys: number, maxBytes: number): void {
  stream.maxKeys = maxKeys
  stream.maxBytes = maxBytes
  stream.kind = maxBytes > 0 ? 'store' : 'keyed'
  if (maxBytes > 0) stream.partitions[0]!.compacted ??= new CompactedMessages()
  else stream.keys ??= new KeyOffsets()
}

/**
 * Turns compaction on or off for all partitions. Call it again after partitions were added. Before machine
 * version 6, only a stream without messages may change its kind.
 */
export function setCompacted({ rules }: State, stream: Stream, isCompacted: boolean): void {
  if (stream.kind === 'store' || stream.kind === 'keyed') return
  stream.kind = isCompacted ? 'compacted' : 'plain'
  for (const partition of stream.partitions) {
    if (rules.cleansSegments) {
      if (isCompacted === (partition.cleaning?.isActive ?? false)) continue
      partition.cleaning ??= new CleaningState()
      partition.cleaning.isActive = isCompacted
      partition.cleaning.compactedFrom = partition.next
      partition.gapIndex = undefined
      // Redis cannot read the partition, so its ids are no longer tracked.
      partition.confirmedIds = undefined
    } else if (isCompacted) partition.compacted ??= Object.assign(new CompactedMessages(), { first: partition.first })
    else partition.compacted = undefined
  }
}

/** A stream group: a queue that gets its messages from a stream (delivery/groups.ts). */
export interface StreamGroup {
  readonly queue: Queue
  readonly stream: Stream
  readonly cursor: Cursor
  /** The user who created the group, and who can use it only with `read` for the stream. Empty: none. */
  reader: string
}

export function addStreamGroup(state: State, queue: Queue, stream: Stream): StreamGroup {
  queue.group = { queue, stream, cursor: new Cursor(), reader: '' }
  stream.groups.add(queue.group)
  state.groups.set(queue.id, queue.group)
  return queue.group
}

export type QueueExchange = Exchange<Queue | Stream>
export type QueueBinding = Binding<Queue | Stream>

/** The queues and streams that get the messages with a topic or a routing key. */
export interface Route {
  /** The queues of the route, each once, in the order of their ids. */
  readonly queues: readonly Queue[]
  /** The streams of the route, each once. Undefined if there are none. */
  readonly streams?: readonly Stream[] | undefined
  /** The stream among `streams` that the message names directly, if it is an append. Cached routes have none. */
  readonly target?: Stream
  /** The cost of finding the route: the trie nodes, bindings and queues visited. It depends on the bindings alone. */
  readonly cost: number
  /** The route may depend on the message's headers, so another message with the same key may go elsewhere. */
  readonly usesHeaders?: boolean
  /** True if the message passes through `amq.topic` on its way from an exchange. */
  readonly reachesTopics?: boolean
  /**
   * The exchange that the message is published to, if it has the setting `deduplicates`. Dedup ids then apply to the
   * whole exchange, whatever the routing key.
   */
  readonly dedupScope?: string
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
  readonly to: Attachment
}

/** Counters since the log's first entry; none of them ever falls. */
export interface Totals {
  /** The number of published messages that were accepted, whether or not a queue or stream got them. */
  published: number
  /** The number of message copies that publishes have put into queues, one for each queue that a message reached. */
  routedCopies: number
  /** Messages that no queue or stream was bound for. */
  unroutable: number
  delivered: number
  /** Deliveries with an attempt above 1; part of `delivered`. */
  redelivered: number
  acked: number
  /** Deliveries released by a nack. */
  released: number
  rejected: number
  /** Deliveries requeued because their deadline passed. */
  expired: number
  /** Deliveries requeued because their consumer ended. */
  returned: number
  /** The number of message copies that were deleted with their queue, by a purge, or individually. */
  dropped: number
  /**
   * Message copies that entered a queue other than by a publish: dead letters, redriven or moved messages, and those
   * that stream groups read.
   */
  joined: number
  /**
   * Failures: reported by a handler, by a visibility timeout, or by the crash of a consumer that held a possible poison
   * message.
   */
  failed: number
  /** Messages that left their queue because they had failed too often, had expired, or exceeded its length limit. */
  died: number
  /** Dead letters that were redriven. */
  redriven: number
  /** Messages that were not stored, because the cluster remembered their ids. */
  duplicates: number
  /** Messages that an operator moved to another queue. */
  moved: number
  /** Messages that have failed `FAILURES_REPORTED` times in a queue without `maxAttempts`. */
  failedOften: number
}

/** Machine version 3 has only this many totals, which are the first fields of `Totals`. */
const FIRST_TOTALS = 11

/** Returns the names of the totals that the machine version has, in their order. */
export function totalNames({ totals, rules }: State): (keyof Totals)[] {
  const names = Object.keys(totals) as (keyof Totals)[]
  return rules.extendsCheckpoints ? names : names.slice(0, FIRST_TOTALS)
}

/**
 * The state of Kafka and Redis, and the hooks through which the general rules for queues and streams call their rules.
 * protocols.ts implements it, because the protocols' folders import the general rules, which therefore cannot import
 * them.
 */
export interface Protocols {
  /** The state of Kafka's producers and groups. Its type is unknown here, since this file must not import kafka/. */
  readonly kafka: unknown
  readonly redis: unknown
  /** How much a user has of each quota that concerns one protocol. */
  readonly usage: Readonly<
    Record<
      'redisGroups' | 'redisConsumers' | 'redisPendingEntries' | 'committedOffsets' | 'producers' | 'groupMembers',
      (user: string) => number
    >
  >
  /** Lets the protocols react to a newly created queue or stream. It is not called when a checkpoint is restored. */
  afterCreation(state: State, created: Queue | Stream): void
  /** Lets the protocols react to the deletion of a stream, once it is certain and before the stream is removed. */
  beforeDeletion(state: State, stream: Stream): void
}

export class State {
  readonly protocols: Protocols
  #machineVersion = FIRST_MACHINE_VERSION
  /** The rules of the current machine version (base/rules.ts). */
  rules = rulesOf(FIRST_MACHINE_VERSION)
  timeMs = 0
  /**
   * The wall-clock time with which the current entry's messages are stamped. It ignores small backward steps of the
   * cluster's clock, and before machine version 5 all of them.
   */
  wallMs = 0
  /**
   * The cluster's wall clock as of the last entry, by which scheduled messages become due. Unlike `wallMs`, it follows
   * every backward step. In machine version 3 it equals `wallMs`.
   */
  clockMs = 0
  appliedIndex = 0
  /** The recent terms, oldest first. */
  readonly terms: TermSpan[] = []
  /** Latest boot of each node. */
  readonly boots = new Map<string, BootState>()
  readonly sessions = new Map<number, Session>()
  readonly queues = new Map<string, Queue>()
  readonly consumers = new Map<number, Consumer>()
  /**
   * A pseudo-session that never ends, and that owns all SQS receives that hold messages, so that their deliveries
   * outlive the clients' sessions. It is not in `sessions`, and the order of its consumers is arbitrary.
   */
  readonly detached = new Session(0, 'detached', 0, 0, 0)
  /**
   * The SQS receives that hold messages and have a request id, by queue and that id. A retried ReceiveMessage finds its
   * first attempt here.
   */
  readonly receivesByRequest = new Map<string, Consumer>()
  readonly bindings = new TopicTrie<Queue>()
  /** The streams, in the order of their ids. No stream has the name of a queue. */
  readonly streams = new Map<string, Stream>()
  readonly streamBindings = new TopicTrie<Stream>()
  readonly streamDeadLetters = new StreamDeadLetters<Stream>()
  /** The stream groups, by the ids of their queues. */
  readonly groups = new Map<number, StreamGroup>()
  readonly streamTotals = new StreamTotals()
  readonly bucket: BucketState = new BucketState(this)
  /** The streams with `offload`, by id. Replicas may have them in different orders. */
  readonly offloadingStreams = new Map<number, Stream>()
  readonly blockedPops = new BlockedPops<Due>()
  /** A callback that gets the name of each queue that may have a message to deliver. It is not part of the state. */
  onReady: ((queue: string) => void) | undefined
  readonly endpoints = new Endpoints()
  readonly memory = new MemoryAlarm()
  /**
   * Whether the tails of streams may be sealed now. False during a Redis transaction, and for entries whose effects no
   * node performs. It is not part of the state.
   */
  maySeal = true
  readonly exchanges = new Exchanges<Queue | Stream>()
  readonly listening = new TopicTrie<Listening>()
  readonly timers = new Timers<Due>()
  /** The timers that are due at a wall-clock time (`clockMs`) rather than at a machine time. */
  readonly clockTimers = new Timers<Due>()
  /** Timeouts of waiting receives. Separate from the other timers, because they run at the end of an entry. */
  readonly waits = new Timers<Consumer>()
  readonly work = new Deque<Work>()
  /** The queues that wait for dispatch, because they may have both a ready message and a consumer with credit. */
  readonly dirtyQueues = new Deque<Queue>()
  readonly totals: Totals = {
    published: 0,
    routedCopies: 0,
    unroutable: 0,
    delivered: 0,
    redelivered: 0,
    acked: 0,
    released: 0,
    rejected: 0,
    expired: 0,
    returned: 0,
    dropped: 0,
    joined: 0,
    failed: 0,
    died: 0,
    redriven: 0,
    duplicates: 0,
    moved: 0,
    failedOften: 0,
  }
  /** The redrives and moves, in the order in which they began. */
  readonly redrives = new Map<number, Redrive>()
  /** Settings of queues that an operator has set. */
  readonly overrides = new Overrides()
  /** The limits that an operator has set. Read them with `clusterLimit`, which knows the defaults. */
  readonly limits = new Map<LimitName, number>()
  readonly policies = new Policies()
  /** The timer that updates the policies of pending queues, streams and exchanges. */
  readonly policyUpdate = timerFor({ type: 'policyUpdate' }, 0)
  readonly users = new Users()
  readonly usage = new Usage()
  readonly schedules = new Schedules()
  readonly dedup = new DedupIds()
  readonly results = new Results<Queue, Due>()
  readonly flows = new Flows<Queue>()
  /** The timer that fires when dedup ids can be removed. */
  readonly dedupExpiry = timerFor({ type: 'dedup' }, 0)
  /** Number of outcomes that all sessions together retain. */
  outcomes = 0
  /** Number of queues that have `maxBytes` by their declaration or by a policy. */
  byteLimits = 0
  /** For each name of a dead-letter queue or stream, the queues that are declared with it as their `deadLetter`. */
  readonly deadLetterSources = new Map<string, Set<Queue>>()
  /** How many bytes the adapters' settings of all queues count toward `limits.protocolBytesMax`. */
  protocolBytes = 0
  /**
   * Counts the queues, keys, consumers and bindings that commands and deletions visit. It is not part of the state:
   * only its increase within an entry matters (`ApplyContext.commandWork`).
   */
  walked = 0
  /** A cache of the route of each destination. It is cleared when bindings or exchanges change. */
  readonly routes = new TopicCache<Route>()
  /** Cache: topic → listeners. Cleared when a listener or the attachment of one changes. */
  readonly listenerCache = new TopicCache<readonly Listener[]>()

  /** Create a state with `createState` of protocols.ts, which passes in the protocols. */
  constructor(protocols: Protocols) {
    this.protocols = protocols
  }

  /** The version of the rules by which entries are applied. A membership entry raises it. */
  get machineVersion(): number {
    return this.#machineVersion
  }

  set machineVersion(version: number) {
    this.#machineVersion = version
    this.rules = rulesOf(version)
  }

  isStreamOrGroup(name: string): boolean {
    return this.streams.has(name) || this.queues.get(name)?.group !== undefined
  }

  sourceOf(name: string): Source | undefined {
    if (!this.rules.checksEveryPath) return undefined
    const group = this.groups.size === 0 ? undefined : this.queues.get(name)?.group
    return group === undefined ? sharedSourceOf(name) : { stream: group.stream.name, reader: group.reader }
  }
}

/** The attachment that effects for the session go to; undefined while it is detached or its boot is over. */
export function currentAttachment(session: Session): Attachment | undefined {
  const attached = session.attached
  return attached !== undefined && attached.to.epoch >= attached.boot.voidBelow ? attached.to : undefined
}

/**
 * Number of message copies in all queues: ready, delayed, or delivered and not settled. It is computed from the totals.
 */
export function queuedCopies({ totals }: State): number {
  const { routedCopies, joined, acked, rejected, died, redriven, moved, dropped } = totals
  return routedCopies + joined - acked - rejected - died - redriven - moved - dropped
}

/** The number of Redis's values, plus that of the queues and streams, which are its other keys. */
export function redisKeyCount({ queues, streams }: State): number {
  return (streams.get(VALUE_STORE)?.compacted?.values ?? 0) + queues.size + streams.size
}

/** Whether the queue outlasts its clients. Exclusive and non-durable queues are deleted automatically. */
export function isPermanent({ durable, owner }: Queue): boolean {
  return durable && owner === undefined
}

/** Returns the effective setting of the queue: an operator's override, or else that of its declaration and policies. */
export function settingOf<K extends keyof ChangeableSettings>(
  { overrides }: State,
  queue: Queue,
  name: K,
): ChangeableSettings[K] {
  return overrides.of(queue)[name] ?? queue.settingsWithPolicies[name]
}
