/**
 * The principals with claims that have sent messages, by their sessions. A message's id names its session, so a customer
 * can follow its job also after that session has ended, as after the reload of a page.
 */
import { limits } from '../../../../wire/limits.ts'

/** The principal of a session that exists, or of an ended one that `Senders` still has. */
export function senderOf(
  { sessions, senders }: { sessions: ReadonlyMap<number, { readonly user: string }>; senders: Senders },
  session: number,
): string | undefined {
  return sessions.get(session)?.user ?? senders.get(session)
}

export class Senders {
  /** Oldest first. */
  readonly #principals = new Map<number, string>()
  /** The sessions of each principal, oldest first. */
  readonly #sessions = new Map<string, number[]>()

  get(session: number): string | undefined {
    return this.#principals.get(session)
  }

  [Symbol.iterator](): IterableIterator<[session: number, principal: string]> {
    return this.#principals.entries()
  }

  /** A principal at its own limit displaces only its own sessions. */
  add(session: number, principal: string): void {
    if (this.#principals.has(session)) return
    const own = this.#sessions.get(principal) ?? []
    own.push(session)
    this.#sessions.set(principal, own)
    this.#principals.set(session, principal)
    if (own.length > limits.sendersPerPrincipalMax) this.#forgetOldestOf(principal)
    else if (this.#principals.size > limits.sendersMax) this.#forgetOldestOf(this.#principals.values().next().value!)
  }

  #forgetOldestOf(principal: string): void {
    const own = this.#sessions.get(principal)!
    this.#principals.delete(own.shift()!)
    if (own.length === 0) this.#sessions.delete(principal)
  }
}
