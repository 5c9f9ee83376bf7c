/**
 * Tracks recently detached sessions. A client that lost its socket cannot be distinguished from one that was killed, so
 * each gets the same grace period as for its deliveries. In that time it may reconnect and answer its requests. After
 * that, or when its session has ended, it counts as gone. The client of a lost node gets longer, since the cluster may
 * notice that a node is silent before the client does.
 */
import type { Clock } from '../../raft/index.ts'
import { STREAM_SILENCE_MS } from '../../wire/frames/requests.ts'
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

/** Why a session is absent. */
export type Cause = 'ended' | 'disconnected' | 'nodeLost'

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
   * Records that a session was detached. Even a session that has ended counts as gone only at the next periodic check,
   * since its last replies may still be in transit.
   */
  detached(session: number, cause: Cause): void {
    const { clock, graceMs } = this.#options
    const nowMs = clock.now()
    const waitMs = cause === 'ended' ? POLL_MS : cause === 'nodeLost' ? Math.max(graceMs, STREAM_SILENCE_MS) : graceMs
    this.#absences.set(session, { sinceMs: nowMs, goneMs: nowMs + waitMs, isGone: false })
    this.#stopPolling ??= every(clock, POLL_MS, () => this.#poll())
  }

  /** Whether the session is detached, and its grace period has not ended. */
  isAwaited(session: number): boolean {
    return this.#absences.get(session)?.isGone === false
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
