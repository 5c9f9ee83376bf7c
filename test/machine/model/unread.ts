/** In the reference model: the messages that were removed from a group before it took them. */
import type { UnreadHandle } from '../../../wire/model/queued-message.ts'
import type { LoggedMessage, ModelGroup, ModelQueue, ModelState } from './state.ts'

const placeOf = ({ index, position }: { index: number; position: number }) => `${index} ${position}`

export function isRemoved(group: ModelGroup, message: LoggedMessage): boolean {
  return group.removed?.has(placeOf(message)) === true
}

/** A seek back delivers the removed messages that the group has passed. */
export function forgetPassed({ stream, offsets, removed }: ModelGroup): void {
  for (const [number, { messages }] of stream.partitions.entries()) {
    for (const message of messages.slice(0, offsets[number] ?? 0)) removed?.delete(placeOf(message))
  }
}

/** Returns whether the handle has named an unread message. */
export function removeUnread(model: ModelState, { id, group }: ModelQueue, handle: UnreadHandle | undefined): boolean {
  if (model.machineVersion < 6 || group === undefined || handle?.queue !== id) return false
  const { partitions, delayed } = group.stream
  if (
    'offset' in handle &&
    handle.offset < Math.max(partitions[handle.partition]?.first ?? 0, group.offsets[handle.partition] ?? 0)
  )
    return false
  const message =
    'offset' in handle
      ? partitions[handle.partition]?.messages[handle.offset]
      : delayed.find((each) => placeOf(each.message) === placeOf(handle))?.message
  if (message === undefined || isRemoved(group, message)) return false
  group.removed = (group.removed ?? new Set()).add(placeOf(message))
  return true
}

/** Counts the messages between the cursor and `end` that were not removed from the group. */
export function missedBelow(group: ModelGroup, number: number, end: number): number {
  const { messages } = group.stream.partitions[number]!
  return messages.slice(group.offsets[number] ?? 0, end).filter((each) => !isRemoved(group, each)).length
}

/** Moves the cursor past the removed messages that retention has taken, so that they need no mark any more. */
export function passTrimmedMarks(group: ModelGroup): void {
  group.offsets = group.stream.partitions.map(({ first }, number) => {
    const [offset, missed] = [group.offsets[number] ?? 0, missedBelow(group, number, first)]
    if (missed >= first - offset) return offset
    group.missed += missed
    return first
  })
  forgetPassed(group)
}
