/**
 * The state of the reference model, as plain objects in arrays, and queries about it. It is slow, unbounded, and short
 * enough to be verified by reading. The rules are in the other files of this folder, and model.ts applies entries with
 * them.
 */

import type { Attachment, Effect } from '../../../node/machine/index.ts'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import type { DeathReason } from '../../../wire/frames/deliver.ts'
import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import type { ConsumerGroupState, MemberProtocol, PartitionOffset } from '../../../wire/model/consumer-group.ts'
import type { ReceivedRow } from '../../../wire/model/detached.ts'
import type { ExchangeSettings } from '../../../wire/model/exchange.ts'
import type { Omission } from '../../../wire/model/job.ts'
import type { DeniedPatterns, UserRights } from '../../../wire/model/permissions/types.ts'
import type { AmqpDeclaration, ChangeableSettings, StoredQueueSettings } from '../../../wire/model/queue-settings.ts'
import type { MessageHandle } from '../../../wire/model/queued-message.ts'
import type { UserQuotas } from '../../../wire/model/quotas.ts'
import type { ScheduleDefinition } from '../../../wire/model/schedule.ts'
import type { RetentionLimits } from '../../../wire/model/stream.ts'
import { type ModelPolicy, settingsWithPolicies } from './policies.ts'

/** These commands have a model of their own (test/machine/kafka/producers/). */
export const PRODUCER_COMMANDS = [
  ...(['initProducer', 'addToTransaction', 'commitInTransaction', 'endTransaction', 'abortTransaction'] as const),
  ...(['configureStream', 'growStream', 'trimStream'] as const),
]
export type ProducerCommand = Extract<ControlCommand, { readonly type: (typeof PRODUCER_COMMANDS)[number] }>
/** Simulated consumers send these (test/machine/kafka/groups/consumers.ts). */
export const CONSUMER_PROTOCOL_COMMANDS = ['reconcileGroupMember', 'releaseGroupMember'] as const
/** These are mixed into the logs of producers (test/machine/streams/random-bucket.ts). */
export const BUCKET_COMMANDS = ['setBucket', 'acceptObjectLoss'] as const
/** Flows have a model of their own (test/machine/flows/model.ts). */
export const FLOW_COMMANDS = ['resumeFlow'] as const
export type ModelCommand = Exclude<
  ControlCommand,
  | ProducerCommand
  | { readonly type: (typeof CONSUMER_PROTOCOL_COMMANDS | typeof BUCKET_COMMANDS | typeof FLOW_COMMANDS)[number] }
>

export function isModelCommand(command: ControlCommand): command is ModelCommand {
  return ![...PRODUCER_COMMANDS, ...CONSUMER_PROTOCOL_COMMANDS, ...BUCKET_COMMANDS, ...FLOW_COMMANDS].some(
    (type) => type === command.type,
  )
}

