/** The dead letters that wait for the leader to copy them into streams (apply/dead-letter-copy.ts). */

import type { MessageRange } from '../backlog/order-key.ts'
import { SortedMessages } from '../backlog/sorted-messages.ts'
import { UsageSubtotal } from '../backlog/usage.ts'

interface Waiting<Stream> {
  readonly stream: Stream
  readonly messages: SortedMessages
  /**
   * The waiting dead letters whose last failure was in an SQS receive, by the id that they had in their source queue. A
   * late DeleteMessage finds them here.
   */
  readonly bySourceId: Map<string, MessageRange>
  /** The usage of the quota `diskBytes` by these dead letters. Created on first use. */
  usage?: UsageSubtotal
}

interface WaitingView<Stream> {
  readonly stream: Stream
  readonly messages: Pick<SortedMessages, 'first' | 'length' | 'snapshot'>
  readonly usage?: Pick<UsageSubtotal, 'of'>
}

export class StreamDeadLetters<Stream extends { readonly id: number }> {
  /** The dead letters that wait for each stream, by the stream's id. A stream without any has no entry. */
  readonly #lists = new Map<number, Waiting<Stream>>()
  #count = 0

  get count(): number {
    return this.#count
  }

  get streamIds(): number[] {
    return [...this.#lists.keys()].sort((a, b) => a - b)
  }

  of(id: number): WaitingView<Stream> | undefined {
    return this.#lists.get(id)
  }

  add(stream: Stream, range: MessageRange): void {
    const waiting = this.#lists.get(stream.id) ?? { stream, messages: new SortedMessages(), bySourceId: new Map() }
    this.#lists.set(stream.id, waiting)
    waiting.messages.push(0, range)
    const sourceId = range.metadata?.source?.id
    if (sourceId) waiting.bySourceId.set(sourceId, range)
    this.#count += range.count
    countUsage(waiting, range, 1)
  }

  /** Takes the oldest dead letter that waits for the stream with this id. There must be one. */
  take(id: number): MessageRange {
    return this.#removed(id, this.#lists.get(id)!.messages.take())
  }

  withSource(id: number, sourceId: string): MessageRange | undefined {
    return this.#lists.get(id)?.bySourceId.get(sourceId)
  }

  /**
   * Removes a dead letter that waits for the stream `id`, so that it is never copied there. `range` must come from
   * `withSource`.
   */
  withdraw(id: number, range: MessageRange): void {
    this.#lists.get(id)!.messages.find(range, 0)!.remove()
    this.#removed(id, range)
  }

  #removed(id: number, range: MessageRange): MessageRange {
    const waiting = this.#lists.get(id)!
    const { messages, bySourceId } = waiting
    countUsage(waiting, range, -1)
    bySourceId.delete(range.metadata?.source?.id ?? '')
    if (messages.length === 0) this.#lists.delete(id)
    this.#count--
    return range
  }

  clear(id: number): void {
    this.#count -= this.#lists.get(id)?.messages.length ?? 0
    this.#lists.get(id)?.usage?.clear()
    this.#lists.delete(id)
  }
}

function countUsage(waiting: Waiting<unknown>, { metadata, count }: MessageRange, change: 1 | -1): void {
  const usage = metadata?.usage
  if (usage === undefined) return
  waiting.usage ??= new UsageSubtotal(usage)
  waiting.usage.add(metadata!, change * count)
}
