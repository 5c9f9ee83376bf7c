/**
 * A resource that the cluster keeps for one session: a consumer or a responder. It is created on request, and again
 * after each lost session, until it is closed. After a session loss a command may fail only because an earlier step was
 * lost too, so all steps are then repeated.
 */
import { MeshError } from '../../wire/errors.ts'

export class Standing {
  readonly #makeOnce: () => Promise<void>
  /** Called if the resource cannot be created again after a lost session. */
  readonly #onFailure: (error: MeshError) => void
  /** The number of sessions lost so far. */
  #losses = 0
  #isMaking = false
  #isOver = false

  constructor(makeOnce: () => Promise<void>, onFailure: (error: MeshError) => void) {
    this.#makeOnce = makeOnce
    this.#onFailure = onFailure
  }

  /** True once the resource is closed. A creation that is still running must then be undone. */
  get isOver(): boolean {
    return this.#isOver
  }

  /** Creates the resource. Rejects with the cluster's error, or at the deadline. */
  make(): Promise<void> {
    return this.#makeUntilMade((error, isLost) => isLost && error.code !== 'Closed' && error.code !== 'Aborted')
  }

  sessionLost(): void {
    this.#losses++
    if (this.#isMaking || this.#isOver) return
    this.#makeUntilMade((error, isLost) => isLost || error.retryable).catch((error: unknown) => {
      if (!this.#isOver) this.#onFailure(error as MeshError)
    })
  }

  end(): void {
    this.#isOver = true
  }

  /** `isWorthRetrying` gets the error, and whether a session was lost meanwhile. */
  async #makeUntilMade(isWorthRetrying: (error: MeshError, isLost: boolean) => boolean): Promise<void> {
    this.#isMaking = true
    try {
      for (;;) {
        const losses = this.#losses
        try {
          return await this.#makeOnce()
        } catch (error) {
          if (this.#isOver || !(error instanceof MeshError) || !isWorthRetrying(error, losses !== this.#losses)) {
            throw error
          }
        }
      }
    } finally {
      this.#isMaking = false
    }
  }
}
