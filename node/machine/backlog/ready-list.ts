/**
 * A list of ready messages: first those that were pushed to the front, then the requeued ones in their original order,
 * then those that were never delivered. Messages are taken from the front.
 */

import type { EntrySearch, RangeVisitor } from './entry-search.ts'
import { MessageFifo, type MessagesSnapshot } from './message-fifo.ts'
import { isAtFront, type MessageRange } from './order-key.ts'
import type { Found } from './single-message.ts'
import { SortedMessages } from './sorted-messages.ts'

/**
 * A snapshot of a ready list: its requeued messages (`returned`), and then those that were never delivered. A part is
 * undefined if it is empty, and can be read only once.
 */
export interface ListSnapshot {
  readonly returned: SortedMessages | undefined
  readonly ready: MessagesSnapshot | undefined
}

export class ReadyList {
  /** The messages that were pushed to the front (`frontKey`). Undefined if there never was one, as in most lists. */
  #front: SortedMessages | undefined
  readonly #returned = new SortedMessages()
  readonly #ready = new MessageFifo()

  get length(): number {
    return this.#ready.length + this.#returned.length + (this.#front?.length ?? 0)
  }

  get first(): MessageRange | undefined {
    return this.#front?.first ?? this.#returned.first ?? this.#ready.first
  }

  /**
   * The two candidates for the message that has waited longest. One is the earliest message that was pushed to the
   * front. The other is the first message that was appended normally.
   */
  get earliest(): readonly (MessageRange | undefined)[] {
    return [this.#front?.last, this.#returned.first ?? this.#ready.first]
  }

  /** Appends messages that were never delivered. */
  append(range: MessageRange): void {
    this.#ready.append(range)
  }

  /** Returns delivered messages to their original positions. Also adds a new message that is pushed to the front. */
  requeue(range: MessageRange): void {
    if (!isAtFront(range)) return this.#returned.push(0, range)
    this.#front ??= new SortedMessages()
    this.#front.push(0, range)
  }

  /** Takes a range of up to `most` messages from the front of the list, which must not be empty. */
  take(most: number): MessageRange {
    if (this.#front?.length) return this.#front.take()
    return this.#returned.length > 0 ? this.#returned.take() : this.#ready.take(most)
  }

  /** Removes and returns the last message. The list must not be empty. */
  takeLast(): MessageRange {
    if (this.#ready.length > 0) return this.#ready.takeLast()
    return (this.#returned.length > 0 ? this.#returned : this.#front!).takeLast()
  }

  /** Iterates over the ranges of messages, from back to front. The list must not change meanwhile. */
  *fromBack(): Generator<MessageRange> {
    yield* this.#ready.fromBack()
    for (const messages of [this.#returned, this.#front]) {
      for (const copy = messages?.snapshot(); copy !== undefined && copy.length > 0;) yield copy.takeLast()
    }
  }

  /** Iterates over the ranges after the first `skipped` messages, from front to back. The list must not change. */
  *after(skipped: number): Generator<MessageRange> {
    let left = skipped
    for (const part of [this.#front, this.#returned, this.#ready]) {
      if (part === undefined) continue
      yield* part.after(left)
      left = Math.max(0, left - part.length)
    }
  }

  find(wanted: MessageRange): Found | undefined {
    if (isAtFront(wanted)) return this.#front?.find(wanted, 0)
    return this.#returned.find(wanted, 0) ?? this.#ready.find(wanted)
  }

  search(search: EntrySearch, visit: RangeVisitor): void {
    this.#ready.search(search, visit)
    this.#front?.search(search, visit)
    this.#returned.search(search, visit)
  }

  clear(): void {
    this.#front = undefined
    this.#returned.clear()
    this.#ready.clear()
  }

  snapshot(): ListSnapshot {
    const returned = this.#front === undefined ? this.#returned.snapshot() : this.#front.snapshotWith(this.#returned)
    return { returned, ready: this.#ready.snapshot() }
  }
}
