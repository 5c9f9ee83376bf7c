/**
 * Indexes of the SQS receives of a queue (delivery/detached.ts). They are derived from the consumers, so a checkpoint
 * does not store them.
 */
import { Heap } from '../base/heap.ts'

export class SqsReceives<Receive extends { readonly id: number }> {
  /**
   * Maps each in-flight message's id (`copyId`) to the SQS receive that holds the message. This lets a call with an
   * outdated receipt find the message. A dead letter is also listed under the id that it had in its source queue.
   */
  readonly holders = new Map<string, Receive>()
  /**
   * The waiting SQS receives with `retriesKeys`, oldest first. Such a receive may get a requeued message while later
   * messages with the same key are in flight.
   */
  readonly retrying = oldestFirst<Receive>()
  /** The waiting SQS receives that ignore the order of keys (no `batchesKeys`), as on a standard queue. */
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
