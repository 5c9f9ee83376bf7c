/** The sessions of each identity, for the quotas on its connections and private queues. */
import type { Session } from '../objects/session.ts'

export type SessionIdentity = Pick<Session, 'user' | 'identity'>

export class Identities {
  readonly #sessions = new Map<string, Set<Session>>()

  get size(): number {
    return this.#sessions.size
  }

  add(session: Session): void {
    if (session.user === '') return
    const key = keyOf(session)
    this.#sessions.getOrInsertComputed(key, () => new Set()).add(session)
  }

  delete(session: Session): void {
    const sessions = this.#sessions.get(keyOf(session))
    if (sessions?.delete(session) && sessions.size === 0) this.#sessions.delete(keyOf(session))
  }

  sessionsOf(identity: SessionIdentity): Session[] {
    return [...(this.#sessions.get(keyOf(identity)) ?? [])]
  }
}

function keyOf({ user, identity }: SessionIdentity): string {
  return identity === '' ? user : `${user}\n${identity}`
}
