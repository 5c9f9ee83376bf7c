/**
 * Picks the responder of a request. That is round robin per topic, as long as the responders are alike. A responder
 * loses its turn to one that is clearly cheaper (responder-load.ts), and a busy topic prefers those of this node.
 * A stream goes to the responder with the fewest streams.
 *
 * The replica caches a list of responders for each topic, and the round-robin position is tied to that list. The
 * replica builds a new list when any responder changes, or when it has cached too many topics. The rotation then
 * restarts at a random responder, which is also fair. The loads outlast the list.
 */
import { ShuffledRoundRobin } from '../../wire/collections/shuffled-round-robin.ts'
import type { Attachment, Listener, Machine } from '../machine/index.ts'
import type { RequestStats, ResponderRecord } from './request-stats.ts'
import type { ResponderLoad } from './responder-load.ts'
import type { ShutdownHandover } from './shutdown-handover.ts'
import type { Waiting } from './waiting-requests.ts'

/** The responder whose turn it is competes with at most this many others. */
const RIVALS_MAX = 4
/** A responder keeps its turn unless it costs this many times as much as a rival. */
const TOLERANCE = 1.4
/** This many requests of a topic in each second are spread over all nodes. Further ones prefer this node. */
const SPREAD_PER_SECOND = 256
/** A responder of this node is preferred only while it answers within this time. Beyond it, a hop does not matter. */
const NEAR_MS = 3

export interface Candidate {
  readonly to: Attachment
  readonly record: ResponderRecord
}

interface Rotation {
  readonly all: readonly Candidate[]
  readonly near: readonly Candidate[]
  readonly byListener: ReadonlyMap<number, Candidate>
  readonly rounds: ShuffledRoundRobin<Candidate>
  secondEndsMs: number
  /** The number of requests in the second that ends at `secondEndsMs`. */
  picked: number
}

export class ResponderPicker {
  readonly #node: string
  readonly #machine: Machine
  readonly #handover: ShutdownHandover
  readonly #stats: RequestStats
  #rotations = new WeakMap<readonly Listener[], Rotation>()
  readonly #sessions = new WeakMap<readonly Listener[], ReadonlySet<number>>()

  constructor(node: string, machine: Machine, handover: ShutdownHandover, stats: RequestStats) {
    this.#node = node
    this.#machine = machine
    this.#handover = handover
    this.#stats = stats
  }

  /**
   * Returns undefined when no responder is available. Skips responders that have just rejected the request, and nodes
   * that are about to stop, since their responders are elsewhere already. `drawn` is a random non-negative integer.
   */
  pick(waiting: Waiting, drawn: number, nowMs: number): Candidate | undefined {
    const rotation = this.#rotationOf(waiting.topic, nowMs)
    if (rotation === undefined) return undefined
    const { all, near, rounds } = rotation
    const isStream = waiting.windowBytes > 0
    if (this.#handover.isAnyStopping || waiting.wasRefused || waiting.isAddressed) {
      const willing = (waiting.isAddressed ? [rotation.byListener.get(waiting.listener) ?? []].flat() : all).filter(
        ({ to }) => this.#handover.stageOf(to.node) === 0 && !waiting.isRefusedBy(to.epoch, nowMs),
      )
      return willing.length === 0 ? undefined : cheapest(willing, isStream, drawn, nowMs)
    }
    if (all.length === 1) return all[0]
    if (nowMs >= rotation.secondEndsMs) {
      rotation.secondEndsMs = nowMs + 1_000
      rotation.picked = 0
    }
    if (++rotation.picked > SPREAD_PER_SECOND && near.length > 0) {
      const nearest = near.length === 1 ? near[0]! : cheapest(near, isStream, drawn, nowMs)
      const { load } = nearest.record
      const isDoubtful = load.hasErrors && load.isDoubtfulBeside(cheapest(all, isStream, drawn, nowMs).record.load)
      if (!isDoubtful && load.answersWithin(NEAR_MS, nowMs)) return nearest
    }
    const next = rounds.next(drawn)
    const { load } = next.record
    // The number of streams is known without a probe.
    if ((!isStream || load.isFailing || load.hasErrors) && load.isDueForProbe(nowMs)) return next
    const rival = cheapest(all, isStream, drawn, nowMs)
    return costRatio(load, rival.record.load, isStream, nowMs) > (isStream ? 1 : TOLERANCE) ? rival : next
  }

  /** The record of one of the topic's responders, if that is attached. */
  recordOf(topic: string, listener: number, nowMs: number): ResponderRecord | undefined {
    return this.#rotationOf(topic, nowMs)?.byListener.get(listener)?.record
  }

  /** Whether the session responds to the topic, as far as this replica knows. */
  responds(session: number, topic: string): boolean {
    const listeners = this.#machine.sessions.listeners(topic)
    if (listeners.length <= 1) return listeners[0]?.session === session
    let sessions = this.#sessions.get(listeners)
    if (sessions === undefined) {
      sessions = new Set(listeners.map((each) => each.session))
      this.#sessions.set(listeners, sessions)
    }
    return sessions.has(session)
  }

  /** Call it when records were forgotten, since rotations refer to them. */
  forgetRotations(): void {
    this.#rotations = new WeakMap()
  }

  #rotationOf(topic: string, nowMs: number): Rotation | undefined {
    const listeners = this.#machine.sessions.listeners(topic)
    if (listeners.length === 0) return undefined
    let rotation = this.#rotations.get(listeners)
    if (rotation === undefined) {
      const all = listeners.map((each) => ({ to: each.to, record: this.#stats.recordOf(each, nowMs) }))
      rotation = {
        all,
        near: all.filter(({ to }) => to.node === this.#node),
        byListener: new Map(all.map((each) => [each.record.listener, each])),
        rounds: new ShuffledRoundRobin(all),
        secondEndsMs: 0,
        picked: 0,
      }
      this.#rotations.set(listeners, rotation)
    }
    return rotation
  }
}

/** The cheapest of a few consecutive candidates, from a random position on. */
function cheapest(candidates: readonly Candidate[], isStream: boolean, drawn: number, nowMs: number): Candidate {
  const { length } = candidates
  // The lowest bits have chosen whose turn it is.
  const first = (drawn >>> 8) % length
  let found = candidates[first]!
  for (let i = 1; i < Math.min(length, RIVALS_MAX); i++) {
    const candidate = candidates[(first + i) % length]!
    if (costRatio(found.record.load, candidate.record.load, isStream, nowMs) > 1) found = candidate
  }
  return found
}

function costRatio(load: ResponderLoad, rival: ResponderLoad, isStream: boolean, nowMs: number): number {
  return load === rival ? 1 : load.cost(rival, isStream, nowMs) / rival.cost(load, isStream, nowMs)
}