export interface ModelMessage {
  /** Where its body is in the log. */
  readonly index: number
  readonly position: number
  readonly key?: string | undefined
  priority?: number | undefined
  /** The destination that it was published to, if its queue needed that for dead letters. */
  readonly sent?: string | undefined
  /** 0: the message was published to a queue that had no `maxBytes`, so its size is not known. */
  readonly bytes: number
  readonly queue: ModelQueue
  /** How often a handler may have had it. */
  attempts: number
  failures: number
  /** The error of the last failure, from version 5 on. */
  lastError?: ErrorLocation | undefined
  /** How many of its consumers crashed while they held it, up to 2. A message with 2 is a suspect. */
  crashCount: number
  /** The newest one first. */
  readonly deaths: readonly ModelDeath[]
  /** It is a dead letter in this queue. False after a redrive. */
  readonly isDead: boolean
  /** When its own TTL ends, and before version 5 that of its queue. Infinity: it may stay. */
  readonly expiresMs: number
  readonly enqueuedMs: number
  /** When an SQS receive first got it from this queue, by the wall clock. */
  firstTakenMs?: number
  /** The entries that enqueued it, and that last moved it to the back for receives. */
  readonly enqueuedAt?: number
  movedBackAt?: number
  /**
   * For a dead letter whose last failure was in an SQS receive: the message that it was, and whether its key still
   * counts.
   */
  readonly source?: { readonly message: ModelMessage; readonly keepsKey: boolean } | undefined
  /** The queues that dead-lettered it since it was last published, rejected or moved, and the copies that this made. */
  readonly trail?: ModelTrail | undefined
  /** The queue in which it began, if it left that queue by a move. */
  readonly movedFrom?: string | undefined
  /** The dedup id that it holds as a unique or debounced job. It does not take the id to another queue. */
  holds?: { id: string; session: number; sequence: number; user: string; isReplaceable: boolean } | undefined
  /** Since version 8, the dedup id and the message id of a debounced job with a key. Without `holds`, the job is superseded. */
  debounced?: { readonly id: string; readonly session: number; readonly sequence: number } | undefined
  /** The publisher's limit of failures. */
  readonly maxAttempts?: number | undefined
  /** Where a group has read the message. */
  readonly readAt?: { stream: number; partition: number; offset: number } | undefined
  readonly usage?: ModelUsage | undefined
  state:
    | { readonly is: 'ready' }
    | { readonly is: 'delayed'; readonly untilMs: number }
    | PendingState
    | ScheduledState
    | OpenState
}

/** What a message in a queue counts toward the quota `diskBytes`. */
export interface ModelUsage {
  readonly quotaOwner: string
  /** 0 if the usage only names the customer of a key. */
  readonly bytes: number
  readonly customer?: string | undefined
  /** Whether it leaves `queuedMessages` as a dead letter. */
  readonly leavesQueued?: boolean
  /** Whether it counts only toward the share of its customer, and not toward the user's quota. */
  readonly isReceived?: boolean
}

export interface ModelTrail {
  readonly queues: readonly string[]
  readonly copies: number
}

/** A message that was published with a delay. It is enqueued when the delay is over. */
export interface PendingState {
  readonly is: 'pending'
  readonly untilMs: number
  /** Its own time to live, which counts from then. */
  readonly ttlMs: number | undefined
}

/** A message that was published for a wall-clock time. It is enqueued at that time. */
export interface ScheduledState {
  readonly is: 'scheduled'
  readonly atMs: number
  /** Its own time to live, which counts from then. */
  readonly ttlMs: number | undefined
}

export interface OpenState {
  readonly is: 'open'
  readonly consumer: ModelConsumer
  readonly delivery: number
  deadlineMs: number
  /** It stays open while the session is detached. */
  isKept: boolean
  /** Its client has said that a handler has it. */
  isStarted?: boolean
  /** What its client has reported. */
  job?: { session: number; sequence: number; progress?: ModelValue; value?: ModelValue; error?: ModelValue }
}

/** The place of a job's value in the log, or why it has none. */
export type ModelValue =
  { readonly index: number; readonly position: number; readonly bytes: number } | Omission | undefined

export interface ModelResult {
  readonly session: number
  readonly sequence: number
  readonly state: 'completed' | 'failed' | 'rejected'
  readonly attempt: number
  readonly timeMs: number
  readonly wallMs: number
  readonly value: ModelValue
  /** The last error of a superseded job that waited for its retry. */
  readonly error?: ErrorLocation
  /** The place of the message. */
  readonly index: number
  readonly position: number
}

export type OpenMessage = ModelMessage & { readonly state: OpenState }

export interface ModelDeath {
  readonly queue: string
  readonly reason: DeathReason
  readonly attempts: number
  readonly wallMs: number
  readonly count: number
  readonly firstWallMs?: number
  readonly isFirst?: boolean
  readonly from?: string
  readonly to?: string
  readonly origin?: string
  readonly owner?: string
  readonly error?: ErrorLocation
}

/** Where the text of an error is in the log. */
export interface ErrorLocation {
  readonly index: number
  readonly position: number
}

/** The protocol that has created a queue or stream, and the settings that nobody chose. */
interface ModelOrigin {
  readonly protocol: string
  readonly unchosen: Set<string>
}

