/**
 * The simulated network: the production `Transport` port of every node on one scheduler.
 *
 * A message may be dropped, delayed, duplicated, reordered, or lost because its direction is cut. A message in flight
 * to a process that has died reaches the next process of that name, as a late packet may. The network also reports the
 * state of a node's sockets: a dead process refuses a redial, and a cut link does not respond at all.
 *
 * It reads only the sender and the receiver of a message.
 */
import type { Message } from '../../raft/base/message.ts'
import type { NodeId } from '../../raft/base/types.ts'
import type { Scheduler } from '../simulation/scheduler.ts'
import type { Trace } from '../simulation/trace.ts'
import type { Random } from '../support/random.ts'

/** Delay, loss and duplication of messages, in milliseconds and probabilities. */
export interface Conditions {
  readonly delayMs: readonly [low: number, high: number]
  /** Chance of a latency spike of up to `spikeMs`. Later messages then overtake the message. */
  readonly spikeChance: number
  readonly spikeMs: number
  readonly dropChance: number
  readonly duplicateChance: number
  /** True: messages of one direction keep their order as on a socket, except for spikes and duplicates. */
  readonly ordered: boolean
}

export const normalConditions: Conditions = {
  delayMs: [0.1, 0.4],
  spikeChance: 0,
  spikeMs: 0,
  dropChance: 0,
  duplicateChance: 0,
  ordered: true,
}

/** The callbacks of a running process for network events. */
export interface Endpoint {
  receive(message: Message): void
  /** The peer's socket closed and the redial was refused: no process listens there. */
  peerRefused(peer: NodeId): void
  /** A link to the peer opened. */
  peerConnected(peer: NodeId): void
}

export interface NetworkCounts {
  messagesSent: number
  messagesDropped: number
  messagesDuplicated: number
  messagesDelivered: number
}

/** How long a node takes to notice a closed socket and the result of its redial. */
const redialMs = [0.5, 20] as const

interface Direction {
  readonly from: NodeId
  readonly to: NodeId
  /** How many faults cut this direction now. */
  cuts: number
  /** Increases at a reset. Messages in flight from an earlier epoch are lost. */
  epoch: number
  /** The latest arrival time so far, to keep messages in order. */
  lastArrival: number
  /** The last state of `to` that was reported to `from`. */
  reported: 'connected' | 'refused' | 'nothing'
}

export class Network {
  readonly counts: NetworkCounts = { messagesSent: 0, messagesDropped: 0, messagesDuplicated: 0, messagesDelivered: 0 }
  conditions: Conditions = normalConditions
  readonly #scheduler: Scheduler
  readonly #random: Random
  readonly #trace: Trace
  readonly #ids: readonly NodeId[]
  readonly #directions = new Map<NodeId, Map<NodeId, Direction>>()
  readonly #endpoints = new Map<NodeId, Endpoint>()

  constructor(scheduler: Scheduler, random: Random, trace: Trace, ids: readonly NodeId[]) {
    this.#scheduler = scheduler
    this.#random = random
    this.#trace = trace
    this.#ids = ids
    for (const from of ids) {
      const row = new Map<NodeId, Direction>()
      for (const to of ids) row.set(to, { from, to, cuts: 0, epoch: 0, lastArrival: 0, reported: 'nothing' })
      this.#directions.set(from, row)
    }
  }

  /** A process starts to listen. It connects to its peers, and they connect to it, after a redial. */
  attach(id: NodeId, endpoint: Endpoint): void {
    this.#endpoints.set(id, endpoint)
    for (const peer of this.#peersOf(id)) {
      this.#direction(id, peer).reported = 'nothing'
      this.#redial(id, peer)
      this.#redial(peer, id)
    }
  }

  /** The process is gone: its sockets close. */
  detach(id: NodeId): void {
    this.#endpoints.delete(id)
    for (const peer of this.#peersOf(id)) this.#redial(peer, id)
  }

  send(message: Message): void {
    this.counts.messagesSent++
    const { conditions } = this
    const random = this.#random
    const direction = this.#direction(message.from, message.to)
    if (direction.cuts > 0 || random.chance(conditions.dropChance)) {
      this.#drop(message)
      return
    }
    this.#deliverLater(direction, message)
    if (random.chance(conditions.duplicateChance)) {
      this.counts.messagesDuplicated++
      this.#deliverLater(direction, message)
    }
  }

  /** Cuts one direction; the returned function undoes this cut, and the direction is open when none is left. */
  cut(from: NodeId, to: NodeId): () => void {
    const direction = this.#direction(from, to)
    direction.cuts++
    let undone = false
    return () => {
      if (undone) return
      undone = true
      direction.cuts--
      if (direction.cuts > 0) return
      this.#redial(from, to)
      this.#redial(to, from)
    }
  }

  /** Breaks both sockets of a pair: messages in flight are lost, and the redial succeeds. */
  reset(one: NodeId, other: NodeId): void {
    for (const direction of [this.#direction(one, other), this.#direction(other, one)]) {
      direction.epoch++
      direction.reported = 'nothing'
      this.#redial(direction.from, direction.to)
    }
  }

  #deliverLater(direction: Direction, message: Message): void {
    const { conditions } = this
    const random = this.#random
    const scheduler = this.#scheduler
    let arrival = scheduler.now() + random.between(conditions.delayMs[0], conditions.delayMs[1])
    if (conditions.spikeChance > 0 && random.chance(conditions.spikeChance))
      arrival += random.fraction() * conditions.spikeMs
    else if (conditions.ordered) {
      arrival = Math.max(arrival, direction.lastArrival)
      direction.lastArrival = arrival
    }
    const { epoch } = direction
    scheduler.after(arrival - scheduler.now(), () => {
      const endpoint = this.#endpoints.get(message.to)
      if (endpoint === undefined || direction.cuts > 0 || direction.epoch !== epoch) {
        this.#drop(message)
        return
      }
      this.counts.messagesDelivered++
      this.#trace.message('receive', message)
      endpoint.receive(message)
    })
  }

  #drop(message: Message): void {
    this.counts.messagesDropped++
    this.#trace.message('drop', message)
  }

  /** `from` dials `to` again and gets the result. If either direction is cut, there is no result. */
  #redial(from: NodeId, to: NodeId): void {
    this.#scheduler.after(this.#random.between(redialMs[0], redialMs[1]), () => {
      const direction = this.#direction(from, to)
      const observer = this.#endpoints.get(from)
      if (observer === undefined || direction.cuts > 0 || this.#direction(to, from).cuts > 0) return
      const found = this.#endpoints.has(to) ? 'connected' : 'refused'
      if (direction.reported === found) return
      direction.reported = found
      this.#trace.note(found, from, to)
      if (found === 'connected') observer.peerConnected(to)
      else observer.peerRefused(to)
    })
  }

  #direction(from: NodeId, to: NodeId): Direction {
    return this.#directions.get(from)?.get(to) as Direction
  }

  #peersOf(id: NodeId): NodeId[] {
    return this.#ids.filter((other) => other !== id)
  }
}
