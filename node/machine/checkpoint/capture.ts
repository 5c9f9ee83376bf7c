/**
 * Captures the state for a checkpoint, in short steps. It copies what is small (a few numbers for each session, queue,
 * consumer and binding) and shares what is large (messages and deliveries), so its cost does not depend on the length
 * of any queue.
 *
 * Derived data is not captured: sums, caches, timer heaps and memberships. Every order that affects behavior is
 * captured (trap 31): that of boots, openings, attachments, consumer rings, deferred work and dirty queues. Maps keyed
 * by generated ids are in id order anyway.
 */

import type { SortedMessages } from '../backlog/sorted-messages.ts'
import type { RateLimiter } from '../base/rate-limiter.ts'
import type { LiveMessages } from '../entry/live-messages.ts'
import { nextInRing, ringMembers } from '../state/consumer-ring.ts'
import {
  BootState,
  type Consumer,
  type Queue,
  type Session,
  type State,
  totalNames,
  workSubjects,
} from '../state/state.ts'
import { CaptureSteps, type Capturing } from './capture-steps.ts'
import {
  storedBoots,
  storedConsumers,
  storedOverrides,
  storedQueues,
  storedRedrives,
  storedSessions,
} from './columns.ts'
import { DedupRows } from './dedup-ids.ts'
import { captureExchanges } from './exchanges.ts'
import { CHECKPOINT_VERSION, inSectionOrder, Section } from './format.ts'
import { captureGroups } from './groups.ts'
import { captureKafkaGroups } from './kafka/groups.ts'
import { captureProducers } from './kafka/producers.ts'
import { MessageColumnWriter } from './message-columns.ts'
import { captureKeyspace } from './redis.ts'
import { captureResults } from './results.ts'
import { HeapRows, KeyedRows, OpenRows, OutcomeRows, ReadyRows, type Rows, TableRows } from './rows.ts'
import { captureSchedules } from './schedules.ts'
import { captureSharing } from './sharing.ts'
import { captureStreamDeclarations } from './streams/declarations.ts'
import { captureStreamKeys } from './streams/keys.ts'
import { captureStreams } from './streams/streams.ts'
import { captureUsers } from './users.ts'

/** A capture includes the objects that have left the state's maps but are still the subject of deferred work. */
export class Capture {
  readonly #state: State
  readonly #references: LiveMessages
  readonly #steps = new CaptureSteps()
  readonly #boots: BootState[]
  readonly #sessions: Session[]
  readonly #queues: Queue[]
  readonly #consumers: Consumer[]

  constructor(state: State, references: LiveMessages) {
    this.#state = state
    this.#references = references
    const consumers = new Set<Consumer>()
    const queues = new Set<Queue>()
    const sessions = new Set<Session>()
    const boots = new Set(state.boots.values())
    const subjects = { consumer: consumers, queue: queues, session: sessions, boot: boots }
    // A deleted queue that still has consumers is the subject of deferred work, so none is missed.
    for (const { type, about } of state.work) (subjects[workSubjects[type]] as Set<typeof about>).add(about)
    for (const queue of state.dirtyQueues) queues.add(queue)
    for (const { session, queue } of consumers) {
      queues.add(queue)
      sessions.add(session)
    }
    this.#boots = [...boots]
    this.#consumers = [...state.consumers.values(), ...byId(consumers, ({ ended }) => ended)]
    this.#queues = [...state.queues.values(), ...byId(queues, ({ deleted }) => deleted)]
    this.#sessions = [...state.sessions.values(), ...byId(sessions, ({ id }) => !state.sessions.has(id))]
  }

