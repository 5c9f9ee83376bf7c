/**
 * Distinguishes a revoked login from a temporary refusal. A refusal can be temporary because one node lags or has
 * another configuration, or because an operator removes a user and then adds it again.
 */

/** How long a login must have been refused before it counts as revoked, milliseconds. */
const GRACE_MS = 10_000

export class LoginRefusals {
  readonly #servers: number
  #count = 0
  #firstMs = 0

  constructor(servers: number) {
    this.#servers = servers
  }

  /** Returns true if the login now counts as revoked. */
  add(nowMs: number): boolean {
    if (this.#count++ === 0) this.#firstMs = nowMs
    return this.#count > this.#servers && nowMs - this.#firstMs >= GRACE_MS
  }

  clear(): void {
    this.#count = 0
  }
}
