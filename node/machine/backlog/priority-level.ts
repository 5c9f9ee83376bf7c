/**
 * The messages of a queue that have no key and the same priority. Consumers get them in the order in which they joined the
 * queue.
 */
import { DeadLetterLines, deadLetterKey } from './dead-letter-lists.ts'
import { expiresMs } from './message-metadata.ts'
import { byOrder, type MessageRun } from './order-key.ts'
import { type CapturedLine, Line } from './ready-list.ts'
import { Lines } from './ready-lists.ts'

export class Rank {
  readonly priority: number
  /** Decides which rank or key of this priority comes next: the one with the lowest turn. */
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

  /** The dead letters, apart by where they came from. Undefined if there are none. */
  get deadLetters(): DeadLetterLines | undefined {
    return this.#lines === undefined ? undefined : new DeadLetterLines(this.#lines)
  }

  /** Adds messages behind all others. */
  append(run: MessageRun): void {
    const key = lineKey(run)
    if (key === undefined) this.#line.append(run)
    else this.#keyed().append(key, run)
  }

  /** Puts messages that were delivered back in their places. */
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

  /** The line of messages that stay for ever, then the others. */
  capture(): CapturedLine[] {
    return [this.#line.capture(), ...(this.#lines?.capture() ?? [])]
  }

  /** Whether the first message is one that stays for ever. */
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

/** The key of the line that a message belongs to. Undefined for messages that stay for ever. */
function lineKey({ history }: MessageRun): string | undefined {
  if (history === undefined) return undefined
  if (history.isDead) return deadLetterKey(history)
  return history.ttlMs === Number.POSITIVE_INFINITY ? undefined : lifeKey(history.ttlMs)
}

/** Caches the keys of lines, a few thousand at most. Otherwise each message would make a new string and hash it. */
const lifeKeys = new Map<number, string>()

/**
 * Messages that live about equally long share a line, so the oldest one of a line expires first, or only a little later
 * than the next one. The times in a line differ by less than two in a hundred. So there are few lines, whatever times
 * people choose.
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
