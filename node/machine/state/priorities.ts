/**
 * Maps a message's published priority to the priority level by which its queue orders it. A message without a priority
 * always gets the default level, which queues store most compactly.
 *
 * In a queue without `maxPriority`, the level equals the published priority. In a queue with `maxPriority`, the default
 * level is the lowest, and the published priority (at most `maxPriority`) is added to it.
 */
import { defaults, limits } from '../../../wire/limits.ts'
import { type MessageMetadata, ordered } from '../backlog/message-metadata.ts'
import type { Queue, State } from './state.ts'

export const PRIORITY_LEVEL_MAX = defaults.priority + limits.priorityMax

/**
 * Returns the metadata that orders a published message in a queue with this `maxPriority`: its key and its priority
 * level.
 */
export function orderedIn(
  state: State,
  maxPriority: number | undefined,
  key: string | undefined,
  priority: number | undefined,
): MessageMetadata | undefined {
  if (priority === undefined) return ordered(key)
  return ordered(key, levelIn(maxPriority, priority), unimpliedPriority(state, maxPriority, priority))
}

/** Converts the priority level of a message that goes from one queue to another, whose `maxPriority` may differ. */
export function reordered(state: State, from: Queue, to: Queue, metadata: MessageMetadata): MessageMetadata {
  const [before, after] = [from.settings.maxPriority, to.settings.maxPriority]
  if (before === undefined && after === undefined) return metadata
  const { priority: level, given } = metadata
  // A priority level below the default means that the message was enqueued before the queue had `maxPriority`. In that
  // case the level equals the published priority.
  const isPublished = before === undefined || level < defaults.priority
  const implied = level === defaults.priority ? undefined : isPublished ? level : level - defaults.priority
  const priority = given ?? implied
  return { ...metadata, priority: levelIn(after, priority), given: unimpliedPriority(state, after, priority) }
}

function levelIn(maxPriority: number | undefined, priority: number | undefined): number {
  if (maxPriority === undefined) return priority ?? defaults.priority
  return defaults.priority + Math.min(priority ?? 0, maxPriority)
}

/**
 * Returns the published priority if the message must store it, and otherwise undefined. The priority can usually be
 * derived from the message's priority level. That fails if the priority exceeds `maxPriority`, or maps to the default
 * level.
 */
function unimpliedPriority(
  state: State,
  maxPriority: number | undefined,
  priority: number | undefined,
): number | undefined {
  if (priority === undefined || (maxPriority !== undefined && priority > maxPriority)) return priority
  return levelIn(maxPriority, priority) === defaults.priority && state.rules.keepsPriorities ? priority : undefined
}
