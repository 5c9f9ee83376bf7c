/**
 * Picks the responder of a request, round robin per topic.
 *
 * The replica caches a list of responders for each topic, and the round-robin position is tied to that list. The
 * replica builds a new list when any responder changes, or when it has cached too many topics. The rotation then
 * restarts at a random responder, which is also fair.
 */
import { ShuffledRoundRobin } from '../../wire/collections/shuffled-round-robin.ts'
import type { Attachment, Listener, Machine } from '../machine/index.ts'
import type { ShutdownHandover } from './shutdown-handover.ts'
import type { Waiting } from './waiting-requests.ts'

interface Rotation {
  readonly rounds: ShuffledRoundRobin<Listener>
  readonly sessions: ReadonlySet<number>
}

export class ResponderPicker {
  readonly #machine: Machine
  readonly #handover: ShutdownHandover
  readonly #rotations = new WeakMap<readonly Listener[], Rotation>()

  constructor(machine: Machine, handover: ShutdownHandover) {
    this.#machine = machine
    this.#handover = handover
  }

  /**
   * Returns the responder's attachment, or undefined when no responder is available. Skips responders that have just
   * rejected the request, and nodes that are about to stop, since their responders are elsewhere already. `drawn` is a
   * random non-negative integer.
   */
  pick(waiting: Waiting, drawn: number, nowMs: number): Attachment | undefined {
    const listeners = this.#machine.sessions.listeners(waiting.topic)
    if (listeners.length === 0) return undefined
    if (!this.#handover.isAnyStopping && !waiting.wasRefused) return this.#rotationOf(listeners).rounds.next(drawn).to
    const willing = listeners.filter(({ to }) => {
      return this.#handover.stageOf(to.node) === 0 && !waiting.isRefusedBy(to.epoch, nowMs)
    })
    return willing.length === 0 ? undefined : willing[drawn % willing.length]!.to
  }

  /** Whether the session responds to the topic, as far as this replica knows. */
  responds(session: number, topic: string): boolean {
    const listeners = this.#machine.sessions.listeners(topic)
    return listeners.length > 0 && this.#rotationOf(listeners).sessions.has(session)
  }

  #rotationOf(listeners: readonly Listener[]): Rotation {
    let rotation = this.#rotations.get(listeners)
    if (rotation === undefined) {
      rotation = {
        rounds: new ShuffledRoundRobin(listeners),
        sessions: new Set(listeners.map(({ session }) => session)),
      }
      this.#rotations.set(listeners, rotation)
    }
    return rotation
  }
}
