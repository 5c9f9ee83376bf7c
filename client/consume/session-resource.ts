/**
 * Something that the cluster keeps for one session alone: a consumer or a responder. It is made when its user asks for
 * it, and again after each lost session, until it is over. After a session loss a command may fail only because an
 * earlier step was lost too. Then all steps are repeated.
 */
import { MeshError } from '../../wire/errors.ts'

export class Standing {
  readonly #makeOnce: () => Promise<void>
  /** Called if it cannot be made again. */
  readonly #onFailure: (error: MeshError) => void
  /** Sessions lost since the beginning. */
  #losses = 0
  #isMaking = false
  #isOver = false

  constructor(makeOnce: () => Promise<void>, onFailure: (error: MeshError) => void) {
    this.#makeOnce = makeOnce
    this.#onFailure = onFailure
  }

  /** True if nobody wants it any more. If it is being made, it must be given up again. */
  get isOver(): boolean {
    return this.#isOver
  }

  /** Rejects with the cluster's refusal, or at the deadline. */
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
