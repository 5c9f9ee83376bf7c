/** The cursors of groups in a checkpoint. Their queues are stored like all others. */
import { addStreamGroup, type State } from '../state/state.ts'
import { CheckpointFormatError, type ChunkReader, Section } from './format.ts'
import { type Rows, TableRows } from './rows.ts'

const FIELDS = ['revision', 'missed', 'turn', 'takenMs', 'heldCount', 'heldBytes', 'fedMs'] as const
/** No pattern has this character. */
const SEPARATOR = '\0'

export function captureGroups({ groups }: State): Rows[] {
  const cursors = new TableRows(Section.groups, FIELDS.length, groups.size, 3)
  const offsets = new TableRows(Section.groupOffsets, 2)
  const removed = new TableRows(Section.removedUnread, 4)
  const unmatched = new TableRows(Section.unmatchedUnread, 4)
  for (const { queue, stream, cursor } of groups.values()) {
    cursors.row()
    for (const text of [queue.name, stream.name, cursor.match.join(SEPARATOR)]) cursors.text(text)
    for (const field of FIELDS) cursors.put(cursor[field])
    for (const offset of cursor.offsets) {
      offsets.row()
      offsets.put(queue.id)
      offsets.put(offset)
    }
    for (const [kind, sets] of [cursor.removed, cursor.removedDelayed].entries()) {
      for (const [key, values] of sets.entries())
        for (const value of values) removed.add([], [queue.id, kind, key, value])
    }
    for (const [partition, { offsets: set, checkedEnd }] of cursor.unmatched.partitions) {
      for (const span of [...set.spans, [checkedEnd, checkedEnd]]) unmatched.add([], [queue.id, partition, ...span])
    }
  }
  return [cursors, offsets, removed, unmatched]
}

export function restoreGroup(state: State, from: ChunkReader): void {
  const [queue, stream, match] = [state.queues.get(from.text()), state.streams.get(from.text()), from.text()]
  if (queue === undefined || stream === undefined || queue.group !== undefined) {
    throw new CheckpointFormatError('a group lacks its queue or its stream')
  }
  const { cursor } = addStreamGroup(state, queue, stream)
  cursor.match = match === '' ? [] : match.split(SEPARATOR)
  for (const field of FIELDS) cursor[field] = from.number()
}

export function restoreRemovedUnread({ groups }: State, from: ChunkReader): void {
  const cursor = groups.get(from.integer())?.cursor
  const sets = [cursor?.removed, cursor?.removedDelayed][from.integer()]
  const [key, value] = [from.integer(), from.integer()]
  if (sets === undefined || sets.has(key, value))
    throw new CheckpointFormatError('a removed message does not fit its group')
  sets.add(key, value)
}

export function restoreUnmatchedUnread({ groups }: State, from: ChunkReader): void {
  const [group, partition, first, end] = [groups.get(from.integer()), from.integer(), from.integer(), from.integer()]
  const next = group?.stream.partitions[partition]?.next ?? -1
  if (end > next || end < first || first < group!.cursor.unmatched.checkedEnd(partition)) {
    throw new CheckpointFormatError('unmatched messages do not fit their group')
  }
  group!.cursor.unmatched.add(partition, first, end)
}

export function restoreGroupOffset({ groups }: State, from: ChunkReader): void {
  const [group, offset] = [groups.get(from.integer()), from.integer()]
  if (group === undefined || offset > (group.stream.partitions[group.cursor.offsets.length]?.next ?? -1)) {
    throw new CheckpointFormatError('the offset of a group is not in its stream')
  }
  group.cursor.offsets.push(offset)
}
