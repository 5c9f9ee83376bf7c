/**
 * Holds a key or a queue to its rate: in any span of `perMs` at most `count` messages are handed out. After a burst there is
 * a rest, until the oldest of them are `perMs` ago.
 *
 * Messages that were handed out within a small part of the span count as handed out together, at the end of that part. So
 * a pace has few numbers, however high the rate is.
 */
import type { Rate } from '../../../wire/model/queue-settings.ts'

/** The parts of a span within which messages count as handed out together. */
const PARTS = 64

/** Messages that count as handed out together. */
export interface Burst {
  readonly fromMs: number
  /** They count until `perMs` after this time. */
  readonly untilMs: number
  readonly count: number
}

export class RateLimiter {
  #bursts: Burst[]
  /** True while nothing may be handed out. It ends when somebody looks at `lookMs` or later. */
  isResting: boolean
  /** The machine time at which a rest is over, or else at which the last burst no longer counts. */
  lookMs: number

  constructor(bursts: Burst[] = [], isResting = false, lookMs = 0) {
    this.#bursts = bursts
    this.isResting = isResting
    this.lookMs = lookMs
  }

  /** Oldest first. */
  get bursts(): readonly Burst[] {
    return this.#bursts
  }

  /** How many messages may be handed out now. The state's invariants are checked with this, so it changes nothing. */
  room({ count, perMs }: Rate, nowMs: number): number {
    if (this.isResting) return 0
    const used = this.#bursts.reduce((sum, burst) => sum + (burst.untilMs + perMs > nowMs ? burst.count : 0), 0)
    return Math.max(0, count - used)
  }

  /** So many messages are handed out. */
  use(messages: number, rate: Rate, nowMs: number): void {
    const last = this.#bursts.at(-1)
    const isTogether = last !== undefined && nowMs - last.fromMs <= Math.floor(rate.perMs / PARTS)
    if (isTogether) this.#bursts.pop()
    const fromMs = isTogether ? last.fromMs : nowMs
    this.#bursts.push({ fromMs, untilMs: nowMs, count: messages + (isTogether ? last.count : 0) })
    this.look(rate, nowMs)
  }

  /** Ends a rest if it is over, or begins one if it must. Call it at `lookMs`, and when the rate has changed. */
  look({ count, perMs }: Rate, nowMs: number): void {
    this.#bursts = this.#bursts.filter(({ untilMs }) => untilMs + perMs > nowMs)
    let used = this.#used()
    this.isResting = used >= count
    let end = this.#bursts.at(-1)
    if (this.isResting) {
      end = this.#bursts.find((burst) => {
        used -= burst.count
        return used < count
      })
    }
    this.lookMs = end === undefined ? 0 : end.untilMs + perMs
  }

  #used(): number {
    return this.#bursts.reduce((sum, { count }) => sum + count, 0)
  }
}
