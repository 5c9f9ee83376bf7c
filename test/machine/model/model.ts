/**
 * The reference model: the state machine as arrays and plain loops. The property tests run it beside the machine.
 *
 * The model predicts every effect. Where the machine has a choice, the model validates the choice and adopts it: which
 * consumer gets a message (deliveries.ts), whether a group is refilled (groups.ts), and the texts of some rejections.
 *
 * Not modelled: the numbered limits and the bound on work per entry, which the random logs never reach.
 */

import { isDeepStrictEqual } from 'node:util'
import type { Attachment, Effect } from '../../../node/machine/index.ts'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import { type SettleItem, SettleOutcome } from '../../../wire/frames/settle.ts'
import type { DeliveryAck } from '../../../wire/frames/transaction-acks.ts'
import { DedupMode, type MessageAttributes } from '../../../wire/message/attributes.ts'
import { attributesOf, errorsOf, type FeedFrame, messageOf, type TestFrame, WALL_AHEAD_MS } from '../support/frames.ts'
import { adoptQueues } from './authors.ts'
import { isFull, overflowOf, rejects, roundedBytes } from './capacity.ts'
import { mayUseOptions } from './claims.ts'
import { applyCommand } from './commands.ts'
import { consumerGroupDeadlines, expireConsumerGroups } from './consumer-groups.ts'
import { lastingPriority, rememberedBy } from './dead-letters.ts'
import { isForeign, LIMITS, noteDefaults, shareQueue, shareRetention } from './defaults.ts'
import { delayQueueName, isDelayQueue } from './delayed-exchanges.ts'
import { acceptDeliveries, endReceives } from './deliveries.ts'
import { queuesReached, rejectionOfExchange, streamsReached } from './exchanges.ts'
import { applyFeed, type CursorOf, followRefills, refillForMove } from './groups.ts'
import { dropOldest, hasArrivals } from './limits.ts'
import { alarmRejection, refusesCommand, refusesPublish } from './memory.ts'
import { destinedExchange, destinedQueue, exchangeDestination, queueNameProblem, topicProblem } from './names.ts'
import { isStreamOnly } from './permissions.ts'
import { settingsWithPolicies } from './policies.ts'
import { restrictPolicies } from './policy-commands.ts'
import { escapeBraces, isCustomer } from './principals.ts'
import { isProtected } from './protection.ts'
import { type CommandResult, create, deleteQueue, endConsumer, isTarget, use } from './queues.ts'
import { excessOf, grantAllowances, MessageJudge, messageUsageOf, quotaOwnerOf, usageOfKey } from './quotas.ts'
import { expireResults, noteReport } from './results.ts'
import { endDeniedReads } from './revocation.ts'
import { checkRate, expiryOrder, nextThrottleEndMs } from './round-robin.ts'
import { assertStored } from './safe-defaults.ts'
import { fire } from './schedules.ts'
import { applyNodeCommand, close, endGrace, endLease } from './sessions.ts'
import {
  arrive,
  continueRedrive,
  deadLetterWaiting,
  enqueueLater,
  expire,
  join,
  sendDeadLetter,
  settle,
  timeOut,
} from './settlement.ts'
import { drop } from './single-messages.ts'
import { type CountersOf, endSlowConsumers } from './slow-consumers.ts'
import {
  ANY_TEXT,
  DEAD_LETTERS,
  type ErrorLocation,
  type ModelMessage,
  type ModelQueue,
  type ModelSession,
  ModelState,
  type ModelStream,
} from './state.ts'
import { expiriesOf } from './stream-keys.ts'
import { decisionFor, dueTimesOf, envelopeText, partitionOf, passTime, rejectionOfAppend, storeIn } from './streams.ts'
import { failedAheadOfSuccessors, noteSuccessor, supersede } from './superseded.ts'
import { attributesAsRead } from './texts.ts'
import { noteUse } from './use.ts'
import { mayPublish, recheckQueues } from './users.ts'

/** A timed event. Events with the same time happen in the order of `kind`, then of `id`. */
interface Due {
  readonly atMs: number
  readonly kind: number
  readonly id: number
  readonly order?: number
  readonly happen: () => void
}

type PublishFrame = Extract<TestFrame, { kind: 'publish' | 'refused' }>
type SettleFrame = Extract<TestFrame, { kind: 'settle' }>

const DISK_FULL = 'the cluster has no room on its disks'
const YEAR_MS = 366 * 24 * 60 * 60 * 1000

function bytesOf({ sizes }: PublishFrame, i: number): number {
  return sizes?.[i] ?? 2
}

/** Whether the frame has something that only version 4 can read. */
function needsVersion4(frame: TestFrame): boolean {
  if (frame.kind === 'settle') return errorsOf(frame.items).length > 0
  if (frame.kind === 'publish' && frame.acks !== undefined) return true
  return frame.kind === 'publish' && frame.topics.some((_, i) => Object.keys(attributesOf(frame, i)).length > 0)
}

function needsVersion5(frame: TestFrame): boolean {
  if (frame.kind === 'settle') return frame.items.some(({ report }) => report !== undefined)
  if (frame.kind !== 'publish') return false
  const hasAppends = frame.topics.some(
    (_, i) => (attributesOf(frame, i).stream ?? attributesOf(frame, i).keyWrite) !== undefined,
  )
  return hasAppends || (frame.acks ?? []).some(({ rejected }) => rejected !== undefined)
}

/** The outcome of appends that follow each other in a frame and in a partition, and the number of the last one. */
interface Receipt {
  readonly stream: ModelStream
  readonly result: { readonly partition: number; readonly offset: number; count: number }
  readonly last: number
}

export class Model extends ModelState {
  private isTransacting = false
  /** The messages that the current transaction acknowledges or rejects. */
  private ending: readonly ModelMessage[] = []
  private mustRecheck = false
  private mustRestrict = false
  private receipt: Receipt | undefined

