/**
 * The replicated state machine: applies log entries to the state, and returns the effects that the nodes must perform.
 * It is the only class that the rest of the node uses. The handlers of frames are in apply/.
 *
 * It is deterministic: time, order and ids come from the log, decoding never throws, and invalid bytes cause a
 * rejection (traps 31–42). It uses no clock, randomness, socket or promise, and retains no message body.
 */

import { FrameKind, LOG_FRAME_VERSION, logHeader } from '../../wire/frame.ts'
import type {
  Definitions,
  ExchangeInfo,
  ExchangeRow,
  ExchangeState,
  QueueConsumer,
  VirtualHostContents,
  VirtualHostRow,
} from '../../wire/frames/session.ts'
import { limits } from '../../wire/limits.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import type { ConsumerGroupStats, KafkaGroupView } from '../../wire/model/consumer-group.ts'
import type { Endpoint } from '../../wire/model/endpoint.ts'
import type { ProtocolSettings } from '../../wire/model/queue-settings.ts'
import type { MessageState } from '../../wire/model/queued-message.ts'
import type { QuotaUsage } from '../../wire/model/quotas.ts'
import type { ScheduleProblem } from '../../wire/model/schedule.ts'
import type { GroupStats, StreamBrief, StreamCursor, StreamInfo, StreamOutline } from '../../wire/model/stream.ts'
import { applyControl } from './apply/control.ts'
import { continueWork } from './apply/deferred-work.ts'
import { applyFeed } from './apply/feed.ts'
import { applyFire } from './apply/fire.ts'
import { applyNodeCommand } from './apply/node-commands.ts'
import { applyPublish, applyRefusedPublish } from './apply/publish.ts'
import { applySettle } from './apply/settle.ts'
import { endWaits, runDueTimers } from './apply/timers.ts'
import type { DeadLetterCount } from './backlog/dead-letter-lists.ts'
import { InvariantError } from './base/invariant-error.ts'
import type { StreamSegment } from './base/segment.ts'
import { type Capturing, runAtOnce } from './checkpoint/capture-steps.ts'
import { MachineCheckpoint } from './checkpoint/checkpoint.ts'
import { CheckpointFormatError } from './checkpoint/format.ts'
import type { RestoredState } from './checkpoint/reader.ts'
import { captureForHash, type Hashing, hashState } from './checkpoint/state-hash.ts'
import { recordExistingDefaults } from './commands/defaults.ts'
import { keepsDeadLetters } from './commands/permissions.ts'
import { createDeadLetterQueue } from './delivery/dead-letters.ts'
import { dispatch } from './delivery/dispatch.ts'
import { refillGroups } from './delivery/groups.ts'
import { lastOffsetOf } from './delivery/key-writes.ts'
import { settleArrivals } from './delivery/overflow.ts'
import { applyTtl } from './delivery/ttl.ts'
import { DryRun } from './dry-run.ts'
import { type EntryReader, type EntryStamp, encodeEntry, readEntry } from './entry/entry.ts'
import { type Boot, encodeNodeCommand } from './entry/node-command.ts'
import { removeAllMembers } from './kafka/rules/rebalance.ts'
import { forgetTransactionalIds, releaseBeforePublishes } from './kafka/rules/transactions.ts'
import { endConsumer } from './lifecycle/consumers.ts'
import { owedEffects, resumeEffects } from './lifecycle/resume.ts'
import { closeSession } from './lifecycle/sessions.ts'
import { consumerGroupStats } from './queries/consumer-groups.ts'
import { consumersOf } from './queries/consumers.ts'
import { type CopyPlan, planCopies } from './queries/dead-letter-copies.ts'
import { messagesWithDedupId } from './queries/dedup-id.ts'
import { definitionsOf } from './queries/definitions.ts'
import { exchangeRows, exchangeState, infoOf } from './queries/exchanges.ts'
import { type Destinations, destinationsOf, type ExchangeMessage } from './queries/explain-route.ts'
import { findCopies, findFedEntries, type MessageCopy } from './queries/find.ts'
import { type FeedPlan, groupStatsOf, planFeed } from './queries/groups.ts'
import { holdingsOf, type InFlightMessage } from './queries/in-flight.ts'
import { QueueJobs } from './queries/jobs.ts'
import { type ListCursor, type ListedCopy, listCopies } from './queries/list.ts'
import { PartitionView } from './queries/partitions.ts'
import { type DeadLetterFilter, type PeekedMessages, peek } from './queries/peek.ts'
import { QueueSummary } from './queries/queue-summary.ts'
import {
  entriesOf,
  type LogPositions,
  locateCopies,
  type QueuedCopy,
  type UnreadView,
  unreadViewOf,
} from './queries/queued-messages.ts'
import { problemOf, schedulesAfter } from './queries/schedules.ts'
import {
  briefOf,
  figuresOf,
  type QueueFigures,
  type QueueStats,
  type SessionSummary,
  statsOf,
  summaryOf,
} from './queries/stats.ts'
import { streamBriefOf } from './queries/streams/briefs.ts'
import { extraCopyBytes } from './queries/streams/copies.ts'
import {
  compactedOffsetsAtTime,
  placeOf,
  planCompactedRead,
  type StoreView,
  storeViewOf,
} from './queries/streams/keys.ts'
import { identityOf, outlineOf, planRead, type ReadPlan, streamInfoOf } from './queries/streams/streams.ts'
import { contentsOf, virtualHostRows } from './queries/virtual-hosts.ts'
import { markSharedNames } from './redis/rules/key-names.ts'
import { RedisView } from './redis/view.ts'
import { mayHaveDeadLettersOf } from './routing/authorize.ts'
import { detachedListenersOf, listenersOf } from './routing/responders.ts'
import { route } from './routing/route.ts'
import { isStored } from './routing/streams.ts'
import { ApplyContext, type EntryWork } from './state/apply-context.ts'
import type { FirstMessage } from './state/dedup/ids.ts'
import type { Attachment, Effect } from './state/effect.ts'
import { rejectFrame } from './state/outcomes.ts'
import type { Override } from './state/overrides.ts'
import { usageOf } from './state/quotas.ts'
import type { Schedule } from './state/schedules.ts'
import { currentAttachment, type Listener, State, settingOf, type Totals } from './state/state.ts'
import type { StoredUser } from './state/users.ts'
import type { StreamRun } from './stream/tail.ts'
import type { StreamTotals } from './stream/totals.ts'

