/**
 * Tracks recently detached sessions. A client that lost its socket cannot be distinguished from one that was killed, so
 * each gets the same grace period as for its deliveries. In that time it may reconnect and answer its requests. After
 * that, or when its session has ended, it counts as gone.
 */
import type { Clock } from '../../raft/index.ts'
import { every } from '../base/clock.ts'

/** How often detached sessions are checked for the end of their grace period, milliseconds. */
const POLL_MS = 50

export interface AbsentSessionsOptions {
  readonly clock: Clock
  /** How long a session may stay detached before the requests that it should answer fail, milliseconds. */
  readonly graceMs: number
  /** For this many milliseconds after a responder's session was detached, new requests wait for it to reconnect. */
  readonly expectedMs: number
  readonly onGone: (sessions: ReadonlySet<number>) => void
}

interface Absence {
  readonly sinceMs: number
  readonly goneMs: number
  isGone: boolean
}

export class AbsentSessions {
  readonly #options: AbsentSessionsOptions
  readonly #absences = new Map<number, Absence>()
  #stopPolling: (() => void) | undefined

  constructor(options: AbsentSessionsOptions) {
    this.#options = options
  }

  /**
   * Records that a session was detached. `isOver` is true if the session has ended. Even then the session counts as
   * gone only at the next periodic check, since its last replies may still be in transit.
   */
  detached(session: number, isOver: boolean): void {
    const { clock, graceMs } = this.#options
    const nowMs = clock.now()
    this.#absences.set(session, { sinceMs: nowMs, goneMs: nowMs + (isOver ? POLL_MS : graceMs), isGone: false })
    this.#stopPolling ??= every(clock, POLL_MS, () => this.#poll())
  }

  attached(session: number): void {
    this.#absences.delete(session)
    this.#stopIfIdle()
  }

  isExpected(session: number): boolean {
    const { clock, expectedMs } = this.#options
    const absence = this.#absences.get(session)
    return absence !== undefined && clock.now() - absence.sinceMs < expectedMs
  }

  stop(): void {
    this.#absences.clear()
    this.#stopIfIdle()
  }

  #poll(): void {
    const { clock, expectedMs, onGone } = this.#options
    const nowMs = clock.now()
    const gone = new Set<number>()
    for (const [session, absence] of this.#absences) {
      if (!absence.isGone && nowMs >= absence.goneMs) {
        absence.isGone = true
        gone.add(session)
      }
      if (absence.isGone && nowMs - absence.sinceMs >= expectedMs) this.#absences.delete(session)
    }
    this.#stopIfIdle()
    if (gone.size > 0) onGone(gone)
  }

  #stopIfIdle(): void {
    if (this.#absences.size > 0) return
    this.#stopPolling?.()
    this.#stopPolling = undefined
  }
}
