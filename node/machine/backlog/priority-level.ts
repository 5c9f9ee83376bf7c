/** The messages of a queue that have no key and the same priority. They are delivered in the order of enqueuing. */
import { DeadLetterLists, deadLetterKey } from './dead-letter-lists.ts'
import { expiresMs } from './message-metadata.ts'
import { byOrder, type MessageRun } from './order-key.ts'
import { type CapturedList, ReadyList } from './ready-list.ts'
import { ReadyLists } from './ready-lists.ts'
import type { Found } from './single-message.ts'

export class PriorityLevel {
  readonly priority: number
  /** The round-robin turn. Of this level and the keys with the same priority, the lowest turn is served next. */
  turn = 0
  readonly #list = new ReadyList()
  /** Dead letters and messages that expire. Undefined if there never was one, as in most queues. */
  #lists: ReadyLists | undefined

  constructor(priority: number) {
    this.priority = priority
  }

  get length(): number {
    return this.#list.length + (this.#lists === undefined ? 0 : this.#lists.length)
  }

  /** Machine time at which messages expire next, or infinity if none does. */
  get expiresMs(): number {
    return expiresMs(this.#lists?.expiresFirst?.metadata)
  }

  /** The dead letters, grouped by source queue. Undefined if there are none. */
  get deadLetters(): DeadLetterLists | undefined {
    return this.#lists === undefined ? undefined : new DeadLetterLists(this.#lists)
  }

  /** Adds messages behind all others. */
  append(run: MessageRun): void {
    const key = listKey(run)
    if (key === undefined) this.#list.append(run)
    else this.#keyed().append(key, run)
  }

  /** Returns delivered messages to their original positions. */
  requeue(run: MessageRun): void {
    const key = listKey(run)
    if (key === undefined) this.#list.requeue(run)
    else this.#keyed().requeue(key, run)
  }

  get first(): MessageRun | undefined {
    return this.#isListFirst ? this.#list.first : this.#lists!.first
  }

  /** Takes the first message, and those that follow it directly, at most `most` in all. There must be one. */
  take(most: number): MessageRun {
    return this.#isListFirst ? this.#list.take(most) : this.#lists!.take(most)
  }

  /** Takes the last message. There must be one. Undefined unless all are ordinary messages without a TTL. */
  takeLast(): MessageRun | undefined {
    return this.#list.length === this.length ? this.#list.takeLast() : undefined
  }

  /** Takes messages that expire next. There must be some. */
  takeExpiring(most: number): MessageRun {
    return this.#lists!.takeExpiring(most)
  }

  /** Finds the message in the list with this key, which is from `listKey`. */
  find(key: string | undefined, wanted: MessageRun): Found | undefined {
    return key === undefined ? this.#list.find(wanted) : this.#lists?.find(key, wanted)
  }

  clear(): void {
    this.#list.clear()
    this.#lists = undefined
  }

  /** The list of ordinary messages without a TTL, then the other lists. */
  capture(): CapturedList[] {
    return [this.#list.capture(), ...(this.#lists?.capture() ?? [])]
  }

  /** Whether the first message is in the list of ordinary messages without a TTL. */
  get #isListFirst(): boolean {
    const keyed = this.#lists?.first
    if (keyed === undefined) return true
    const { first } = this.#list
    return first !== undefined && byOrder(first, keyed) < 0
  }

  #keyed(): ReadyLists {
    this.#lists ??= new ReadyLists()
    return this.#lists
  }
}

/** The key of the list that a message belongs to. Undefined for ordinary messages without a TTL. */
export function listKey({ metadata }: MessageRun): string | undefined {
  if (metadata === undefined) return undefined
  if (metadata.isDead) return deadLetterKey(metadata)
  return metadata.ttlMs === Number.POSITIVE_INFINITY ? undefined : ttlKey(metadata.ttlMs)
}

/** Caches the list keys, a few thousand at most. Otherwise each message would allocate and hash a new string. */
const ttlKeys = new Map<number, string>()

/**
 * Messages with similar TTLs share a list, so the oldest message of a list expires first, or only slightly after the
 * next one. The TTLs in a list differ by less than 2 %. So the number of lists is bounded, whatever TTLs applications
 * choose.
 */
function ttlKey(ttlMs: number): string {
  let mantissa = ttlMs
  let halvings = 0
  for (; mantissa >= 128; halvings++) mantissa = Math.floor(mantissa / 2)
  const slot = halvings * 128 + mantissa
  const key = ttlKeys.get(slot) ?? `ttl ${halvings} ${mantissa}`
  ttlKeys.set(slot, key)
  return key
}