  /** From now on the rules of this version hold. */
  raise(version: number): void {
    if (this.machineVersion < 4 && version >= 4 && this.queueNamed(DEAD_LETTERS) === undefined) {
      Object.assign(create(this, DEAD_LETTERS), { id: 1, settings: { ttlMs: 14 * 24 * 60 * 60 * 1000 } })
    }
    for (const queue of this.machineVersion < 6 && version >= 6 ? this.queues : []) {
      queue.keepsKeyOrder = queue.settings.perKey === undefined
      if (queue.settings.amqp) noteDefaults(queue, { protocol: 'amqp', names: ['deadLetter', 'maxPriority'] })
    }
    const common = this.machineVersion < 10 && version >= 10 ? this.queueNamed(DEAD_LETTERS) : undefined
    if (common?.settings.ttlMs === 14 * 24 * 60 * 60 * 1000) {
      const { ttlMs: _, ...others } = common.settings
      common.settings = others
      this.noteChange(common)
    }
    if (this.machineVersion < 10 && version >= 10) escapeBraces(this)
    if (this.machineVersion < 11 && version >= 11) grantAllowances(this)
    const isRaisedTo5 = this.machineVersion < 5 && version >= 5
    for (const message of isRaisedTo5 ? this.messages : []) message.priority = lastingPriority(this, message)
    const isRaisedTo7 = this.machineVersion < 7 && version >= 7
    this.mustRestrict ||= this.machineVersion < 10 && version >= 10
    this.machineVersion = Math.max(this.machineVersion, version)
    if (isRaisedTo7) adoptQueues(this)
    this.mustRecheck ||= isRaisedTo7
    for (const queue of isRaisedTo5 ? this.queues : []) this.noteChange(queue)
  }

  /** `clockMs` is what the wall clock shows. */
  begin(index: number, timeMs: number, clockMs: number, countersOf: CountersOf): void {
    const previousMs = this.timeMs
    this.index = index
    this.frame = -1
    this.timeMs = Math.max(this.timeMs, timeMs)
    this.wallMs = this.machineVersion >= 5 ? clockMs : this.timeMs + WALL_AHEAD_MS
    this.clockMs = clockMs
    this.expected = []
    this.storedResults = []
    this.reportedJobs = []
    this.failing = new Set()
    this.changedStreams = new Set()
    this.fedGroups = new Set()
    endSlowConsumers(this, previousMs, countersOf)
    if (this.mustRecheck) {
      this.mustRecheck = false
      recheckQueues(this)
      this.finish()
    }
    if (this.mustRestrict) restrictPolicies(this)
    this.mustRestrict = false
    passTime(this)
    for (const queue of this.queues) checkRate(this, queue)
    for (let due = this.nextDue(); due !== undefined && due.atMs <= this.timeMs; due = this.nextDue()) {
      due.happen()
      this.endServed()
    }
    expireResults(this)
    expireConsumerGroups(this)
    for (let next = this.nextScheduled(); next !== undefined && next.atMs <= clockMs; next = this.nextScheduled()) {
      arrive(this, next.message, next.ttlMs)
    }
    this.finish()
  }

  apply(frame: TestFrame): void {
    this.frame++
    this.receipt = undefined
    if (frame.kind === 'node') applyNodeCommand(this, frame.command)
    else if (frame.kind === 'fire') this.fire(frame)
    else if (frame.kind === 'feed') this.feed(frame)
    else this.applyClientFrame(frame)
    this.finish()
  }

  /** Validates the entry's deliveries and adopts them. Returns the violations. */
  acceptDeliveries(deliveries: readonly Extract<Effect, { type: 'deliver' }>[], cursorOf: CursorOf): string[] {
    const problems: string[] = []
    let left = deliveries
    // Consumers come first. Then full queues drop messages, and other consumers may get these at once. Groups are
    // refilled last.
    do {
      const taken = new Set<ModelMessage>()
      const next = left.filter((each) => this.isThere(each, taken))
      left = left.filter((each) => !next.includes(each))
      problems.push(...acceptDeliveries(this, next))
    } while (dropOldest(this) || followRefills(this, cursorOf))
    return left.length === 0 ? problems : [...problems, 'a message was delivered that does not wait']
  }

  /** Whether all messages of the delivery wait in the consumer's queue, beside those that are `taken`. Adds them there. */
  private isThere(
    { consumer, indexes, positions, deaths }: Extract<Effect, { type: 'deliver' }>,
    taken: Set<ModelMessage>,
  ): boolean {
    const queue = this.consumers.find(({ id }) => id === consumer)?.queue
    const waiting = queue === undefined ? [] : this.waitingIn(queue, 'ready')
    return indexes.every((index, i) => {
      const message = waiting.find((each) => {
        const isSame = each.index === index && each.position === positions[i] && !taken.has(each)
        return isSame && isDeepStrictEqual(each.deaths, deaths?.[i] ?? [])
      })
      return message !== undefined && taken.add(message)
    })
  }

  /** The receives that end in this entry, in the order of consumers. Call it after the deliveries are accepted. */
  endReceives(seen: readonly Extract<Effect, { type: 'received' }>[]): Effect[] {
    const received = endReceives(this, seen)
    this.finish()
    return received
  }

  /** The time of the next timed event. Undefined: there is none. */
  dueMs(): number | undefined {
    const waits = this.consumers.filter((each) => !each.served && each.waitUntilMs !== undefined)
    const times = [this.nextDue()?.atMs, ...waits.map((each) => each.waitUntilMs)].filter((each) => each !== undefined)
    times.push(...dueTimesOf(this, 'timeMs'), ...expiriesOf(this), ...consumerGroupDeadlines(this))
    return times.length === 0 ? undefined : Math.min(...times)
  }

  /** The wall-clock time of the next scheduled message. Undefined: there is none. */
  scheduledMs(): number | undefined {
    const atMs = Math.min(this.nextScheduled()?.atMs ?? Infinity, ...dueTimesOf(this, 'clockMs'))
    return atMs === Infinity ? undefined : atMs
  }

  private nextScheduled() {
    const all = this.messages.flatMap((message) => {
      return message.state.is === 'scheduled' ? [{ ...message.state, message }] : []
    })
    return all.sort((a, b) => a.atMs - b.atMs)[0]
  }

