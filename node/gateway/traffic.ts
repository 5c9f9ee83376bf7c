/**
 * Counts the messages that pass through this node since it started, and measures their latency. Counting is per frame,
 * so it adds no cost per message.
 */

import type { ErrorCode } from '../../wire/errors.ts'
import type { DeathReason } from '../../wire/frames/deliver.ts'
import type { Omission } from '../../wire/model/job.ts'

/** Takes durations in seconds, one for each frame. */
export interface DurationObserver {
  /** From a publish frame's arrival to its confirmation by the cluster. */
  published(seconds: number): void
  /** From a delivery to its acknowledgement. */
  acknowledged(seconds: number): void
}

const noObserver: DurationObserver = { published: () => {}, acknowledged: () => {} }

export class Traffic {
  readonly durations: DurationObserver
  /** Messages that clients of this node have published. */
  received = 0
  /** Those of them that the cluster has accepted. */
  confirmed = 0
  /** Those of them that the cluster has rejected, by the code of the error. */
  readonly refused = new Map<ErrorCode, number>()
  /** Messages that became dead letters while this node ran, in the whole cluster. */
  readonly deadLettered = new Map<DeathReason, number>()
  /** Results of jobs while this node ran, in the whole cluster. */
  readonly results = { stored: 0, evicted: 0, omitted: new Map<Omission, number>() }

  constructor(durations = noObserver) {
    this.durations = durations
  }

  countRefused(code: ErrorCode): void {
    this.refused.set(code, (this.refused.get(code) ?? 0) + 1)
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
  refused: number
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

  /** Records a frame from the client. */
  add(first: number, count: number): void {
    this.#traffic.received += count
    this.#frames.push({ first, last: first + count - 1, sinceMs: this.#now(), refused: 0 })
  }

  /** Records that the cluster rejected this message. Ignores the sequences of control commands. */
  refuse(sequence: number, code: ErrorCode): void {
    const frame = this.#frames.find(({ last }) => last >= sequence)
    if (frame === undefined || frame.first > sequence) return
    frame.refused++
    this.#traffic.countRefused(code)
  }

  /** Records that the cluster has accepted or rejected all messages up to this sequence. */
  confirm(upTo: number): void {
    let applied = 0
    while (applied < this.#frames.length && this.#frames[applied]!.last <= upTo) {
      const { first, last, refused, sinceMs } = this.#frames[applied++]!
      this.#traffic.confirmed += last - first + 1 - refused
      this.#traffic.durations.published((this.#now() - sinceMs) / 1_000)
    }
    if (applied > 0) this.#frames.splice(0, applied)
  }
}
