/**
 * Picks the responder of a request, round robin per topic.
 *
 * The round-robin position belongs to the replica's list of the topic's responders. The replica builds a new list when
 * any responder changes, or when it has cached too many topics. The rotation then restarts at a random responder, which
 * is also fair.
 */
import { Rounds } from '../../wire/collections/shuffled-round-robin.ts'
import type { Attachment, Listener, Machine } from '../machine/index.ts'
import type { Farewell } from './shutdown-handover.ts'
import type { Waiting } from './waiting-requests.ts'

interface Share {
  readonly rounds: Rounds<Listener>
  readonly sessions: ReadonlySet<number>
}

export class Choice {
  readonly #machine: Machine
  readonly #farewell: Farewell
  readonly #shares = new WeakMap<readonly Listener[], Share>()

  constructor(machine: Machine, farewell: Farewell) {
    this.#machine = machine
    this.#farewell = farewell
  }

  /**
   * Returns the responder's attachment, or undefined when no responder is available. Skips responders that have just
   * rejected the request, and nodes that are about to stop, since their responders are elsewhere already. `drawn`: a
   * random non-negative integer.
   */
  pick(waiting: Waiting, drawn: number, nowMs: number): Attachment | undefined {
    const listeners = this.#machine.listeners(waiting.topic)
    if (listeners.length === 0) return undefined
    if (!this.#farewell.isAnyone && !waiting.wasRefused) return this.#shareOf(listeners).rounds.next(drawn).to
    const willing = listeners.filter(({ to }) => {
      return this.#farewell.stageOf(to.node) === 0 && !waiting.isRefusedBy(to.epoch, nowMs)
    })
    return willing.length === 0 ? undefined : willing[drawn % willing.length]!.to
  }

  /** Whether the session responds to the topic, as far as this replica knows. */
  responds(session: number, topic: string): boolean {
    const listeners = this.#machine.listeners(topic)
    return listeners.length > 0 && this.#shareOf(listeners).sessions.has(session)
  }

  #shareOf(listeners: readonly Listener[]): Share {
    let share = this.#shares.get(listeners)
    if (share === undefined) {
      share = { rounds: new Rounds(listeners), sessions: new Set(listeners.map(({ session }) => session)) }
      this.#shares.set(listeners, share)
    }
    return share
  }
}