  /**
   * Whether a full queue may reject messages of the frame. Dispatch may have freed capacity earlier in the entry, and
   * the model learns that only after the entry.
   */
  needsOwnEntry(frame: TestFrame): boolean {
    // A command comes after the effects of all that was published before.
    if (frame.kind === 'control' && hasArrivals(this)) return true
    // Whether a debounced job replaces another one depends on what was delivered.
    const isDebounced = (i: number) =>
      frame.kind === 'publish' && attributesOf(frame, i).dedupMode === DedupMode.debounce
    if (frame.kind === 'publish' && frame.topics.some((_, i) => isDebounced(i))) return true
    // The use of a quota depends on what earlier frames have made the machine drop.
    if (this.quotaOwnerOfFrame(frame) !== undefined) return true
    // The model learns only after an entry which messages the retention has removed.
    const command = frame.kind === 'control' ? frame.command : undefined
    const setsLimits = /Retention|Policy|declareStream/.test(command?.type ?? '')
    if (setsLimits && this.machineVersion >= 10 && this.protectedPatterns.size > 0) return this.streams.length > 0
    if (frame.kind === 'feed' || command?.type === 'declareGroup' || command?.type === 'seekGroup')
      return this.streams.length > 0
    if (
      command?.type === 'purgeQueue' ||
      command?.type === 'deleteQueue' ||
      command?.type === 'countQueue' ||
      command?.type === 'move' ||
      command?.type === 'removeMessages'
    )
      return this.queueNamed(command.queue)?.group !== undefined
    const topics =
      frame.kind === 'publish' ? frame.topics : frame.kind === 'fire' ? [frame.message?.destination ?? 'none'] : []
    if (this.machineVersion < 4) return false
    return topics.flatMap((topic) => this.queuesOf(topic)).some((queue) => rejects(overflowOf(this, queue)))
  }

  private quotaOwnerOfFrame(frame: TestFrame): string | undefined {
    if (frame.kind === 'publish') return quotaOwnerOf(this, this.sessions.find(({ id }) => id === frame.session)?.user)
    const name = frame.kind === 'control' && frame.command.type === 'runSchedule' ? frame.command.schedule : undefined
    const id = frame.kind === 'fire' ? frame.session : undefined
    return quotaOwnerOf(this, this.schedules.find((each) => each.id === id || each.definition.schedule === name)?.owner)
  }

  /** The next timed event. */
  private nextDue(): Due | undefined {
    const all: Due[] = []
    for (const session of this.sessions) {
      const { id } = session
      if (session.to !== undefined) continue
      all.push({ atMs: session.leaseEndMs, kind: 0, id, happen: () => endLease(this, session) })
      const graceEndMs = session.detachedAtMs + session.detachGraceMs
      // The session's deliveries are requeued after the timers of queues and redrives have run.
      if (!session.graceOver) all.push({ atMs: graceEndMs, kind: 5.5, id, happen: () => endGrace(this, session) })
    }
    for (const message of this.messages) {
      const { state } = message
      if (state.is === 'open') {
        const { consumer, deadlineMs } = state
        const { to, graceOver, detachedAtMs, detachGraceMs } = consumer.session
        // A grace that ends at the same time comes first.
        const kind = to === undefined && !graceOver && detachedAtMs + detachGraceMs === deadlineMs ? 5.6 : 2
        all.push({ atMs: deadlineMs, kind, id: consumer.id, happen: () => timeOut(this, consumer) })
      }
      const { id } = message.queue
      const release = () => {
        if (this.expiryOf(message) <= this.timeMs) expire(this, message)
        else message.state = { is: 'ready' }
      }
      if (state.is === 'delayed') all.push({ atMs: state.untilMs, kind: 3, id, happen: release })
      if (state.is === 'pending') {
        all.push({ atMs: state.untilMs, kind: 3, id, happen: () => arrive(this, message, state.ttlMs) })
      } else if (state.is === 'ready') {
        // A TTL that was lowered may have ended long ago.
        const atMs = Math.max(this.expiryOf(message), message.queue.changedMs ?? 0)
        const order = 10_000 * (this.expiryOf(message) - atMs) + expiryOrder(this, message)
        if (Number.isFinite(atMs)) all.push({ atMs, kind: 4, id, order, happen: () => expire(this, message) })
      }
    }
    for (const redrive of this.redrives) {
      const { id, nextMs, isDone } = redrive
      const refill = (most: number) => refillForMove(this, redrive.queue.group!, most)
      if (!isDone) all.push({ atMs: nextMs, kind: 5, id, happen: () => continueRedrive(this, redrive, refill) })
    }
    for (const queue of this.queues) {
      const throttleMs = nextThrottleEndMs(this, queue)
      if (throttleMs !== undefined) all.push({ atMs: throttleMs, kind: 6, id: 0, happen: () => {} })
      const happen = () => {
        queue.pausedUntilMs = undefined
      }
      const { id, usedMs } = queue
      const expiresMs =
        queue.name === DEAD_LETTERS || isDelayQueue(this, queue) ? undefined : this.settingOf(queue, 'expiresMs')
      const isUsed = this.consumers.some((each) => each.queue === queue)
      if (expiresMs !== undefined && !isUsed && !queue.isSpared) {
        all.push({ atMs: usedMs + expiresMs, kind: 7, id, happen: () => this.expireQueue(queue) })
      }
      if (Number.isFinite(queue.pausedUntilMs)) all.push({ atMs: queue.pausedUntilMs!, kind: 6, id: 0, happen })
    }
    const [first] = all.sort(
      (a, b) => a.atMs - b.atMs || a.kind - b.kind || a.id - b.id || (a.order ?? 0) - (b.order ?? 0),
    )
    return first?.atMs === Number.POSITIVE_INFINITY ? undefined : first
  }

  private expireQueue(queue: ModelQueue): void {
    if (!isTarget(this, queue) && !isProtected(this, queue)) deleteQueue(this, queue)
    else if (this.machineVersion >= 5) queue.isSpared = true
    else use(this, queue)
  }

