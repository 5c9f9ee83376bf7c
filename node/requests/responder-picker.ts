/**
 * Picks the responder of a request. The responders of a topic take turns, each topic for itself.
 *
 * The turns belong to the replica's list of the topic's listeners. The replica makes a new list when any listener
 * changes, or when it has lists of too many topics. The turns then begin anew with a responder at random, which is fair
 * as well.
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
   * Returns the responder's attachment, or undefined when no responder takes the request now. Passes over responders
   * that have just refused the request, and nodes that are about to stop, since their responders are elsewhere already.
   * `drawn`: a random whole number from 0 on.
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
