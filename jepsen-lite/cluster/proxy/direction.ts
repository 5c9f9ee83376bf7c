/**
 * One direction of one link: from a node to another, or between the clients and a node. The impairments of a way apply
 * to all bytes that flow in that direction, on any socket. Several impairments add up: delays are summed, the slowest
 * rate counts, and any loss is a loss.
 *
 * A way does not know the sockets. The connections on it (connection.ts) ask when their bytes may leave, and are told
 * when that changes.
 */
import { performance } from 'node:perf_hooks'
import { type Impairment, type ImpairmentEffect, resetting } from '../../nemesis.ts'

/** An object that uses a way and must know when it changes. */
export interface Traveller {
  /** Called when an impairment has begun or ended. */
  wayChanged(): void
}

const losing: ReadonlySet<Impairment['type']> = new Set(['blackhole', ...resetting])

interface Active {
  readonly impairment: Impairment
  readonly effect: { bytesDropped: number; bytesDelayed: number; socketsReset: number }
  /** For a rate: when all bytes let through so far will have passed, in monotonic milliseconds. */
  passedAtMs: number
}

export class Way {
  readonly from: string
  readonly to: string
  bytesDropped = 0
  bytesDelayed = 0
  socketsReset = 0
  readonly #random: () => number
  readonly #active = new Set<Active>()
  readonly #travellers = new Set<Traveller>()

  constructor(from: string, to: string, random: () => number) {
    this.from = from
    this.to = to
    this.#random = random
  }

  /**
   * Begins an impairment. Returns a function that ends it and returns its effect; further calls return the same effect.
   */
  impair(impairment: Impairment): () => ImpairmentEffect {
    const effect = { bytesDropped: 0, bytesDelayed: 0, socketsReset: 0 }
    const active = { impairment, effect, passedAtMs: 0 }
    this.#active.add(active)
    this.#tell()
    return () => {
      if (this.#active.delete(active)) this.#tell()
      return effect
    }
  }

  /** Ends all impairments. Their starters still learn of the effects. */
  clear(): void {
    if (this.#active.size === 0) return
    this.#active.clear()
    this.#tell()
  }

  get blackholed(): boolean {
    return this.#holds('blackhole')
  }

  get stalled(): boolean {
    return this.#holds('stall')
  }

  /** Whether sockets are reset. New connections may still be possible. */
  get resetting(): boolean {
    return this.#holds('reset') || this.refusing
  }

  get refusing(): boolean {
    return this.#holds('refuse')
  }

  /** Whether a delay or a rate makes bytes late. */
  get slowed(): boolean {
    return this.#holds('delay') || this.#holds('rate')
  }

  /** Whether a rate is limited. Then ask for bytes in small parts, so that they trickle. */
  get rated(): boolean {
    return this.#holds('rate')
  }

  /**
   * When this many new bytes may leave, in monotonic milliseconds. Ask only once, since the bytes then count as sent.
   */
  dueMs(bytes: number): number {
    const nowMs = performance.now()
    let [passedMs, delayMs] = [nowMs, 0]
    for (const active of this.#active) {
      const { impairment } = active
      if (impairment.type === 'delay') delayMs += impairment.ms + this.#random() * impairment.jitterMs
      if (impairment.type === 'rate') {
        active.passedAtMs = Math.max(active.passedAtMs, nowMs) + (bytes * 1000) / impairment.bytesPerSecond
        passedMs = Math.max(passedMs, active.passedAtMs)
      }
    }
    return passedMs + delayMs
  }

  countDropped(bytes: number): void {
    this.bytesDropped += bytes
    for (const { effect, impairment } of this.#active) {
      if (losing.has(impairment.type)) effect.bytesDropped += bytes
    }
  }

  countDelayed(bytes: number): void {
    this.bytesDelayed += bytes
    for (const { effect, impairment } of this.#active) {
      if (!losing.has(impairment.type)) effect.bytesDelayed += bytes
    }
  }

  countReset(): void {
    this.socketsReset++
    for (const { effect, impairment } of this.#active) if (resetting.has(impairment.type)) effect.socketsReset++
  }

  join(traveller: Traveller): void {
    this.#travellers.add(traveller)
  }

  leave(traveller: Traveller): void {
    this.#travellers.delete(traveller)
  }

  #holds(type: Impairment['type']): boolean {
    for (const { impairment } of this.#active) if (impairment.type === type) return true
    return false
  }

  #tell(): void {
    // Iterates over a copy, since a traveller may leave during the call.
    for (const traveller of [...this.#travellers]) traveller.wayChanged()
  }
}
