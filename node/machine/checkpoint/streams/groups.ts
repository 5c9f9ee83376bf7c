/** The cursors of stream groups in a checkpoint. The queue of a group is stored like any other queue. */
import { addStreamGroup } from '../../state/state.ts'
import { NO_PROGRESS } from '../../stream/group-progress.ts'
import { allOf, byId, integer, joined, oneOf, queueByName, real, since, streamByName, text } from '../columns.ts'
import { ensure } from '../format/errors.ts'
import { flatMap, map } from '../snapshot-steps.ts'
import { type Sections, table } from '../table.ts'

const groupById = byId('stream group', (id, { state }) => state.groups.get(id))
const REMOVED_SETS = ['removed', 'removedDelayed'] as const

export const streamGroupSections = {
  groups: table({
    columns: {
      queue: queueByName,
      stream: streamByName,
      match: joined('\0'),
      ...allOf(['revision', 'missed', 'turn', 'takenMs', 'heldCount', 'heldBytes', 'backfilledMs'], real),
      reader: since(7, text, ''),
    },
    rows: ({ state }) =>
      map(state.groups.values(), ({ queue, stream, cursor, reader }) => ({ ...cursor, queue, stream, reader })),
    restore({ queue, stream, reader, ...fields }, { state }) {
      ensure(queue.group === undefined, 'a queue belongs to two stream groups')
      const group = addStreamGroup(state, queue, stream)
      group.reader = reader
      Object.assign(group.cursor, fields)
    },
  }),
  /** The offsets of each stream group's cursor: one row for each partition, in the order of the partitions. */
  groupOffsets: table({
    columns: { group: groupById, offset: integer },
    rows: ({ state }) =>
      flatMap(state.groups.values(), ({ queue, cursor }) =>
        map(cursor.offsets, (offset) => ({ group: queue, offset })),
      ),
    restore({ group: { stream, cursor }, offset }) {
      ensure(
        offset <= (stream.partitions[cursor.offsets.length]?.next ?? -1),
        'the offset of a group is not in its stream',
      )
      cursor.offsets.push(offset)
    },
  }),
  /**
   * The messages that were removed from a stream group before it read them. `key` and `value` are a partition and an
   * offset, or for a delayed message a log index and a position.
   */
  removedUnread: table({
    columns: { group: groupById, kind: oneOf(REMOVED_SETS, 'kind of removed message'), key: integer, value: integer },
    rows: ({ state }) =>
      flatMap(state.groups.values(), ({ queue: group, cursor }) =>
        flatMap(REMOVED_SETS, (kind) =>
          flatMap(cursor[kind].entries(), ([key, values]) => map(values, (value) => ({ group, kind, key, value }))),
        ),
      ),
    restore({ group: { cursor }, kind, key, value }) {
      ensure(!cursor[kind].has(key, value), 'a removed message is there twice')
      cursor[kind].add(key, value)
    },
  }),
  /**
   * The ranges of unread offsets that a stream group's topic filter (`match`) excludes. The last row of each partition
   * is an empty range. It marks the first offset that has not been checked against the filter.
   */
  unmatchedUnread: table({
    columns: { group: groupById, partition: integer, first: integer, end: integer },
    rows: ({ state }) =>
      flatMap(state.groups.values(), ({ queue: group, cursor }) =>
        flatMap(cursor.unmatched.partitions, ([partition, { offsets, checkedEnd }]) =>
          map([...offsets.spans, [checkedEnd, checkedEnd] as const], ([first, end]) => ({
            group,
            partition,
            first,
            end,
          })),
        ),
      ),
    restore({ group: { stream, cursor }, partition, first, end }) {
      const next = stream.partitions[partition]?.next ?? -1
      const isInOrder = cursor.unmatched.checkedEnd(partition) <= first && first <= end && end <= next
      ensure(isInOrder, 'unmatched messages do not fit their group')
      cursor.unmatched.add(partition, first, end)
    },
  }),
} satisfies Sections

/** Kafka's committed offsets and Redis groups share these columns. */
export const progressColumns = {
  read: since(6, real, NO_PROGRESS.read),
  missed: since(6, real, NO_PROGRESS.missed),
  countedTo: since(6, integer, NO_PROGRESS.countedTo),
}