  /**
   * Completes a frame or a timer: ends the receives without unacked deliveries, and notifies the consumers of deleted
   * queues.
   */
  private finish(): void {
    this.endServed()
    for (const job of failedAheadOfSuccessors(this)) deadLetterWaiting(this, job)
    this.expected.push(...this.last.splice(0))
  }

  private endServed(): void {
    for (const consumer of this.consumers) {
      if (consumer.served && this.openOf(consumer).length === 0) endConsumer(this, consumer)
    }
  }

  private fire(frame: Extract<TestFrame, { kind: 'fire' }>): void {
    fire(this, frame, (queues, { definition: { ttlMs }, owner }) => {
      this.publisher = owner
      const { destination, attributes, bytes } = frame.message!
      this.route(queues, destination, this.frame * 2 ** 20, { ...attributes, ttlMs }, bytes.length, bytes.length)
      this.storeInStreams(frame.session, destination, this.frame * 2 ** 20, attributes ?? {}, bytes.length)
    })
  }

  /** Before version 5 it is a frame of an unknown session. */
  private feed(frame: FeedFrame): void {
    if (this.machineVersion >= 5) applyFeed(this, frame)
    else this.expected.push({ type: 'staleFrame', session: frame.fed?.session ?? 0, epoch: frame.feed.queue })
  }

  private applyClientFrame(frame: Exclude<TestFrame, { kind: 'node' | 'fire' | 'feed' }>): void {
    const session = this.sessions.find((each) => each.id === frame.session)
    const to = session?.to
    if (session === undefined || to === undefined || to.epoch !== frame.epoch) {
      this.expected.push({ type: 'staleFrame', session: frame.session, epoch: frame.epoch })
      return
    }
    if ((this.machineVersion < 4 && needsVersion4(frame)) || (this.machineVersion < 5 && needsVersion5(frame))) {
      const sequence = frame.kind === 'settle' ? 0 : frame.sequence
      const outcome = { sequence, code: 'Protocol', message: `a ${frame.kind} frame that does not decode` } as const
      this.expected.push({ type: 'outcome', to, outcome })
      return
    }
    session.seen = Math.max(session.seen, Math.min(frame.seen, session.lastSequence))
    for (const sequence of [...session.outcomes.keys()]) {
      if (sequence <= session.seen) session.outcomes.delete(sequence)
    }
    if (frame.kind === 'publish' || frame.kind === 'refused') this.publish(session, to, frame)
    else if (frame.kind === 'control') this.control(session, to, frame.sequence, frame.command)
    else this.settle(session, to, frame)
  }

  private publish(session: ModelSession, to: Attachment, frame: PublishFrame): void {
    const { sequence: first, topics, kind } = frame
    this.publisher = session.user
    if (first > session.lastSequence + 1) {
      this.expected.push({ type: 'gap', to, expected: session.lastSequence + 1 })
      return
    }
    if (kind === 'publish' && this.isLate(session, frame)) return this.reportLate(session, to, first)
    const acks = frame.kind === 'publish' ? frame.acks : undefined
    const isTransaction = acks !== undefined && first === session.lastSequence + 1
    const isRefused = refusesPublish(this, session, frame)
    if (kind === 'publish' && !isRefused && first + topics.length > session.lastSequence + 1)
      this.createDelayQueue(frame)
    if (isTransaction) {
      session.lastSequence += topics.length
      this.isTransacting = true
      if (isRefused) this.keep(session, to, { sequence: first, ...alarmRejection(this) })
      else this.transact(session, to, frame, acks)
      this.isTransacting = false
      this.ending = []
    }
    for (const i of isTransaction ? [] : topics.keys()) {
      const sequence = first + i
      if (sequence <= session.lastSequence) {
        const outcome = session.outcomes.get(sequence)
        if (outcome !== undefined) this.expected.push({ type: 'outcome', to, outcome })
        continue
      }
      session.lastSequence = sequence
      if (kind === 'refused') this.keep(session, to, { sequence, code: 'DiskFull', message: DISK_FULL })
      else if (isRefused && !this.passesAlarm(session, topics[i]!))
        this.keep(session, to, { sequence, ...alarmRejection(this) })
      else this.publishOne(session, to, frame, i)
    }
    this.expected.push({ type: 'confirm', to, upTo: session.lastSequence })
  }

  private isLate({ lastSequence }: ModelSession, frame: PublishFrame): boolean {
    return frame.topics.some((_, i) => {
      const { deadlineMs = 0 } = attributesOf(frame, i)
      return frame.sequence + i > lastSequence && deadlineMs > 0 && deadlineMs < this.clockMs
    })
  }

  private reportLate({ lastSequence, outcomes }: ModelSession, to: Attachment, first: number): void {
    for (const [sequence, outcome] of outcomes)
      if (sequence >= first) this.expected.push({ type: 'outcome', to, outcome })
    this.expected.push(
      { type: 'late', to, clockMs: this.clockMs },
      { type: 'confirm', to, upTo: lastSequence },
      { type: 'gap', to, expected: lastSequence + 1 },
    )
  }

  private createDelayQueue(frame: PublishFrame): void {
    const name = frame.topics
      .map((topic, i) => delayQueueName(this, topic, attributesAsRead(attributesOf(frame, i), this.machineVersion)))
      .find((each) => each !== undefined && this.queueNamed(each) === undefined)
    if (name !== undefined) create(this, name)
  }

  /** Whether the topic has an error of its own, or reaches only queues that have a consumer. The logs are too short to make those long. */
  private passesAlarm(session: ModelSession, topic: string): boolean {
    if (this.rejectionOfDestination(session, topic, {})) return true
    if (destinedExchange(topic) !== undefined) return false
    const [only, published] = [destinedQueue(topic), { exchange: 'amq.topic', keys: [topic] }]
    if (only === undefined && streamsReached(this, published).length > 0) return false
    const queues = this.queuesOf(topic)
    const keepsState = (queue: ModelQueue) => this.settingOf(queue, 'results') ?? this.settingOf(queue, 'perKey')?.rate
    const isConsumed = (queue: ModelQueue) => this.consumers.some((each) => each.queue === queue)
    return queues.length > 0 && queues.every((queue) => isConsumed(queue) && keepsState(queue) === undefined)
  }

