/**
 * Maps the priority of a message to a priority level of its queue. Without `maxPriority`, the level is the published
 * priority, or the default. With `maxPriority`, a message without a priority has the lowest level. That level equals
 * the default, which queues store most compactly, and higher priorities count up from it.
 */
import { defaults, limits } from '../../../wire/limits.ts'
import { type MessageMetadata, ordered } from '../backlog/message-metadata.ts'
import type { Queue, State } from './state.ts'

/** The highest priority level that a message can have. */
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
  // A level below the default means that the message was enqueued before the queue got its `maxPriority`. Such a level
  // is the published priority.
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
 * Returns the published priority if it must be stored with the message, because it cannot be recovered from the
 * message's priority level: it is above `maxPriority`, or maps to the default level. Otherwise returns undefined.
 */
function unimpliedPriority(
  state: State,
  maxPriority: number | undefined,
  priority: number | undefined,
): number | undefined {
  if (priority === undefined || (maxPriority !== undefined && priority > maxPriority)) return priority
  return levelIn(maxPriority, priority) === defaults.priority && state.rules.keepsPriorities ? priority : undefined
}