export interface ModelQueue {
  usedBy?: Set<string | undefined>
  deletedSources?: string[]
  /** It had no `perKey` at the upgrade to version 6, so SQS's receives get its keys in order as before. */
  keepsKeyOrder?: boolean
  origin?: ModelOrigin | undefined
  readonly id: number
  readonly name: string
  durable: boolean
  owner: ModelSession | undefined
  /** The user who made it, from version 5 on. */
  creator?: string
  /** Who set its `deadLetter`. */
  author?: string | undefined
  readonly patterns: Set<string>
  /** What applications have declared. */
  settings: StoredQueueSettings
  deadLettered: number
  /** The oldest first. */
  results?: ModelResult[]
  /** The sizes that the machine has not stored, of the messages since it was last empty. */
  unsized?: readonly number[]
  /** The time of its last use. A queue with a consumer is in use. */
  usedMs: number
  /** Its `expiresMs` passed while it was the dead-letter queue of others, or protected. The time restarts when it no longer is. */
  isSpared?: boolean
  /** Since when it has had a TTL without a break, and when its settings last changed. From version 5 on. */
  ttlSinceMs?: number | undefined
  changedMs?: number
  /** Messages were enqueued, or settings have changed, since its length was last checked. */
  mayBeFull: boolean
  /** Messages with a TTL of 0 were enqueued. */
  hasZeroTtl?: boolean
  /** Keys, and priorities of messages without a key. The one with the lowest number is next (round-robin.ts). */
  readonly turns: Map<string, number>
  /** The customer whose turn a key shares, by the key's group. `turns` also has the turns of the customers. */
  customers?: Map<string, string | undefined>
  lastTurn: number
  /** What counts for the rate of the queue, and, with a key, for the rate of this key. */
  deliveryTimes: { readonly atMs: number; readonly key?: string }[]
  /** With `singleActive`: the active consumer, and the index of the entry that made it active. */
  active?: { readonly consumer: ModelConsumer; readonly fence: number } | undefined
  /** Undefined: it is not paused. Infinity: until it is resumed. */
  pausedUntilMs?: number | undefined
  group?: ModelGroup
}

/** How long a receive or a move waits before it looks again for the messages of a feed. */
export const FEED_WAIT_MS = 100

export interface ModelGroup {
  readonly queue: ModelQueue
  readonly stream: ModelStream
  /** The next offset of each partition. A partition that was added later begins at 0. */
  offsets: number[]
  match: readonly string[]
  revision: number
  /** Its creator, who needs `read` for the stream. */
  reader?: string | undefined
  /** The offsets that were gone when the cursor passed them. */
  missed: number
  /** The partition that the next refill begins with. */
  turn: number
  /** The length of the queue when it last took messages, and the estimate of its size then. */
  held: readonly [count: number, bytes: number]
  /** The messages that were removed before the group took them, by their places in the log. */
  removed?: Set<string>
  /** How many unread messages the machine knows that `match` excludes, as of the last entry. */
  unmatched?: number
  /** It has had a `match`, so the machine may know that some of the missed messages were not for it. */
  hasFiltered?: boolean
  /** It was declared under rules that always check the topics in the tails, also after retention. */
  isChecked?: boolean
  /** When a feed last moved the cursor. */
  backfilledMs?: number
  /** After the last entry a consumer waited for a feed. */
  waitsForFeed?: boolean
}

