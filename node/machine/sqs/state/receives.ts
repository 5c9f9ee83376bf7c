/** Indexes of the takes of a queue (sqs/rules/receive.ts). They are derived, so a checkpoint does not store them. */
import { Heap } from '../../base/heap.ts'

export class SqsReceives<Take extends { readonly id: number }> {
  /** The takes that hold messages, by the `copyId` of each message. A dead letter also has that of its source. */
  readonly holders = new Map<string, Take>()
  /** The takes with `retriesKeys` that are in the queue's ring, the oldest first. */
  readonly retrying = oldestFirst<Take>()
  /** The same for the takes without `batchesKeys`. */
  readonly unordered = oldestFirst<Take>()
}

function oldestFirst<Take extends { readonly id: number }>(): Heap<Take> {
  const slots = new Map<Take, number>()
  return new Heap<Take>(
    {
      of: (take) => slots.get(take) ?? -1,
      set: (take, slot) => (slot < 0 ? slots.delete(take) : slots.set(take, slot)),
    },
    (a, b) => a.id < b.id,
  )
}

export function sqsReceivesOf<Take extends { readonly id: number }>(queue: {
  takes: SqsReceives<Take> | undefined
}): SqsReceives<Take> {
  queue.takes ??= new SqsReceives()
  return queue.takes
}
