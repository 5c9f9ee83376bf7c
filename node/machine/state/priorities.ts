/**
 * The priorities of messages in their queues. Without `maxPriority` a message has the priority that it was published with,
 * or the usual one. With `maxPriority` a message without a priority has the lowest, and that is the usual one as well, since
 * queues keep usual messages in the least memory. Higher priorities follow it.
 */
import { defaults, limits } from '../../../wire/limits.ts'
import { type History, ordered } from '../backlog/message-metadata.ts'
import type { Queue, State } from './state.ts'

/** The highest place that a message can have. */
export const PRIORITY_PLACE_MAX = defaults.priority + limits.priorityMax

/** The history of a message that is published into a queue with this `maxPriority`. */
export function orderedIn(
  state: State,
  maxPriority: number | undefined,
  key: string | undefined,
  priority: number | undefined,
): History | undefined {
  if (priority === undefined) return ordered(key)
  return ordered(key, placeIn(maxPriority, priority), hiddenIn(state, maxPriority, priority))
}

/** The history of a message that goes from one queue to another. */
export function reordered(state: State, from: Queue, to: Queue, history: History): History {
  const [before, after] = [from.settings.maxPriority, to.settings.maxPriority]
  if (before === undefined && after === undefined) return history
  const { priority: place, given } = history
  const told = place === defaults.priority ? undefined : before === undefined ? place : place - defaults.priority
  const priority = given ?? told
  return { ...history, priority: placeIn(after, priority), given: hiddenIn(state, after, priority) }
}

function placeIn(maxPriority: number | undefined, priority: number | undefined): number {
  if (maxPriority === undefined) return priority ?? defaults.priority
  return defaults.priority + Math.min(priority ?? 0, maxPriority)
}

/** Returns the priority if the message's place does not tell it: it is too high, or has the place of messages without one. */
function hiddenIn(state: State, maxPriority: number | undefined, priority: number | undefined): number | undefined {
  if (priority === undefined || (maxPriority !== undefined && priority > maxPriority)) return priority
  return placeIn(maxPriority, priority) === defaults.priority && state.rules.keepsPriorities ? priority : undefined
}
