/**
 * Turns the deliveries that the machine assigned to one client into frames. The pump holds references and no bodies,
 * and reads and sends nothing while the client's socket buffer is above its limit. So a slow client costs little
 * memory.
 *
 * Deliveries of one consumer keep their order, even when some bodies are read from the log and others are in memory.
 * So do those of the client's subscriptions on one queue, which share their handlers. Other consumers do not block each
 * other: they are served round robin, one frame each, and a consumer is skipped while its next body is read from disk.
 *
 * The pump also waits while the node has written enough for one event-loop turn (write-scheduler.ts).
 * The backlog here is bounded, since the machine limits a consumer's in-flight deliveries to its prefetch.
 */

import type { Clock } from '../../raft/index.ts'
import { lengthOfParts } from '../../wire/collections/byte-parts.ts'
import { Deque } from '../../wire/collections/deque.ts'
import { FrameKind } from '../../wire/frame.ts'
import { type DeadLetterNotice, encodeDeliverFrame, type OutgoingDelivery } from '../../wire/frames/deliver.ts'
import type { HandlerError } from '../../wire/frames/error-table.ts'
import { encodeSessionFrame, type RemovedNotice } from '../../wire/frames/session.ts'
import type { SharedDeliverFrame } from '../../wire/frames/shared-deliver.ts'
import { limits } from '../../wire/limits.ts'
import type { SendBudget } from '../base/send-budget.ts'
import { STEP_BYTES, WRITE_BYTES } from '../base/write-scheduler.ts'
import type { Logger } from '../logging/logger.ts'
import type { DeadLetterRecord, Effect } from '../machine/index.ts'
import { type FrameSocket, sendParts } from '../net/frame-socket.ts'
import { type BodyReader, MessageReader } from '../replica/body-reader.ts'
import { deadLetterInfo, recordBytes, withDeadLetterRecords } from './dead-letter-info.ts'
import { type Bindings, withDispatchTopic } from './dispatch-topic.ts'
import type { SharedFrames } from './shared-frames.ts'

type Deliver = Extract<Effect, { type: 'deliver' }>

/** An adapter decodes each delivery and encodes it again. That work counts like sending this many bytes. */
const CONVERSION_BYTES = 2 * 1024

export interface PumpOptions {
  readonly group: number
  readonly bodies: BodyReader
  readonly bindings: Bindings
  readonly logger: Logger
  readonly clock: Clock
  /** How long ago the leader proposed the entry that was applied last, milliseconds. */
  readonly lagMs: () => number
  /** Nothing is sent while more bytes than this are buffered for the client. */
  readonly bufferBytesMax: number
  /** Lowers `bufferBytesMax` while it is full. */
  readonly sendBudget: SendBudget
  readonly sharedFrames: SharedFrames
}

/** The unsent deliveries of one consumer. The outbox is deleted when it becomes empty. */
interface Outbox {
  readonly consumer: number
  readonly ordering: OrderingGroup
  readonly effects: Deliver[]
  /** For each effect, the time of the node's clock at which its leases began. The client is told their age (ADR 86). */
  readonly assignedMs: number[]
  /** How many deliveries of `effects[0]` were sent already. One effect may take several frames. */
  sent: number
  /** The handler errors for the dead-letter records of the next deliveries, by each error's location in the log. */
  readonly errors: Map<string, HandlerError | undefined>
  /**
   * Unsent notices that tell the client that a delivery's message was removed from its queue. A notice waits until its
   * delivery and all earlier deliveries have been sent.
   */
  readonly removed: RemovedNotice[]
}

/** The consumers whose deliveries are sent in one order: a single consumer, or all subscriptions on one queue. */
interface OrderingGroup {
  /** The consumer, or the queue's name. */
  readonly key: number | string
  /** The outbox of each unsent effect. */
  readonly turns: Deque<Outbox>
}

function isUnsent({ effects: [first], sent }: Outbox, delivery: number): boolean {
  return first !== undefined && delivery >= first.firstDelivery + sent
}

function keyOf({ index, position }: NonNullable<DeadLetterRecord['error']>): string {
  return `${index} ${position}`
}

function deadLetterInfos(
  { errors }: Outbox,
  deaths: readonly DeadLetterRecord[],
  published: OutgoingDelivery,
): DeadLetterNotice[] {
  return deaths.map((death) => deadLetterInfo(death, death.error && errors.get(keyOf(death.error)), published))
}

/** Leaves out of dead-letter records what the client may not see. */
type ShownRecords = (deaths: DeadLetterNotice[]) => DeadLetterNotice[]

