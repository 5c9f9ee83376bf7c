/**
 * The state of one machine: sessions, queues, streams, consumers, listeners, boots, timers and deferred work. It is a
 * function of the applied entries alone, except for the two caches, on which no result depends.
 *
 * Maps keyed by generated ids are filled in log order, so they iterate in the order of the ids. Iteration is therefore
 * deterministic, also in a restored state that is filled in that order (trap 31).
 *
 * This file and the classes in objects/ have only data and simple accessors. The rules are in the other folders, and the invariants in
 * test/machine/invariants/invariants.ts.
 */

import { Deque } from '../../../wire/collections/deque.ts'
import { FIRST_MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { LimitName } from '../../../wire/model/cluster-limits.ts'
import type { TermSpan } from '../../../wire/model/links/term-history.ts'
import {
  type ClosedSource,
  hasReadDenials,
  type Source,
  sharedSourceOf,
} from '../../../wire/model/permissions/decisions.ts'
import type { Permissions } from '../../../wire/model/permissions/types.ts'
import type { ChangeableSettings } from '../../../wire/model/queue-settings.ts'
import { VALUE_STORE } from '../../../wire/redis/operations.ts'
import type { KeyWatcher } from '../../../wire/redis/results.ts'
import { Endpoints } from '../base/endpoints.ts'
import { MemoryAlarm } from '../base/memory-alarm.ts'
import { PublishIndex } from '../base/publish-index.ts'
import { rulesOf } from '../base/rules.ts'
import type { UserTally } from '../base/tally.ts'
import { Timers } from '../base/timers.ts'
import { Flows } from '../flows/table.ts'
import { TopicCache } from '../matchers/topic-cache.ts'
import { TopicTrie } from '../matchers/topic-trie.ts'
import { BucketState } from '../stream/bucket.ts'
import { CleaningState } from '../stream/cleaning.ts'
import { CompactedMessages } from '../stream/compacted.ts'
import { Cursor } from '../stream/cursor.ts'
import type { KeyDirectory } from '../stream/key-directory.ts'
import { StreamTotals } from '../stream/totals.ts'
import { BlockedPops } from './blocked-pops.ts'
import { DedupIds } from './dedup/ids.ts'
import { deniedFeed } from './denied-streams.ts'
import { Downtime } from './downtime.ts'
import { Exchanges } from './exchanges.ts'
import { KeyCreations } from './key-creations.ts'
import type { Consumer } from './objects/consumer.ts'
import { type Due, timerFor, type Work } from './objects/due.ts'
import type { Queue } from './objects/queue.ts'
import type { Recorder } from './objects/recorder.ts'
import type { Redrive } from './objects/redrive.ts'
import type { Route } from './objects/route.ts'
import { Senders } from './objects/senders.ts'
import { type BootState, type Listener, type Listening, Session } from './objects/session.ts'
import type { Stream, StreamGroup } from './objects/stream.ts'
import type { Totals } from './objects/totals.ts'
import { Overrides } from './overrides.ts'
import { Policies } from './policies/table.ts'
import { Results } from './results.ts'
import { Schedules } from './schedules.ts'
import { StreamDeadLetters } from './stream-dead-letters.ts'
import { Usage } from './usage/usage.ts'
import { Users } from './users.ts'

export * from './objects/consumer.ts'
export * from './objects/due.ts'
export * from './objects/queue.ts'
export * from './objects/redrive.ts'
export * from './objects/route.ts'
export * from './objects/session.ts'
export * from './objects/stream.ts'
export * from './objects/totals.ts'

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
      // Redis cannot read a compacted partition, so its Redis ids are no longer tracked.
      partition.confirmedIds = undefined
    } else if (isCompacted) partition.compacted ??= Object.assign(new CompactedMessages(), { first: partition.first })
    else partition.compacted = undefined
  }
}

export function addStreamGroup(state: State, queue: Queue, stream: Stream): StreamGroup {
  queue.group = { queue, stream, cursor: new Cursor(), reader: '' }
  stream.groups.add(queue.group)
  state.groups.set(queue.id, queue.group)
  return queue.group
}

/** The number of counters that existed in machine version 3. These counters are the first fields of `Totals`. */
const FIRST_TOTALS = 11

export function totalNames({ totals, rules }: State): (keyof Totals)[] {
  const names = Object.keys(totals) as (keyof Totals)[]
  return rules.extendsCheckpoints ? names : names.slice(0, FIRST_TOTALS)
}

/**
 * The state of Kafka and Redis, and the hooks through which the general queue and stream code calls into these
 * protocols. A direct import would be circular, since the protocols' folders import the general code. protocols.ts
 * implements this interface.
 */
export interface Protocols {
  /** The state of Kafka's producers and groups. Its type is unknown here, since this file must not import kafka/. */
  readonly kafka: unknown
  readonly redis: unknown
  readonly resident: unknown
  readonly frameworks: unknown
  hasKafkaOffsets(stream: Stream): boolean
  /** Whether a Kafka group has offsets in the stream, or a member that subscribes to it. */
  hasKafkaGroups(state: State, stream: Stream, work: Pick<State, 'workUnits'>): boolean
  /** Returns an error text if a protocol's rules forbid a new queue or stream with this name. */
  nameConflict(state: State, name: string): string | undefined
  /** For each quota that concerns only one protocol, a function that returns a user's usage, or the tally of all. */
  readonly usage: Readonly<
    Record<'redisGroups' | 'redisConsumers' | 'redisPendingEntries', (user: string) => number> &
      Record<'committedOffsets' | 'producers' | 'groupMembers', () => UserTally>
  >
  /** Lets the protocols react to a newly created queue or stream. It is not called when a checkpoint is restored. */
  afterCreation(state: State, created: Queue | Stream): void
  /** Lets the protocols react to the deletion of a stream, once it is certain and before the stream is removed. */
  beforeDeletion(state: State, stream: Stream): void
}

