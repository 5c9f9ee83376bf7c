/**
 * One end of a simulated TCP connection: the production `PeerSocket` port. Each direction is a queue of frames with
 * arrival times. A process reads only while it runs, and unread frames count as buffered at the sender.
 *
 * A socket that stays open never loses a frame.
 */

import type { VerifiedIdentity } from '../../node/auth/identity.ts'
import type { PeerSocket } from '../../node/peers/mesh-options.ts'
import { isInvariantError } from '../../raft/index.ts'
import type { NodeClock } from '../simulation/node-clock.ts'
import type { Scheduler } from '../simulation/scheduler.ts'
import type { Random } from '../support/random.ts'
import type { Installation } from './program.ts'

/** The bytes that the two kernels buffer in one direction before the sender's process has to. */
const KERNEL_BYTES = 64 * 1024
/** A socket whose peer does not confirm a close in this time is terminated, as in node/net/frame-socket.ts. */
const CLOSE_MS = 1_000
/** How long a broken connection may take to be noticed. */
const BREAK_MS = [0, 20] as const

/** One process. Earlier and later processes of the same node or client may have the same address. */
export interface Host {
  /** The verified certificate of a client. */
  certificate?: VerifiedIdentity
  readonly name: string
  readonly clock: NodeClock
  /** The program of a node; undefined for a client. */
  readonly installation?: Installation
  /** The wall clock of a node. */
  wallNow?: () => number
  alive: boolean
}

/** What a socket needs from the network. */
export interface Wires {
  readonly scheduler: Scheduler
  readonly random: Random
  readonly counts: { frames: number; bytes: number; bytesLost: number }
  /** Draws the latency of one frame, in milliseconds. */
  delay(): number
  /** The further latency of all frames, if both ends are nodes. */
  steadyDelay(from: Host, to: string): number
  isCut(from: string, to: string): boolean
  /** Called when both ends are closed. */
  forget(socket: SimulatedSocket): void
}

/** A data frame, or a control message of the connection. */
type Item = Uint8Array | 'close' | 'reset' | 'ping' | 'pong'

export class SimulatedSocket implements PeerSocket {
  readonly host: Host
  /** The other end. `pair` sets it before either end is used. */
  peer: SimulatedSocket = this
  receive: (frame: Uint8Array) => void = () => {}
  fail: (error: unknown) => void = () => this.terminate()
  readonly #network: Wires
  #state: 'open' | 'closing' | 'closed' = 'open'
  #paused = false
  #heard = false
  /** In flight from this end to the peer, in order. */
  #inFlight: { readonly item: Item; readonly arrival: number }[] = []
  #lastArrival = 0
  /** True if the direction was cut when an item was due to arrive. */
  #stalled = false
  #broken = false
  /** Items that have arrived at this end and are not read yet. */
  #inbox: Item[] = []
  /** Bytes that this end has sent and the peer has not read. */
  #unreadBytes = 0
  readonly #onClose: (() => void)[] = []
  readonly #onDrain: (() => void)[] = []
  #onAnswer: (() => void)[] = []

  static pair(network: Wires, one: Host, other: Host): [SimulatedSocket, SimulatedSocket] {
    const ends: [SimulatedSocket, SimulatedSocket] = [
      new SimulatedSocket(network, one),
      new SimulatedSocket(network, other),
    ]
    ends[0].peer = ends[1]
    ends[1].peer = ends[0]
    return ends
  }

  private constructor(network: Wires, host: Host) {
    this.#network = network
    this.host = host
  }

  get clockOffsetMs(): number | undefined {
    const { wallNow } = this.peer.host
    return wallNow && wallNow() - this.host.clock.now()
  }

  get open(): boolean {
    return this.#state === 'open'
  }

