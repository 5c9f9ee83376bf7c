/**
 * Simulated TCP between simulated processes: dials, sockets, and their faults. A socket delivers whole frames in order,
 * or breaks; an open socket never loses a frame. While a direction is cut, its frames wait as TCP's retransmissions
 * would, and a dial gets no response. A dead process refuses dials, and its sockets close if the link lets the peer
 * know.
 *
 * The network never reads the content of a frame.
 */
import type { Scheduler } from '../simulation/scheduler.ts'
import type { Trace } from '../simulation/trace.ts'
import type { Random } from '../support/random.ts'
import { type Host, SimulatedSocket, type Wires } from './socket.ts'

export interface Conditions {
  readonly delayMs: readonly [low: number, high: number]
  /** Chance that a frame takes up to `spikeMs` longer. Later frames wait for it. */
  readonly spikeChance: number
  readonly spikeMs: number
}

export type Distance = (from: string, to: string) => number

export const normalConditions: Conditions = { delayMs: [0.1, 0.4], spikeChance: 0, spikeMs: 0 }

export interface DialHandlers {
  onOpen(socket: SimulatedSocket): void
  onRefused(): void
  onClose(): void
}

export interface NetworkCounts {
  dials: number
  refused: number
  frames: number
  bytes: number
  /** Bytes in flight when their socket broke. */
  bytesLost: number
  broken: number
}

interface Listening {
  readonly host: Host
  readonly accept: (socket: SimulatedSocket, from: string) => void
}

/** A leader decides on a membership shortly before it writes it to the log. A link that closed this recently counts. */
const ENDED_MS = 50
/** A leader counts on a silent peer for an election timeout, and for less than this. */
const SILENT_MS = 800

/** A dial without a response is retried after this time (TCP's first retransmission comes after a second). */
const SYN_MS = [200, 1000] as const

export class Network implements Wires {
  readonly counts: NetworkCounts = { dials: 0, refused: 0, frames: 0, bytes: 0, bytesLost: 0, broken: 0 }
  conditions: Conditions = normalConditions
  /** The steady delay of one direction between two nodes, in milliseconds. It adds to `conditions`. */
  distance: Distance | undefined
  readonly scheduler: Scheduler
  readonly random: Random
  readonly trace: Trace
  /** By host name and listener, as in `n1/peer`. */
  readonly #listening = new Map<string, Listening>()
  readonly #nodes = new Set<string>()
  readonly #cuts = new Map<string, number>()
  readonly #sockets = new Set<SimulatedSocket>()
  /** The sockets that ended last, with the time. */
  readonly #ended: { readonly socket: SimulatedSocket; readonly atMs: number }[] = []
  /** When the last socket between two machines ended. */
  readonly #endedAtMs = new Map<string, number>()

  constructor(scheduler: Scheduler, random: Random, trace: Trace) {
    this.scheduler = scheduler
    this.random = random
    this.trace = trace
  }

  /** Draws the latency of one frame, in milliseconds. */
  delay(): number {
    const { delayMs, spikeChance, spikeMs } = this.conditions
    const usual = this.random.between(delayMs[0], delayMs[1])
    return spikeChance > 0 && this.random.chance(spikeChance) ? usual + this.random.fraction() * spikeMs : usual
  }

  steadyDelay(from: Host, to: string): number {
    return from.installation !== undefined && this.#nodes.has(to) ? (this.distance?.(from.name, to) ?? 0) : 0
  }

  listen(host: Host, listener: string, accept: Listening['accept']): void {
    if (host.installation !== undefined) this.#nodes.add(host.name)
    this.#listening.set(`${host.name}/${listener}`, { host, accept })
  }