  /** A write by name makes the defaults of another protocol yield. */
  private share(session: ModelSession, topic: string): void {
    const { protocol } = session
    const isByName =
      destinedQueue(topic) !== undefined || /^$|\.amq\.default$/.test(destinedExchange(topic)?.exchange ?? '-')
    if (protocol === undefined || !isByName || this.rejectionOfDestination(session, topic, {})) return
    for (const each of [...this.queuesOf(topic), ...this.streamsOf(topic, {})]) noteUse(this, session, each)
    for (const queue of this.queuesOf(topic)) shareQueue(this, queue, protocol)
    for (const stream of protocol === 'sdk' ? [] : this.streamsOf(topic, {})) {
      if (isForeign(stream, protocol)) shareRetention(this, stream, {}, LIMITS, false)
    }
  }

  private publishOne(session: ModelSession, to: Attachment, frame: PublishFrame, i: number): void {
    const sequence = frame.sequence + i
    const topic = frame.topics[i]!
    const attributes = attributesAsRead(attributesOf(frame, i), this.machineVersion)
    const bytes = bytesOf(frame, i)
    const { length } = messageOf(frame, i)
    if (!this.isTransacting || this.formerOf(topic, attributes) === undefined) this.share(session, topic)
    const rejection = this.rejectionOf(
      session,
      frame,
      i,
      this.isTransacting ? undefined : new MessageJudge(this, session.user),
    )
    const known = this.formerOf(topic, attributes)
    const isOwn = this.isTransacting && known?.session === session.id && known.sequence >= frame.sequence
    const former = isOwn && this.deduplicates(topic) ? undefined : known
    const isReported = session.reportsPositions && (this.isTransacting ? i === 0 : attributes.stream === undefined)
    const place = isReported &&
      attributes.dedupId !== undefined && { index: this.index, position: this.frame * 2 ** 20 + i }
    if (rejection !== undefined) {
      this.keep(session, to, { sequence, ...rejection })
      if (rejection.code === 'QueueFull')
        this.enqueueWhereNotFull(session, topic, this.frame * 2 ** 20 + i, attributes, bytes, length)
    } else if (former !== undefined) {
      this.keep(session, to, {
        sequence,
        result: {
          session: former.session,
          sequence: former.sequence,
          ...place,
          ...(!this.isTransacting && former.appended),
        },
      })
    } else if (attributes.dedupMode) {
      const holder = this.holderOf(topic, attributes)
      const isDebounced = attributes.dedupMode === DedupMode.debounce
      const old = isDebounced && holder?.holds?.isReplaceable ? holder.holds : undefined
      if (old !== undefined) drop(this, holder!)
      if (holder !== undefined) supersede(this, holder)
      const replaced = !this.isTransacting && old && { replacedSession: old.session, replacedSequence: old.sequence }
      if (place || replaced) this.keep(session, to, { sequence, result: { ...place, ...replaced } })
      this.route(this.queuesOf(topic), topic, this.frame * 2 ** 20 + i, attributes, bytes, length)
      const id = this.nameOf(topic, attributes)
      this.messages.at(-1)!.holds = {
        id,
        session: session.id,
        sequence,
        user: session.user,
        isReplaceable: isDebounced,
      }
      const job = this.messages.at(-1)!
      if (isDebounced && this.machineVersion >= 8 && job.key !== undefined && job.queue.name !== DEAD_LETTERS)
        job.debounced = { id, session: session.id, sequence }
      noteSuccessor(this, job)
    } else {
      if (place) this.keep(session, to, { sequence, result: place })
      const before = this.messages.length
      this.route(this.queuesOf(topic, attributes), topic, this.frame * 2 ** 20 + i, attributes, bytes, length)
      assertStored(attributes, this.messages.length - before + this.streamsOf(topic, attributes).length)
      const stream = this.streamNamed(attributes.stream)
      if (stream !== undefined && !this.isTransacting) this.reportOffset(session, to, stream, attributes, i)
      const firstPartition = stream && this.machineVersion >= 6 ? partitionOf(stream, attributes, session.id) : -1
      const partition = stream?.partitions[firstPartition]
      const appended = partition && { firstPartition, firstOffset: partition.messages.length }
      this.storeInStreams(session.id, topic, this.frame * 2 ** 20 + i, attributes, length)
      const { dedupId, dedupMs = 0 } = attributes
      if (dedupId === undefined || isOwn || !this.retainsId(topic, attributes)) return
      const id = this.nameOf(topic, attributes)
      // An id without a deduplication window counts against no quota.
      const user = this.machineVersion < 5 || dedupMs === 0 ? '' : session.user
      const queue = destinedQueue(topic) === undefined ? undefined : this.queuesOf(topic)[0]
      this.published.push({
        id,
        session: session.id,
        sequence,
        untilMs: this.timeMs + dedupMs,
        user,
        queue,
        stream,
        appended,
      })
    }
  }

  /** Call it before message `i` of the frame is appended. */
  private reportOffset(
    session: ModelSession,
    to: Attachment,
    stream: ModelStream,
    attributes: MessageAttributes,
    i: number,
  ): void {
    const partition = partitionOf(stream, attributes, session.id)
    const { receipt } = this
    const isContinued = receipt?.stream === stream && receipt.last === i - 1 && receipt.result.partition === partition
    const offset = stream.partitions[partition]!.messages.length
    const result = isContinued ? receipt.result : { partition, offset, count: 0 }
    result.count++
    this.receipt = { stream, result, last: i }
    if (!isContinued) this.keep(session, to, { sequence: session.lastSequence, result })
  }