export type { QueueStats, SessionSummary } from './queries/stats.ts'
export type { Listener, Totals } from './state/state.ts'

/**
 * When the state is prepared for another cluster, `leaveCluster` applies further entries to finish its work. This many
 * log indexes are reserved for them.
 */
const ENTRIES_TO_LEAVE = 2 ** 24

function isTooHigh({ timeMs, wallMs, clockMs }: Required<EntryStamp>): boolean {
  return Math.max(timeMs, wallMs, clockMs) > Number.MAX_SAFE_INTEGER
}

export class Machine {
  readonly #group: number
  #state = new State()
  #lastStep: ApplyContext | undefined

  constructor(group = 0) {
    this.#group = group
  }

  /**
   * Applies the entry at `index`, which must be above all earlier indexes. No content makes it throw: an entry that
   * does not decode has no effect, and a frame that does not decode is rejected alone. `data` is not retained.
   */
  apply(index: number, _term: number, data: Uint8Array): Effect[] {
    const state = this.#state
    if (index <= state.appliedIndex) throw new InvariantError(`entry ${index} after entry ${state.appliedIndex}`)
    state.appliedIndex = index
    const entry = readEntry(data)
    if (entry === undefined || isTooHigh(entry.stamp)) return []
    state.timeMs = Math.max(state.timeMs, entry.stamp.timeMs)
    state.wallMs = state.rules.followsClockBack ? entry.stamp.wallMs : Math.max(state.wallMs, entry.stamp.wallMs)
    state.clockMs = state.rules.hasClock ? entry.stamp.clockMs : state.wallMs
    const context = new ApplyContext(state, index)
    context.spareIds = limits.entryFramesMax - entry.frames
    this.#lastStep = context
    continueWork(context)
    runDueTimers(context)
    releaseBeforePublishes(context)
    continueWork(context)
    for (context.frame = 0; context.frame < entry.frames; context.frame++) {
      this.#applyFrame(context, entry, data)
      continueWork(context)
    }
    dispatch(context)
    settleArrivals(context)
    const postponedGroups = refillGroups(context)
    endWaits(context, postponedGroups)
    for (const [reason, count] of context.deaths ?? []) context.effects.push({ type: 'deadLettered', reason, count })
    return context.effects
  }

  /** How much of each work budget the last decodable entry used. Undefined before the first such entry. */
  get lastWork(): EntryWork | undefined {
    return this.#lastStep?.used
  }

  /** The machine version in effect. */
  get version(): number {
    return this.#state.machineVersion
  }

