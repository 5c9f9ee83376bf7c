/**
 * Counts the messages that pass through this node since it started, and measures their latency. Counting is per frame,
 * so it adds no cost per message.
 */

import type { ErrorCode } from '../../wire/errors.ts'
import type { DeathReason } from '../../wire/frames/deliver.ts'
import type { Omission } from '../../wire/model/job.ts'
import type { Effect } from '../machine/index.ts'

/** Records latencies in seconds, one for each frame. */
export interface DurationObserver {
  /** Records the time from a publish frame's arrival at this node to its confirmation by the cluster. */
  published(seconds: number): void
  /** Records the time from the delivery of a message to its acknowledgement by the consumer. */
  acknowledged(seconds: number): void
}

const noObserver: DurationObserver = { published: () => {}, acknowledged: () => {} }

export class Traffic {
  readonly durations: DurationObserver
  /**
   * The number of messages that this node's clients have published. A message is counted once the cluster has accepted
   * or rejected it.
   */
  received = 0
  confirmed = 0
  /** The received messages that the cluster or an adapter has rejected, by error code. */
  readonly refused = new Map<ErrorCode, number>()
  /** Messages that became dead letters while this node ran, in the whole cluster. */
  readonly deadLettered = new Map<DeathReason, number>()
  /** What customers have lost so that they stop nobody else, in the whole cluster while this node ran. */
  readonly customers = { deadLettersDeleted: 0, slowConsumersEnded: 0 }
  /**
   * Counts of job results in the whole cluster while this node ran: stored, evicted, and stored without their value.
   */
  readonly results = { stored: 0, evicted: 0, omitted: new Map<Omission, number>() }

  constructor(durations = noObserver) {
    this.durations = durations
  }

  countConfirmed(count: number): void {
    this.received += count
    this.confirmed += count
  }

  countRefused(code: ErrorCode, count: number): void {
    // `HeadersNeeded` is not counted: the AMQP adapter resends such a message with its headers, and its client sees no
    // error.
    if (count === 0 || code === 'HeadersNeeded') return
    this.received += count
    this.refused.set(code, (this.refused.get(code) ?? 0) + count)
  }

  countResult(omitted: Omission | undefined, evicted: number): void {
    const { results } = this
    results.stored++
    results.evicted += evicted
    if (omitted !== undefined) results.omitted.set(omitted, (results.omitted.get(omitted) ?? 0) + 1)
  }

  countDead(reason: DeathReason, count: number): void {
    this.deadLettered.set(reason, (this.deadLettered.get(reason) ?? 0) + count)
  }
}

interface Frame {
  readonly first: number
  readonly last: number
  readonly sinceMs: number
  /** True for a transaction, a Kafka batch or a Redis pipeline. Such a frame has one rejection for all its messages. */
  readonly isAtomic: boolean
  readonly hasMessages: boolean
  /** How many of the frame's messages were not rejected so far. They count as accepted when the frame is confirmed. */
  accepted: number
  /**
   * The sequence number of the last counted rejection. If the router resends a frame, the machine repeats its
   * rejections, which must not count twice.
   */
  lastRefused: number
}

/** The publish frames of one connection that the cluster has not applied yet, in the order of their sequences. */
export class UnconfirmedFrames {
  readonly #traffic: Traffic
  readonly #now: () => number
  readonly #frames: Frame[] = []

  constructor(traffic: Traffic, now: () => number) {
    this.#traffic = traffic
    this.#now = now
  }

  /**
   * Records a frame from the client. An `empty` frame is a transaction that only settles deliveries and publishes
   * nothing.
   */
  add(first: number, count: number, kind: 'plain' | 'atomic' | 'empty' = 'plain'): void {
    const hasMessages = kind !== 'empty'
    const [last, accepted, isAtomic] = [first + count - 1, hasMessages ? count : 0, kind !== 'plain']
    this.#frames.push({ first, last, sinceMs: this.#now(), isAtomic, hasMessages, accepted, lastRefused: 0 })
  }

  /**
   * Counts the cluster's rejection of the message with this sequence number, or of its whole frame if that is atomic.
   * Does nothing if the sequence number belongs to a control command.
   */
  refuse(sequence: number, code: ErrorCode): void {
    const frame = this.#frames.find(({ last }) => last >= sequence)
    if (frame === undefined || frame.first > sequence || sequence <= frame.lastRefused) return
    const count = frame.isAtomic ? frame.accepted : 1
    frame.accepted -= count
    frame.lastRefused = sequence
    this.#traffic.countRefused(code, count)
  }

  countPipeline({ sequence, accepted, refused }: Extract<Effect, { type: 'pipelineCounts' }>): void {
    const frame = this.#frames.find(({ first }) => first === sequence)
    if (frame === undefined) return
    frame.accepted = accepted
    for (const [code, count] of Object.entries(refused)) this.#traffic.countRefused(code as ErrorCode, count)
  }

  /** Records that the cluster has accepted or rejected all messages up to this sequence. */
  confirm(upTo: number): void {
    let applied = 0
    while (applied < this.#frames.length && this.#frames[applied]!.last <= upTo) {
      const { accepted, hasMessages, sinceMs } = this.#frames[applied++]!
      this.#traffic.countConfirmed(accepted)
      if (hasMessages) this.#traffic.durations.published((this.#now() - sinceMs) / 1_000)
    }
    if (applied > 0) this.#frames.splice(0, applied)
  }
}
