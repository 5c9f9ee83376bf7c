/**
 * The consumers of a queue that have credit take turns, in a ring for each priority. So a message costs the same beside ten
 * thousand idle consumers as beside one. Most consumers have the priority 0. Their ring begins at `Queue.turn`, and the
 * other rings at `Queue.otherTurns`.
 */
import type { Consumer, Queue } from './state.ts'

/** Returns the consumer whose turn it is: one of those with the highest priority. */
export function nextInTurn({ turn, otherTurns }: Queue): Consumer | undefined {
  const other = otherTurns?.[0]
  return other !== undefined && (turn === undefined || other.priority > 0) ? other : turn
}

/** Returns the consumer of each priority whose turn it is. The highest priority comes first. */
export function turnsOf({ turn, otherTurns = [] }: Queue): readonly Consumer[] {
  if (turn === undefined) return otherTurns
  return otherTurns.length === 0 ? [turn] : [...otherTurns, turn].sort((a, b) => b.priority - a.priority)
}

/** All consumers that take turns, in their order. None may join or leave meanwhile. */
export function* takersOf(queue: Queue): IterableIterator<Consumer> {
  for (const first of turnsOf(queue)) {
    yield first
    for (let next = first.next!; next !== first; next = next.next!) yield next
  }
}

/** Puts a consumer that takes no turns behind all others of its priority. */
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

/** The consumer takes no turns any more. Without effect if it takes none. */
export function leaveTurns(consumer: Consumer): void {
  const { queue, priority, next, previous } = consumer
  if (next === undefined || previous === undefined) return
  next.previous = previous
  previous.next = next
  if (turnOf(queue, priority) === consumer) setTurn(queue, priority, next === consumer ? undefined : next)
  consumer.next = undefined
  consumer.previous = undefined
}

/** The consumer has had its turn. Without effect if it takes none any more. */
export function passTurn({ queue, priority, next }: Consumer): void {
  if (next !== undefined) setTurn(queue, priority, next)
}

function turnOf({ turn, otherTurns }: Queue, priority: number): Consumer | undefined {
  if (priority === 0) return turn
  const other = otherTurns?.[placeOf(otherTurns, priority)]
  return other?.priority === priority ? other : undefined
}

/** Returns the place behind all rings with a higher priority. Each consumer may have a priority of its own. */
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

/** Undefined: nobody with this priority takes turns any more. */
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
