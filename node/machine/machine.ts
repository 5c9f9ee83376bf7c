/**
 * The replicated state machine: applies log entries to the state, and returns the effects that the nodes must perform.
 * The handlers of frames are in apply/, and the rest of the node reads the state through the views in views/.
 *
 * It is deterministic: time, order and ids come from the log, decoding never throws, and invalid bytes cause a
 * rejection (traps 31–42). It uses no clock, randomness, socket or promise, and retains no message body.
 */

import type { Definitions } from '../../wire/frames/queries.ts'
import { limits } from '../../wire/limits.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import type { LimitUsage } from '../../wire/model/cluster-limits.ts'
import { recordEntry, type TermSpan } from '../../wire/model/links/term-history.ts'
import type { RedisUsage } from '../../wire/model/management/keyspace.ts'
import type { KeyWatcher } from '../../wire/redis/results.ts'
import { continueWork } from './apply/deferred-work.ts'
import { isExpensiveEntry } from './apply/expensive-entries.ts'
import { applyFrame } from './apply/frame.ts'
import { endWaits, runDueTimers } from './apply/timers.ts'
import { InvariantError } from './base/invariant-error.ts'
import { MachineCheckpoint } from './checkpoint/checkpoint.ts'
import { CheckpointFormatError } from './checkpoint/format/errors.ts'
import type { RestoredState } from './checkpoint/reader.ts'
import { runAtOnce, type Snapshotting } from './checkpoint/snapshot-steps.ts'
import { type Hashing, hashState, snapshotForHash } from './checkpoint/state-hash.ts'
import { recordExistingDefaults } from './commands/defaults.ts'
import { createDeadLetterQueue } from './delivery/dead-letters.ts'
import { dispatch } from './delivery/dispatch.ts'
import { refillGroups } from './delivery/groups.ts'
import { removeDefaultTtl } from './delivery/kept-dead-letters.ts'
import { settleArrivals } from './delivery/overflow.ts'
import { deadLetterSuperseded } from './delivery/superseded.ts'
import { applyTtl } from './delivery/ttl.ts'
import { DryRun } from './dry-run.ts'
import { type EntryStamp, encodeEntry, readEntry } from './entry/entry.ts'
import { encodeNodeCommand } from './entry/node-command.ts'
import { continueFlows } from './flows/parents.ts'
import { reopenReturnedJobs } from './flows/returns.ts'
import { recordExistingAuthors } from './lifecycle/authors.ts'
import { endConsumer } from './lifecycle/consumers.ts'
import { setMemoryLevel } from './lifecycle/memory-alarm.ts'
import { beginMigration } from './lifecycle/migration.ts'
import { forgetObjects } from './lifecycle/offloading.ts'
import { restrictExistingPolicies } from './lifecycle/policies.ts'
import { owedEffects, resumeEffects } from './lifecycle/resume.ts'
import { deferRechecks } from './lifecycle/revocation.ts'
import { closeSession } from './lifecycle/sessions.ts'
import { endSlowConsumers } from './lifecycle/slow-consumers.ts'
import { limitUsageOf } from './limit-usage.ts'
import {
  createState,
  entryStallMsMax,
  forgetProtocolClients,
  hasExpensivePipeline,
  markSharedNames,
  RedisView,
  raiseDefaultLimits,
  releaseBeforePublishes,
} from './protocols.ts'
import { definitionsOf } from './queries/definitions.ts'
import { redisUsageOf } from './queries/redis-usage.ts'
import { ApplyContext, type EntryWork } from './state/apply-context.ts'
import type { Effect } from './state/effect.ts'
import type { Recorder } from './state/objects/recorder.ts'
import type { State, Totals } from './state/state.ts'
import { grantAllowances } from './state/usage/shares.ts'
import { BucketView } from './views/bucket.ts'
import { HealthView } from './views/health.ts'
import { MemoryView } from './views/memory.ts'
import { ProducersView } from './views/producers.ts'
import { QueuesView } from './views/queues.ts'
import { RoutingView } from './views/routing.ts'
import { SchedulesView } from './views/schedules.ts'
import { SessionsView, UsersView } from './views/sessions.ts'
import { ConsumerGroupsView, StreamGroupsView, StreamsView } from './views/streams.ts'
import { UsageView } from './views/usage.ts'

/**
 * When the state is prepared for another cluster, `leaveCluster` applies further entries to finish its work. This many
 * log indexes are reserved for them.
 */
