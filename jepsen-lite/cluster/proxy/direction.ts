/**
 * One direction of one link: from a node to another, or between the clients and a node. Its impairments apply to all
 * bytes that flow in that direction, on any socket. Several impairments add up: delays are summed, the slowest rate
 * counts, and bytes are lost if any impairment drops them.
 *
 * A direction does not know the sockets. Its connections (connection.ts) query when their bytes may be sent, and are
 * notified when the impairments change.
 */
import { performance } from 'node:perf_hooks'
import { type Impairment, type ImpairmentEffect, resetting } from '../../nemesis.ts'

/** An object that must be notified when the impairments of a direction change. */
export interface DirectionObserver {
  /** Called when an impairment has begun or ended. */
  directionChanged(): void
}

const losing: ReadonlySet<Impairment['type']> = new Set(['blackhole', ...resetting])

interface Active {
  readonly impairment: Impairment
  readonly effect: { bytesDropped: number; bytesDelayed: number; socketsReset: number }
  /**
   * For a bandwidth limit: the monotonic time, in milliseconds, at which all bytes admitted so far will have been sent.
   */
  passedAtMs: number
}

export class Direction {
  readonly from: string
  readonly to: string
  bytesDropped = 0
  bytesDelayed = 0
  socketsReset = 0
  readonly #random: () => number
  readonly #active = new Set<Active>()
  readonly #observers = new Set<DirectionObserver>()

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
    this.#notify()
    return () => {
      if (this.#active.delete(active)) this.#notify()
      return effect
    }
  }

  /** Ends all impairments. The functions that `impair` returned still report their effects. */
  clear(): void {
    if (this.#active.size === 0) return
    this.#active.clear()
    this.#notify()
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

  /** Whether a rate limit is active. Callers should then send small chunks, so that bytes flow evenly. */
  get rated(): boolean {
    return this.#holds('rate')
  }

  /**
   * When this many new bytes may be sent, in monotonic milliseconds. Call it only once: the bytes then count as sent.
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

  join(observer: DirectionObserver): void {
    this.#observers.add(observer)
  }

  leave(observer: DirectionObserver): void {
    this.#observers.delete(observer)
  }

  #holds(type: Impairment['type']): boolean {
    for (const { impairment } of this.#active) if (impairment.type === type) return true
    return false
  }

  #notify(): void {
    // Iterates over a copy, since an observer may unregister during the call.
    for (const observer of [...this.#observers]) observer.directionChanged()
  }
}
