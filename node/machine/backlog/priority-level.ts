/** The messages of a queue that have no key and the same priority. They are delivered in the order of enqueuing. */
import { DeadLetterLines, deadLetterKey } from './dead-letter-lists.ts'
import { expiresMs } from './message-metadata.ts'
import { byOrder, type MessageRun } from './order-key.ts'
import { type CapturedLine, Line } from './ready-list.ts'
import { Lines } from './ready-lists.ts'

export class Rank {
  readonly priority: number
  /** The round-robin turn. Of this level and the keys with the same priority, the lowest turn is served next. */
  turn = 0
  readonly #line = new Line()
  /** Dead letters and messages that expire. Undefined if there never was one, as in most queues. */
  #lines: Lines | undefined

  constructor(priority: number) {
    this.priority = priority
  }

  get length(): number {
    return this.#line.length + (this.#lines === undefined ? 0 : this.#lines.length)
  }

  /** Machine time at which messages expire next, or infinity if none does. */
  get expiresMs(): number {
    return expiresMs(this.#lines?.expiresFirst?.history)
  }

  /** The dead letters, grouped by source queue. Undefined if there are none. */
  get deadLetters(): DeadLetterLines | undefined {
    return this.#lines === undefined ? undefined : new DeadLetterLines(this.#lines)
  }

  /** Adds messages behind all others. */
  append(run: MessageRun): void {
    const key = lineKey(run)
    if (key === undefined) this.#line.append(run)
    else this.#keyed().append(key, run)
  }

  /** Returns delivered messages to their original positions. */
  giveBack(run: MessageRun): void {
    const key = lineKey(run)
    if (key === undefined) this.#line.giveBack(run)
    else this.#keyed().giveBack(key, run)
  }

  get first(): MessageRun | undefined {
    return this.#isLineFirst ? this.#line.first : this.#lines!.first
  }

  /** Takes the first message, and those that follow it directly, at most `most` in all. There must be one. */
  take(most: number): MessageRun {
    return this.#isLineFirst ? this.#line.take(most) : this.#lines!.take(most)
  }

  /** Takes messages that expire next. There must be some. */
  takeExpiring(most: number): MessageRun {
    return this.#lines!.takeExpiring(most)
  }

  clear(): void {
    this.#line.clear()
    this.#lines = undefined
  }

  /** The list of ordinary messages without a TTL, then the other lists. */
  capture(): CapturedLine[] {
    return [this.#line.capture(), ...(this.#lines?.capture() ?? [])]
  }

  /** Whether the first message is in the list of ordinary messages without a TTL. */
  get #isLineFirst(): boolean {
    const keyed = this.#lines?.first
    if (keyed === undefined) return true
    const { first } = this.#line
    return first !== undefined && byOrder(first, keyed) < 0
  }

  #keyed(): Lines {
    this.#lines ??= new Lines()
    return this.#lines
  }
}

/** The key of the list that a message belongs to. Undefined for ordinary messages without a TTL. */
function lineKey({ history }: MessageRun): string | undefined {
  if (history === undefined) return undefined
  if (history.isDead) return deadLetterKey(history)
  return history.ttlMs === Number.POSITIVE_INFINITY ? undefined : lifeKey(history.ttlMs)
}

/** Caches the list keys, a few thousand at most. Otherwise each message would allocate and hash a new string. */
const lifeKeys = new Map<number, string>()

/**
 * Messages with similar TTLs share a list, so the oldest message of a list expires first, or only slightly after the
 * next one. The TTLs in a list differ by less than 2 %. So the number of lists is bounded, whatever TTLs applications
 * choose.
 */
function lifeKey(ttlMs: number): string {
  let share = ttlMs
  let halvings = 0
  for (; share >= 128; halvings++) share = Math.floor(share / 2)
  const place = halvings * 128 + share
  const key = lifeKeys.get(place) ?? `ttl ${halvings} ${share}`
  lifeKeys.set(place, key)
  return key
}