  /** Applies a transaction atomically. A rejected one has one outcome, for its first message. */
  private transact(session: ModelSession, to: Attachment, frame: PublishFrame, acks: readonly DeliveryAck[]): void {
    this.ending = this.openOfSession(session).filter(({ state }) =>
      acks.some(({ consumer, delivery }) => state.consumer.id === consumer && state.delivery === delivery),
    )
    const rejection = this.rejectionOfAcks(session, acks) ?? this.firstRejection(session, frame)
    if (rejection !== undefined) {
      this.keep(session, to, { sequence: frame.sequence, ...rejection })
      return
    }
    const errors = errorsOf(acks.map(({ rejected = {} }) => rejected))
    const end = ({ consumer, delivery, rejected }: DeliveryAck) => {
      const message = this.openOfSession(session).find(({ state }) => {
        return state.consumer.id === consumer && state.delivery === delivery
      })
      const outcome = rejected === undefined ? SettleOutcome.accepted : SettleOutcome.rejected
      // The errors of a transaction have their positions after those of 8,192 messages.
      const position = this.frame * 2 ** 20 + 8192 + errors.indexOf(rejected?.error ?? '') + 1
      const error = rejected?.error === undefined ? undefined : { index: this.index, position }
      settle(this, message!, { consumer, firstDelivery: delivery, count: 1, outcome, ms: 0 }, error)
    }
    for (const ack of acks) if (ack.rejected === undefined) end(ack)
    for (const i of frame.topics.keys()) this.publishOne(session, to, frame, i)
    for (const ack of acks) if (ack.rejected !== undefined) end(ack)
  }

  private rejectionOfAcks(session: ModelSession, acks: readonly DeliveryAck[]): CommandResult | undefined {
    const names = acks.map(({ consumer, delivery }) => `${consumer} ${delivery}`)
    const open = this.openOfSession(session).map(({ state }) => `${state.consumer.id} ${state.delivery}`)
    // The first one that is wrong decides.
    for (const [i, name] of names.entries()) {
      if (names.indexOf(name) < i) return { code: 'Validation', message: ANY_TEXT }
      if (!open.includes(name)) return { code: 'LeaseLost', message: ANY_TEXT }
    }
    return undefined
  }

  /** Validates each message as if those before it were stored. */
  private firstRejection(session: ModelSession, frame: PublishFrame): CommandResult | undefined {
    const ahead = new Map<ModelQueue, number[]>()
    const ids = new Set<string>()
    const held = new Set<string>()
    let newIds = 0
    const keys = new MessageJudge(this, session.user)
    for (const [i, topic] of frame.topics.entries()) {
      const attributes = attributesAsRead(attributesOf(frame, i), this.machineVersion)
      const id = this.nameOf(topic, attributes)
      const isRepeat = ids.has(id) && !this.deduplicates(topic) && attributes.dedupMode !== DedupMode.debounce
      const rejection = isRepeat
        ? this.rejectionOfDestination(session, topic, attributes)
        : this.rejectionOf(session, frame, i, keys, ahead)
      if (rejection !== undefined) return { ...rejection, message: ANY_TEXT }
      if (isRepeat || this.formerOf(topic, attributes) !== undefined) continue
      if (attributes.dedupMode) {
        if (!held.has(id) && this.holderOf(topic, attributes)?.holds?.user !== session.user) newIds++
        held.add(id)
        ids.add(id)
      } else if (attributes.dedupId && attributes.dedupMs && this.retainsId(topic, attributes) && !ids.has(id)) {
        newIds++
        ids.add(id)
      }
      for (const queue of this.isLater(attributes) ? [] : this.queuesOf(topic, attributes)) {
        ahead.set(queue, [...(ahead.get(queue) ?? []), bytesOf(frame, i)])
      }
    }
    return newIds > 0 ? excessOf(this, session.user, 'dedupIds', newIds) : undefined
  }

  /** A queue or stream that was deleted and made again has not got the first message. */
  private nameOf(topic: string, { dedupId: given, stream }: MessageAttributes): string {
    const dedupId = isCustomer(this.publisher) ? `${given} of ${this.publisher}` : given
    if (stream !== undefined) return `${this.streamNamed(stream)?.id} ${dedupId}`
    if (destinedQueue(topic) !== undefined) return `${this.queuesOf(topic)[0]?.id} ${dedupId}`
    const way = destinedExchange(topic)
    if (this.deduplicates(topic)) return `*${way!.exchange} ${dedupId}`
    return `${way === undefined ? topic : exchangeDestination({ ...way, headers: undefined })} ${dedupId}`
  }

  private deduplicates(topic: string): boolean {
    return this.exchanges.some(({ name, deduplicates }) => deduplicates && name === destinedExchange(topic)?.exchange)
  }

  private retainsId(topic: string, attributes: MessageAttributes): boolean {
    return this.isStored(topic, attributes) || this.deduplicates(topic)
  }

  private holderOf(topic: string, attributes: MessageAttributes): ModelMessage | undefined {
    const id = attributes.dedupId === undefined ? '' : this.nameOf(topic, attributes)
    return this.messages.find(({ holds }) => holds?.id === id)
  }

  /** The message that was stored under the same `dedupId`. */
  private formerOf(
    topic: string,
    attributes: MessageAttributes,
  ): Pick<ModelState['published'][number], 'session' | 'sequence' | 'appended'> | undefined {
    if (attributes.dedupId === undefined || attributes.dedupMode === DedupMode.debounce) return undefined
    const holder = this.holderOf(topic, attributes)
    if (holder !== undefined && !this.ending.includes(holder)) return holder.holds
    return this.published.find(({ id, untilMs }) => id === this.nameOf(topic, attributes) && untilMs > this.timeMs)
  }

