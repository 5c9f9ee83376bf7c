/**
 * Removes messages from a stream group that has not read them yet. The stream keeps them for its other readers. So the
 * group's cursor marks them, and skips them when it reaches them.
 */
import { limits } from '../../../wire/limits.ts'
import type { UnreadHandle, UnreadPosition } from '../../../wire/model/queued-message.ts'
import { missedIn } from '../delivery/groups.ts'
import type { Rejection } from '../state/outcomes.ts'
import type { State, StreamGroup } from '../state/state.ts'

/** Whether the group has yet to reach the message at this position, and has not removed it. */
export function isUnread({ stream, cursor }: StreamGroup, unread: UnreadPosition): boolean {
  if ('offset' in unread) {
    const { partition: number, offset } = unread
    const partition = stream.partitions[number]
    if (partition === undefined || offset < Math.max(partition.first, cursor.offsetOf(number))) return false
    if (cursor.unmatched.count(number, offset, offset + 1) > 0) return false
    // A record of an open Kafka transaction is not a message yet, and may never become one.
    const isConfirmed = offset < partition.stable || partition.countFrom(offset) > partition.countFrom(offset + 1)
    return isConfirmed && !partition.isSkipped(offset) && !cursor.removed.has(number, offset)
  }
  const { index, position, dueMs, isByClock } = unread
  const { first } = stream.delays[isByClock ? 'wall' : 'machine'].ranges
  // Delayed messages are appended to the stream in order of due time, then log position. So a message that sorts before
  // the first waiting message has already been appended.
  const isDelayed =
    first !== undefined && (dueMs - first.dueMs || index - first.index || position - first.position) >= 0
  return isDelayed && !cursor.removedDelayed.has(index, position)
}

/**
 * Marks unread messages so that the stream group skips them, and returns their number. If the handles might exceed the
 * limit on such marks, for the group or the cluster, it marks none and returns a rejection.
 */
export function removeUnread(state: State, group: StreamGroup, handles: readonly UnreadHandle[]): number | Rejection {
  const { queue, stream, cursor } = group
  state.workUnits += stream.partitions.length + state.groups.size
  // The number of removal marks is limited. Free the marks of messages that retention has deleted, by moving past them.
  for (const [number, { first }] of stream.partitions.entries()) {
    if (cursor.countRemoved(number, 0, first, undefined) === 0) continue
    cursor.missed += missedIn(group, number)
    cursor.moveTo(number, first)
  }
  if (stream.delayed === 0) cursor.removedDelayed.clear()
  const rejection = limitRejection(state, group, handles.length)
  if (rejection !== undefined) return rejection
  const before = marksOf(group)
  for (const handle of handles) {
    if (handle.queue !== queue.id || !isUnread(group, handle)) continue
    if ('offset' in handle) cursor.removed.add(handle.partition, handle.offset)
    else cursor.removedDelayed.add(handle.index, handle.position)
  }
  return marksOf(group) - before
}

function marksOf({ cursor }: StreamGroup): number {
  return cursor.removed.size + cursor.removedDelayed.size
}

function limitRejection({ groups }: State, group: StreamGroup, more: number): Rejection | undefined {
  const full = (who: string, most: number): Rejection => ({
    code: 'LimitExceeded',
    message: `at most ${most} unread messages can be removed from ${who}; they count until their group has passed them`,
  })
  if (marksOf(group) + more > limits.removedUnreadPerGroupMax) return full('a group', limits.removedUnreadPerGroupMax)
  const { creator } = group.queue
  let [own, others] = [more, 0]
  for (const each of groups.values()) {
    if (each.queue.creator === creator) own += marksOf(each)
    else others += marksOf(each)
  }
  if (own + others > limits.removedUnreadMax) return full('all groups together', limits.removedUnreadMax)
  // A user may use half of the capacity that other users have left, so that no single user can exhaust the limit.
  const share = Math.floor((limits.removedUnreadMax - others) / 2)
  return creator !== '' && own > share ? full(`the groups of the user '${creator}'`, share) : undefined
}