export interface ModelConsumer {
  readonly user?: string
  readonly id: number
  /** `NO_SESSION` if its deliveries are detached. */
  session: ModelSession
  readonly queue: ModelQueue
  readonly prefetch: number
  readonly visibilityTimeoutMs: number
  /** Undefined: no receive. */
  waitUntilMs: number | undefined
  /** When a receive timed out that has waited for a feed since. */
  timedOutMs?: number
  /** The channel of its session whose limit it shares. */
  readonly channel?: number | undefined
  /** Consumers with a higher one get messages first. */
  readonly priority: number
  /** The queue takes no other consumer beside it. */
  readonly isExclusive: boolean
  /** A receive that has got something, or a consumer that was cancelled and keeps what it has. */
  served: boolean
  lastDelivery: number
  /** It got nothing although messages were ready, so it is reserved for a suspect. */
  isReserved: boolean
  /** Its client says which deliveries a handler has, and when it is ready again after a timeout. */
  readonly reportsStarts: boolean
  isSuspended: boolean
  /** The deliveries up to this one are kept if its client falls silent. */
  claimedUpTo?: number
  /** Only for an SQS receive. It has `servedMs` once it has got its messages. */
  readonly sqsReceive?: {
    readonly batchesKeys: boolean
    readonly retriesKeys?: boolean
    requestId: string
    servedMs?: number
    fence?: number | undefined
  }
}

export interface ModelSession {
  readonly protocol?: string | undefined
  readers?: Map<number, ModelStream>
  readonly id: number
  /** Empty: its client is no user of the cluster, and may do everything. */
  readonly user: string
  readonly leaseMs: number
  readonly detachGraceMs: number
  /** Its client exits with the process of its node. */
  readonly isLocal: boolean
  isTrusted?: boolean
  identity?: string | undefined
  connection: number
  to: Attachment | undefined
  detachedAtMs: number
  graceOver: boolean
  /** When its lease ends, if it is detached. */
  leaseEndMs: number
  lastSequence: number
  seen: number
  readonly outcomes: Map<number, OutcomeNotice>
  /** How many deliveries the consumers of each channel may have open together. */
  readonly channelLimits: Map<number, number>
  /** It learns the positions of its messages with a `dedupId`. */
  reportsPositions?: boolean
}

/** Stands for the session of detached deliveries, which have none. */
export const NO_SESSION: ModelSession = {
  ...{ id: -1, user: '', leaseMs: 0, detachGraceMs: 0, isLocal: false, connection: 0, to: undefined, detachedAtMs: 0 },
  ...{ graceOver: true, leaseEndMs: 0, lastSequence: 0, seen: 0, outcomes: new Map(), channelLimits: new Map() },
}

export interface ModelUser {
  readonly name: string
  readonly password: string
  readonly scram: string
  readonly metadata: Readonly<Record<string, string>>
  /** Digests by names. */
  readonly tokens: Readonly<Record<string, string>>
  /** Ids, in the order in which they were added. */
  readonly accessKeys: readonly string[]
  /** Trust rules, in the order in which they were added. */
  readonly trust: readonly string[]
  /** Those that are given. */
  readonly rights: UserRights
  readonly denied: DeniedPatterns
  readonly quotas: UserQuotas
}

export interface ModelRedrive {
  readonly id: number
  /** True: it takes all messages, and not only dead letters. */
  readonly isMove: boolean
  readonly mayStop: boolean
  readonly inOrder: boolean
  readonly movesUnread: boolean
  readonly max: number | undefined
  readonly queue: ModelQueue
  /** Undefined: each dead letter goes back to the queue that it came from. */
  to: ModelQueue | undefined
  isCancelled?: true
  stoppedBy?: { readonly queue: string; readonly reason: 'full' | 'deleted' | 'forbidden' }
  /** Who started it under machine version 7. */
  readonly author: string | undefined
  readonly origin: string | undefined
  /** It takes only the dead letters of this user's queues. */
  readonly user: string | undefined
  readonly reason: DeathReason | undefined
  readonly perSecond: number | undefined
  /** What was in the queue when it began. */
  readonly letters: readonly ModelMessage[]
  /**
   * The origin of the last one that it moved. It does not go back to those before, even if their queue is there again.
   */
  reached: string
  moved: number
  nextMs: number
  isDone: boolean
}

export interface ModelSchedule {
  readonly id: number
  revision: number
  definition: Omit<ScheduleDefinition, 'owner'>
  owner: string
  formerOwner: string
  isPaused: boolean
  isLastSkipped: boolean
  isPlanned: boolean
  dueMs: number
  fromMs: number
  firedMs: number
  runs: number
  skipped: number
  requested: number
  lastDueMs: number
  lastRunMs: number
}