  get bufferedBytes(): number {
    return Math.max(0, this.#unreadBytes - KERNEL_BYTES)
  }

  send(frame: Uint8Array): void {
    if (this.#state !== 'open') return
    this.#network.counts.frames++
    this.#network.counts.bytes += frame.length
    this.#unreadBytes += frame.length
    this.#post(frame)
  }

  onClose(handler: () => void): void {
    this.#onClose.push(handler)
  }

  onDrain(handler: () => void): void {
    this.#onDrain.push(handler)
  }

  pause(): void {
    this.#paused = true
  }

  resume(): void {
    this.#paused = false
    if (this.#inbox.length > 0) this.host.clock.defer(() => this.#read())
  }

  close(): void {
    if (this.#state !== 'open') return
    this.#state = 'closing'
    this.#post('close')
    this.host.clock.setTimer(CLOSE_MS, () => this.terminate())
  }

  terminate(): void {
    if (this.#state === 'closed') return
    this.#state = 'closed'
    this.#post('reset')
    this.host.clock.defer(() => this.#end())
  }

  answers(timeoutMs: number, done: (isAlive: boolean) => void): void {
    let isOver = false
    const end = (isAlive: boolean) => {
      if (isOver) return
      isOver = true
      cancel()
      done(isAlive)
    }
    const cancel = this.host.clock.setTimer(timeoutMs, () => end(false))
    this.#onClose.push(() => end(false))
    this.#onAnswer.push(() => end(true))
    if (this.#state === 'open') this.#post('ping')
  }

  watch(intervalMs: number, isExcused?: () => boolean): void {
    const { clock } = this.host
    this.#heard = true
    const check = (): void => {
      if (this.#state === 'closed') return
      if (!this.#heard && !this.#paused && !isExcused?.()) return this.terminate()
      this.#heard = false
      if (this.#state === 'open') this.#post('ping')
      arm()
    }
    // As in production: after a stall, the frames that have arrived are read before the check.
    const arm = () => clock.setTimer(intervalMs, () => clock.defer(check))
    arm()
  }

  // ---- called by the network

  /** Makes every item from this end arrive at `time` or later. */
  notBefore(time: number): void {
    this.#lastArrival = Math.max(this.#lastArrival, time)
  }

  /**
   * This end's process has died. Its kernel sends the buffered frames and a reset; with `silent`, the frames are lost.
   */
  orphan(silent: boolean): void {
    if (silent) this.#loseAll()
    if (this.#state !== 'closed') {
      this.#state = 'closed'
      this.#post('reset')
    }
    this.#forget()
  }

  /** Breaks the connection. This end notices soon, and its frames in flight are lost. */
  break(): void {
    this.#broken = true
    this.#loseAll()
    const { random, scheduler } = this.#network
    scheduler.after(random.between(BREAK_MS[0], BREAK_MS[1]), () => this.host.clock.run(() => this.#drop()))
  }

  /** The direction from this end to the peer is no longer cut. */
  healed(): void {
    if (!this.#stalled) return
    this.#stalled = false
    const { random, scheduler } = this.#network
    scheduler.after(random.between(0, 200), () => this.#arrive())
  }

  // ---- sending

  #post(item: Item): void {
    if (this.host.clock.isBlocked) return this.host.clock.emit(() => this.#post(item))
    if (this.#broken) return this.#lose(item)
    const { scheduler } = this.#network
    const delayMs = this.#network.delay() + this.#network.steadyDelay(this.host, this.peer.host.name)
    const arrival = Math.max(scheduler.now() + delayMs, this.#lastArrival)
    this.#lastArrival = arrival
    this.#inFlight.push({ item, arrival })
    scheduler.after(arrival - scheduler.now(), () => this.#arrive())
  }

  /** Delivers all items that are due, unless the direction is cut. */
  #arrive(): void {
    const { host, peer } = this
    if (this.#stalled) return
    if (this.#network.isCut(host.name, peer.host.name)) {
      this.#stalled = true
      return
    }
    const now = this.#network.scheduler.now()
    let arrived = 0
    while (arrived < this.#inFlight.length && this.#inFlight[arrived]!.arrival <= now) arrived++
    if (arrived > 0) for (const { item } of this.#inFlight.splice(0, arrived)) peer.#take(item)
  }

  #loseAll(): void {
    for (const { item } of this.#inFlight.splice(0)) this.#lose(item)
  }

  #lose(item: Item): void {
    if (typeof item !== 'string') this.#network.counts.bytesLost += item.length
  }

  /** The network keeps both ends until both are closed, since a close or a reset may still wait for a cut link. */
  #forget(): void {
    if (this.#state !== 'closed' || this.peer.#state !== 'closed') return
    this.#network.forget(this)
    this.#network.forget(this.peer)
  }

  // ---- receiving

  #take(item: Item): void {
    if (!this.host.alive) return
    this.#inbox.push(item)
    this.host.clock.run(() => this.#read())
  }

  #read(): void {
    while (this.#inbox.length > 0 && this.#state !== 'closed' && !this.#paused) this.#handle(this.#inbox.shift()!)
  }

  #handle(item: Item): void {
    if (item === 'ping') {
      if (this.#state === 'open') this.#post('pong')
    } else if (item === 'pong') {
      this.#heard = true
      for (const handler of this.#onAnswer.splice(0)) handler()
    } else if (item === 'reset') this.#drop()
    else if (item === 'close') {
      this.#post('close')
      this.#drop()
    } else {
      this.#heard = true
      this.peer.#wasRead(item.length)
      // A closing socket reads until the other end has closed, but discards the frames.
      if (this.#state === 'open') this.#hand(item)
    }
  }

  #hand(frame: Uint8Array): void {
    try {
      this.receive(frame)
    } catch (error) {
      if (isInvariantError(error)) throw error
      this.fail(error)
    }
  }

  #wasRead(bytes: number): void {
    const before = this.bufferedBytes
    this.#unreadBytes -= bytes
    if (before > 0 && this.bufferedBytes === 0) {
      this.host.clock.defer(() => {
        for (const handler of this.#onDrain) handler()
      })
    }
  }

  #drop(): void {
    if (this.#state === 'closed') return
    this.#state = 'closed'
    this.#end()
  }

  #end(): void {
    this.#inbox = []
    this.#forget()
    for (const handler of this.#onClose.splice(0)) handler()
  }
}

/** The certificate of the process at the other end. */
export function certificateOf(socket: object): VerifiedIdentity | undefined {
  return socket instanceof SimulatedSocket ? socket.peer.host.certificate : undefined
}