export class State {
  readonly protocols: Protocols
  #machineVersion = FIRST_MACHINE_VERSION
  rules = rulesOf(FIRST_MACHINE_VERSION)
  timeMs = 0
  /**
   * The wall-clock timestamp for the current entry's messages. It stands still if the cluster's clock goes back a
   * little. Before machine version 5, it never goes back at all.
   */
  wallMs = 0
  /**
   * The cluster's wall-clock time as of the last entry. It decides when scheduled messages are due. Unlike `wallMs`,
   * this time goes back whenever the cluster's clock does. In machine version 3 it equals `wallMs`.
   */
  clockMs = 0
  appliedIndex = 0
  /** The recent Raft terms of the log, oldest first. */
  readonly terms: TermSpan[] = []
  readonly boots = new Map<string, BootState>()
  readonly sessions = new Map<number, Session>()
  readonly publishes = new PublishIndex(this.sessions)
  readonly queues = new Map<string, Queue>()
  readonly consumers = new Map<number, Consumer>()
  /**
   * A pseudo-session that never ends. An SQS receive moves here once it holds messages, so that its deliveries outlive
   * the client's session. This session is not in `sessions`, and its consumers are in arbitrary order.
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
  readonly keyCreations = new KeyCreations()
  /** A callback that gets the name of each queue that may have a message to deliver. It is not part of the state. */
  onReady: ((queue: string) => void) | undefined
  /** Is told of expired and deleted Redis keys. It is not part of the state. */
  keyWatcher: KeyWatcher | undefined
  /** Is told what happens to messages. It is not part of the state. */
  recorder: Recorder | undefined
  readonly endpoints = new Endpoints()
  readonly memory = new MemoryAlarm()
  /**
   * Whether the tails of streams may be sealed now. False during a Redis transaction. Also false while the effects of
   * entries are discarded, since no node would write the sealed ranges. This flag is not replicated state.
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
  readonly overrides = new Overrides()
  /** The limits that an operator has set. Read them with `clusterLimit`, which knows the defaults. */
  readonly limits = new Map<LimitName, number>()
  /** The name prefixes of the Redis lists and streams that are kept in memory, if an operator has set them. */
  residentPrefixes: readonly string[] | undefined
  /** The patterns of the names that nobody may delete or purge, sorted. */
  protectedPatterns: readonly string[] = []
  /** The wall-clock time of the last successful backup. */
  lastBackupMs: number | undefined
  /** The wall-clock time of a restored cluster's first entry, or 0 before it. Undefined if it was not restored. */
  restoredAtMs: number | undefined
  readonly downtime = new Downtime()
  readonly policies = new Policies()
  /** The timer that applies policy changes to the queues, streams and exchanges in `policies.pending`. */
  readonly policyUpdate = timerFor({ type: 'policyUpdate' }, 0)
  readonly users = new Users(() => this.rules.hasPlaceholders)
  readonly senders = new Senders()
  readonly usage = new Usage()
  readonly schedules = new Schedules()
  readonly dedup = new DedupIds()
  readonly results = new Results<Queue, Due>()
  readonly flows = new Flows<Queue>()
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
   * Counts the work of commands and deletions: the queues, keys, consumers and bindings that they visit. The counter is
   * not replicated state. Only its increase within one entry matters (`ApplyContext.commandWork`).
   */
  workUnits = 0
  /** A cache of the route of each destination. It is cleared when bindings or exchanges change. */
  readonly routes = new TopicCache<Route>()
  /** Caches the request responders of each topic. Cleared when a responder or its session's attachment changes. */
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

  streamNamed(name: string): Stream | undefined {
    return this.streams.get(name)
  }

  get checksEveryPath(): boolean {
    return this.rules.checksEveryPath
  }

  sourceOf(name: string): Source | undefined {
    if (!this.rules.checksEveryPath) return undefined
    const group = this.groups.size === 0 ? undefined : this.queues.get(name)?.group
    return group === undefined ? sharedSourceOf(name) : { stream: group.stream.name, reader: group.reader }
  }

  deniedFeed(user: Permissions | undefined, name: string): ClosedSource | undefined {
    return user && this.rules.checksEveryPath && hasReadDenials(user) ? deniedFeed(this, user, name) : undefined
  }
}

/** Number of message copies in all queues: ready, delayed, or delivered and not settled. */
export function queuedCopies({ totals }: State): number {
  const { routedCopies, joined, acked, rejected, died, redriven, moved, dropped } = totals
  return routedCopies + joined - acked - rejected - died - redriven - moved - dropped
}

/** The indexes and totals of Redis's values. Undefined until the store `meshmq.keys` exists. */
export function keyDirectoryOf({ streams }: State): KeyDirectory | undefined {
  return streams.get(VALUE_STORE)?.compacted?.directory
}

export function redisKeyCount({ queues, streams }: State): number {
  return (streams.get(VALUE_STORE)?.compacted?.values ?? 0) + queues.size + streams.size
}

/** Returns the effective value of a queue setting. An operator's override wins over the declaration and policies. */
export function settingOf<K extends keyof ChangeableSettings>(
  { overrides }: State,
  queue: Queue,
  name: K,
): ChangeableSettings[K] {
  return overrides.of(queue)[name] ?? queue.settingsWithPolicies[name]
}