/** Where a message is in the log, and its size. */
export interface LoggedMessage {
  readonly index: number
  readonly position: number
  readonly bytes: number
  /** Its topic, exchange, key and priority, in a form that can be compared. */
  readonly envelope: string
  /** Only in a store. */
  readonly expiresMs?: number
  readonly isTombstone?: boolean
  /** It deletes a key that has no value, so it only uses up an offset. */
  readonly isNeedless?: boolean
  /** The user toward whose quotas it counts. */
  readonly quotaOwner?: string | undefined
}

export interface ModelPartition {
  /** All messages that it ever got, by offset, with the times at which it got them. */
  readonly messages: (LoggedMessage & { readonly timeMs: number; readonly wallMs: number })[]
  /** The messages below `first` must be gone. Those below `firstMax` have reached their age, and may be gone. */
  first: number
  firstMax: number
  /** The messages below it are in segments. The machine chooses when it seals them. */
  sealed: number
  /** Set if a declaration has lowered the retention: older messages count as stored at this time, and at this offset. */
  grace?: { readonly sinceMs?: number; readonly end?: number } | undefined
}

export interface ModelStream {
  usedBy?: Set<string | undefined>
  deletedSources?: string[]
  origin?: ModelOrigin
  config?: string | undefined
  readonly createdMs: number
  /** The dead letters that wait for a leader to copy them. No leader of these logs does. */
  deadLetters?: number | undefined
  /** The messages that some of them were when they failed in an SQS receive. */
  sources?: Set<ModelMessage>
  /** The usage of those dead letters. */
  deadUsages?: { readonly usage: ModelUsage | undefined; readonly source: ModelMessage | undefined }[]
  readonly id: number
  readonly epoch: number
  readonly name: string
  readonly creator: string
  readonly amqp: AmqpDeclaration | undefined
  retention: RetentionLimits
  segmentBytes: number
  /** 0: it keeps no keys, or is no store. */
  maxKeys: number
  maxBytes: number
  /** The limits of a store that it has not reserved. */
  unreserved?: readonly ('maxKeys' | 'maxBytes')[]
  readonly patterns: Set<string>
  readonly partitions: ModelPartition[]
  /** In the order of the log. */
  delayed: {
    readonly message: LoggedMessage
    readonly partition: ModelPartition
    readonly clock: 'timeMs' | 'clockMs'
    readonly atMs: number
  }[]
}

export interface ModelOverride {
  readonly pattern: string
  readonly settings: ChangeableSettings
  /** An operator who is no admin has set its `deadLetter`. */
  readonly isByOperator: boolean
}

/** Stands for the text of a rejection that the model does not predict. */
export const ANY_TEXT = 'any text'

export interface ModelExchange extends ExchangeSettings {
  readonly creator?: string
  readonly name: string
  protocol?: StoredQueueSettings['protocol']
}

/** A binding that leads from an exchange. `to` is `#` and a queue, or `*` and an exchange. */
export interface ModelBinding {
  readonly from: string
  readonly to: string
  readonly key: string
  readonly values: string
}

/** The queue for dead letters whose queue names no other one. */
export const DEAD_LETTERS = 'meshmq.dead-letters'

