/** The messages of a queue that have no key and the same priority. They are delivered in the order of enqueuing. */
import { deadLetterKey } from './dead-letter-lists.ts'
import type { EntrySearch, RangeVisitor } from './entry-search.ts'
import { expiresMs } from './message-metadata.ts'
import { byOrder, type MessageRange, partOf } from './order-key.ts'
import { type ListSnapshot, ReadyList } from './ready-list.ts'
import { ReadyLists } from './ready-lists.ts'
import type { Found } from './single-message.ts'
import { SortedMessages } from './sorted-messages.ts'

/** Messages that were moved back for SQS receives have ready lists of their own, whose keys end in this suffix. */
export const MOVED_BACK = ' back'

export class PriorityLevel {
  readonly priority: number
  /**
   * This level's position in the round robin, in which it takes turns with the keys of the same priority. The level or
   * key with the lowest number is served next.
   */
  turn = 0
  readonly #list = new ReadyList()
  /**
   * The lists of dead letters, of messages with a TTL, and of messages that failed repeatedly and were moved to the
   * back of the queue for SQS receives (`movesBack` in delivery/detached.ts). Undefined if the level never had such a
   * message, as in most queues.
   */
  #lists: ReadyLists | undefined
  /**
   * An index of the messages in `#lists` that went to the back of the queue after repeated failures in SQS receives. It
   * is sorted by the log index of the move (`movedBackAt`, passed in place of a due time).
   */
  #movedBack: SortedMessages | undefined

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

  get lists(): ReadyLists | undefined {
    return this.#lists
  }

  append(range: MessageRange): void {
    const key = listKey(range)
    if (key === undefined) this.#list.append(range)
    else this.#keyed().append(key, range)
  }

  /** Returns delivered messages to their original positions. */
  requeue(range: MessageRange): void {
    const key = listKey(range)
    if (key === undefined) this.#list.requeue(range)
    else this.#keyed().requeue(key, range)
  }

  get first(): MessageRange | undefined {
    return this.#isListFirst ? this.#list.first : this.#lists!.first
  }

  /** Takes a range of up to `most` messages from the front of the level, which must not be empty. */
  take(most: number): MessageRange {
    return this.#isListFirst ? this.#list.take(most) : this.#lists!.take(most)
  }

  /**
   * The candidates for the message that has waited longest. That message need not be the level's first, because Redis
   * can push a newer message to the front.
   */
  get earliest(): readonly (MessageRange | undefined)[] {
    return [...this.#list.earliest, this.#lists?.first]
  }

  /** The number of this level's messages that have no TTL, are not dead letters, and were not moved back. */
  get plainLength(): number {
    return this.#list.length
  }

  /** Takes the last message that has no TTL, is no dead letter, and was not moved back. There must be one. */
  takeLast(): MessageRange {
    return this.#list.takeLast()
  }

  fromBack(): Iterable<MessageRange> {
    return this.#list.fromBack()
  }

  after(skipped: number): Iterable<MessageRange> {
    return this.#list.after(skipped)
  }

  get firstUnmoved(): MessageRange | undefined {
    const [plain, other] = [this.#list.first, this.#lists?.firstUnmoved]
    return plain !== undefined && (other === undefined || byOrder(plain, other) < 0) ? plain : other
  }

  /** There must be a message that was not moved back. */
  takeUnmoved(most: number): MessageRange {
    if (this.firstMovedBack === undefined) return this.take(most)
    const key = listKey(this.firstUnmoved!)
    return key === undefined ? this.#list.take(most) : this.#lists!.takeOf(key, most)
  }

  get firstMovedBack(): MessageRange | undefined {
    return this.#movedBack?.first
  }

  takeMovedBack(): MessageRange {
    const moved = this.firstMovedBack!
    this.#lists!.find(listKey(moved)!, moved)!.remove()
    return moved
  }

  /** `change` is 1 when moved-back messages have entered the level, and -1 when they have left it. */
  indexMovedBack(range: MessageRange, change: 1 | -1): void {
    const { movedBackAt } = range.metadata!
    this.#movedBack ??= new SortedMessages()
    if (change > 0) this.#movedBack.push(movedBackAt, range)
    else for (let i = 0; i < range.count; i++) this.#movedBack.find(partOf(range, i, 1), movedBackAt)!.remove()
  }

  /** Removes and returns a range of at most `most` messages whose TTL ends next. Some message must have a TTL. */
  takeExpiring(most: number): MessageRange {
    return this.#lists!.takeExpiring(most)
  }

  /**
   * Finds a message in the ready list that `key` names (see `listKey`). Also searches the matching list of moved-back
   * messages, since the message may have been moved back after the caller computed the key.
   */
  find(key: string | undefined, wanted: MessageRange): Found | undefined {
    const found = key === undefined ? this.#list.find(wanted) : this.#lists?.find(key, wanted)
    return found ?? this.#lists?.find((key ?? '') + MOVED_BACK, wanted)
  }

  search(search: EntrySearch, visit: RangeVisitor): void {
    this.#list.search(search, visit)
    this.#lists?.search(search, visit)
  }

  clear(): void {
    this.#list.clear()
    this.#lists = undefined
    this.#movedBack = undefined
  }

  /** Returns snapshots of the level's ready lists, beginning with that of ordinary messages without a TTL. */
  snapshot(): ListSnapshot[] {
    return [this.#list.snapshot(), ...(this.#lists?.snapshot() ?? [])]
  }

  /** Whether the level's oldest message is in `#list`, and not among the dead letters, TTL or moved-back messages. */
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

/**
 * Returns the name of the ready list that a message belongs to within its priority level. Only dead letters, messages
 * with a TTL and moved-back messages are in named lists. Returns undefined for other messages.
 */
export function listKey({ metadata }: MessageRange): string | undefined {
  if (metadata === undefined) return undefined
  const { isDead, ttlMs, movedBackAt } = metadata
  const key = isDead ? deadLetterKey(metadata) : ttlMs === Number.POSITIVE_INFINITY ? undefined : ttlKey(ttlMs)
  return movedBackAt === 0 ? key : (key ?? '') + MOVED_BACK
}

/**
 * Caches the results of `ttlKey`, a few thousand strings at most. Otherwise each message with a TTL would allocate and
 * hash a new string.
 */
const ttlKeys = new Map<number, string>()

/**
 * Returns the key of the list for messages with this TTL. Messages with similar TTLs share a list, so the oldest
 * message of a list expires first, or only slightly after the next one. The TTLs in a list differ by less than 2 %. So
 * the number of lists is bounded, whatever TTLs applications choose.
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