export class DeliveryPump {
  readonly #socket: FrameSocket
  readonly #options: PumpOptions
  readonly #onSent: () => void
  readonly #shown: ShownRecords
  readonly #bodies: BodyReader
  readonly #reader = new MessageReader()
  readonly #outboxes = new Map<number, Outbox>()
  readonly #orderingGroups = new Map<OrderingGroup['key'], OrderingGroup>()
  /** The consumers that can be sent their next frame, in round-robin order. The others wait for a log read or their turn. */
  #ready: Outbox[] = []
  /** The indexes of log entries that held errors of dead letters, and that no node has any more. */
  readonly #lostErrors = new Set<number>()

  #largestFrameBytes = 0
  #awaitsRoom = false

  constructor(
    socket: FrameSocket,
    options: PumpOptions,
    onSent: () => void = () => {},
    shown: ShownRecords = (deaths) => deaths,
  ) {
    this.#shown = shown
    this.#onSent = onSent
    this.#socket = socket
    this.#options = options
    this.#bodies = options.bodies
    socket.onDrain(() => this.#pump())
  }

  get largestFrameBytes(): number {
    return this.#largestFrameBytes
  }

  push(effect: Deliver): void {
    const outbox = this.#outboxes.get(effect.consumer) ?? this.#addOutbox(effect)
    outbox.effects.push(effect)
    outbox.assignedMs.push(this.#options.clock.now() - Math.max(0, this.#options.lagMs()))
    outbox.ordering.turns.push(outbox)
    if (outbox.ordering.turns.size > 1) return
    this.#ready.push(outbox)
    this.#pump()
  }

  /** If the delivery has not been sent yet, the notice of its removal waits for it. */
  removed({ consumer, delivery, unlessStarted }: RemovedNotice): void {
    const notice = { consumer, delivery, ...(unlessStarted && { unlessStarted }) }
    const outbox = this.#outboxes.get(consumer)
    if (outbox !== undefined && isUnsent(outbox, delivery)) outbox.removed.push(notice)
    else this.#socket.send(encodeSessionFrame(FrameKind.removed, notice))
  }

  /** Drops the unsent deliveries of a cancelled consumer, which the client would ignore. */
  cancel(consumer: number): void {
    const outbox = this.#outboxes.get(consumer)
    if (outbox === undefined) return
    this.#outboxes.delete(consumer)
    const { turns } = outbox.ordering
    const hadTurn = turns.first === outbox
    turns.retain((each) => each !== outbox)
    if (!hadTurn) return
    this.#ready = this.#ready.filter((each) => each !== outbox)
    this.#passTurn(outbox)
    this.#pump()
  }

  /** Drops all unsent deliveries. Called after a checkpoint is installed, when all in-flight ones are pushed again. */
  clear(): void {
    this.#outboxes.clear()
    this.#orderingGroups.clear()
    this.#ready = []
  }

  #addOutbox({ consumer, subscriptionQueue }: Deliver): Outbox {
    const key = subscriptionQueue ?? consumer
    const ordering = this.#orderingGroups.get(key) ?? { key, turns: new Deque() }
    const outbox: Outbox = { consumer, ordering, effects: [], assignedMs: [], sent: 0, errors: new Map(), removed: [] }
    this.#orderingGroups.set(key, ordering)
    this.#outboxes.set(consumer, outbox)
    return outbox
  }

  /** Schedules the next frame of the outbox's ordering group, and deletes what has become empty. */
  #passTurn({ consumer, ordering, effects }: Outbox): void {
    if (effects.length === 0) this.#outboxes.delete(consumer)
    const next = ordering.turns.first
    if (next === undefined) this.#orderingGroups.delete(ordering.key)
    else this.#ready.push(next)
  }

  #pump(): void {
    const { bufferBytesMax, sendBudget } = this.#options
    const socket = this.#socket
    while (this.#ready.length > 0 && socket.open && socket.bufferedBytes <= sendBudget.limit(bufferBytesMax)) {
      if (!sendBudget.writes.hasRoom) return this.#awaitRoom()
      const outbox = this.#ready.shift()!
      if (this.#sendSome(outbox, outbox.effects[0]!)) this.#passTurn(outbox)
    }
  }

