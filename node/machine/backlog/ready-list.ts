/**
 * A list of ready messages: first the requeued ones in their original order, then those that were never delivered.
 * Messages are taken from the front.
 */

import { type CapturedMessages, MessageFifo } from './message-fifo.ts'
import type { MessageRun } from './order-key.ts'
import type { Found } from './single-message.ts'
import { SortedMessages } from './sorted-messages.ts'

/** A copy of a ready list, made by `capture`. An undefined part has no messages. The parts can be read only once. */
export interface CapturedList {
  readonly returned: SortedMessages | undefined
  readonly ready: CapturedMessages | undefined
}

export class ReadyList {
  readonly #returned = new SortedMessages()
  readonly #ready = new MessageFifo()

  get length(): number {
    return this.#ready.length + this.#returned.length
  }

  get first(): MessageRun | undefined {
    return this.#returned.first ?? this.#ready.first
  }

  /** Appends messages that were never delivered. */
  append(run: MessageRun): void {
    this.#ready.append(run)
  }

  /** Returns delivered messages to their original positions. */
  requeue(run: MessageRun): void {
    this.#returned.push(0, run)
  }

  /** Takes the first message, and those that follow it directly, at most `most` in all. The list must not be empty. */
  take(most: number): MessageRun {
    return this.#returned.length > 0 ? this.#returned.take() : this.#ready.take(most)
  }

  /** The list must not be empty. */
  takeLast(): MessageRun {
    return (this.#ready.length > 0 ? this.#ready : this.#returned).takeLast()
  }

  find(wanted: MessageRun): Found | undefined {
    return this.#returned.find(wanted, 0) ?? this.#ready.find(wanted)
  }

  clear(): void {
    this.#returned.clear()
    this.#ready.clear()
  }

  capture(): CapturedList {
    return { returned: this.#returned.capture(), ready: this.#ready.capture() }
  }
}