  private rejectionOfDestination(
    session: ModelSession,
    topic: string,
    attributes: MessageAttributes,
  ): CommandResult | undefined {
    const isOwnAppend = attributes.stream === topic && isStreamOnly(this, session.user, topic)
    if (!isOwnAppend && !mayPublish(this, session, topic)) return { code: 'Forbidden', message: ANY_TEXT }
    const queue = this.machineVersion >= 4 ? destinedQueue(topic) : undefined
    const exchange = this.machineVersion >= 4 ? destinedExchange(topic) : undefined
    const rejection = exchange && rejectionOfExchange(this, exchange)
    if (rejection !== undefined) return rejection
    const problem = queue === undefined ? (exchange ?? topicProblem(topic)) : queueNameProblem(queue)
    if (typeof problem === 'string') return { code: 'Validation', message: problem }
    if (queue !== undefined && this.queueNamed(queue) === undefined) {
      return { code: 'NotFound', message: `there is no queue '${queue}'` }
    }
    if (queue !== undefined && this.queueNamed(queue)!.group) return { code: 'Precondition', message: ANY_TEXT }
    if (!mayUseOptions(this, session, topic, attributes)) return { code: 'Forbidden', message: ANY_TEXT }
    const isUndecided = () =>
      this.streamsOf(topic, attributes).some((stream) => decisionFor(this, stream, attributes) === 'undecided')
    return (
      rejectionOfAppend(this, session, topic, attributes) ??
      (attributes.linkSource && isUndecided() ? { code: 'Precondition', message: ANY_TEXT } : undefined) ??
      (attributes.dedupMode && (queue === undefined || attributes.dedupId === undefined)
        ? { code: 'Validation', message: ANY_TEXT }
        : undefined)
    )
  }

  /** `ahead`: the sizes of messages that are enqueued before this one. */
  private rejectionOf(
    session: ModelSession,
    frame: PublishFrame,
    i: number,
    keys: MessageJudge | undefined,
    ahead?: ReadonlyMap<ModelQueue, readonly number[]>,
  ): CommandResult | undefined {
    const [topic, bytes] = [frame.topics[i]!, bytesOf(frame, i)]
    const attributes = attributesAsRead(attributesOf(frame, i), this.machineVersion)
    const rejection = this.rejectionOfDestination(session, topic, attributes)
    if (rejection !== undefined) return rejection
    // A message that was stored before is confirmed, even if no queue would take it any more.
    if (this.formerOf(topic, attributes) !== undefined) return undefined
    const { delayMs, deliverAtMs = 0, requireQueue } = attributes
    const isTwice = delayMs !== undefined && attributes.deliverAtMs !== undefined
    if (isTwice || deliverAtMs > this.clockMs + YEAR_MS) return { code: 'Validation', message: ANY_TEXT }
    const queues = this.queuesOf(topic, attributes)
    const isStored = this.isStored(topic, attributes)
    if (requireQueue && !isStored) return { code: 'Unroutable', message: ANY_TEXT }
    // The ids of a transaction count together, at its end.
    const isNewId =
      attributes.dedupId !== undefined &&
      this.retainsId(topic, attributes) &&
      !this.isTransacting &&
      this.holderOf(topic, attributes)?.holds?.user !== session.user
    const [streams, envelope] = [this.streamsOf(topic, attributes), envelopeText(topic, attributes)]
    const excess =
      (isNewId ? excessOf(this, session.user, 'dedupIds') : undefined) ??
      keys?.rejectionOf(
        queues.length,
        streams,
        envelope,
        messageOf(frame, i).length,
        attributes,
        this.isLater(attributes),
      )
    if (excess !== undefined) return excess
    const mustWait = !this.isLater(attributes) && queues.some((each) => isFull(this, each, bytes, ahead?.get(each)))
    return mustWait ? { code: 'QueueFull', message: ANY_TEXT } : undefined
  }

  /** Whether the message is delayed or scheduled. */
  private isLater({ delayMs, deliverAtMs = 0 }: MessageAttributes): boolean {
    return delayMs !== undefined || deliverAtMs > this.clockMs
  }

  /** The queues that get the messages on a topic. */
  private queuesOf(topic: string, attributes: MessageAttributes = {}): ModelQueue[] {
    const { stream, skipsBindings, requireQueue } = attributes
    if (isStreamOnly(this, this.publisher, topic) || (stream !== undefined && skipsBindings === 1)) return []
    const only = destinedQueue(topic)
    if (only !== undefined) return this.queues.filter(({ name }) => name === only)
    const reached = queuesReached(this, destinedExchange(topic) ?? { exchange: 'amq.topic', keys: [topic] })
    const delayQueue = this.queueNamed(delayQueueName(this, topic, attributes) ?? '')
    const isReturned = requireQueue && reached.length + this.streamsOf(topic, attributes).length === 0
    return delayQueue === undefined || isReturned ? reached : [delayQueue]
  }

  /** The streams that are bound to the topic, and the one that an append names. */
  private streamsOf(topic: string, attributes: MessageAttributes): ModelStream[] {
    const { stream: name } = attributes
    if (destinedQueue(topic) !== undefined) return []
    if (isStreamOnly(this, this.publisher, topic)) return this.streams.filter((each) => each.name === name)
    const bound = streamsReached(this, destinedExchange(topic) ?? { exchange: 'amq.topic', keys: [topic] })
    return this.streams.filter(
      (stream) =>
        stream.name === name || (bound.includes(stream) && decisionFor(this, stream, attributes) !== 'leavesOut'),
    )
  }

  private isStored(topic: string, attributes: MessageAttributes): boolean {
    return this.queuesOf(topic, attributes).length + this.streamsOf(topic, attributes).length > 0
  }

  private storeInStreams(
    sender: number,
    topic: string,
    position: number,
    attributes: MessageAttributes,
    bytes: number,
  ): void {
    const envelope = envelopeText(topic, attributes)
    for (const stream of this.streamsOf(topic, attributes)) {
      storeIn(
        this,
        stream,
        sender,
        { index: this.index, position, bytes, envelope, quotaOwner: quotaOwnerOf(this, this.publisher) },
        attributes,
      )
    }
  }

  /** Handles a publish that some full queues reject. Behind an exchange, the other queues and the streams still get it. */
  private enqueueWhereNotFull(
    session: ModelSession,
    topic: string,
    position: number,
    attributes: MessageAttributes,
    bytes: number,
    length: number,
  ): void {
    if (this.machineVersion >= 5 && attributes.dedupId !== undefined) return
    const queues = this.queuesOf(topic, attributes)
    const full = queues.filter((queue) => isFull(this, queue, bytes))
    const isShared = destinedExchange(topic) !== undefined
    if (isShared) {
      const others = queues.filter((queue) => !full.includes(queue))
      this.route(others, topic, position, attributes, bytes, length)
      this.storeInStreams(session.id, topic, position, attributes, length)
    }
    for (const queue of isShared ? full : full.slice(0, 1)) {
      if (overflowOf(this, queue) !== 'reject-dead-letter') continue
      sendDeadLetter(this, this.messageFor(queue, topic, position, attributes, bytes, length, true), 'length')
    }
  }

