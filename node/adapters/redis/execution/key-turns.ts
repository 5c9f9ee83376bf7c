/**
 * Lets the writers of one key take turns. A command such as INCR is applied only if its key has not changed since it
 * was planned, so a client or a shared pipeline that writes the key without a break would defeat every other
 * writer for ever. Each node sees all conflicts in the log, and holds back its writes until the losers have had their
 * turns.
 *
 * The turns only make conflicts rare. The conditions in the pipelines keep the writes correct without them.
 */
import type { PipelineResult } from '../../../../wire/redis/results.ts'
import type { Clock } from '../../shared/adapter.ts'

/** A turn ends after this many round trips, or after `TURN_MS_MIN`, in case its writer does not try again. */
const TURN_ROUND_TRIPS = 4
const TURN_MS_MIN = 20
const TURN_MS_MAX = 1_000
/** The most keys whose writers take turns at one time. */
const KEYS_MAX = 1_024

/** A shared pipeline of this node, or the id of a node for all other writers there. */
export type Writer = object | string

interface Line {
  readonly writers: Writer[]
  /** Called when the turn of the first writer ends. */
  readonly waiters: (() => void)[]
  cancelTimer(): void
}

export class KeyTurns {
  /** How long the last shared pipeline has taken to be applied. */
  roundTripMs = 0
  readonly #clock: Pick<Clock, 'setTimer'>
  readonly #onTurn: () => void
  /** For each key, the writers that have lost a conflict and have not written since, in the order of their conflicts. */
  readonly #lines = new Map<string, Line>()

  /** `onTurn` is called when a turn has ended. */
  constructor(clock: Pick<Clock, 'setTimer'>, onTurn: () => void) {
    this.#clock = clock
    this.#onTurn = onTurn
  }

  isContended(name: string): boolean {
    return this.#lines.has(name)
  }

  mustWait(name: string, writer: Writer): boolean {
    return (this.#lines.get(name)?.writers[0] ?? writer) !== writer
  }

  /** Resolves when the key's current turn ends. The key must be contended. */
  endOfTurn(name: string): Promise<void> {
    return new Promise((resolve) => void this.#lines.get(name)!.waiters.push(resolve))
  }

  /** Call it with the result of every pipeline in the log. */
  observe(writer: Writer, { checkedKeys, conflict }: Pick<PipelineResult, 'checkedKeys' | 'conflict'>): void {
    if (this.#lines.size > 0) for (const name of checkedKeys ?? []) this.#leave(name, writer)
    if (conflict === undefined) return
    const line = this.#lines.get(conflict)
    if (line === undefined && this.#lines.size < KEYS_MAX) this.#beginTurn(conflict, [writer])
    else if (line?.writers.includes(writer) === false) line.writers.push(writer)
  }

  #beginTurn(name: string, writers: Writer[]): void {
    const turnMs = Math.min(TURN_MS_MAX, Math.max(TURN_MS_MIN, TURN_ROUND_TRIPS * this.roundTripMs))
    this.#lines.set(name, {
      writers,
      waiters: [],
      cancelTimer: this.#clock.setTimer(turnMs, () => this.#leave(name, writers[0]!)),
    })
  }

  #leave(name: string, writer: Writer): void {
    const line = this.#lines.get(name)
    const place = line?.writers.indexOf(writer) ?? -1
    if (line === undefined || place < 0) return
    line.writers.splice(place, 1)
    if (place > 0) return
    line.cancelTimer()
    if (line.writers.length === 0) this.#lines.delete(name)
    else this.#beginTurn(name, line.writers)
    for (const wake of line.waiters) wake()
    this.#onTurn()
  }
}
