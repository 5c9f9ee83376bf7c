/** Remembers the last error of each server, and combines them into one error. */
import { MeshError } from '../../wire/errors.ts'

const LISTED_MAX = 5

export class ServerErrors {
  /** The last error of each server, by the server's index. The server that failed most recently comes last. */
  readonly #byServer = new Map<number, MeshError>()
  /** The last NoQuorum error of any server. It is reported instead of later timeouts, because it explains them. */
  #noQuorum: MeshError | undefined

  add(server: number, error: MeshError): void {
    this.#byServer.delete(server)
    this.#byServer.set(server, error)
    if (error.code === 'NoQuorum') this.#noQuorum = error
  }

  clear(): void {
    this.#byServer.clear()
    this.#noQuorum = undefined
  }

  /** Combines the failures of all servers. NoQuorum takes precedence over the code of the latest failure. */
  get problem(): MeshError {
    const failures = [...this.#byServer.values()]
    const worst = this.#noQuorum ?? failures.at(-1)
    if (worst === undefined) return new MeshError('Connection', 'no server has answered yet')
    const all = [...new Set([worst, ...failures].map(({ message }) => message))]
    if (all.length === 1) return worst
    const more = all.length > LISTED_MAX ? [`and ${all.length - LISTED_MAX} more`] : []
    const message = [...all.slice(0, LISTED_MAX), ...more].join('; ')
    return new MeshError(worst.code, message, { outcome: worst.outcome, cause: worst })
  }
}
