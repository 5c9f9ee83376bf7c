/**
 * Builds a machine's state from the sections of a checkpoint. Their order ensures that a row refers only to earlier
 * rows. Sums, timer heaps and memberships are derived.
 *
 * No partial state is returned: the first inconsistency throws a CheckpointFormatError.
 */

import { isErrorCode } from '../../../wire/errors.ts'
import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import { FIRST_MACHINE_VERSION, MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { hasKey } from '../backlog/keyed-messages.ts'
import { isBehind, type MessageRun } from '../backlog/order-key.ts'
import { ATTEMPTS_MAX } from '../base/constants.ts'
import type { Range } from '../base/ranges.ts'
import { type Burst, RateLimiter } from '../base/rate-limiter.ts'
import type { Timer } from '../base/timers.ts'
import { restoreTtl } from '../delivery/ttl.ts'
import { LiveEntrySet } from '../entry/live-messages.ts'
import { countSettings } from '../lifecycle/queues.ts'
import { indexDelivery, rememberRequest } from '../sqs/rules/receive.ts'
import { joinRing } from '../state/consumer-ring.ts'
import { restorePolicy } from '../state/dispatch-policy.ts'
import {
  BootState,
  Channel,
  Consumer,
  type Due,
  Queue,
  queuedCopies,
  Redrive,
  Session,
  State,
  type Subjects,
  totalNames,
  type Work,
  type WorkType,
  workSubjects,
} from '../state/state.ts'
import {
  storedBoots,
  storedConsumers,
  storedOverrides,
  storedQueues,
  storedRedrives,
  storedSessions,
} from './columns.ts'
import { restoreDedupIds } from './dedup-ids.ts'
import {
  restoreBinding,
  restoreExchange,
  restoreExchangeOptions,
  restoreSuspendedBinding,
  restoreVirtualHost,
} from './exchanges.ts'
import { CHECKPOINT_VERSION, CheckpointFormatError, type ChunkReader, Section } from './format.ts'
import { restoreGroup, restoreGroupOffset, restoreRemovedUnread, restoreUnmatchedUnread } from './groups.ts'
import { restoreCommittedOffset, restoreKafkaGroup, restoreMember, restoreMemberProtocol } from './kafka/groups.ts'
import { producerSections, restoreTransactionRuns } from './kafka/producers.ts'
import { MessageColumnReader, type MessageColumns } from './message-columns.ts'
import { keyspaceSections, restorePendingEntries } from './redis.ts'
import { restoreResults, restoreRunningJobs } from './results.ts'
import { restoreSchedule } from './schedules.ts'
import { restoreDefaults, restoreRetentionGrace, restoreStreamReader } from './sharing.ts'
import { restoreStreamDeclaration } from './streams/declarations.ts'
import {
  restoreCompacted,
  restoreCompactedPartition,
  restoreKeyOffsets,
  restoreStreamConfig,
  restoreStreamKeys,
} from './streams/keys.ts'
import { StreamRestoration } from './streams/streams.ts'
import { UserRestoration } from './users.ts'

export class Restoration {
  readonly state = new State()
  readonly references = new LiveEntrySet()
  group = 0
  readonly #users = new UserRestoration(this.state)
  readonly #streams = new StreamRestoration(this.state, this.references)
  readonly #boots: BootState[] = []
  readonly #sessions = new Map<number, Session>()
  readonly #queues = new Map<number, Queue>()
  readonly #consumers = new Map<number, Consumer>()
  readonly #held = new Map<Consumer, Range[]>()
  readonly #handedOver = new Map<Consumer, Range[]>()
  /** For each queue, the bursts of its own rate limiter, then those of each of its keys. */
  readonly #bursts = new Map<Queue, Burst[][]>()
  /** Copies found in queues. */
  #copies = 0

  /** Reads the rows of one piece. */
  read(section: number, rows: number, from: ChunkReader): void {
    if (section === Section.open) return this.#open(rows, from)
    if (section === Section.outcomes) return this.#outcomes(rows, from)
    if (section === Section.returned || section === Section.delayed) return this.#heap(section, rows, from)
    if (section === Section.pending || section === Section.scheduled) return this.#pending(section, rows, from)
    if (section === Section.ready) return this.#ready(rows, from)
    if (section === Section.dedup) return restoreDedupIds(this.state, rows, from)
    if (section === Section.runningJobs)
      return restoreRunningJobs(known(this.#consumers, from.integer()), rows, from, this.references)
    if (section === Section.results)
      return restoreResults(this.state, known(this.#queues, from.integer()), rows, from, this.references)
    if (section === Section.keyed) return this.#keyed(rows, from)
    if (section === Section.keyOffsets) return restoreKeyOffsets(this.state, rows, from)
    if (section === Section.latestMessages) return restoreCompacted(this.state, this.references, rows, from)
    if (section === Section.streamDeadLetters) return this.#streamDeadLetters(rows, from)
    if (section === Section.streamRuns) return this.#streams.runs(rows, from)
    if (section === Section.delayedStreamRuns) return this.#streams.delayedRuns(rows, from)
    if (section === Section.transactionRuns) return restoreTransactionRuns(this.state, this.references, rows, from)
    if (section === Section.pendingEntries) return restorePendingEntries(this.state, rows, from)
    const restore = producerSections[section] ?? keyspaceSections[section] ?? (() => this.#row(section, from))
    for (let row = 0; row < rows; row++) restore(this.state, from)
  }

  /** Throws unless the messages that were found are those that the totals account for. */
  check(): void {
    this.#users.finish()
    this.#streams.finish()
    for (const queue of this.state.queues.values()) {
      countSettings(this.state, queue, 1)
      restorePolicy(this.state, queue)
      restoreTtl(this.state, queue)
    }
    if (this.#copies === queuedCopies(this.state)) return
    throw new CheckpointFormatError(`${this.#copies} messages are queued, not ${queuedCopies(this.state)}`)
  }

  #row(section: number, from: ChunkReader): void {
    switch (section) {
      case Section.machine:
        return this.#machine(from)
      case Section.boots:
        return this.#boot(from)
      case Section.openings:
        this.#bootAt(from).openings.set(from.integer(), from.integer())
        return
      case Section.users:
        return this.#users.user(from)
      case Section.userTokens:
        return this.#users.token(from)
      case Section.userAccessKeys:
        return this.#users.accessKey(from)
      case Section.userRights:
        return this.#users.pattern(from)
      case Section.sessionUsers:
        return this.#users.owner(from)
      case Section.sessions:
        return this.#session(from)
      case Section.attachments:
        return this.#attachment(from)
      case Section.listeners:
        return this.#listener(from)
      case Section.queues:
        return this.#queue(from)
      case Section.bindings:
        return this.#binding(from)
      case Section.exchanges:
        return restoreExchange(this.state, from)
      case Section.streamDeclarations:
        return restoreStreamDeclaration(this.state, from)
      case Section.protocolDefaults:
        return restoreDefaults(this.state, from)
      case Section.streamReaders:
        return restoreStreamReader(this.state, from)
      case Section.virtualHosts:
        return restoreVirtualHost(this.state, from)
      case Section.exchangeOptions:
        return restoreExchangeOptions(this.state, from)
      case Section.suspendedBindings:
        return restoreSuspendedBinding(this.state, from)
      case Section.exchangeBindings:
        return restoreBinding(this.state, this.#queues, from)
      case Section.idleExpiry:
        return this.#setTimer(known(this.#queues, from.integer()).idleExpiry, from.number())
      case Section.consumers:
        return this.#consumer(from)
      case Section.channels:
        return this.#channel(from)
      case Section.channelConsumers:
        return this.#member(from)
      case Section.consumerOptions:
        return this.#consumerOptions(from)
      case Section.held:
        return this.#heldRun(from)
      case Section.rings:
        return this.#ringMember(from)
      case Section.work:
        return this.#work(from)
      case Section.dirtyQueues:
        return this.#dirtyQueue(from)
      case Section.overrides:
        return this.state.overrides.set(storedOverrides.read(from, this.state))
      case Section.schedules:
        return restoreSchedule(this.state, from)
      case Section.streams:
        return this.#streams.stream(from)
      case Section.streamBindings:
        return this.#streams.binding(from)
      case Section.partitions:
        return this.#streams.partition(from)
      case Section.streamConfigs:
        return restoreStreamConfig(this.state, from)
      case Section.compactedPartitions:
        return restoreCompactedPartition(this.state, from)
      case Section.transactionSpans:
        return this.#streams.span(from)
      case Section.streamKeys:
        return restoreStreamKeys(this.state, from)
      case Section.groups:
        return restoreGroup(this.state, from)
      case Section.groupOffsets:
        return restoreGroupOffset(this.state, from)
      case Section.unmatchedUnread:
        return restoreUnmatchedUnread(this.state, from)
      case Section.retentionGrace:
        return restoreRetentionGrace(this.state, from)
      case Section.removedUnread:
        return restoreRemovedUnread(this.state, from)
      case Section.consumerGroups:
        return restoreKafkaGroup(this.state, from)
      case Section.consumerGroupMembers:
        return restoreMember(this.state, from)
      case Section.memberProtocols:
        return restoreMemberProtocol(this.state, from)
      case Section.committedOffsets:
        return restoreCommittedOffset(this.state, from)
      case Section.segments:
        return this.#streams.segment(from)
      case Section.handedOver:
        return this.#handedOverRun(from)
      case Section.started:
        known(this.#consumers, from.integer()).started.add(from.integer())
        return
      case Section.kept:
        known(this.#consumers, from.integer()).kept.add(from.integer())
        return
      case Section.redrives:
        return this.#redrive(from)
      case Section.keys:
        return this.#key(from)
      case Section.bursts:
        return this.#burst(from)
      case Section.priorityLevels:
        known(this.#queues, from.integer()).backlog.restoreTurn(from.integer(), from.integer(), from.integer())
        return
      default:
        throw new CheckpointFormatError(`there is no section ${section}`)
    }
  }

  #machine(from: ChunkReader): void {
    const { state } = this
    const version = from.integer()
    if (version !== CHECKPOINT_VERSION) throw new CheckpointFormatError(`version ${version} of checkpoints is unknown`)
    const machine = from.integer()
    if (machine < FIRST_MACHINE_VERSION || machine > MACHINE_VERSION) {
      throw new CheckpointFormatError(`version ${machine} of the machine is unknown`)
    }
    state.machineVersion = machine
    this.group = from.integer()
    state.timeMs = from.number()
    state.wallMs = from.number()
    state.clockMs = state.rules.hasClock ? from.number() : state.wallMs
    state.appliedIndex = from.integer()
    for (const name of totalNames(state)) state.totals[name] = from.integer()
  }

  #boot(from: ChunkReader): void {
    const { node, bootId, isLatest, lost, voidBelow, voidAtMs } = storedBoots.read(from, this.state)
    const boot = Object.assign(new BootState(node, bootId), { lost, voidBelow, voidAtMs })
    this.#boots.push(boot)
    if (isLatest) addNew(this.state.boots, node, boot)
  }

  #bootAt(from: ChunkReader): BootState {
    const boot = this.#boots[from.integer()]
    if (boot === undefined) throw new CheckpointFormatError('a row refers to a boot that is not there')
    return boot
  }

  #session(from: ChunkReader): void {
    const { name, id, isAlive, leaseMs, detachGraceMs, connection, ...row } = storedSessions.read(from, this.state)
    const session = new Session(id, name, leaseMs, detachGraceMs, connection, this.#users.ownerOf(id))
    session.lastSequence = row.lastSequence
    session.seen = row.seen
    session.isLocal = row.isLocal
    session.protocol = row.protocol
    session.reportsPositions = row.reportsPositions
    this.#setTimer(session.lease, row.lease)
    this.#setTimer(session.grace, row.grace)
    addNew(this.#sessions, id, session)
    if (isAlive) this.state.sessions.set(id, session)
  }

  /** Appends a session to the sessions of its boot, which are in the order of their epochs. */
  #attachment(from: ChunkReader): void {
    const boot = this.#bootAt(from)
    const session = known(this.#sessions, from.integer())
    const { node, bootId } = boot
    session.attached = { to: { session: session.id, node, bootId, epoch: from.integer() }, boot }
    boot.sessions.add(session)
  }

  #outcomes(rows: number, from: ChunkReader): void {
    const session = known(this.#sessions, from.integer())
    for (let row = 0; row < rows; row++) {
      const outcome = readOutcome(from)
      addNew(session.outcomes, outcome.sequence, outcome)
    }
    this.state.outcomes += rows
  }

  #listener(from: ChunkReader): void {
    const pattern = from.text()
    const id = from.integer()
    const session = known(this.#sessions, from.integer())
    const listening = { id, session, pattern }
    addNew(session.listeners, id, listening)
    this.state.listening.add(pattern, listening)
  }

  #queue(from: ChunkReader): void {
    const row = storedQueues.read(from, this.state)
    const { id, name, durable, owner: ownerId, isThrottled, checkMs, ...others } = row
    const { release, expiry, overflow, resumption, throttle, schedule, ...fields } = others
    const owner = ownerId === 0 ? undefined : known(this.#sessions, ownerId)
    const queue = Object.assign(new Queue(id, name, durable, owner), fields)
    queue.limiter = this.#limiter(queue, isThrottled, checkMs)
    this.#setTimer(queue.release, release)
    this.#setTimer(queue.expiry, expiry)
    this.#setTimer(queue.overflow, overflow)
    this.#setTimer(queue.resumption, resumption)
    this.#setTimer(queue.throttle, throttle)
    if (schedule !== Number.POSITIVE_INFINITY) this.state.clockTimers.set(queue.schedule, schedule)
    addNew(this.#queues, id, queue)
    if (queue.deleted) return
    addNew(this.state.queues, name, queue)
    owner?.exclusiveQueues.add(queue)
  }

  #key(from: ChunkReader): void {
    const key = from.text()
    const queue = known(this.#queues, from.integer())
    const turn = from.integer()
    queue.backlog.restoreKey(key, turn, this.#limiter(queue, from.flag(), from.number()))
  }

  /** Creates the rate limiter of the queue, or of its next key. The bursts are restored later. */
  #limiter(queue: Queue, isThrottled: boolean, checkMs: number): RateLimiter | undefined {
    const all = this.#bursts.get(queue) ?? []
    this.#bursts.set(queue, all)
    const bursts: Burst[] = []
    all.push(bursts)
    return checkMs === Number.POSITIVE_INFINITY ? undefined : new RateLimiter(bursts, isThrottled, checkMs)
  }

  #burst(from: ChunkReader): void {
    const bursts = this.#bursts.get(known(this.#queues, from.integer()))?.[from.integer()]
    if (bursts === undefined) throw new CheckpointFormatError('a rate limiter belongs to an unknown key')
    bursts.push({ fromMs: from.number(), untilMs: from.number(), count: from.integer() })
  }

  #binding(from: ChunkReader): void {
    const pattern = from.text()
    const queue = known(this.#queues, from.integer())
    queue.bindings.add(pattern)
    this.state.bindings.add(pattern, queue)
  }

  #consumer(from: ChunkReader): void {
    const { id, prefetch, visibilityTimeoutMs, isReceive, isReturning, ...row } = storedConsumers.read(from, this.state)
    const isDetached = row.isSqsReceive && row.session === this.state.detached.id
    const session = isDetached ? this.state.detached : known(this.#sessions, row.session)
    const queue = known(this.#queues, row.queue)
    const consumer = new Consumer(id, session, queue, prefetch, visibilityTimeoutMs, isReceive)
    consumer.served = row.served
    consumer.nextDelivery = row.nextDelivery
    consumer.ended = row.ended
    consumer.hasCrashed = row.hasCrashed
    if (row.hasHandedOver) consumer.handedOver = this.#handedOverOf(consumer)
    consumer.fence = row.fence
    consumer.reportsStarts = row.reportsStarts
    consumer.isSuspended = row.isSuspended
    consumer.timedOutMs = row.timedOutMs
    consumer.isSqsReceive = row.isSqsReceive
    consumer.batchesKeys = row.batchesKeys
    consumer.retriesKeys = row.retriesKeys
    consumer.requestId = row.requestId
    if (row.isReserved) queue.reserved = consumer
    if (row.isActive) queue.active = consumer
    this.#setTimer(consumer.visibility, row.visibility)
    if (isReturning) {
      const held: Range[] = []
      this.#held.set(consumer, held)
      consumer.held = held
      queue.returning++
    }
    this.#wait(consumer, row.wait)
    addNew(this.#consumers, id, consumer)
    if (consumer.ended) return
    if (isReceive) queue.receives++
    if (isDetached && row.requestId !== '') rememberRequest(this.state, consumer)
    this.state.consumers.set(id, consumer)
    session.consumers.set(id, consumer)
    queue.consumers.set(id, consumer)
  }

  #channel(from: ChunkReader): void {
    const session = known(this.#sessions, from.integer())
    const channel = new Channel(session, from.integer())
    channel.limit = from.number()
    channel.last = from.integer()
    session.channels ??= new Map()
    addNew(session.channels, channel.number, channel)
  }

  #member(from: ChunkReader): void {
    const consumer = known(this.#consumers, from.integer())
    const channel = known(consumer.session.channels ?? new Map<number, Channel>(), from.integer())
    consumer.channel = channel
    if (!consumer.ended) channel.consumers.set(consumer.id, consumer)
  }

  #consumerOptions(from: ChunkReader): void {
    const consumer = known(this.#consumers, from.integer())
    consumer.priority = from.number()
    consumer.isExclusive = from.integer() === 1
    // A consumer that has ended is no longer in its queue.
    if (consumer.isExclusive && consumer.queue.consumers.has(consumer.id)) consumer.queue.exclusiveConsumers++
  }

  #wait({ wait, ended, served }: Consumer, atMs: number): void {
    const isWaiting = wait !== undefined && !ended && !served
    if (isWaiting !== Number.isFinite(atMs))
      throw new CheckpointFormatError('the timer of a receive does not match its state')
    if (isWaiting) this.state.waits.set(wait, atMs)
  }

  #heldRun(from: ChunkReader): void {
    const held = this.#held.get(known(this.#consumers, from.integer()))
    if (held === undefined) throw new CheckpointFormatError('a consumer has held deliveries without a pending requeue')
    held.push([from.integer(), from.integer()])
  }

  #handedOverOf(consumer: Consumer): Range[] {
    const handedOver: Range[] = []
    this.#handedOver.set(consumer, handedOver)
    return handedOver
  }

  #handedOverRun(from: ChunkReader): void {
    const handedOver = this.#handedOver.get(known(this.#consumers, from.integer()))
    if (handedOver === undefined)
      throw new CheckpointFormatError('a consumer has handed-over deliveries without a pending requeue')
    handedOver.push([from.integer(), from.integer()])
  }

  #redrive(from: ChunkReader): void {
    const { queue, to, at, moved, isDone, stoppedAt, isTargetDeleted, next, ...fields } = storedRedrives.read(
      from,
      this.state,
    )
    const redrive = new Redrive({
      ...fields,
      queue: known(this.#queues, queue),
      to: to === 0 ? undefined : known(this.#queues, to),
    })
    Object.assign(redrive, { at, moved, isDone, stoppedAt, isTargetDeleted })
    this.#setTimer(redrive.next, next)
    addNew(this.state.redrives, redrive.id, redrive)
  }

  #open(rows: number, from: ChunkReader): void {
    const consumer = known(this.#consumers, from.integer())
    const { open, session, queue, channel } = consumer
    const messageColumns = this.#messageColumns()
    let delivery = 0
    let deadlineMs = 0
    let startMs = 0
    const hasStarts = this.state.rules.storesDeliveryTimes
    for (let row = 0; row < rows; row++) {
      delivery += from.integer()
      const columns = messageColumns.read(from)
      const mixed = from.integer()
      if (mixed % 2 === 1) deadlineMs = from.number()
      if (mixed % 2 === 1 && hasStarts) startMs = from.number()
      const isRising = open.size === 0 || delivery > open.deliveryAt(open.endRow - 1)
      if (!isRising || delivery >= consumer.nextDelivery) throw new CheckpointFormatError('a delivery out of order')
      const attempts = attemptsOf(Math.floor(mixed / 2))
      const run = runOf(columns, 1, attempts)
      open.add(delivery, run, attempts, deadlineMs, startMs)
      if (queue.deleted) continue
      queue.backlog.hold(run)
      if (consumer.isSqsReceive) indexDelivery(consumer, run)
    }
    session.open += rows
    if (channel !== undefined) {
      channel.open += rows
      channel.isFull = channel.capacity <= 0
    }
    if (queue.deleted) return
    queue.unsettled += rows
    this.#copies += rows
  }

  #ringMember(from: ChunkReader): void {
    const queue = known(this.#queues, from.integer())
    const consumer = known(this.#consumers, from.integer())
    if (consumer.queue !== queue || consumer.next !== undefined) {
      throw new CheckpointFormatError('a consumer is in a ring twice, or in the ring of another queue')
    }
    joinRing(consumer)
  }

  #work(from: ChunkReader): void {
    const type = (Object.keys(workSubjects) as WorkType[])[from.integer()]
    if (type === undefined) throw new CheckpointFormatError('work of no known type')
    this.state.work.push({ type, about: this.#subject(workSubjects[type], from) } as Work)
  }

  #subject(kind: keyof Subjects, from: ChunkReader): Subjects[keyof Subjects] {
    if (kind === 'boot') return this.#bootAt(from)
    const objects = { consumer: this.#consumers, queue: this.#queues, session: this.#sessions }
    return known<Consumer | Queue | Session>(objects[kind], from.integer())
  }

  #dirtyQueue(from: ChunkReader): void {
    const queue = known(this.#queues, from.integer())
    if (queue.isDirty) throw new CheckpointFormatError('a queue is listed as dirty twice')
    queue.isDirty = true
    this.state.dirtyQueues.push(queue)
  }

  #heap(section: number, rows: number, from: ChunkReader): void {
    const queue = known(this.#queues, from.integer())
    const messageColumns = this.#messageColumns()
    for (let row = 0; row < rows; row++) {
      const dueMs = from.number()
      if (dueMs > 0 !== (section === Section.delayed))
        throw new CheckpointFormatError('the due time of a message does not match its section')
      const columns = messageColumns.read(from)
      const attempts = from.integer()
      // A delivery that reached no handler is not an attempt, so a requeued message may have 0 attempts.
      const isUnattempted = attempts === 0 && this.state.rules.countsFailures
      const run = runOf(columns, 1, isUnattempted ? 0 : attemptsOf(attempts))
      queue.backlog.hold(run)
      queue.backlog.requeue(run, dueMs)
    }
    this.#copies += rows
  }

  /** Delayed and scheduled messages that are not enqueued yet. */
  #pending(section: number, rows: number, from: ChunkReader): void {
    const queue = known(this.#queues, from.integer())
    const messageColumns = this.#messageColumns()
    for (let row = 0; row < rows; row++) {
      const dueMs = from.number()
      const run = runOf(messageColumns.read(from), 1, 0)
      if (section === Section.pending) queue.backlog.postpone(run, dueMs)
      else queue.backlog.schedule(run, dueMs)
      if (from.integer() !== 0) throw new CheckpointFormatError('a message was delivered before it was enqueued')
    }
    this.#copies += rows
  }

  #streamDeadLetters(rows: number, from: ChunkReader): void {
    const id = from.integer()
    const stream = [...this.state.streams.values()].find((each) => each.id === id)
    const messageColumns = this.#messageColumns()
    for (let row = 0; row < rows; row++) {
      const [dueMs, run] = [from.number(), runOf(messageColumns.read(from), 1, from.integer())]
      if (stream === undefined || dueMs !== 0 || run.metadata?.isDead !== true) {
        throw new CheckpointFormatError('a dead letter for a stream lacks its stream or its record')
      }
      this.state.streamDeadLetters.add(stream, run)
    }
  }

  #ready(rows: number, from: ChunkReader): void {
    const queue = known(this.#queues, from.integer())
    const messageColumns = this.#messageColumns(true)
    let before: MessageRun | undefined
    for (let row = 0; row < rows; row++) {
      const run = runOf(messageColumns.read(from), from.uint32(), 0)
      if (run.count === 0 || (before !== undefined && !isBehind(run, before) && !followsRefused(run, before))) {
        throw new CheckpointFormatError('a run of messages is empty or out of order')
      }
      before = run
      queue.backlog.append(run)
      this.#copies += run.count
    }
  }

  #keyed(rows: number, from: ChunkReader): void {
    const queue = known(this.#queues, from.integer())
    const messageColumns = this.#messageColumns()
    for (let row = 0; row < rows; row++) {
      const run = runOf(messageColumns.read(from), from.uint32(), from.integer())
      if (run.count === 0 || !hasKey(run.metadata)) throw new CheckpointFormatError('a message has no key')
      queue.backlog.restoreKeyed(run)
      this.#copies += run.count
    }
  }

  #messageColumns(isReady = false): MessageColumnReader {
    return new MessageColumnReader({ machineVersion: this.state.machineVersion, isReady }, this.references)
  }

  #setTimer(timer: Timer<Due>, atMs: number): void {
    if (atMs !== Number.POSITIVE_INFINITY) this.state.timers.set(timer, atMs)
  }
}

/**
 * Before the rule `ordersRefusedPublishes`, a publish that a full queue dead-lettered came before the later messages of
 * its frame, although its order key follows theirs.
 */
function followsRefused(run: MessageRun, before: MessageRun): boolean {
  return run.orderIndex === 0 && before.orderIndex === run.index && before.index === run.index
}

function readOutcome(from: ChunkReader): OutcomeNotice {
  const sequence = from.integer()
  const code = from.text()
  const message = from.text()
  const fields = from.integer()
  const result: Record<string, number> = {}
  for (let field = 0; field < fields; field++) result[from.text()] = from.number()
  if (code === '') return { sequence, result }
  if (!isErrorCode(code)) throw new CheckpointFormatError(`'${code}' is no code of an outcome`)
  return { sequence, code, message, ...(fields > 0 && { result }) }
}

/** Field by field: a spread object takes 40 times as long to make, and there may be millions. */
function runOf(columns: MessageColumns, count: number, attempts: number): MessageRun {
  const { index, position, orderIndex, orderNumber, metadata } = columns
  return { index, position, count, attempts, orderIndex, orderNumber, metadata }
}

function attemptsOf(value: number): number {
  if (value >= 1 && value <= ATTEMPTS_MAX) return value
  throw new CheckpointFormatError(`${value} is no number of attempts`)
}

function known<T>(items: ReadonlyMap<number, T>, id: number): T {
  const item = items.get(id)
  if (item === undefined) throw new CheckpointFormatError(`a row refers to ${id}, which is not there`)
  return item
}

function addNew<K, T>(items: Map<K, T>, key: K, item: T): void {
  if (items.has(key)) throw new CheckpointFormatError(`${String(key)} is there twice`)
  items.set(key, item)
}
