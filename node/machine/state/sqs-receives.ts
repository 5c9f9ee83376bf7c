/**
 * Indexes of the SQS receives of a queue (delivery/detached.ts). They are derived from the consumers, so a checkpoint
 * does not store them.
 */
import { Heap } from '../base/heap.ts'

export class SqsReceives<Receive extends { readonly id: number }> {
  /**
   * The SQS receive that holds each in-flight message, by the message's id in the queue (`copyId`), so that an outdated
   * receipt can still find it. A dead letter is also listed under the id that it had in its source queue.
   */
  readonly holders = new Map<string, Receive>()
  /**
   * The SQS receives that wait for messages and may get a requeued one while later messages with its key are in flight
   * (`retriesKeys`), oldest first.
   */
  readonly retrying = oldestFirst<Receive>()
  /**
   * The SQS receives that wait for messages and need no ordered batches of one key (no `batchesKeys`), as from a
   * standard queue. The oldest comes first.
   */
  readonly unordered = oldestFirst<Receive>()
}

function oldestFirst<Receive extends { readonly id: number }>(): Heap<Receive> {
  const slots = new Map<Receive, number>()
  return new Heap<Receive>(
    {
      of: (receive) => slots.get(receive) ?? -1,
      set: (receive, slot) => (slot < 0 ? slots.delete(receive) : slots.set(receive, slot)),
    },
    (a, b) => a.id < b.id,
  )
}

export function sqsReceivesOf<Receive extends { readonly id: number }>(queue: {
  sqsReceives: SqsReceives<Receive> | undefined
}): SqsReceives<Receive> {
  queue.sqsReceives ??= new SqsReceives()
  return queue.sqsReceives
}