export class ModelState {
  /** The nodes that have raised the memory alarm. */
  readonly alarmedNodes = new Set<string>()
  /** The machine version in effect. */
  machineVersion = 3
  timeMs = 0
  wallMs = 0
  /** The wall clock as it is. It may go back. */
  clockMs = 0
  index = 0
  frame = 0
  boots: { node: string; bootId: number; lost: boolean }[] = []
  /** Sessions by the boot and nonce that opened them. The logs are far too short for one to be forgotten. */
  readonly openings = new Map<string, number>()
  users: ModelUser[] = []
  /** The user who publishes the messages of the current frame. */
  publisher = ''
  sessions: ModelSession[] = []
  queues: ModelQueue[] = []
  streams: ModelStream[] = []
  /** What operators have set, in order. */
  overrides: ModelOverride[] = []
  policies: ModelPolicy[] = []
  consumers: ModelConsumer[] = []
  listeners: { id: number; session: ModelSession; pattern: string }[] = []
  /** All copies that are in queues, in the order in which they were enqueued. */
  messages: ModelMessage[] = []
  redrives: ModelRedrive[] = []
  schedules: ModelSchedule[] = []
  consumerGroups: ModelConsumerGroup[] = []
  virtualHosts: string[] = []
  readonly virtualHostMetadata = new Map<string, object>()
  readonly limits: Record<string, number | undefined> = {}
  readonly protectedPatterns = new Set<string>()
  lastBackupMs: number | undefined
  /** The cluster's clock minus machine time, as last reported. */
  clockOffsetMs = Number.POSITIVE_INFINITY
  readonly formerOffsets: { readonly offsetMs: number; readonly endedMs: number }[] = []
  exchanges: ModelExchange[] = [
    ...(['direct', 'fanout', 'topic', 'headers'] as const).map((kind) => ({ name: `amq.${kind}`, kind })),
    { name: 'amq.match', kind: 'headers' },
  ]
  /** Bindings that lead from exchanges. Queues have those of topics. */
  bindings: ModelBinding[] = []
  /** Messages with a `dedupId`, by destination and id, and how long they count. */
  readonly published: {
    readonly id: string
    readonly session: number
    readonly sequence: number
    readonly untilMs: number
    /** The user whose quota it counts against. */
    readonly user: string
    /** The queue that it was sent to by name. */
    readonly queue: ModelQueue | undefined
    readonly appended?: { firstPartition: number; firstOffset: number } | undefined
    /** The stream that it was appended to. */
    readonly stream: ModelStream | undefined
  }[] = []
  /** What became of all copies that were ever put into queues, and how often a message failed. */
  readonly totals = {
    routedCopies: 0,
    joined: 0,
    acked: 0,
    rejected: 0,
    died: 0,
    redriven: 0,
    moved: 0,
    dropped: 0,
    failedOften: 0,
    failed: 0,
  }
  /** The messages that the handles in commands name. Only the machine can make a handle. */
  readonly named = new WeakMap<MessageHandle, ModelMessage>()
  /** Returns the handle that the message had after the last entry. Undefined: it had none. */
  handleOf: (message: ModelMessage) => MessageHandle | undefined = () => undefined
  expected: Effect[] = []
  /** The effects for the results of this entry. Their order is not predicted. */
  storedResults: Effect[] = []
  reportedJobs: string[] = []
  /** The debounced jobs that the current frame or the timers have made ready. */
  readySuccessors: ModelMessage[] = []
  /** Queues in which a message has failed for the twentieth time in this entry. */
  failing = new Set<string>()
  /** Streams that got a message or were deleted in this entry. */
  changedStreams = new Set<ModelStream>()
  /** The ids of the groups that a feed frame of this entry has named. */
  fedGroups = new Set<number>()
  /** Effects that come after all others of the frame. */
  last: Effect[] = []
  /** All receipts that receives have got, and the consumer numbers in the frames of repeated receives. */
  readonly receipts: ReceivedRow[] = []
  readonly repeats = new Set<number>()

  queueNamed(name: string): ModelQueue | undefined {
    return this.queues.find((each) => each.name === name)
  }

  streamNamed(name: string | undefined): ModelStream | undefined {
    return this.streams.find((each) => each.name === name)
  }

  /** The messages that a consumer holds, in the order in which it got them. */
  openOf(consumer: ModelConsumer): OpenMessage[] {
    const open = this.messages.filter(isOpen).filter(({ state }) => state.consumer === consumer)
    return open.sort((a, b) => a.state.delivery - b.state.delivery)
  }

  openOfSession(session: ModelSession): OpenMessage[] {
    return this.consumers.filter((each) => each.session === session).flatMap((each) => this.openOf(each))
  }