  /** `bytes` is the size that counts toward limits. Estimates use `length`, that of the whole message. */
  private route(
    queues: readonly ModelQueue[],
    topic: string,
    position: number,
    attributes: MessageAttributes,
    bytes: number,
    length: number,
  ): void {
    const { delayMs, deliverAtMs = 0, ttlMs } = attributes
    for (const queue of queues) {
      const message = this.messageFor(queue, topic, position, attributes, bytes, length)
      this.totals.routedCopies++
      if (this.machineVersion >= 5 && !this.limitsBytes()) {
        queue.unsized = [...(this.messages.some((each) => each.queue === queue) ? (queue.unsized ?? []) : []), length]
      }
      if (!this.isLater(attributes)) join(this, message, queue, ttlMs)
      else if (delayMs === undefined) {
        enqueueLater(this, message, queue, { is: 'scheduled', atMs: deliverAtMs, ttlMs })
      } else enqueueLater(this, message, queue, { is: 'pending', untilMs: this.timeMs + delayMs, ttlMs })
    }
  }

  private limitsBytes(): boolean {
    const ofQueues = this.queues.map((queue) => settingsWithPolicies(this, queue))
    return [...ofQueues, ...this.overrides.map(({ settings }) => settings)].some(
      ({ maxBytes }) => maxBytes !== undefined,
    )
  }

  private messageFor(
    queue: ModelQueue,
    topic: string,
    position: number,
    { key, priority, maxAttempts }: MessageAttributes,
    bytes: number,
    length: number,
    isRefused = false,
  ) {
    const isWeighed =
      this.machineVersion >= 5
        ? isRefused || this.limitsBytes()
        : !isRefused && this.settingOf(queue, 'maxBytes') !== undefined
    // A delay queue stores what a queue with a dead-letter exchange does.
    const route = isDelayQueue(this, queue) ? { exchange: '' } : this.settingOf(queue, 'deadLetter')
    const sent = rememberedBy(this, route, topic, bytes)
    const what = { key, priority, maxAttempts, sent, bytes: isWeighed ? roundedBytes(bytes) : 0 }
    return {
      index: this.index,
      position,
      queue,
      ...what,
      usage:
        messageUsageOf(this, this.publisher, length) ??
        (key === undefined ? undefined : usageOfKey(this, this.publisher)),
      deaths: [],
      isDead: false,
    }
  }

  private settle(session: ModelSession, to: Attachment, { tag, items }: SettleFrame): void {
    const stale: [number, number, number][] = []
    for (const [number, item] of items.entries()) {
      const consumer = this.consumers.find((each) => each.id === item.consumer && each.session === session)
      const lastKnown = this.machineVersion >= 4 ? SettleOutcome.kept : SettleOutcome.extended
      const isKnown =
        item.outcome === SettleOutcome.claimed
          ? this.machineVersion >= 10
          : consumer?.reportsStarts ||
            item.outcome <= lastKnown ||
            (item.outcome === SettleOutcome.reported && this.machineVersion >= 5)
      // A cancelled consumer ends with its last delivery, also in the middle of a frame.
      const hasEnded = consumer === undefined || (consumer.served && this.openOf(consumer).length === 0)
      if (!hasEnded && isKnown && item.outcome === SettleOutcome.resumed) {
        consumer.isSuspended = false
        continue
      }
      let staleRun: [number, number, number] | undefined
      for (let delivery = item.firstDelivery; delivery < item.firstDelivery + item.count; delivery++) {
        const open = isKnown && consumer !== undefined ? this.openOf(consumer) : []
        const message = open.find((each) => each.state.delivery === delivery)
        if (message !== undefined) {
          if (item.report !== undefined && delivery === item.firstDelivery)
            noteReport(this, message, item.report, number)
          settle(this, message, item, this.placeOfError(item, items))
          staleRun = undefined
        } else if (staleRun !== undefined) {
          staleRun[2]++
        } else {
          staleRun = [item.consumer, delivery, 1]
          stale.push(staleRun)
        }
      }
    }
    this.expected.push({ type: 'settled', to, notice: { tag, stale } })
  }

  private placeOfError({ error }: SettleItem, items: readonly SettleItem[]): ErrorLocation | undefined {
    if (error === undefined) return undefined
    return { index: this.index, position: this.frame * 2 ** 20 + errorsOf(items).indexOf(error) + 1 }
  }

  private control(session: ModelSession, to: Attachment, sequence: number, command: ControlCommand): void {
    if (sequence > session.lastSequence + 1) {
      this.expected.push({ type: 'gap', to, expected: session.lastSequence + 1 })
      return
    }
    if (sequence <= session.lastSequence) {
      const outcome = session.outcomes.get(sequence) ?? { sequence }
      this.expected.push({ type: 'outcome', to, outcome })
      return
    }
    session.lastSequence = sequence
    const { deadlineMs = Infinity } = command as { deadlineMs?: number }
    const result =
      this.machineVersion >= 10 && deadlineMs < this.clockMs
        ? ({ code: 'Timeout', message: 'the command has reached the cluster after its deadline' } as const)
        : refusesCommand(this, session, command)
          ? alarmRejection(this)
          : applyCommand(this, session, command)
    for (const queue of [...this.queues]) endDeniedReads(this, queue)
    if (result === undefined) this.expected.push({ type: 'outcome', to, outcome: { sequence } })
    else this.keep(session, to, { sequence, ...result })
    if (command.type === 'closeSession') close(this, session, 'closed')
  }

  private keep(session: ModelSession, to: Attachment, outcome: OutcomeNotice): void {
    session.outcomes.set(outcome.sequence, outcome)
    this.expected.push({ type: 'outcome', to, outcome })
  }
}
