/**
 * The consumers of a queue that have credit are served round robin, in one ring for each priority. So the cost of a
 * delivery does not depend on the number of consumers. Most consumers have priority 0. Their ring begins at
 * `Queue.ring`, and the other rings at `Queue.otherRings`.
 */
import type { Consumer, Queue } from './state.ts'

/** Returns the consumer that is served next, from the ring with the highest priority. */
export function nextInTurn({ turn, otherTurns }: Queue): Consumer | undefined {
  const other = otherTurns?.[0]
  return other !== undefined && (turn === undefined || other.priority > 0) ? other : turn
}

/** Returns the first consumer of each ring, highest priority first. */
export function turnsOf({ turn, otherTurns = [] }: Queue): readonly Consumer[] {
  if (turn === undefined) return otherTurns
  return otherTurns.length === 0 ? [turn] : [...otherTurns, turn].sort((a, b) => b.priority - a.priority)
}

/** Iterates over the consumers of all rings, in order. The rings must not change meanwhile. */
export function* takersOf(queue: Queue): IterableIterator<Consumer> {
  for (const first of turnsOf(queue)) {
    yield first
    for (let next = first.next!; next !== first; next = next.next!) yield next
  }
}

/** Appends a consumer, which must not be in a ring, to the ring of its priority. */
export function joinTurns(consumer: Consumer): void {
  const { queue, priority } = consumer
  const first = turnOf(queue, priority)
  if (first === undefined) {
    consumer.next = consumer
    consumer.previous = consumer
    setTurn(queue, priority, consumer)
  } else {
    const last = first.previous!
    consumer.next = first
    consumer.previous = last
    last.next = consumer
    first.previous = consumer
  }
}

/** Removes the consumer from its ring, if it is in one. */
export function leaveTurns(consumer: Consumer): void {
  const { queue, priority, next, previous } = consumer
  if (next === undefined || previous === undefined) return
  next.previous = previous
  previous.next = next
  if (turnOf(queue, priority) === consumer) setTurn(queue, priority, next === consumer ? undefined : next)
  consumer.next = undefined
  consumer.previous = undefined
}

/** Advances the consumer's ring to the next consumer. Has no effect if the consumer has left the ring. */
export function passTurn({ queue, priority, next }: Consumer): void {
  if (next !== undefined) setTurn(queue, priority, next)
}

function turnOf({ turn, otherTurns }: Queue, priority: number): Consumer | undefined {
  if (priority === 0) return turn
  const other = otherTurns?.[placeOf(otherTurns, priority)]
  return other?.priority === priority ? other : undefined
}

/** Returns the index after all rings with a higher priority. Each consumer may have a different priority. */
function placeOf(turns: readonly Consumer[], priority: number): number {
  let low = 0
  let high = turns.length
  while (low < high) {
    const middle = (low + high) >> 1
    if (turns[middle]!.priority > priority) low = middle + 1
    else high = middle
  }
  return low
}

/** Sets the first consumer of the ring with this priority. Undefined: the ring is empty. */
function setTurn(queue: Queue, priority: number, consumer: Consumer | undefined): void {
  if (priority === 0) {
    queue.turn = consumer
    return
  }
  queue.otherTurns ??= []
  const turns = queue.otherTurns
  const place = placeOf(turns, priority)
  const isKnown = turns[place]?.priority === priority
  turns.splice(place, Number(isKnown), ...(consumer === undefined ? [] : [consumer]))
}
