/**
 * Draws the bodies of a run with `--sizes mixed`. All slots go through the same phases at the same time, so the log
 * alternates between stretches of small batches and of large ones. A token bucket limits the bytes of large bodies,
 * whatever the rate and the length of the run.
 */
import { fields } from '../check/operations.ts'
import type { Event } from '../history.ts'
import type { Random } from '../random.ts'
import type { Shape } from '../workload.ts'
import { FORMS, LARGE_BYTES } from '../workloads/padding.ts'

const MIB = 1024 * 1024
const LARGEST_BYTES = MIB
/**
 * The share of large bodies in each of the four phases through which a run cycles. Two phases have only small bodies,
 * since those fill a log segment slowly.
 */
const LARGE_SHARES = [0.2, 0.8, 0, 0]
/** The longest cycle through the phases of body sizes. A run has at least two cycles. */
const CYCLE_MS_MAX = 40_000
/** The share of large bodies whose size is at or just below a power of two, where buffers and frames tend to end. */
const BOUNDARY_SHARE = 0.2
/**
 * How far below a power of two a body's size may be. It exceeds the size of the fields and headers before the padding
 * in a frame.
 */
const BOUNDARY_BYTES = 256
/** The limits for large bodies: per second, in a burst, and in a whole run. */
const BYTES_PER_SECOND = 12 * MIB
const BURST_BYTES = 8 * MIB
const RUN_BYTES = 2048 * MIB

export class MixedSizes {
  readonly #random: Random
  readonly #now: () => number
  readonly #runMs: number
  readonly #quarterMs: number
  readonly #bytesPerMs: number
  #beganMs: number | undefined
  #filledMs = 0
  /**
   * The token bucket that limits the bytes of large bodies. It may go negative, so that the limit does not favour
   * smaller bodies.
   */
  #tokens = BURST_BYTES

  /** `now` returns monotonic milliseconds. The first phase begins with the first body. */
  constructor(random: Random, seconds: number, now: () => number) {
    this.#random = random
    this.#now = now
    this.#runMs = seconds * 1000
    this.#quarterMs = Math.min(this.#runMs / 2, CYCLE_MS_MAX) / LARGE_SHARES.length
    this.#bytesPerMs = Math.min(BYTES_PER_SECOND, (RUN_BYTES - BURST_BYTES - LARGEST_BYTES) / seconds) / 1000
  }

  /** Draws the size and encoding of the next message body. */
  draw(): Shape {
    this.#beganMs ??= this.#now()
    const elapsedMs = Math.min(this.#now() - this.#beganMs, this.#runMs)
    this.#tokens = Math.min(BURST_BYTES, this.#tokens + (elapsedMs - this.#filledMs) * this.#bytesPerMs)
    this.#filledMs = elapsedMs
    const random = this.#random
    const form = random.pick(FORMS)
    const share = LARGE_SHARES[Math.floor(elapsedMs / this.#quarterMs) % LARGE_SHARES.length]!
    if (!random.chance(share) || this.#tokens <= 0) return { padding: logUniform(random, 1, LARGE_BYTES) - 1, form }
    const padding = drawLarge(random)
    this.#tokens -= padding
    return { padding, form }
  }
}

function drawLarge(random: Random): number {
  if (!random.chance(BOUNDARY_SHARE)) return logUniform(random, LARGE_BYTES, LARGEST_BYTES)
  const power = 2 ** random.between(Math.log2(LARGE_BYTES) + 1, Math.log2(LARGEST_BYTES))
  return random.chance(0.5) ? power : power - random.below(BOUNDARY_BYTES)
}

function logUniform(random: Random, least: number, below: number): number {
  return Math.floor(least * (below / least) ** random.next())
}

/** Counts the large bodies that consumers and responders have compared. */
export function largeBodiesOf(history: readonly Event[]) {
  const counts = { largeBodies: 0, largeBodyBytes: 0, largestBodyBytes: 0 }
  for (const { f, value } of history) {
    const { size } = fields(value)
    if ((f !== 'deliver' && f !== 'serve') || typeof size !== 'number') continue
    counts.largeBodies++
    counts.largeBodyBytes += size
    counts.largestBodyBytes = Math.max(counts.largestBodyBytes, size)
  }
  return counts
}
