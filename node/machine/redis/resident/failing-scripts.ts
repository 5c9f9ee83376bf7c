/**
 * Remembers the scripts that have exceeded the budget of their last attempt, for operators. Each node derives the list
 * from the entries that it applies. It is not replicated, and affects no result.
 */
import type { Attempt } from '../../../../wire/frames/pipeline.ts'
import type { FailingScript } from '../../../../wire/model/management/problems.ts'
import type { ScriptIdentity } from '../../../redis-keyspace/script-identity.ts'

const SCRIPTS_MAX = 100
/** A script is listed from its second failure on, until it has not failed for `KEPT_MS`. */
const FAILURES_MIN = 2
const KEPT_MS = 5 * 60_000

export class FailingScripts {
  /** By user and script, in the order of their last failures. */
  readonly #rows = new Map<string, FailingScript & { readonly wallMs: number }>()

  recordFailure(
    user: string,
    { script, key }: ScriptIdentity,
    attempt: Attempt,
    message: string,
    wallMs: number,
  ): void {
    const id = `${script} ${user}`
    const known = this.#rows.get(id)
    const recent = known !== undefined && known.wallMs + KEPT_MS > wallMs ? known : undefined
    // Only the error of a long attempt names the limit that an operator has to raise.
    const cause = attempt === 'long' ? message : (recent?.message ?? message)
    this.#rows.delete(id)
    this.#rows.set(id, { user, script, key, failures: (recent?.failures ?? 0) + 1, message: cause, wallMs })
    if (this.#rows.size > SCRIPTS_MAX) this.#rows.delete(this.#rows.keys().next().value!)
  }

  recordSuccess(user: string, { script, key }: ScriptIdentity): void {
    if (this.#rows.get(`${script} ${user}`)?.key === key) this.#rows.delete(`${script} ${user}`)
  }

  list(nowMs: number): FailingScript[] {
    return [...this.#rows.values()]
      .filter(({ failures, wallMs }) => failures >= FAILURES_MIN && wallMs + KEPT_MS > nowMs)
      .map(({ wallMs: _, ...row }) => row)
  }
}