  #awaitRoom(): void {
    if (this.#awaitsRoom) return
    this.#awaitsRoom = true
    this.#options.sendBudget.writes.whenRoom(() => {
      this.#awaitsRoom = false
      this.#pump()
    })
  }

  /** Sends one frame. Returns false if the body of the first delivery has to be fetched. */
  #sendSome(outbox: Outbox, effect: Deliver): boolean {
    const { bindings, group, sendBudget, sharedFrames } = this.#options
    const first = outbox.sent
    // While the send budget is full, frames must be smaller than the shared ones may be.
    const known = sendBudget.isFull ? undefined : sharedFrames.find(effect, first)
    if (known !== undefined) {
      this.#send(outbox, effect, known)
      this.#passed(outbox, first + known.count)
      return true
    }
    const bytesTarget = sendBudget.limit(limits.frameBytesTarget)
    const deliveries: OutgoingDelivery[] = []
    let bytes = 0
    let row = first
    let isCut = false
    while (row < effect.indexes.length && bytes < bytesTarget) {
      const entry = this.#bodies.get(effect.indexes[row]!)
      if (entry === undefined) break
      const deaths = effect.deaths?.[row]
      if (deaths !== undefined && this.#missingError(outbox, deaths) !== undefined) break
      const delivery = this.#reader.read(entry, effect.positions[row]!, effect.attempts[row]!)
      isCut = delivery === undefined
      if (delivery === undefined) break
      const location = effect.locations?.[row]
      if (location !== undefined) {
        delivery.partition = location.partition
        delivery.offset = location.offsetBase + effect.positions[row]!
      }
      if (effect.neverFailed?.[row]) delivery.neverFailed = true
      const whole =
        deaths === undefined
          ? delivery
          : withDeadLetterRecords(delivery, deaths, this.#shown(deadLetterInfos(outbox, deaths, delivery)))
      deliveries.push(effect.transferred?.[row] ? withDispatchTopic(bindings, effect.consumer, whole) : whole)
      bytes += delivery.message.length
      if (whole.deaths !== undefined) bytes += recordBytes(whole.deaths)
      row++
    }
    if (row > first) {
      sendBudget.writes.spend(deliveries.length * STEP_BYTES)
      const shared = sendBudget.isFull ? undefined : sharedFrames.offer(group, effect, first, deliveries, bytes)
      this.#send(outbox, effect, shared ?? deliveries)
    } else if (isCut) {
      // Skip this delivery. Compaction has removed the message from its log entry, so it was settled or expired.
      row++
    } else if (row < effect.indexes.length) {
      this.#await(outbox, effect, row)
      return false
    }
    this.#passed(outbox, row)
    return true
  }

  #send(outbox: Outbox, effect: Deliver, rows: OutgoingDelivery[] | SharedDeliverFrame): void {
    const { bindings, clock, group, sendBudget } = this.#options
    const { consumer, fence } = effect
    const first = effect.firstDelivery + outbox.sent
    const keepsResults = bindings.queues.keepsResults(effect)
    const hasQuota = bindings.queues.hasQuota(effect)
    const waitedMs = clock.now() - outbox.assignedMs[0]!
    const isOwn = Array.isArray(rows)
    const frame = isOwn
      ? encodeDeliverFrame(group, consumer, first, rows, fence, keepsResults, waitedMs, hasQuota)
      : rows.encode(consumer, first, fence, keepsResults, waitedMs, hasQuota)
    const bytes = lengthOfParts(frame)
    const conversions = this.#socket.protocol === undefined ? 0 : isOwn ? rows.length : rows.count
    this.#largestFrameBytes = Math.max(this.#largestFrameBytes, bytes)
    sendBudget.writes.spend(WRITE_BYTES + bytes + conversions * CONVERSION_BYTES)
    sendParts(this.#socket, frame)
    this.#onSent()
  }

  #await(outbox: Outbox, effect: Deliver, row: number): void {
    const body = effect.indexes[row]!
    // Fetch the log entries with the dead letter's handler errors first, and the entry with the body last. The body may
    // be so large that it evicts the other entries from the cache.
    const deaths = effect.deaths?.[row] ?? []
    const index = this.#missingError(outbox, deaths) ?? body
    this.#bodies.fetch(index, (isHeld) => {
      if (!isHeld && index !== body) this.#lostErrors.add(index)
      if (this.#outboxes.get(effect.consumer) !== outbox) return
      // If the log no longer has the body, the delivery was settled or expired while this client did not read. Skip it.
      if (!isHeld && index === body) this.#passed(outbox, outbox.sent + 1)
      this.#passTurn(outbox)
      this.#pump()
    })
  }

  /**
   * Loads the handler errors of these dead-letter records into the outbox. If an error's log entry must be fetched
   * first, returns that entry's index. Otherwise returns undefined.
   */
  #missingError({ errors }: Outbox, deaths: readonly DeadLetterRecord[]): number | undefined {
    for (const { error } of deaths) {
      if (error === undefined || this.#lostErrors.has(error.index) || errors.has(keyOf(error))) continue
      const entry = this.#bodies.get(error.index)
      if (entry === undefined) return error.index
      errors.set(keyOf(error), this.#reader.readError(entry, error.position))
    }
    return undefined
  }

  #passed(outbox: Outbox, row: number): void {
    outbox.sent = row
    outbox.errors.clear()
    const { indexes } = outbox.effects[0]!
    if (row >= indexes.length) {
      outbox.effects.shift()
      outbox.assignedMs.shift()
      outbox.ordering.turns.shift()
      outbox.sent = 0
    }
    if (outbox.removed.length > 0) for (const notice of outbox.removed.splice(0)) this.removed(notice)
  }
}