  /** Closes the host's listeners, so that dials to it are refused. */
  stopListening(host: Host): void {
    for (const [listener, listening] of this.#listening) if (listening.host === host) this.#listening.delete(listener)
  }

  /** Closes the listeners and sockets of a dead process. `silent`: its machine died too, and sends no reset. */
  died(host: Host, silent: boolean): void {
    host.alive = false
    this.stopListening(host)
    for (const socket of [...this.#sockets]) if (socket.host === host) socket.orphan(silent)
  }

  dial(from: Host, to: string, listener: string, timeoutMs: number, handlers: DialHandlers): void {
    this.counts.dials++
    const deadline = this.scheduler.now() + timeoutMs
    const attempt = (): void => {
      if (!from.alive) return
      if (this.isCut(from.name, to) || this.isCut(to, from.name)) {
        const pauseMs = this.random.between(SYN_MS[0], SYN_MS[1])
        if (this.scheduler.now() + pauseMs < deadline) this.scheduler.after(pauseMs, attempt)
        else this.scheduler.after(deadline - this.scheduler.now(), () => from.clock.run(() => handlers.onClose()))
        return
      }
      const listening = this.#listening.get(`${to}/${listener}`)
      if (listening === undefined) {
        this.counts.refused++
        this.trace.note('refused', from.name, to, listener)
        from.clock.run(() => {
          handlers.onRefused()
          handlers.onClose()
        })
      } else this.#open(from, listening, handlers)
    }
    this.scheduler.after(2 * (this.delay() + this.steadyDelay(from, to)), attempt)
  }

  /** Cuts one direction between two machines; the returned function undoes this cut. */
  cut(from: string, to: string): () => void {
    const way = `${from}>${to}`
    this.#cuts.set(way, (this.#cuts.get(way) ?? 0) + 1)
    let undone = false
    return () => {
      if (undone) return
      undone = true
      const left = this.#cuts.get(way)! - 1
      this.#cuts.set(way, left)
      if (left > 0) return
      for (const socket of [...this.#sockets])
        if (socket.host.name === from && socket.peer.host.name === to) socket.healed()
    }
  }

  isCut(from: string, to: string): boolean {
    const cuts = this.#cuts.get(`${from}>${to}`)
    return cuts !== undefined && cuts > 0
  }

  /** Breaks every socket between two machines. Frames in flight are lost, and each end notices after its own delay. */
  break(one: string, other: string): void {
    for (const socket of [...this.#sockets]) {
      if (socket.host.name !== one || socket.peer.host.name !== other) continue
      this.counts.broken++
      this.trace.note('break', one, other)
      socket.break()
      socket.peer.break()
    }
  }

  /** Names of the machines to which this one has sockets. */
  partners(name: string): string[] {
    const partners = new Set<string>()
    for (const { host, peer } of this.#sockets) if (host.name === name) partners.add(peer.host.name)
    return [...partners]
  }

  /**
   * The processes at the other ends of the sockets that `from` has to this machine, or had a moment ago. Some of them
   * may have died since.
   */
  linked(from: Host, to: string): Host[] {
    const ended = this.#ended.filter(({ atMs }) => atMs >= this.scheduler.now() - ENDED_MS)
    const sockets = [...this.#sockets, ...ended.map(({ socket }) => socket)]
    return sockets.filter(({ host, peer }) => host === from && peer.host.name === to).map(({ peer }) => peer.host)
  }

  /** Whether `from` has had a socket to this machine within about an election timeout. */
  wasLinked(from: Host, to: string): boolean {
    const endedAtMs = this.#endedAtMs.get(`${from.name}>${to}`) ?? Number.NEGATIVE_INFINITY
    return this.linked(from, to).length > 0 || this.scheduler.now() - endedAtMs < SILENT_MS
  }

  forget(socket: SimulatedSocket): void {
    if (!this.#sockets.delete(socket)) return
    const nowMs = this.scheduler.now()
    while (this.#ended.length > 0 && this.#ended[0]!.atMs < nowMs - ENDED_MS) this.#ended.shift()
    this.#ended.push({ socket, atMs: nowMs })
    this.#endedAtMs.set(`${socket.host.name}>${socket.peer.host.name}`, nowMs)
  }

  #open(from: Host, { host, accept }: Listening, handlers: DialHandlers): void {
    const [dialed, accepted] = SimulatedSocket.pair(this, from, host)
    this.#sockets.add(dialed)
    this.#sockets.add(accepted)
    dialed.onClose(() => handlers.onClose())
    const openMs = this.delay() + this.steadyDelay(host, from.name)
    // Frames that the acceptor sends at once must arrive after the dialer's `onOpen`.
    accepted.notBefore(this.scheduler.now() + openMs)
    this.scheduler.after(openMs, () => {
      from.clock.run(() => {
        if (dialed.open) handlers.onOpen(dialed)
      })
    })
    host.clock.run(() => accept(accepted, from.name))
  }
}
