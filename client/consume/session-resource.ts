/**
 * Creates a consumer or a responder in the cluster. Both end with their session, so they are created again after each
 * lost session, until they are closed. Creation can take several commands. If the session is lost meanwhile, the
 * effects of the earlier commands may be lost too, so a failed creation restarts from the first command.
 */
import { MeshError } from '../../wire/errors.ts'
import type { Clock } from '../base/clock.ts'

/** The pause before the next attempt while the cluster is low on memory, in milliseconds. */
const ALARM_BACKOFF_MS = 1_000

export class SessionResource {
  readonly #clock: Clock
  readonly #createOnce: () => Promise<void>
  /** Called if the resource cannot be created again after a lost session. */
  readonly #onFailure: (error: MeshError) => void
  /** A change of this count shows that a session was lost during an attempt to create the resource. */
  #losses = 0
  #isCreating = false
  #isOver = false

  constructor(clock: Clock, createOnce: () => Promise<void>, onFailure: (error: MeshError) => void) {
    this.#clock = clock
    this.#createOnce = createOnce
    this.#onFailure = onFailure
  }

  /** True once the consumer or responder is closed. If it is still being created, the creation must be undone. */
  get isOver(): boolean {
    return this.#isOver
  }

  /** Rejects with the cluster's error, or at the deadline. */
  create(): Promise<void> {
    return this.#createWithRetry((error, isLost) => isLost && error.code !== 'Closed' && error.code !== 'Aborted')
  }

  sessionLost(): void {
    this.#losses++
    if (this.#isCreating || this.#isOver) return
    this.#createWithRetry((error, isLost) => isLost || error.retryable).catch((error: unknown) => {
      if (!this.#isOver) this.#onFailure(error as MeshError)
    })
  }

  end(): void {
    this.#isOver = true
  }

  /** `isLost` is true if a session was lost during the failed attempt. */
  async #createWithRetry(isWorthRetrying: (error: MeshError, isLost: boolean) => boolean): Promise<void> {
    this.#isCreating = true
    try {
      for (;;) {
        const losses = this.#losses
        try {
          return await this.#createOnce()
        } catch (error) {
          if (this.#isOver || !(error instanceof MeshError) || !isWorthRetrying(error, losses !== this.#losses)) {
            throw error
          }
          if (error.code === 'DiskFull')
            await new Promise<void>((resolve) => this.#clock.setTimer(ALARM_BACKOFF_MS, resolve))
          if (this.#isOver) throw error
        }
      }
    } finally {
      this.#isCreating = false
    }
  }
}
