/**
 * Ends a responder or listener when its user has lost the permission for all its topics. The cluster just stops sending
 * it messages, without any notice. So the client polls the user's permissions, as long as the application waits for the
 * `closed` promise of a responder or listener.
 */
import { MeshError } from '../../wire/errors.ts'
import { isAllowedForSome } from '../../wire/model/permissions/decisions.ts'
import type { PatternRight, Permissions } from '../../wire/model/permissions/types.ts'
import type { Clock } from '../base/clock.ts'
import type { ClosedPromise } from '../base/closed-promise.ts'

const POLL_MS = 10_000

interface Watched {
  readonly permission: PatternRight
  readonly pattern: string
  readonly outcome: ClosedPromise
  readonly fail: (error: MeshError) => void
}

type StatusQuery = (timeoutMs: number) => Promise<unknown>

export class PermissionWatch {
  readonly #clock: Clock
  readonly #status: StatusQuery | undefined
  readonly #watched = new Set<Watched>()
  #cancelTimer = () => {}

  /**
   * `status` queries the cluster status, which includes the user's permissions. It is undefined for a client without
   * credentials, which has no permissions to lose.
   */
  constructor(clock: Clock, status: StatusQuery | undefined) {
    this.#clock = clock
    this.#status = status
  }

  /** Watches the permission of a responder or listener until its promise `closed` is settled. */
  add(watched: Watched): void {
    if (this.#watched.add(watched).size === 1) this.#schedule()
    const remove = () => {
      this.#watched.delete(watched)
      if (this.#watched.size === 0) this.#cancelTimer()
    }
    watched.outcome.promise.then(remove, remove)
  }

  /** Fails the responders and listeners whose `closed` promise the application has accessed. */
  failAll(error: MeshError): void {
    for (const { fail } of this.#observed()) fail(error)
  }

  #observed(): Watched[] {
    return [...this.#watched].filter(({ outcome }) => outcome.isObserved)
  }

  #schedule(): void {
    const status = this.#status
    if (status !== undefined) this.#cancelTimer = this.#clock.setTimer(POLL_MS, () => void this.#poll(status))
  }

  async #poll(status: StatusQuery): Promise<void> {
    this.#schedule()
    const observed = this.#observed()
    if (observed.length === 0) return
    const { permissions } = (await status(POLL_MS).catch(() => ({}))) as { permissions?: Permissions }
    for (const watched of observed) {
      const { permission, pattern, fail } = watched
      if (
        permissions === undefined ||
        !this.#watched.has(watched) ||
        isAllowedForSome(permissions, permission, pattern)
      )
        continue
      fail(new MeshError('Forbidden', `the user has lost the permission '${permission}' for '${pattern}'`))
    }
  }
}
