/**
 * The consumers of a queue that have credit are served round robin, in one ring for each priority. So the cost of a
 * delivery does not depend on the number of consumers. Most consumers have priority 0. Their ring begins at
 * `Queue.ring`, and the other rings at `Queue.otherRings`.
 */

import type { Heap } from '../base/heap.ts'
import { sqsReceivesOf } from './sqs-receives.ts'
import type { Consumer, Queue } from './state.ts'

/**
 * Returns the queue's consumer that gets the next message: the one whose turn it is among the consumers with credit and
 * the highest priority.
 */
export function nextInRing({ ring, otherRings }: Queue): Consumer | undefined {
  const other = otherRings?.[0]
  return other !== undefined && (ring === undefined || other.priority > 0) ? other : ring
}

/** Returns the consumer whose turn it is in each of the queue's round-robin rings, highest priority first. */
export function ringsOf({ ring, otherRings = [] }: Queue): readonly Consumer[] {
  if (ring === undefined) return otherRings
  return otherRings.length === 0 ? [ring] : [...otherRings, ring].sort((a, b) => b.priority - a.priority)
}

/**
 * Iterates over the queue's consumers that have credit, by falling priority and then in round-robin order. No consumer
 * may join or leave a ring meanwhile.
 */
export function* ringMembers(queue: Queue): IterableIterator<Consumer> {
  for (const first of ringsOf(queue)) {
    yield first
    for (let next = first.next!; next !== first; next = next.next!) yield next
  }
}

/**
 * Returns the heap in which this SQS receive waits for messages of busy keys. Only some SQS receives may get such
 * messages, and dispatch finds them through these heaps. Returns undefined for other receives.
 */
export function waitingReceivesOf({ queue, batchesKeys, retriesKeys }: Consumer): Heap<Consumer> | undefined {
  if (!batchesKeys) return sqsReceivesOf(queue).unordered
  return retriesKeys ? sqsReceivesOf(queue).retrying : undefined
}

/**
 * Adds a consumer that has gained credit to the end of its queue's round-robin ring for its priority. It must not be in
 * a ring yet.
 */
export function joinRing(consumer: Consumer): void {
  const { queue, priority } = consumer
  if (consumer.isSqsReceive) waitingReceivesOf(consumer)?.put(consumer)
  const first = ringOf(queue, priority)
  if (first === undefined) {
    consumer.next = consumer
    consumer.previous = consumer
    setRing(queue, priority, consumer)
  } else {
    const last = first.previous!
    consumer.next = first
    consumer.previous = last
    last.next = consumer
    first.previous = consumer
  }
}

export function leaveRing(consumer: Consumer): void {
  const { queue, priority, next, previous } = consumer
  if (next === undefined || previous === undefined) return
  if (consumer.isSqsReceive) waitingReceivesOf(consumer)?.remove(consumer)
  next.previous = previous
  previous.next = next
  if (ringOf(queue, priority) === consumer) setRing(queue, priority, next === consumer ? undefined : next)
  consumer.next = undefined
  consumer.previous = undefined
}

/**
 * Passes the turn in the round robin from this consumer to the next one of the same priority. Has no effect if the
 * consumer has left the round robin.
 */
export function advanceRing({ queue, priority, next }: Consumer): void {
  if (next !== undefined) setRing(queue, priority, next)
}

function ringOf({ ring, otherRings }: Queue, priority: number): Consumer | undefined {
  if (priority === 0) return ring
  const other = otherRings?.[indexOf(otherRings, priority)]
  return other?.priority === priority ? other : undefined
}

/**
 * Returns the index of the first ring whose priority is not above `priority`. It is a binary search, since each
 * consumer may have a different priority.
 */
function indexOf(rings: readonly Consumer[], priority: number): number {
  let low = 0
  let high = rings.length
  while (low < high) {
    const middle = (low + high) >> 1
    if (rings[middle]!.priority > priority) low = middle + 1
    else high = middle
  }
  return low
}

/**
 * Makes `consumer` the next in the queue's round robin for this priority. Pass undefined if no consumer with this
 * priority has credit.
 */
function setRing(queue: Queue, priority: number, consumer: Consumer | undefined): void {
  if (priority === 0) {
    queue.ring = consumer
    return
  }
  queue.otherRings ??= []
  const rings = queue.otherRings
  const index = indexOf(rings, priority)
  const isKnown = rings[index]?.priority === priority
  rings.splice(index, Number(isKnown), ...(consumer === undefined ? [] : [consumer]))
}
