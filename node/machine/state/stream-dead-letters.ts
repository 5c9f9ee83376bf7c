/** The dead letters that wait for the leader to copy them into streams (apply/dead-letter-copy.ts). */
import type { MessageRun } from '../backlog/order-key.ts'
import { SortedMessages } from '../backlog/sorted-messages.ts'

export class StreamDeadLetters<Stream extends { readonly id: number }> {
  /** By the id of the stream. No list is empty. */
  readonly #lists = new Map<number, { readonly stream: Stream; readonly messages: SortedMessages }>()
  #count = 0

  /** In all streams together. */
  get count(): number {
    return this.#count
  }

  /** Ascending. */
  get streamIds(): number[] {
    return [...this.#lists.keys()].sort((a, b) => a - b)
  }

  of(
    id: number,
  ): { readonly stream: Stream; readonly messages: Pick<SortedMessages, 'first' | 'length' | 'capture'> } | undefined {
    return this.#lists.get(id)
  }

  add(stream: Stream, run: MessageRun): void {
    if (!this.#lists.has(stream.id)) this.#lists.set(stream.id, { stream, messages: new SortedMessages() })
    this.#lists.get(stream.id)!.messages.push(0, run)
    this.#count += run.count
  }

  /** Takes the oldest one. There must be one. */
  take(id: number): MessageRun {
    const { messages } = this.#lists.get(id)!
    if (messages.length === 1) this.#lists.delete(id)
    this.#count--
    return messages.take()
  }

  clear(id: number): void {
    this.#count -= this.#lists.get(id)?.messages.length ?? 0
    this.#lists.delete(id)
  }
}
