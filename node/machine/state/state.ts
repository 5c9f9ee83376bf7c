/**
 * The state of one machine: sessions, queues, consumers, listeners, boots, timers and unfinished work. Everything here is a function
 * of the applied entries alone, but for the two caches, on which no result depends.
 *
 * Maps that are keyed by minted ids are filled in the order of the log, so their own order is that of the ids: iterating
 * one is as deterministic as sorting it, and a restored state that is filled in the order of ids behaves alike (trap 31).
 *
 * What must be true of a state is listed in invariants.ts.
 *
 * Never: behaviour beyond small questions about one object; the rules are in the files named after them.
 */

import type { DeathReason } from '../../../wire/frames/deliver.ts'
import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import { FIRST_MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { ChangeableSettings, KeptSettings } from '../../../wire/model/queue-settings.ts'
import { Backlog } from '../backlog/backlog.ts'
import { OpenDeliveries } from '../backlog/unacked.ts'
import { Fifo } from '../base/fifo.ts'
import type { Runs } from '../base/ranges.ts'
import type { RateLimiter } from '../base/rate-limiter.ts'
import { rulesOf } from '../base/rules.ts'
import { Timer, TimerHeap } from '../base/timers.ts'
import { DedupIds } from './dedup-ids.ts'
import type { Attachment } from './effect.ts'
import { type Exchange, Exchanges } from './exchanges.ts'
import { Overrides } from './overrides.ts'
import { TopicCache } from './topic-cache.ts'
import { TopicTrie } from './topic-trie.ts'
import { Users } from './users.ts'

/** What a timer is for. apply/timers.ts has a rule for each. */
export type Due =
  | { readonly type: 'lease'; readonly session: Session }
  | { readonly type: 'grace'; readonly session: Session }
  | { readonly type: 'visibility'; readonly consumer: Consumer }
  | { readonly type: 'release'; readonly queue: Queue }
  | { readonly type: 'expiry'; readonly queue: Queue }
  | { readonly type: 'redrive'; readonly redrive: Redrive }
  | { readonly type: 'overflow'; readonly queue: Queue }
  | { readonly type: 'resumption'; readonly queue: Queue }
  | { readonly type: 'rest'; readonly queue: Queue }
  | { readonly type: 'dedup' }
  | { readonly type: 'schedule'; readonly queue: Queue }
  | { readonly type: 'disuse'; readonly queue: Queue }

/** Timers of the same time run in this order. New ones go to the end. */
const TIMER_ORDER: readonly Due['type'][] = [
  'lease',
  'grace',
  'visibility',
  'release',
  'expiry',
  'redrive',
  'overflow',
  'resumption',
  'rest',
  'dedup',
  'schedule',
  'disuse',
]

function timerFor(due: Due, id: number): Timer<Due> {
  return new Timer(due, TIMER_ORDER.indexOf(due.type), id)
}

/**
 * Kinds of work that an entry begins and that later entries finish if it is too much for one, each with what it is about. Work is done in the
 * order in which it began, so it must not last: work that may is a timer (apply/timers.ts). Checkpoints hold the place in this list, so new
 * kinds go to the end. apply/deferred-work.ts has a rule for each.
 */
export const workSubjects = {
  /** Brings back the open deliveries of a consumer that are not in its `held`. */
  return: 'consumer',
  /** Ends the consumers of a deleted queue. */
  cancelConsumers: 'queue',
  /** Deletes the exclusive queues of a session that has ended. */
  deleteExclusive: 'session',
  /** Detaches the sessions of a boot that is over. */
  detachBoot: 'boot',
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

/** A life of a node, as the log tells it. */
export class BootState {
  readonly node: string
  readonly bootId: number
  /** Attached sessions. In order of their epochs, because each attachment puts its session at the end. */
  readonly sessions = new Set<Session>()
  /** The leader lost sight of it, and nothing was attached to it since. */
  lost = false
  /** Attachments with lower epochs are over, whether their sessions were already told or not. */
  voidBelow = 0
  /** Machine time at which that happened: graces and leases count from here. */
  voidAtMs = 0

  /** Sessions that this boot has opened, by the nonce it asked with: its latest OPENINGS_REMEMBERED_MAX, in the order of the log. */
  readonly openings = new Map<number, number>()

  constructor(node: string, bootId: number) {
    this.node = node
    this.bootId = bootId
  }
}

export class Session {
  readonly id: number
  readonly name: string
  /** The name of the user that it belongs to. Empty: its client logged in with a token of the configuration, or without one. */
  readonly user: string
  readonly leaseMs: number
  readonly detachGraceMs: number
  /** Its client runs in the process of its node, and so cannot outlive that process. */
  isLocal = false
  /** Last sequence judged. Invariant: rises by one with each message or command, never falls. */
  lastSequence = 0
  /** The client knows all outcomes up to it. Invariant: ≤ lastSequence, never falls. */
  seen = 0
  /** Outcomes above `seen` that are not plain success, in order of sequence; at most limits.outcomesPerSessionMax. */
  readonly outcomes = new Map<number, OutcomeNotice>()
  /** Highest connection number that was attached. */
  connection: number
  /** Undefined while detached. Ask `inForce` before believing it: its boot may be over. */
  attached: { readonly to: Attachment; readonly boot: BootState } | undefined
  readonly consumers = new Map<number, Consumer>()
  readonly listeners = new Map<number, Listening>()
  readonly exclusiveQueues = new Set<Queue>()
  /** Undefined if it never had one, as most sessions. */
  channels: Map<number, Channel> | undefined
  /** Open deliveries of all its consumers. */
  open = 0
  /** Runs while detached; ends the session. */
  readonly lease: Timer<Due>
  /** Runs while detached; brings its open deliveries back. */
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

/** Consumers of a session that share a limit. */
export class Channel {
  readonly session: Session
  readonly number: number
  /** Most deliveries that its consumers may have open together. */
  limit = Number.POSITIVE_INFINITY
  /** Open deliveries of its consumers. Those of ended ones count until they are back in their queues. */
  open = 0
  /** In the order of their ids. */
  readonly consumers = new Map<number, Consumer>()
  /** There was no room, so its consumers take no turns. */
  isFull = false
  /** The consumer that got the last message. Those behind it come first when there is room again. */
  last = 0

  constructor(session: Session, number: number) {
    this.session = session
    this.number = number
  }

  /** How many more deliveries may be open. Below 0 if the limit was lowered. */
  get room(): number {
    return this.limit - this.open
  }
}

/** A session's claim on a queue: until it is cancelled, or for one receive. */
export class Consumer {
  readonly id: number
  readonly session: Session
  readonly queue: Queue
  /** Most deliveries that may be open. Its credit is what is left of it, unless its channel has less room. */
  readonly prefetch: number
  /** Undefined for most consumers. */
  channel: Channel | undefined
  readonly visibilityTimeoutMs: number
  /** Invariant: above every delivery number ever used. */
  nextDelivery = 1
  readonly open = new OpenDeliveries()
  /**
   * Set while a return is pending: only these deliveries are still open, whatever `open` says. Until it is done the queue
   * assigns nothing, so no delivery comes in between.
   */
  held: Runs | undefined
  /** Cancelled, or its session or queue is gone. */
  ended = false
  /** During a return, the deliveries that somebody may have had in hand. Undefined: any of them. */
  touched: Runs | undefined
  /** During a return: the holder is presumably dead. */
  isDead = false
  /** Open deliveries that stay open while the session is detached, until their deadlines. */
  readonly kept = new Set<number>()
  /** Its client reports which deliveries a handler has started, and resumes it after a suspension. */
  reportsStarts = false
  /** The open deliveries that were reported so. */
  readonly started = new Set<number>()
  /** It gets no messages (delivery/suspension.ts). */
  isSuspended = false
  /** Neighbours among the consumers of the queue that have credit; undefined while it is not one of them. */
  next: Consumer | undefined
  previous: Consumer | undefined
  /** Runs at the earliest deadline of its open deliveries, or before. */
  readonly visibility: Timer<Due>
  /**
   * Of a receive: runs while it waits, and ends it when nothing came. Undefined: this is no receive. Only `retireConsumer`
   * changes it later.
   */
  wait: Timer<Consumer> | undefined
  /** It is a receive and has got what it gets: it is over when none of that is open any more. */
  served = false
  /** The queue has no other consumer beside it, receives aside. */
  isExclusive = false
  /** Those with a higher one get messages first. */
  priority = 0
  /** The log index of the entry since which it is the only one to get messages. 0: it never was. */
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
    this.visibilityTimeoutMs = visibilityTimeoutMs
    this.visibility = timerFor({ type: 'visibility', consumer: this }, id)
    this.wait = isReceive ? new Timer(this, 0, id) : undefined
  }
}

/** Settings that say how messages are shared out. */
export type Shares = Pick<ChangeableSettings, 'perKey' | 'rate' | 'singleActive'>

export class Queue {
  readonly id: number
  readonly name: string
  readonly durable: boolean
  /** The session that it is exclusive to. */
  owner: Session | undefined
  /** The user for whose quota it counts. Empty: none. */
  creator = ''
  /** What programs have declared. Ask `settingOf` for what applies. Only `changeSettings` writes it. */
  settings: KeptSettings = {}
  /** How many queues name this one as their `deadLetter`. */
  deadLetterOf = 0
  readonly bindings = new Set<string>()
  readonly consumers = new Map<number, Consumer>()
  /** How many of its consumers are receives. */
  receives = 0
  /** Its messages that nobody holds. */
  readonly backlog = new Backlog()
  /** Which of the consumers with credit and the priority 0 gets the next message. Only consumer-ring.ts writes it. */
  turn: Consumer | undefined
  /** The same for each other priority, the highest first. Undefined for most queues. */
  otherTurns: Consumer[] | undefined
  /** A consumer that gets nothing until it has settled what it holds, and then a suspect. It takes no turns. */
  reserved: Consumer | undefined
  /** With `singleActive`, the only one to get messages. It may have ended: then the next one follows. */
  active: Consumer | undefined
  /** Follow from the settings. Undefined for most queues. Only `applyShares` writes them. */
  shares: Shares | undefined
  /** Holds the queue to its rate. Undefined if it has none, or was not used for long enough. */
  pace: RateLimiter | undefined
  unsettled = 0
  /** Consumers with a pending return. */
  returning = 0
  deleted = false
  /** Is in State.unassigned. */
  marked = false
  /** Runs when the first delayed message is due. */
  readonly release: Timer<Due>
  /** Runs when messages expire, or before. */
  readonly expiry: Timer<Due>
  /** The machine time since which it has had a TTL without a break. Infinity: it has none. Only `applyTtl` writes it. */
  ttlSinceMs = Number.POSITIVE_INFINITY
  /** Runs while the queue holds more messages than it may, and lets the oldest ones go. */
  readonly overflow: Timer<Due>
  /** An operator has stopped it from handing out messages. */
  isPaused = false
  /** Runs when the pause ends by itself. */
  readonly resumption: Timer<Due>
  /** Runs when the queue or one of its keys may have rested for long enough. */
  readonly rest: Timer<Due>
  /** Runs when the wall clock shows the time of the first scheduled message. */
  readonly schedule: Timer<Due>
  /** Runs when nobody has used the queue for its `expiresMs`. */
  readonly disuse: Timer<Due>
  published = 0
  delivered = 0
  settled = 0
  redelivered = 0
  /** The sums over the messages that were published without a size since it was last empty (size-estimate.ts). */
  unsizedBytes = 0
  unsizedCount = 0
  /** Messages that left this queue as dead letters. */
  deadLettered = 0

  /** Messages in it: ready, delayed, or delivered and not settled. */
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
    this.rest = timerFor({ type: 'rest', queue: this }, id)
    this.schedule = timerFor({ type: 'schedule', queue: this }, id)
    this.disuse = timerFor({ type: 'disuse', queue: this }, id)
  }
}

/**
 * Messages on their way from one queue to others, some at a time: dead letters that go back to the queues that they came
 * from, or to another one, or all messages that wait in a queue.
 */
export class Redrive {
  readonly id: number
  /** The queue that the messages leave. */
  readonly queue: Queue
  /** True: all messages go, in their order. False: only dead letters. */
  readonly isMove: boolean
  /** True: it stops at a full target, and leaves the messages of busy keys. Its client can tell that from a success. */
  readonly mayStop: boolean
  /** Undefined: each goes to the queue that it came from, or the target was deleted. */
  to: Queue | undefined
  /** Only those that came from the queue of this name; empty: all. */
  readonly origin: string
  /** Only those that came from queues which this user may read; empty: all. */
  readonly user: string
  /** Only those that left their queue for this reason. */
  readonly reason: DeathReason | undefined
  /** 0: no limit. */
  readonly perSecond: number
  /** The most messages that go. Infinity: no limit. */
  readonly max: number
  /** Only those that joined before this order key, so that a message which dies again is not moved again. */
  readonly endIndex: number
  readonly endNumber: number
  /** Dead letters are moved by origin, in the order of names. This is the one that is being moved. */
  at = ''
  moved = 0
  /** A finished redrive is remembered for a while, so that its result can be read. */
  isDone = false
  /** The name of a target that was full or has been deleted, so that messages were left. Empty: there is none. */
  stoppedAt = ''
  isTargetDeleted = false
  /** Runs when some more may be moved. */
  readonly next: Timer<Due>

  constructor(fields: Omit<Redrive, 'at' | 'moved' | 'isDone' | 'stoppedAt' | 'isTargetDeleted' | 'next'>) {
    this.id = fields.id
    this.queue = fields.queue
    this.isMove = fields.isMove
    this.mayStop = fields.mayStop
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

export type QueueExchange = Exchange<Queue>

/** Where messages of a topic go, or those with a routing key. */
export interface Route {
  /** Each once, in order of their ids. */
  readonly queues: readonly Queue[]
  /** What it took to find them: trie nodes, bindings and queues. Follows from the bindings alone. */
  readonly cost: number
  /** The headers of the message may have decided, so a message with the same key may go elsewhere. */
  readonly usesHeaders?: boolean
  /** The message passes through `amq.topic` on its way from an exchange. */
  readonly reachesTopics?: boolean
}

/** A session's volatile interest in a pattern. */
export interface Listening {
  readonly id: number
  readonly session: Session
  readonly pattern: string
}

/** A session that hears volatile messages on a topic. */
export interface Listener {
  readonly session: number
  readonly listener: number
  readonly to: Attachment
}

/** Counters since the log's first entry; none of them ever falls. */
export interface Totals {
  /** Messages accepted, routed or not. */
  published: number
  /** Copies put into queues. */
  routedCopies: number
  /** Messages that no queue was bound for. */
  unroutable: number
  delivered: number
  /** Deliveries with an attempt above 1; part of `delivered`. */
  redelivered: number
  acked: number
  /** Deliveries given back by nack. */
  released: number
  rejected: number
  /** Deliveries that came back because their deadline passed. */
  expired: number
  /** Deliveries that came back because their consumer went. */
  returned: number
  /** Copies that went with their queue. */
  dropped: number
  /** Copies that joined a queue in another way than by a publish: dead letters, and those that were sent back. */
  joined: number
  /** Failures: by a handler, by a holder that was silent for too long, or by one that died with a suspect. */
  failed: number
  /** Messages that left their queue because they had failed too often or were too old. */
  died: number
  /** Dead letters that were sent back. */
  redriven: number
  /** Messages that were not stored, because the cluster remembered their ids. */
  duplicates: number
  /** Messages that an operator moved to another queue. */
  moved: number
  /** Messages that have failed so often, in a queue without `maxAttempts`, that they may fail for ever. */
  failedOften: number
}

/** The totals of machine version 3, which are the first ones. */
const FIRST_TOTALS = 11

/** Returns the names of the totals that the machine version has, in their order. */
export function totalNames({ totals, rules }: State): (keyof Totals)[] {
  const names = Object.keys(totals) as (keyof Totals)[]
  return rules.extendsCheckpoints ? names : names.slice(0, FIRST_TOTALS)
}

export class State {
  #machineVersion = FIRST_MACHINE_VERSION
  /** Follows from the machine version. */
  rules = rulesOf(FIRST_MACHINE_VERSION)
  timeMs = 0
  /** The wall-clock time that stamps messages. Before machine version 5 it never goes back. */
  wallMs = 0
  /** The wall clock as of the last entry. It may go back. The same as `wallMs` in machine version 3. */
  clockMs = 0
  appliedIndex = 0
  /** Latest boot of each node. */
  readonly boots = new Map<string, BootState>()
  readonly sessions = new Map<number, Session>()
  readonly queues = new Map<string, Queue>()
  readonly consumers = new Map<number, Consumer>()
  readonly bindings = new TopicTrie<Queue>()
  readonly exchanges = new Exchanges<Queue>()
  readonly listening = new TopicTrie<Listening>()
  readonly timers = new TimerHeap<Due>()
  /** Those that run by `clockMs`. */
  readonly clockTimers = new TimerHeap<Due>()
  /** Receives that wait. Apart from the other timers, because they are judged after all that an entry does. */
  readonly waits = new TimerHeap<Consumer>()
  readonly work = new Fifo<Work>()
  /** Queues that may have both a message and a consumer with credit. */
  readonly unassigned = new Fifo<Queue>()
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
  /** In the order in which they began. */
  readonly redrives = new Map<number, Redrive>()
  /** Settings of queues that an operator has set. */
  readonly overrides = new Overrides()
  readonly users = new Users()
  readonly dedup = new DedupIds()
  /** Runs when ids of messages can be forgotten. */
  readonly forgetting = timerFor({ type: 'dedup' }, 0)
  /** Outcomes that all sessions keep. */
  outcomes = 0
  /** Number of queues for which a program has declared `maxBytes`. */
  byteLimits = 0
  /**
   * Counts the queues, keys, consumers and bindings that commands and deletions walk through. It is not part of the state: only its rise within
   * an entry counts (`Step.commandWork`).
   */
  walked = 0
  /** Cache: topic → queues. Cleared when a binding changes. */
  readonly routes = new TopicCache<Route>()
  /** Cache: topic → listeners. Cleared when a listener or the attachment of one changes. */
  readonly heard = new TopicCache<readonly Listener[]>()

  /** A membership entry raises it. */
  get machineVersion(): number {
    return this.#machineVersion
  }

  set machineVersion(version: number) {
    this.#machineVersion = version
    this.rules = rulesOf(version)
  }
}

/** The attachment that effects for the session go to; undefined while it is detached or its boot is over. */
export function inForce(session: Session): Attachment | undefined {
  const attached = session.attached
  return attached !== undefined && attached.to.epoch >= attached.boot.voidBelow ? attached.to : undefined
}

/** Copies in queues: ready, delayed, or delivered and not settled. Follows from the totals, so it costs nothing to keep. */
export function queuedCopies({ totals }: State): number {
  const { routedCopies, joined, acked, rejected, died, redriven, moved, dropped } = totals
  return routedCopies + joined - acked - rejected - died - redriven - moved - dropped
}

/** Returns the setting that applies to the queue: what an operator has set, or else what a program has declared. */
export function settingOf<K extends keyof ChangeableSettings>(
  { overrides }: State,
  queue: Queue,
  name: K,
): ChangeableSettings[K] {
  return overrides.of(queue)[name] ?? queue.settings[name]
}