const ENTRIES_TO_LEAVE = 2 ** 24

function isTooHigh({ timeMs, wallMs, clockMs }: Required<EntryStamp>): boolean {
  return Math.max(timeMs, wallMs, clockMs) > Number.MAX_SAFE_INTEGER
}

/** The lowest index at which the log of a restored cluster begins (node/backup/contents.ts). */
const RESTORED_INDEX_MIN = 2 ** 31

export class Machine {
  readonly #group: number
  #state = createState()
  #lastStep: ApplyContext | undefined
  readonly queues = new QueuesView(() => this.#state)
  readonly streams = new StreamsView(() => this.#state)
  readonly bucket = new BucketView(() => this.#state)
  readonly streamGroups = new StreamGroupsView(() => this.#state)
  readonly producers = new ProducersView(() => this.#state)
  readonly consumerGroups = new ConsumerGroupsView(() => this.#state)
  readonly health = new HealthView(() => this.#state)
  readonly memory = new MemoryView(() => this.#state)
  readonly routing = new RoutingView(() => this.#state)
  readonly sessions = new SessionsView(() => this.#state)
  readonly users = new UsersView(() => this.#state)
  readonly usage = new UsageView(() => this.#state)
  readonly schedules = new SchedulesView(() => this.#state)

  constructor(group = 0) {
    this.#group = group
  }

  /**
   * Applies the entry at `index`, which must be above all earlier indexes. No content makes it throw: an entry that
   * does not decode has no effect, and a frame that does not decode is rejected alone. `data` is not retained.
   */
  apply(index: number, term: number, data: Uint8Array): Effect[] {
    const state = this.#state
    if (index <= state.appliedIndex) throw new InvariantError(`entry ${index} after entry ${state.appliedIndex}`)
    state.appliedIndex = index
    const entry = readEntry(data)
    if (entry === undefined || isTooHigh(entry.stamp)) {
      state.recorder?.begin(index, data, state.wallMs, state.timeMs)
      state.recorder?.end()
      return []
    }
    const previousMs = state.timeMs
    state.timeMs = Math.max(state.timeMs, entry.stamp.timeMs)
    state.wallMs = state.rules.followsClockBack ? entry.stamp.wallMs : Math.max(state.wallMs, entry.stamp.wallMs)
    state.clockMs = state.rules.hasClock ? entry.stamp.clockMs : state.wallMs
    // Do not record term 0, which marks the synthetic entries that `leaveCluster` applies outside of any log.
    if (state.rules.recordsTerms && term > 0) recordEntry(state.terms, term, index, state.wallMs)
    if (state.restoredAtMs === 0) state.restoredAtMs = state.wallMs
    const { recorder } = state
    recorder?.begin(index, data, state.wallMs, state.timeMs)
    const context = new ApplyContext(state, index)
    context.spareIds = limits.entryFramesMax - entry.frames
    this.#lastStep = context
    state.bucket.continueRelease()
    endSlowConsumers(context, previousMs)
    continueWork(context)
    runDueTimers(context)
    releaseBeforePublishes(context)
    continueWork(context)
    if (context.readySuccessors !== undefined) deadLetterSuperseded(context)
    for (context.frame = 0; context.frame < entry.frames; context.frame++) {
      applyFrame(context, this.#group, entry, data)
      if (recorder !== undefined) recorder.actor = undefined
      continueWork(context)
      if (context.readySuccessors !== undefined) deadLetterSuperseded(context)
    }
    if (state.flows.hasWork) continueFlows(context)
    dispatch(context)
    settleArrivals(context)
    const postponedGroups = refillGroups(context)
    endWaits(context, postponedGroups)
    for (const [reason, count] of context.deaths ?? []) context.effects.push({ type: 'deadLettered', reason, count })
    for (const [customer, count] of context.deletedDeadLetters ?? [])
      context.effects.push({ type: 'deadLettersDeleted', customer, count })
    recorder?.end()
    return context.effects
  }

  isExpensive(data: Uint8Array): boolean {
    return isExpensiveEntry(this.#state, data) || hasExpensivePipeline(this.#state, data)
  }

  /** The longest that applying this entry may take, if it has a long or reduced attempt. Otherwise 0. */
  stallMsMax(data: Uint8Array): number {
    return entryStallMsMax(this.#state, data)
  }

  /** How much of each work budget the last decodable entry used. Undefined before the first such entry. */
  get lastWork(): EntryWork | undefined {
    return this.#lastStep?.used
  }

  /** The limits that operators can set, with their present use. */
  limits(): LimitUsage[] {
    return limitUsageOf(this.#state)
  }

  get restoredAtMs(): number | undefined {
    return this.#state.restoredAtMs
  }

  get lastBackupMs(): number | undefined {
    return this.#state.lastBackupMs
  }

  get protectedPatterns(): readonly string[] {
    return this.#state.protectedPatterns
  }

  redisUsage(onlyUser?: string): RedisUsage {
    return redisUsageOf(this.#state, this.redis.scriptCosts(), onlyUser)
  }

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
    if (state.rules.keepsFailedMessages && !previous.keepsFailedMessages) removeDefaultTtl(state)
    if (state.rules.cleansSegments && !previous.cleansSegments) beginMigration(state)
    if (state.rules.hasClaims && !previous.hasClaims) state.bucket.borrowLostObjects()
    if (state.rules.checksEveryPath && !previous.checksEveryPath) {
      recordExistingAuthors(state)
      deferRechecks(state)
    }
    if (state.rules.resumesFlows && !previous.resumesFlows) reopenReturnedJobs(state)
    if (state.rules.hasResidentKeys && !previous.hasResidentKeys) raiseDefaultLimits(state)
    if (state.rules.sparesOtherProtocols && !previous.sparesOtherProtocols) restrictExistingPolicies(state)
    if (state.rules.widensShares && !previous.widensShares) grantAllowances(state)
    if (state.rules.hasPlaceholders && !previous.hasPlaceholders) state.users.escapeStoredBraces()
    // Earlier versions have not recorded a restore. So any log that is long enough counts as restored.
    if (state.rules.recordsRestores && !previous.recordsRestores && state.appliedIndex >= RESTORED_INDEX_MIN)
      state.restoredAtMs = state.wallMs
    if (!previous.sharesKeyNames) markSharedNames(state)
    if (state.rules.refusesLockOuts) for (const { partitions } of state.streams.values()) partitions[0]!.checkIdsLeft()
    const changesKeyOrder = state.rules.receivesIgnoreKeyOrder && !previous.receivesIgnoreKeyOrder
    for (const queue of state.queues.values()) {
      applyTtl(state, queue)
      if (changesKeyOrder) queue.predatesUnorderedReceives = queue.settings.perKey === undefined
    }
  }

  /** The machine time as of the last applied entry, in milliseconds. It never decreases. */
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

  /** Returns copies of the last `count` Raft terms, oldest first. `count` must be at least 1. */
  lastTerms(count: number): TermSpan[] {
    return this.#state.terms.slice(-count).map((span) => ({ ...span }))
  }

  get totals(): Readonly<Totals> {
    return this.#state.totals
  }

  /**
   * The machine time at which the leader must propose the command `advance`, which runs timers and deferred work.
   * Undefined if nothing is pending. While earlier entries have left work, it is the current time. So a leader that
   * proposes `advance` until the result is in the future completes all work.
   */
  nextTimerMs(): number | undefined {
    const { work, dirtyQueues, timers, waits, timeMs } = this.#state
    if (work.size > 0 || dirtyQueues.size > 0 || this.#state.bucket.isReleasing) return timeMs
    if (this.#state.flows.hasWork) return timeMs
    const [timer, wait] = [timers.first?.atMs, waits.first?.atMs]
    return timer === undefined || wait === undefined ? (timer ?? wait) : Math.min(timer, wait)
  }

  /**
   * The wall-clock time at which the leader must propose the command `advance` to enqueue scheduled messages. Undefined
   * if there are none.
   */
  nextScheduleMs(): number | undefined {
    return this.#state.clockTimers.first?.atMs
  }

  /**
   * Returns one page of the export of definitions: up to `most` queues whose names come after `after`. The first page
   * also has the streams, exchanges, overrides and users. Schedules follow on pages of their own.
   */
  definitions(after: string, most: number): Definitions {
    return definitionsOf(this.#state, after, most)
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

  /** Sets the recorder, which is told of the entries after the last applied one. */
  record(recorder: Recorder): void {
    this.#state.recorder = recorder
    recorder.restored(this.appliedIndex, this.wallMs)
  }

  watchKeys(watcher: KeyWatcher | undefined): void {
    this.#state.keyWatcher = watcher
  }

  /**
   * Returns a generator that copies the definitions, one object at a time, for a dry run of the session's commands.
   * Undefined if the session has ended.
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

  /**
   * Like `stateHash`, without blocking the event loop: takes a snapshot in short steps, and returns the steps that
   * compute its hash.
   */
  snapshotForHash(): Snapshotting<Hashing> {
    return snapshotForHash(this.#state)
  }

  /** Passes the state to a function that must not change it. The tests check their invariants in this way. */
  inspect<Result>(read: (state: State) => Result): Result {
    return read(this.#state)
  }

  /** Takes a snapshot as of the last applied entry. It can be encoded later, while further entries are applied. */
  checkpoint(): MachineCheckpoint {
    return runAtOnce(this.checkpointInSteps())
  }

  /** Takes the snapshot for a checkpoint in short steps, so that a large state does not block the event loop. */
  checkpointInSteps(): Snapshotting<MachineCheckpoint> {
    return MachineCheckpoint.snapshot(this.#state, this.#group)
  }

  /**
   * Replaces the state by one that came from a checkpoint: from then on this machine behaves like the one that wrote
   * it. Throws CheckpointFormatError if that was a machine of another Raft group.
   */
  restore(restored: RestoredState): void {
    if (restored.group !== this.#group) throw new CheckpointFormatError(`a checkpoint of group ${restored.group}`)
    const { onReady, keyWatcher, recorder } = this.#state
    this.#state = Object.assign(restored.take(), { onReady, keyWatcher, recorder })
    recorder?.restored(this.appliedIndex, this.wallMs)
    keyWatcher?.missed()
    this.#lastStep = undefined
  }

  /**
   * Makes the state ready for another cluster, which has neither the clients nor the nodes of this one. All sessions
   * end as if their clients had closed them, and the messages that they hold return to their queues. Detached
   * deliveries stay, and open transactions are aborted. `index` becomes the index of the state, and must be far enough
   * above the present one. `clusterId` is the id of the cluster that the state leaves.
   */
  leaveCluster(index: number, clusterId = ''): void {
    const state = this.#state
    const first = index - ENTRIES_TO_LEAVE
    if (first <= state.appliedIndex) throw new InvariantError(`entry ${first} after entry ${state.appliedIndex}`)
    const context = new ApplyContext(state, first)
    context.frame = 0
    // Keep each auto-delete queue and its messages, so that a consumer of the new cluster finds them.
    for (const consumer of [...state.consumers.values()]) {
      const { queue, session } = consumer
      if (!queue.durable && queue.owner === undefined && session !== state.detached)
        endConsumer(state, consumer, { keepsQueue: true })
    }
    for (const session of [...state.sessions.values()]) closeSession(context, session, 'closed')
    for (const node of [...state.memory.nodes.keys()]) setMemoryLevel(state, node, 'none')
    state.maySeal = false
    forgetProtocolClients(context)
    const { timeMs, wallMs, clockMs } = state
    const advance = encodeEntry({ timeMs, wallMs, clockMs }, [encodeNodeCommand(this.#group, { type: 'advance' })])
    state.appliedIndex = first
    // Each entry does a bounded amount of work, so apply entries until none is left.
    while (state.work.size > 0 || state.dirtyQueues.size > 0) this.apply(state.appliedIndex + 1, 0, advance)
    state.maySeal = true
    state.boots.clear()
    state.endpoints.clear()
    state.bucket.continueRelease(Number.POSITIVE_INFINITY)
    state.bucket.leaveFolder()
    // The new cluster's last backup is the one that it is restored from. So the alert fires if backups do not resume.
    if (state.rules.recordsBackups) state.lastBackupMs = clockMs
    if (state.rules.recordsRestores) state.restoredAtMs = 0
    // Before machine version 10 no leader has reported the clocks. The last entry then tells the backup's age.
    if (!Number.isFinite(state.downtime.clockOffsetMs) && clockMs > 0) state.downtime.clockOffsetMs = clockMs - timeMs
    state.downtime.isRestored = Number.isFinite(state.downtime.clockOffsetMs)
    for (const stream of state.streams.values()) stream.epoch = index
    if (state.rules.keepsTopicIds) for (const stream of state.streams.values()) stream.origin ||= clusterId
    if (state.appliedIndex > index) throw new InvariantError(`the sessions need more than ${ENTRIES_TO_LEAVE} entries`)
    state.appliedIndex = index
  }

  /** Unlinks segments from their bucket objects, except those in `kept`. Only for a backup that has their files. */
  forgetObjects(kept?: ReadonlySet<string>): void {
    forgetObjects(this.#state, kept)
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
}