  /**
   * Raises the machine version, from the next entry on. A membership entry triggers it, so each replica switches at the
   * same index. Throws if this build does not know the version.
   */
  raise(version: number): void {
    if (version > MACHINE_VERSION) {
      const known = `this program knows up to ${MACHINE_VERSION}`
      throw new InvariantError(
        `the cluster has raised its machine version to ${version}, and ${known}: install a newer release`,
      )
    }
    const state = this.#state
    if (version <= state.machineVersion) return
    const previous = state.rules
    state.machineVersion = version
    if (state.rules.mergesDefaults && !previous.mergesDefaults) recordExistingDefaults(state)
    createDeadLetterQueue(state)
    if (!previous.sharesKeyNames) markSharedNames(state)
    const changesKeyOrder = state.rules.takesIgnoreKeyOrder && !previous.takesIgnoreKeyOrder
    for (const queue of state.queues.values()) {
      applyTtl(state, queue)
      if (changesKeyOrder) queue.predatesUnorderedReceives = queue.settings.perKey === undefined
    }
  }

  /** Machine time, milliseconds; never falls. */
  get timeMs(): number {
    return this.#state.timeMs
  }

  /** The leaders' wall clock as of the last entry, milliseconds. */
  get wallMs(): number {
    return this.#state.wallMs
  }

  get appliedIndex(): number {
    return this.#state.appliedIndex
  }

  get totals(): Readonly<Totals> {
    return this.#state.totals
  }

  /**
   * The machine time at which an `advance` is due; undefined: none. While earlier entries have left work, it is the
   * current time. So a leader that proposes `advance` until the result is in the future completes all work.
   */
  nextTimerMs(): number | undefined {
    const { work, dirtyQueues, timers, waits, timeMs } = this.#state
    if (work.size > 0 || dirtyQueues.size > 0) return timeMs
    const [timer, wait] = [timers.first?.atMs, waits.first?.atMs]
    return timer === undefined || wait === undefined ? (timer ?? wait) : Math.min(timer, wait)
  }

  /** The wall-clock time at which an `advance` is due for scheduled messages; undefined: there are none. */
  nextScheduleMs(): number | undefined {
    return this.#state.clockTimers.first?.atMs
  }

  session(id: number): SessionSummary | undefined {
    const session = this.#state.sessions.get(id)
    return session === undefined ? undefined : summaryOf(session)
  }

  /**
   * The sessions that are attached to the node's latest boot. There are none if `bootId` is given and is not the
   * latest.
   */
  *sessionsOf(node: string, bootId?: number): IterableIterator<SessionSummary> {
    const boot = this.#state.boots.get(node)
    if (boot === undefined || (bootId !== undefined && bootId !== boot.bootId)) return
    for (const session of boot.sessions) if (currentAttachment(session) !== undefined) yield summaryOf(session)
  }

  /** The attachments of the sessions whose clients run in the process of this node. */
  *localAttachments(node: string): IterableIterator<Attachment> {
    for (const session of this.#state.boots.get(node)?.sessions ?? []) {
      const to = currentAttachment(session)
      if (session.isLocal && to !== undefined) yield to
    }
  }