  /** Returns the rows in the order of their sections. */
  *rows(group: number): Capturing<Rows[]> {
    const [state, references, steps] = [this.#state, this.#references, this.#steps]
    return inSectionOrder([
      this.#machine(group),
      ...(yield* this.#bootRows()),
      ...captureUsers(state, this.#sessions),
      ...(yield* this.#sessionRows()),
      ...(yield* this.#queueRows()),
      ...(yield* captureExchanges(state, steps)),
      captureStreamDeclarations(state),
      ...(yield* captureSharing(state, steps)),
      ...this.#streamDeadLetterRows(),
      ...(yield* this.#keyRows()),
      ...(yield* this.#consumerRows()),
      ...(yield* this.#orderRows()),
      ...(yield* this.#messageRows()),
      yield* storedOverrides.capture(Section.overrides, [...state.overrides], state, steps),
      captureSchedules(state),
      ...(yield* this.#deliveryRows()),
      ...(yield* captureResults(this.#queues, this.#consumers, references, steps)),
      yield* storedRedrives.capture(Section.redrives, [...state.redrives.values()], state, steps),
      ...this.#dedupRows(),
      yield* this.#levelRows(),
      ...captureStreams(state, references),
      ...captureGroups(state),
      ...(yield* captureKafkaGroups(state, steps)),
      ...captureStreamKeys(state, references),
      ...captureProducers(state, references),
      ...(yield* captureKeyspace(state, steps)),
    ])
  }

  #machine(group: number): Rows {
    const { machineVersion, timeMs, wallMs, clockMs, appliedIndex, totals } = this.#state
    const clock = this.#state.rules.hasClock ? [clockMs] : []
    const counted = totalNames(this.#state).map((name) => totals[name])
    const numbers = [CHECKPOINT_VERSION, machineVersion, group, timeMs, wallMs, ...clock, appliedIndex, ...counted]
    const machine = new TableRows(Section.machine, numbers.length)
    machine.row()
    for (const number of numbers) machine.put(number)
    return machine
  }

  *#bootRows(): Capturing<Rows[]> {
    const openings = new TableRows(Section.openings, 3)
    for (const [number, boot] of this.#boots.entries()) {
      for (const [nonce, session] of boot.openings) {
        openings.row()
        openings.put(number)
        openings.put(nonce)
        openings.put(session)
      }
    }
    return [yield* storedBoots.capture(Section.boots, this.#boots, this.#state, this.#steps), openings]
  }

  *#sessionRows(): Capturing<Rows[]> {
    const attachments = new TableRows(Section.attachments, 3, this.#sessions.length)
    const outcomes: Rows[] = []
    const listeners = new TableRows(Section.listeners, 2, 0, 1)
    yield* this.#steps.each(this.#sessions, (session) => {
      if (session.outcomes.size > 0) outcomes.push(new OutcomeRows(session.id, [...session.outcomes.values()]))
      for (const { id, pattern } of session.listeners.values()) {
        listeners.row()
        listeners.text(pattern)
        listeners.put(id)
        listeners.put(session.id)
      }
    })
    for (const [number, boot] of this.#boots.entries()) {
      for (const { id, attached } of boot.sessions) {
        attachments.row()
        attachments.put(number)
        attachments.put(id)
        attachments.put(attached!.to.epoch)
      }
    }
    const sessions = yield* storedSessions.capture(Section.sessions, this.#sessions, this.#state, this.#steps)
    return [sessions, attachments, ...outcomes, listeners]
  }

  *#queueRows(): Capturing<Rows[]> {
    const bindings = new TableRows(Section.bindings, 1, this.#queues.length, 1)
    yield* this.#steps.each(this.#queues, (queue) => {
      for (const pattern of queue.bindings.size > 1 ? [...queue.bindings].sort() : queue.bindings) {
        bindings.row()
        bindings.text(pattern)
        bindings.put(queue.id)
      }
    })
    const idleExpiry = new TableRows(Section.idleExpiry, 2)
    yield* this.#steps.each(this.#queues, (queue) => {
      if (queue.idleExpiry.slot < 0) return
      idleExpiry.row()
      idleExpiry.put(queue.id)
      idleExpiry.put(queue.idleExpiry.atMs)
    })
    return [yield* storedQueues.capture(Section.queues, this.#queues, this.#state, this.#steps), bindings, idleExpiry]
  }

  /** The keys in use, which precede their messages, and the bursts of the rate limiters of queues and keys. */
  *#keyRows(): Capturing<Rows[]> {
    const keys = new TableRows(Section.keys, 4, 0, 1)
    const bursts = new TableRows(Section.bursts, 5)
    const put = (queue: Queue, key: number, limiter: RateLimiter | undefined) => {
      for (const { fromMs, untilMs, count } of limiter?.bursts ?? []) {
        bursts.row()
        for (const value of [queue.id, key, fromMs, untilMs, count]) bursts.put(value)
      }
    }
    yield* this.#steps.each(this.#queues, (queue) => {
      if (queue.deleted) return
      put(queue, 0, queue.limiter)
      let number = 0
      for (const { key, turn, limiter } of queue.backlog.keys) {
        keys.row()
        keys.text(key)
        keys.put(queue.id)
        keys.put(turn)
        keys.put(Number(limiter?.isThrottled === true))
        keys.put(limiter?.checkMs ?? Number.POSITIVE_INFINITY)
        put(queue, ++number, limiter)
      }
    })
    return [keys, bursts]
  }

  *#consumerRows(): Capturing<Rows[]> {
    const held = new TableRows(Section.held, 3)
    const open: Rows[] = []
    const hasStarts = this.#state.rules.storesDeliveryTimes
    yield* this.#steps.each(this.#consumers, (consumer) => {
      for (const [first, count] of consumer.held ?? []) {
        held.row()
        held.put(consumer.id)
        held.put(first)
        held.put(count)
      }
      const deliveries = consumer.open.capture()
      if (deliveries !== undefined) open.push(new OpenRows(consumer.id, deliveries, this.#messageColumns(), hasStarts))
    })
    return [
      yield* storedConsumers.capture(Section.consumers, this.#consumers, this.#state, this.#steps),
      ...(yield* this.#channelRows()),
      held,
      ...open,
    ]
  }

  *#channelRows(): Capturing<Rows[]> {
    const channels = new TableRows(Section.channels, 4)
    const members = new TableRows(Section.channelConsumers, 2)
    yield* this.#steps.each(this.#sessions, (session) => {
      for (const { number, limit, last } of session.channels?.values() ?? []) {
        channels.row()
        for (const value of [session.id, number, limit, last]) channels.put(value)
      }
    })
    yield* this.#steps.each(this.#consumers, ({ id, channel }) => {
      if (channel === undefined) return
      members.row()
      members.put(id)
      members.put(channel.number)
    })
    return [channels, members, yield* this.#optionRows()]
  }

  *#optionRows(): Capturing<Rows> {
    const options = new TableRows(Section.consumerOptions, 3)
    yield* this.#steps.each(this.#consumers, ({ id, priority, isExclusive }) => {
      if (priority === 0 && !isExclusive) return
      options.row()
      for (const value of [id, priority, Number(isExclusive)]) options.put(value)
    })
    return options
  }

  /** The unacked deliveries that are flagged as handed over, kept or started. */
  *#deliveryRows(): Capturing<Rows[]> {
    const handedOver = new TableRows(Section.handedOver, 3)
    const kept = new TableRows(Section.kept, 2)
    const started = new TableRows(Section.started, 2)
    yield* this.#steps.each(this.#consumers, (consumer) => {
      for (const [first, count] of consumer.handedOver ?? []) {
        handedOver.row()
        handedOver.put(consumer.id)
        handedOver.put(first)
        handedOver.put(count)
      }
      for (const delivery of [...consumer.kept].sort((a, b) => a - b)) {
        kept.row()
        kept.put(consumer.id)
        kept.put(delivery)
      }
      for (const delivery of [...consumer.started].sort((a, b) => a - b)) {
        started.row()
        started.put(consumer.id)
        started.put(delivery)
      }
    })
    return [handedOver, kept, started]
  }

  *#orderRows(): Capturing<Rows[]> {
    const rings = new TableRows(Section.rings, 2, this.#consumers.length)
    yield* this.#steps.each(this.#queues, (queue) => {
      if (nextInRing(queue) === undefined) return
      for (const { id } of ringMembers(queue)) {
        rings.row()
        rings.put(queue.id)
        rings.put(id)
      }
    })
    const work = new TableRows(Section.work, 2)
    const types = Object.keys(workSubjects)
    for (const { type, about } of this.#state.work) {
      work.row()
      work.put(types.indexOf(type))
      work.put(about instanceof BootState ? this.#boots.indexOf(about) : about.id)
    }
    const dirtyQueues = new TableRows(Section.dirtyQueues, 1)
    for (const { id } of this.#state.dirtyQueues) {
      dirtyQueues.row()
      dirtyQueues.put(id)
    }
    return [rings, work, dirtyQueues]
  }

  *#messageRows(): Capturing<Rows[]> {
    const rows: Rows[] = []
    yield* this.#steps.each(this.#queues, ({ id, backlog }) => {
      if (backlog.length === 0) return
      const { lists, suspects, delayed, pending, scheduled, keyed } = backlog.capture()
      const addHeap = (section: Section, messages: SortedMessages | undefined) => {
        if (messages !== undefined) rows.push(new HeapRows(section, id, messages, this.#messageColumns()))
      }
      for (const { returned, ready } of lists) {
        addHeap(Section.returned, returned)
        if (ready !== undefined) rows.push(new ReadyRows(id, ready, this.#messageColumns(true)))
      }
      for (const messages of suspects) addHeap(Section.returned, messages)
      addHeap(Section.delayed, delayed)
      addHeap(Section.pending, pending)
      addHeap(Section.scheduled, scheduled)
      if (keyed !== undefined) rows.push(new KeyedRows(id, keyed, this.#messageColumns()))
    })
    return rows
  }

  #streamDeadLetterRows(): Rows[] {
    const letters = this.#state.streamDeadLetters
    return letters.streamIds.map(
      (id) => new HeapRows(Section.streamDeadLetters, id, letters.of(id)!.messages.capture()!, this.#messageColumns()),
    )
  }

  #dedupRows(): Rows[] {
    return this.#state.dedup.size === 0 ? [] : [new DedupRows(this.#state)]
  }

  *#levelRows(): Capturing<Rows> {
    const levels = new TableRows(Section.priorityLevels, 4)
    yield* this.#steps.each(this.#queues, ({ id, backlog }) => {
      const { last, levels: all } = backlog.turns
      for (const { priority, turn } of all) {
        levels.row()
        for (const value of [id, priority, turn, last]) levels.put(value)
      }
    })
    return levels
  }

  #messageColumns(isReady = false): MessageColumnWriter {
    return new MessageColumnWriter({ machineVersion: this.#state.machineVersion, isReady }, this.#references)
  }
}

/** Objects that no map of the state holds any more, in order of their ids. */
function byId<T extends { readonly id: number }>(items: Iterable<T>, isGone: (item: T) => boolean): T[] {
  return [...items].filter(isGone).sort((a, b) => a.id - b.id)
}