  /** The consumers of the queue whose clients are connected or within their grace period. Receives do not count. */
  presentIn(queue: ModelQueue): ModelConsumer[] {
    const all = this.consumers.filter((each) => each.queue === queue && each.waitUntilMs === undefined)
    return all.filter(({ session }) => session.to !== undefined || !session.graceOver)
  }

  /** The ready or delayed messages of the queue. */
  waitingIn(queue: ModelQueue, is: 'ready' | 'delayed'): ModelMessage[] {
    const states = is === 'ready' ? ['ready'] : ['delayed', 'pending', 'scheduled']
    return this.messages.filter(({ queue: of, state }) => of === queue && states.includes(state.is))
  }

  /** When an enqueued message expires by the queue's TTL, which applies as it is now. */
  queueExpiryOf({ queue, enqueuedMs }: ModelMessage): number {
    if (queue.ttlSinceMs === undefined) return Number.POSITIVE_INFINITY
    return Math.max(enqueuedMs, queue.ttlSinceMs) + (this.settingOf(queue, 'ttlMs') || 0.5)
  }

  expiryOf(message: ModelMessage): number {
    return Math.min(message.expiresMs, this.queueExpiryOf(message))
  }

  /** Whether messages of the queue have expired and not left yet. Nothing is delivered meanwhile. */
  hasExpired(queue: ModelQueue): boolean {
    return this.machineVersion >= 5 && this.waitingIn(queue, 'ready').some((each) => this.expiryOf(each) <= this.timeMs)
  }

  /** The settings of the queue may have changed. */
  noteChange(queue: ModelQueue): void {
    if (this.machineVersion < 5) return
    queue.changedMs = this.timeMs
    if (this.settingOf(queue, 'results') === undefined) queue.results = []
    queue.ttlSinceMs = this.settingOf(queue, 'ttlMs') === undefined ? undefined : (queue.ttlSinceMs ?? this.timeMs)
  }

  /** The id of an object that the current frame creates. */
  generatedId(): number {
    return this.index * 4096 + this.frame
  }

  /** The effective setting: the most specific override, on a tie the latest, or else that of declaration and policies. */
  settingOf<K extends keyof ChangeableSettings>(queue: ModelQueue, name: K): ChangeableSettings[K] {
    let found = settingsWithPolicies(this, queue)[name]
    let best = 0
    for (const { pattern, settings, isByOperator } of this.overrides) {
      if (name === 'deadLetter' && isByOperator && queue.owner !== undefined) continue
      if (settings[name] === undefined || !matches(pattern.split('.'), queue.name.split('.'))) continue
      const fixedWords = pattern.split('.').filter((word) => !/[*#]/.test(word)).length
      const specificity = pattern === queue.name ? 100 : fixedWords
      if (specificity < best) continue
      found = settings[name]
      best = specificity
    }
    return found
  }
}

export function isOpen(message: ModelMessage): message is OpenMessage {
  return message.state.is === 'open'
}

/** Whether a pattern matches a topic, by definition: `*` is one word, `#` any number of them. */
export function matches(pattern: readonly string[], topic: readonly string[]): boolean {
  const [word, ...rest] = pattern
  if (word === undefined) return topic.length === 0
  if (word === '#') return topic.some((_, i) => matches(rest, topic.slice(i))) || matches(rest, [])
  return topic.length > 0 && (word === '*' || word === topic[0]) && matches(rest, topic.slice(1))
}

export interface ModelMember {
  readonly user: string
  readonly number: number
  readonly id: string
  readonly instance: string | undefined
  readonly client: string
  readonly host: string
  protocols: readonly MemberProtocol[]
  assignment: string
  sessionTimeoutMs: number
  rebalanceTimeoutMs: number
  heardMs: number
  disruptedMs: number
  status: 'pending' | 'joined' | 'unsynced' | 'idle'
}

export interface ModelConsumerGroup {
  readonly name: string
  readonly creator: string
  state: ConsumerGroupState
  generation: number
  protocolType: string
  protocol: string
  leader: string
  members: ModelMember[]
  offsets: PartitionOffset[]
  deadlineMs: number
  usedMs: number
  retentionMs: number
}