  /** The latest boot of each node. `lost`: the leader lost contact with it, and no session was attached to it since. */
  *bootsOf(): IterableIterator<Boot & { readonly lost: boolean }> {
    for (const { node, bootId, lost } of this.#state.boots.values()) yield { node, bootId, lost }
  }

  /**
   * Returns the attached sessions that respond to requests on the topic, in the order of their listener ids. The array
   * is the same object until any listener changes.
   */
  listeners(topic: string): readonly Listener[] {
    return listenersOf(this.#state, topic)
  }

  /** Returns the sessions that respond to requests on the topic but have no connection at the moment. */
  detachedListeners(topic: string): readonly number[] {
    return detachedListenersOf(this.#state, topic)
  }

  /** The queues and responders that get messages and requests on the topic, and by which patterns. */
  destinations(topic: string): Destinations {
    return destinationsOf(this.#state, topic)!
  }

  /** The queues that get a message that is published to an exchange. Undefined: there is no such exchange. */
  destinationsFrom(message: ExchangeMessage, key: string): Destinations | undefined {
    return destinationsOf(this.#state, key, message)
  }

  exchange(name: string): ExchangeState | undefined {
    return exchangeState(this.#state, name)
  }

  /** The settings of the exchange, in constant time. */
  exchangeSettings(name: string): ExchangeInfo | undefined {
    const exchange = this.#state.exchanges.get(name)
    return exchange && infoOf(exchange)
  }

  exchangeProtocol(name: string): ProtocolSettings | undefined {
    return this.#state.exchanges.get(name)?.protocol
  }

  /** The bindings that lead from the exchange. It is the same array until the bindings change. */
  bindingsFrom(exchange: string): readonly { key: string; arguments: string; to: { name: string } }[] | undefined {
    return this.#state.exchanges.get(exchange)?.listed
  }

  declaredExchanges(): Iterable<{ readonly name: string }> {
    return this.#state.exchanges.declared
  }

  /** Whether some message to the exchange may reach one that reads headers. */
  mayReachHeaders(name: string): boolean {
    return this.#state.exchanges.mayReachHeaders(name)
  }

  /** Whether any exchange hashes the header of this name. */
  hashesHeader(name: string): boolean {
    return this.#state.exchanges.hashedHeaders.of(name) > 0
  }

  get exchangeCount(): number {
    return this.#state.exchanges.size
  }

  /** The prefixes of the virtual hosts other than `/`. */
  get prefixes(): ReadonlySet<string> {
    return this.#state.exchanges.virtualHosts
  }

  /** The virtual hosts other than `/`, in the order of their names. */
  virtualHosts(): VirtualHostRow[] {
    return virtualHostRows(this.#state)
  }

  virtualHostContents(name: string): VirtualHostContents | undefined {
    return contentsOf(this.#state, name)
  }

  /** All exchanges with their bindings, in the order of their names. */
  exchanges(after = ''): IterableIterator<ExchangeRow> {
    return exchangeRows(this.#state, after)
  }

  queueStats(name: string): QueueStats | undefined {
    const queue = this.#state.queues.get(name)
    return queue === undefined ? undefined : statsOf(this.#state, queue)
  }

  /** The statistics of the queue without its bindings. */
  queueFigures(name: string): QueueFigures | undefined {
    const queue = this.#state.queues.get(name)
    return queue === undefined ? undefined : figuresOf(this.#state, queue)
  }

  /** The settings of the queue and its number of ready messages, in constant time. */
  queueBrief(name: string): ReturnType<typeof briefOf> | undefined {
    const queue = this.#state.queues.get(name)
    return queue && briefOf(this.#state, queue)
  }

  /** Whether a queue or a stream has this name. */
  kindOf(name: string): 'queue' | 'stream' | undefined {
    if (this.#state.queues.has(name)) return 'queue'
    return this.#state.streams.has(name) ? 'stream' : undefined
  }

  streamBrief(name: string): StreamBrief | undefined {
    const stream = this.#state.streams.get(name)
    return stream && streamBriefOf(stream)
  }

  /** All streams, in the order in which they were made. Streams may come and go while they are listed. */
  *streamBriefs(): IterableIterator<StreamBrief> {
    for (const stream of this.#state.streams.values()) yield streamBriefOf(stream)
  }

  /** Whether a message to this destination reaches a queue or a stream. */
  isRouted(destination: string): boolean {
    const routed = route(this.#state, destination)
    return !('code' in routed) && isStored(routed)
  }

  /** The name of the consumer's queue. Undefined if the consumer has ended. */
  queueOf(consumer: number): string | undefined {
    return this.#state.consumers.get(consumer)?.queue.name
  }

  /** Whether the consumer's queue has the setting `results`. */
  keepsResults(consumer: number): boolean {
    const queue = this.#state.consumers.get(consumer)?.queue
    return queue !== undefined && settingOf(this.#state, queue, 'results') !== undefined
  }

  /**
   * A live view of the queue's jobs. Undefined unless the queue exists and has the setting `results`. Do not keep the
   * view beyond the next entry.
   */
  jobs(name: string): QueueJobs | undefined {
    const queue = this.#state.queues.get(name)
    return queue && settingOf(this.#state, queue, 'results') && new QueueJobs(this.#state, queue)
  }

  /** The results of all queues, and the bytes that they count toward `limits.resultsBytesMax`. */
  get resultTotals(): { readonly count: number; readonly bytes: number } {
    const { count, bytes } = this.#state.results
    return { count, bytes }
  }

  /** Whether the queue is bound to a pattern that matches the topic. */
  isBound(name: string, topic: string): boolean {
    const queue = this.#state.queues.get(name)
    return queue !== undefined && queue.bindings.size > 0 && this.#state.bindings.match(topic).has(queue)
  }

  /** The number of ready dead letters in the queue, by origin and reason. */
  deadLetters(name: string): readonly DeadLetterCount[] {
    return this.#state.queues.get(name)?.backlog.deadLetters?.counts() ?? []
  }

  /** Returns the first ready messages, at most `most`, without taking them. */
  peek(name: string, most: number, filter?: DeadLetterFilter): PeekedMessages | undefined {
    const queue = this.#state.queues.get(name)
    return queue === undefined ? undefined : peek(queue, most, filter)
  }

  /** Returns the messages of the queue that consumers have held for longest, at most `most`. */
  inFlight(name: string, most: number): InFlightMessage[] | undefined {
    const queue = this.#state.queues.get(name)
    return queue === undefined ? undefined : holdingsOf(this.#state, queue, most)
  }

  /**
   * Finds the queues that have the message at these positions of the log, as of the first call of `next`. Each further
   * call scans a few thousand messages.
   */
  find(wanted: LogPositions): Generator<undefined, MessageCopy[]> {
    return findCopies(this.#state, wanted)
  }

  /**
   * Finds the log entries in which the leader may have backfilled messages that are still in a stream group. Each call
   * of `next` scans a few thousand messages, so that the event loop is not blocked.
   */
  fedEntries(): Generator<undefined, Float64Array> {
    return findFedEntries(this.#state)
  }

  /** Lists the first `most` messages after the cursor. Each call of `next` scans a few thousand messages at most. */
  list(
    name: string,
    which: MessageState,
    after: ListCursor | undefined,
    most: number,
    filter: DeadLetterFilter = {},
  ): Generator<undefined, ListedCopy[]> | undefined {
    const queue = this.#state.queues.get(name)
    return queue && listCopies(this.#state, queue, which, after, most, filter)
  }

  /**
   * Finds the copies that the queue has of the messages at these positions of the log. Each call of `next` scans a few
   * thousand messages.
   */
  locate(
    name: string,
    wanted: LogPositions,
    filter: DeadLetterFilter = {},
  ): Generator<undefined, QueuedCopy[]> | undefined {
    const queue = this.#state.queues.get(name)
    return queue && locateCopies(this.#state, queue, wanted, filter)
  }

  /**
   * Finds the indexes of the log entries that hold the queue's messages, ascending. Each call of `next` scans a few
   * thousand messages.
   */
  entriesOf(name: string, onlyFed = false): Generator<undefined, Float64Array> | undefined {
    const queue = this.#state.queues.get(name)
    return queue && entriesOf(this.#state, queue, onlyFed)
  }

  /**
   * Finds the messages that were published with this `dedupId` and may have reached the queue. The search runs in short
   * steps, one for each call of `next`.
   */
  withDedupId(name: string, id: string, filter: DeadLetterFilter): Generator<undefined, FirstMessage[]> | undefined {
    const queue = this.#state.queues.get(name)
    return queue && messagesWithDedupId(this.#state, queue, id, filter)
  }

  /** Returns the consumers of the queue, at most `most`. Calls of `receive` are among them. */
  consumers(name: string, most: number): QueueConsumer[] | undefined {
    const queue = this.#state.queues.get(name)
    return queue === undefined ? undefined : consumersOf(this.#state, queue, most)
  }

  /** The number of receives and blocked pops that wait for messages of the queue, or hold some. */
  receivesOf(name: string): number {
    return (this.#state.queues.get(name)?.receives ?? 0) + this.#state.blockedPops.countOn(name)
  }

  /**
   * Returns a page of definitions, with the queues whose names come after `after`. The first page also has settings and
   * users.
   */
  definitions(after: string, most: number): Definitions {
    return definitionsOf(this.#state, after, most)
  }

  /** Settings of queues that an operator has set, in the order in which they were set. */
  overrides(): Override[] {
    return [...this.#state.overrides]
  }

  /** All queues, in the order in which they were made. Queues may come and go while they are listed. */
  *queueSummaries(): IterableIterator<QueueSummary> {
    for (const queue of this.#state.queues.values()) yield new QueueSummary(queue)
  }

  queueSummary(name: string): QueueSummary | undefined {
    const queue = this.#state.queues.get(name)
    return queue === undefined ? undefined : new QueueSummary(queue)
  }

  get queueCount(): number {
    return this.#state.queues.size
  }

  /** The names of all queues, sorted. */
  queueNames(): string[] {
    return [...this.#state.queues.keys()].sort()
  }

  get streamCount(): number {
    return this.#state.streams.size
  }

  get streamTotals(): Readonly<StreamTotals> {
    return this.#state.streamTotals
  }

  /** The disk space that a publish frame will take beyond its own size, because several streams store its messages. */
  extraCopyBytes(frame: Uint8Array): number {
    return extraCopyBytes(this.#state, frame)
  }

  /** The segments of all streams. */
  segments(): StreamSegment[] {
    return [...this.#state.streams.values()].flatMap(({ partitions }) => partitions.flatMap(({ segments }) => segments))
  }

  /** All streams, sorted by name. */
  streams(): StreamInfo[] {
    return [...this.#state.streams.keys()].sort().map((name) => this.stream(name)!)
  }

  stream(name: string): StreamInfo | undefined {
    const stream = this.#state.streams.get(name)
    return stream && streamInfoOf(stream)
  }

  /** For each partition, the first offset that was stored at this time or later, or the segment that has it. */
  findTime(name: string, wallMs: number): (number | StreamSegment)[] | undefined {
    const stream = this.#state.streams.get(name)
    if (stream?.latest !== undefined) return compactedOffsetsAtTime(stream, wallMs)
    return stream?.partitions.map((partition) => partition.findTime(wallMs))
  }

  /** Finds the next messages for a reader. Undefined: no stream has this name and the identity of the cursor. */
  planRead(name: string, cursor: StreamCursor, bytesMax: number, countMax: number): ReadPlan | undefined {
    const stream = this.#state.streams.get(name)
    if (stream === undefined || identityOf(stream) !== cursor.identity) return undefined
    return (stream.latest === undefined ? planRead : planCompactedRead)(stream, cursor, bytesMax, countMax)
  }

  /** The offset of the last message of a key. Undefined if there is none, or if the stream keeps no keys. */
  lastOffsetOf(name: string, key: string): number | undefined {
    const stream = this.#state.streams.get(name)
    return stream && lastOffsetOf(stream, key)
  }

  /**
   * Returns the run or the segment that has this message of the stream's first partition. Undefined if the message is
   * gone.
   */
  placeOf(name: string, offset: number): StreamRun | StreamSegment | undefined {
    const stream = this.#state.streams.get(name)
    return stream && placeOf(stream, offset)
  }

  /** Whether readers pass over this message of the stream's first partition, since it is deleted or aborted. */
  isSkipped(name: string, offset: number): boolean {
    return this.#state.streams.get(name)?.partitions[0]?.isSkipped(offset) === true
  }

  /**
   * Returns a view for queries of the key-value store with this name. Undefined unless the stream exists and is a
   * store.
   */
  storeOf(name: string): StoreView | undefined {
    const stream = this.#state.streams.get(name)
    return stream?.kind === 'store' ? storeViewOf(stream.latest!) : undefined
  }

  streamOutline(name: string): StreamOutline | undefined {
    const stream = this.#state.streams.get(name)
    return stream && outlineOf(stream)
  }

  /** All streams, in the order in which they were made. */
  streamOutlines(): StreamOutline[] {
    return [...this.#state.streams.values()].map(outlineOf)
  }

  /** A live view of one partition. Do not keep it beyond the next entry. */
  partition(name: string, number: number): PartitionView | undefined {
    const stream = this.#state.streams.get(name)
    return stream?.partitions[number] && new PartitionView(stream, number)
  }

  /** A live view of Redis's keys. Do not keep it beyond the next entry. */
  get redis(): RedisView {
    return new RedisView(this.#state)
  }

  /**
   * Sets a callback for whenever a queue may have a message to deliver. It runs while an entry is being applied, so it
   * may only note the queue's name.
   */
  watchQueues(onReady: ((queue: string) => void) | undefined): void {
    this.#state.onReady = onReady
  }

  /** Whether an open Kafka transaction has an offset of the consumer group for this partition. */
  isCommitting(group: string, stream: string, partition: number): boolean {
    const id = this.#state.streams.get(stream)?.id
    return id !== undefined && this.#state.producers.isCommitting(group, stream, id, partition)
  }

  /**
   * The endpoints of a protocol, in the order in which they were first advertised. `isRunning` reflects what the leader
   * knows.
   */
  endpoints(protocol: string): Endpoint[] {
    const { endpoints, boots } = this.#state
    return [...endpoints]
      .filter((each) => each.protocol === protocol)
      .map((each) => {
        const boot = boots.get(each.node)
        return { ...each, isRunning: each.address !== '' && boot?.bootId === each.bootId && !boot.lost }
      })
  }

  /** The ids of the queues of all stream groups. */
  groupIds(): IterableIterator<number> {
    return this.#state.groups.keys()
  }

  /** All stream groups, in the order in which they were made. Groups may come and go while they are listed. */
  *groups(): IterableIterator<GroupStats & { readonly queue: string }> {
    for (const group of this.#state.groups.values())
      yield { queue: group.queue.name, ...groupStatsOf(this.#state, group) }
  }

  /**
   * A view of the messages that a stream group, or any group of a stream, has not read yet. Undefined if there is no
   * such group.
   */
  unread(kind: 'group' | 'stream', name: string): UnreadView | undefined {
    return unreadViewOf(this.#state, kind, name)
  }

  /** The names of all stream groups and their streams. */
  groupNames(): { readonly queue: string; readonly stream: string }[] {
    return Array.from(this.#state.groups.values(), ({ queue, stream }) => ({ queue: queue.name, stream: stream.name }))
  }

  /** Plans the next backfill of the stream group with this id. Undefined if it needs none now. */
  planFeed(id: number): FeedPlan | undefined {
    const group = this.#state.groups.get(id)
    return group && planFeed(this.#state, group)
  }

  /** The dead letters that wait to be copied into streams. */
  get streamDeadLetters(): Pick<State['streamDeadLetters'], 'count' | 'streamIds' | 'of'> {
    return this.#state.streamDeadLetters
  }

  /** Plans which dead letters to copy into the stream with this id. Undefined if none waits for it. */
  planCopies(id: number, most: number): CopyPlan | undefined {
    return planCopies(this.#state, id, most)
  }

  cursorOf(id: number, partition: number): { readonly revision: number; readonly offset: number } | undefined {
    const cursor = this.#state.groups.get(id)?.cursor
    return cursor && { revision: cursor.revision, offset: cursor.offsetOf(partition) }
  }

  consumerGroup(name: string): KafkaGroupView | undefined {
    return this.#state.consumerGroups.byName.get(name)
  }

  /** All Kafka groups, in the order in which they were made. */
  consumerGroups(): IterableIterator<KafkaGroupView> {
    return this.#state.consumerGroups.byName.values()
  }

  /**
   * The machine time of the last heartbeat of the Kafka group member with this number. Undefined if there is no such
   * member.
   */
  memberHeardMs(number: number): number | undefined {
    return this.#state.consumerGroups.members.get(number)?.heardMs
  }

  /** For each consumer group after this name, a row for each stream in which it has offsets, or only for `stream`. */
  consumerGroupStats(after = '', stream?: string): Iterable<ConsumerGroupStats[]> {
    return consumerGroupStats(this.#state, after, stream)
  }

  get scheduleCount(): number {
    return this.#state.schedules.size
  }

  /** All schedules, in the order in which they were made. */
  schedules(): Schedule[] {
    return [...this.#state.schedules]
  }

  schedule(name: string): Schedule | undefined {
    return this.#state.schedules.get(name)
  }

  /** The schedules whose ids come after this one, sorted. */
  schedulesAfter(name: string): Schedule[] {
    return schedulesAfter(this.#state, name)
  }

  /** Why the schedule does not publish as it should, at this time of the wall clock. */
  scheduleProblem(schedule: Schedule, nowMs: number): ScheduleProblem | undefined {
    return problemOf(this.#state, schedule, nowMs)
  }

  get userCount(): number {
    return this.#state.users.size
  }

  /** All users, in the order in which they were made. */
  users(): StoredUser[] {
    return [...this.#state.users]
  }

  user(name: string): StoredUser | undefined {
    return this.#state.users.get(name)
  }

  /** Returns the user whose token has this digest. */
  userWithToken(digest: string): StoredUser | undefined {
    return this.#state.users.withToken(digest)
  }

  userWithAccessKey(id: string): StoredUser | undefined {
    return this.#state.users.accessKeys.get(id)
  }

  /** The user's current usage of each quota. */
  usage(user: string): QuotaUsage {
    return usageOf(this.#state, user)
  }

  /** The session that the queue is exclusive to. */
  ownerOf(queue: string): number | undefined {
    return this.#state.queues.get(queue)?.owner?.id
  }

  /** Whether the queue is the dead-letter queue of other queues. */
  keepsDeadLetters(queue: string): boolean {
    return keepsDeadLetters(this.#state, queue)
  }

  /** The queues whose `deadLetter` names this one. */
  deadLetterSources(name: string): string[] {
    const state = this.#state
    // An operator's pattern can match any queue.
    const candidates = state.overrides.namesDeadLetterQueue(name)
      ? state.queues.values()
      : state.deadLetterSources.get(name)
    const sources = [...(candidates ?? [])].filter((queue) => settingOf(state, queue, 'deadLetter') === name)
    return sources.map((queue) => queue.name)
  }

  /** Whether the user may access the dead letters that came from the queue `origin`, in whichever queue they are. */
  mayHaveDeadLettersOf(user: string, origin: string, previousOwner?: string): boolean {
    return mayHaveDeadLettersOf(this.#state, user, origin, previousOwner)
  }

  /**
   * Copies the definitions for a dry run of the session's commands. Each call of `next` copies one row. Undefined if
   * the session has ended.
   */
  dryRun(id: number): Generator<undefined, DryRun> | undefined {
    const session = this.#state.sessions.get(id)
    return session && DryRun.of(this.#state, session)
  }

  /**
   * A hash that is equal on replicas that applied the same entries. It walks the whole state, so it is for tests and
   * checks, not for every entry.
   */
  stateHash(): string {
    return hashState(this.#state)
  }

  /** Captures the state in short steps, and returns the steps that compute the same hash. */
  captureForHash(): Capturing<Hashing> {
    return captureForHash(this.#state)
  }

  /** Passes the state to a function that must not change it. The tests check their invariants in this way. */
  inspect<Result>(read: (state: State) => Result): Result {
    return read(this.#state)
  }

  /** Captures the state as of the last applied entry. It can be encoded later, while further entries are applied. */
  checkpoint(): MachineCheckpoint {
    return runAtOnce(this.checkpointInSteps())
  }

  /** Captures the state for a checkpoint in short steps, so that a large state does not block the event loop. */
  checkpointInSteps(): Capturing<MachineCheckpoint> {
    return MachineCheckpoint.capture(this.#state, this.#group)
  }

  /**
   * Replaces the state by one that came from a checkpoint: from then on this machine behaves like the one that was
   * captured. Throws CheckpointFormatError if that was a machine of another Raft group.
   */
  restore(restored: RestoredState): void {
    if (restored.group !== this.#group) throw new CheckpointFormatError(`a checkpoint of group ${restored.group}`)
    this.#state = Object.assign(restored.take(), { onReady: this.#state.onReady })
    this.#lastStep = undefined
  }

  /**
   * Makes the state ready for another cluster, which has neither the clients nor the nodes of this one. All sessions
   * end as if their clients had closed them, and the messages that they hold return to their queues. Detached deliveries
   * stay, and open transactions are aborted. `index` becomes the index of the state, and must be far enough above the
   * present one.
   */
  leaveCluster(index: number): void {
    const state = this.#state
    const first = index - ENTRIES_TO_LEAVE
    if (first <= state.appliedIndex) throw new InvariantError(`entry ${first} after entry ${state.appliedIndex}`)
    const context = new ApplyContext(state, first)
    context.frame = 0
    // An auto-delete queue waits with its messages for a consumer of the new cluster.
    for (const consumer of [...state.consumers.values()]) {
      const { queue, session } = consumer
      if (!queue.durable && queue.owner === undefined && session !== state.detached)
        endConsumer(state, consumer, { keepsQueue: true })
    }
    for (const session of [...state.sessions.values()]) closeSession(context, session, 'closed')
    removeAllMembers(context)
    state.maySeal = false
    forgetTransactionalIds(context)
    const { timeMs, wallMs, clockMs } = state
    const advance = encodeEntry({ timeMs, wallMs, clockMs }, [encodeNodeCommand(this.#group, { type: 'advance' })])
    state.appliedIndex = first
    // Each entry does a bounded amount of work, so apply entries until none is left.
    while (state.work.size > 0 || state.dirtyQueues.size > 0) this.apply(state.appliedIndex + 1, 0, advance)
    state.maySeal = true
    state.boots.clear()
    state.endpoints.clear()
    for (const stream of state.streams.values()) stream.epoch = index
    if (state.appliedIndex > index) throw new InvariantError(`the sessions need more than ${ENTRIES_TO_LEAVE} entries`)
    state.appliedIndex = index
  }

  /**
   * Returns the effects that bring the clients of this boot up to date after a checkpoint was installed: for each
   * attached session a `resumed` effect, then its unacked deliveries. Consume the iterator before the next entry is
   * applied.
   */
  resume(node: string, bootId: number): IterableIterator<Effect> {
    return resumeEffects(this.#state, node, bootId)
  }

  /**
   * The session's unacked deliveries as deliver effects; none if it is not attached. Consume them before the next entry
   * is applied.
   */
  unackedEffects(session: number): Iterable<Effect> {
    const known = this.#state.sessions.get(session)
    return known === undefined ? [] : owedEffects(known)
  }

  #applyFrame(context: ApplyContext, entry: EntryReader, data: Uint8Array): void {
    const { view } = entry
    const at = entry.start(context.frame)
    const length = entry.end(context.frame) - at
    const kind = logHeader.kind(view, at)
    const isOurs = logHeader.group(view, at) === this.#group && logHeader.version(view, at) === LOG_FRAME_VERSION
    if (kind === FrameKind.node) {
      if (isOurs) applyNodeCommand(context, data, view, at, length)
      return
    }
    if (kind === FrameKind.feed && context.state.rules.hasStreams) {
      if (isOurs) applyFeed(context, data, view, at)
      return
    }
    const epoch = logHeader.epoch(view, at)
    const session = context.state.sessions.get(logHeader.session(view, at))
    const to = session === undefined ? undefined : currentAttachment(session)
    if (session === undefined || to === undefined || to.epoch !== epoch) {
      if (kind === FrameKind.fire && isOurs && context.state.rules.hasSchedules) applyFire(context, data, view, at)
      else context.effects.push({ type: 'staleFrame', session: logHeader.session(view, at), epoch })
      return
    }
    if (!isOurs) rejectFrame(context, to, logHeader.sequence(view, at), 'a frame of another group or version')
    else if (kind === FrameKind.publish) applyPublish(context, session, to, data, view, at, length)
    else if (kind === FrameKind.refusedPublish) applyRefusedPublish(context, session, to, view, at, length)
    else if (kind === FrameKind.settle) applySettle(context, session, to, view, at, length)
    else if (kind === FrameKind.control) applyControl(context, session, to, data, view, at, length)
    else rejectFrame(context, to, logHeader.sequence(view, at), 'a frame of another kind')
  }
}
