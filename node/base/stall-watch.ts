/**
 * Keeps a deletion from beginning when a frozen node wakes up. The protocols of the adapters send no deadline, and a
 * request that is read after a stall of the event loop may be as old as the stall. So it does not run if its client has
 * closed the connection meanwhile, or if the stall has outlasted the timeout of commands.
 */
import type { Readable } from 'node:stream'
import { MeshError } from '../../wire/errors.ts'
import { every, type NodeClock } from './clock.ts'

const TICK_MS = 1_000
/** A longer time between two ticks is a stall. */
const GAP_MS_MAX = 1_600
/**
 * Old requests may arrive for this long after a stall, or for as long as it has lasted. A paused machine gets them only
 * when TCP sends them again, and a new connection must log in first.
 */
const AFTERMATH_MS_MIN = 10_000
/** The default timeout of a command. After a longer stall, the requests of the first `TICK_MS` are too old. */
const AGE_MS_MAX = 30_000

type Input = Pick<Readable, 'destroyed' | 'readableEnded'>

export class StallWatch {
  readonly stop: () => void
  readonly #clock: NodeClock
  #aliveMs: number
  #recentUntilMs = 0
  #tooOldUntilMs = 0

  constructor(clock: NodeClock) {
    this.#clock = clock
    this.#aliveMs = clock.now()
    this.stop = clock.isVirtual ? () => {} : every(clock, TICK_MS, () => this.#observe())
  }

  /** Whether a request that is read now may have waited for the end of a stall. */
  get isRecent(): boolean {
    // The sockets of a process that wakes up may be read before its timers run.
    return !this.#clock.isVirtual && this.#observe() < this.#recentUntilMs
  }

  /** Call it before a deletion. After a stall it returns a promise, which rejects with Timeout if that must not begin. */
  check(input: Input): Promise<void> | undefined {
    return this.isRecent ? this.#refuseIfGivenUp(input) : undefined
  }

  async #refuseIfGivenUp(input: Input): Promise<void> {
    if (this.#clock.now() < this.#tooOldUntilMs || (await hasClosed(this.#clock, input)))
      throw new MeshError('Timeout', 'the request has waited while this node was stalled', { outcome: 'not-applied' })
  }

  #observe(): number {
    const nowMs = this.#clock.now()
    const gapMs = nowMs - this.#aliveMs
    this.#aliveMs = nowMs
    if (gapMs > GAP_MS_MAX)
      this.#recentUntilMs = Math.max(this.#recentUntilMs, nowMs + Math.max(AFTERMATH_MS_MIN, gapMs))
    if (gapMs > AGE_MS_MAX) this.#tooOldUntilMs = nowMs + TICK_MS
    return nowMs
  }
}

/** Whether the client has closed its side. Node reads the end of the input one turn after the bytes before it. */
export async function hasClosed(clock: Pick<NodeClock, 'defer'>, input: Input): Promise<boolean> {
  for (let turns = 0; turns < 3; turns++) await new Promise<void>((resolve) => clock.defer(resolve))
  return input.destroyed || input.readableEnded
}
