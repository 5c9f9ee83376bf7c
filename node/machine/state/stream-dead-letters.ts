/** The dead letters that wait for the leader to copy them into streams (apply/dead-letter-copy.ts). */
import type { MessageRun } from '../backlog/order-key.ts'
import { SortedMessages } from '../backlog/sorted-messages.ts'

interface Waiting<Stream> {
  readonly stream: Stream
  readonly messages: SortedMessages
  /** The dead letters whose last failure was in an SQS receive, by the id of their `source`. */
  readonly bySourceId: Map<string, MessageRun>
}

export class StreamDeadLetters<Stream extends { readonly id: number }> {
  /** The dead letters that wait for each stream, by the stream's id. A stream without any has no entry. */
  readonly #lists = new Map<number, Waiting<Stream>>()
  #count = 0

  /** Number of dead letters that wait, over all streams. */
  get count(): number {
    return this.#count
  }

  /** The ids of the streams for which dead letters wait, ascending. */
  get streamIds(): number[] {
    return [...this.#lists.keys()].sort((a, b) => a - b)
  }

  of(
    id: number,
  ): { readonly stream: Stream; readonly messages: Pick<SortedMessages, 'first' | 'length' | 'capture'> } | undefined {
    return this.#lists.get(id)
  }

  add(stream: Stream, run: MessageRun): void {
    const waiting = this.#lists.get(stream.id) ?? { stream, messages: new SortedMessages(), bySourceId: new Map() }
    this.#lists.set(stream.id, waiting)
    waiting.messages.push(0, run)
    const sourceId = run.metadata?.source?.id
    if (sourceId) waiting.bySourceId.set(sourceId, run)
    this.#count += run.count
  }

  /** Takes the oldest dead letter that waits for the stream with this id. There must be one. */
  take(id: number): MessageRun {
    return this.#removed(id, this.#lists.get(id)!.messages.take())
  }

  withSource(id: number, sourceId: string): MessageRun | undefined {
    return this.#lists.get(id)?.bySourceId.get(sourceId)
  }

  /** Removes a dead letter that `withSource` has found. */
  withdraw(id: number, run: MessageRun): void {
    this.#lists.get(id)!.messages.find(run, 0)!.remove()
    this.#removed(id, run)
  }

  #removed(id: number, run: MessageRun): MessageRun {
    const { messages, bySourceId } = this.#lists.get(id)!
    bySourceId.delete(run.metadata?.source?.id ?? '')
    if (messages.length === 0) this.#lists.delete(id)
    this.#count--
    return run
  }

  clear(id: number): void {
    this.#count -= this.#lists.get(id)?.messages.length ?? 0
    this.#lists.delete(id)
  }
}
