/**
 * The state of Redis's lists and streams in a checkpoint: entry ids, deleted entries, groups, expiry and blocked pops.
 */
import { idText, isIdText, readId } from '../../../wire/redis/entry-id.ts'
import { listEnds } from '../../../wire/redis/operations.ts'
import {
  byId,
  byName,
  converted,
  flag,
  integer,
  NEVER,
  oneOf,
  optional,
  queueByName,
  real,
  since,
  streamByName,
  text,
  timer,
} from '../checkpoint/columns.ts'
import type { ChunkWriter } from '../checkpoint/format/chunk-writer.ts'
import { ensure, present } from '../checkpoint/format/errors.ts'
import { ListRows, TABLE_WORK } from '../checkpoint/rows.ts'
import { concat, type Found, flatMap, map } from '../checkpoint/snapshot-steps.ts'
import { progressColumns } from '../checkpoint/streams/groups.ts'
import { partitionAt } from '../checkpoint/streams/streams.ts'
import { type Sections, table } from '../checkpoint/table.ts'
import { blockPop } from '../lifecycle/blocked-pops.ts'
import type { Queue, State, Stream } from '../state/state.ts'
import { ConfirmedIds } from '../stream/confirmed-ids.ts'
import { keyStateOf, objectAt } from './rules/key-names.ts'
import { type PendingEntry, type RedisConsumer, RedisGroup } from './state/group.ts'
import { groupsOf, groupTotalsOf } from './state/redis.ts'

function parseId(stored: string): bigint {
  ensure(isIdText(stored), 'an id of a message is invalid')
  return readId(stored)
}

const entryId = converted(text, idText, parseId)
const optionalEntryId = converted(
  text,
  (id: bigint | undefined) => (id === undefined ? '' : idText(id)),
  (stored) => (stored === '' ? undefined : parseId(stored)),
)

function restoredIdsOf(stream: Stream): ConfirmedIds {
  const partition = partitionAt({ stream, partition: 0 })
  partition.confirmedIds ??= new ConfirmedIds()
  return partition.confirmedIds
}

export const redisSections = {
  lists: table({
    columns: { queue: queueByName, pushedAt: oneOf(listEnds, 'end of a list'), isTransient: flag },
    rows: ({ state }) =>
      map(
        state.queues.values(),
        (queue) => queue.pushedAt && { queue, pushedAt: queue.pushedAt, isTransient: queue.isTransient },
      ),
    restore: ({ queue, ...fields }) => Object.assign(queue, fields),
  }),
  streamIds: table({
    columns: {
      stream: streamByName,
      lastId: optionalEntryId,
      maxDeletedId: entryId,
      newestConfirmedId: since(6, entryId, 0n),
      isOutOfIds: since(6, flag, false),
    },
    rows: ({ state }) =>
      map(state.streams.values(), (stream) => {
        const { lastId, maxDeletedId, confirmedIds, isOutOfIds } = stream.partitions[0]!
        const newestConfirmedId = confirmedIds?.newest ?? 0n
        const hasIds = lastId !== undefined || newestConfirmedId > 0n
        return hasIds ? { stream, lastId, maxDeletedId, newestConfirmedId, isOutOfIds } : undefined
      }),
    restore({ stream, newestConfirmedId, ...ids }) {
      Object.assign(partitionAt({ stream, partition: 0 }), ids)
      if (newestConfirmedId > 0n) restoredIdsOf(stream).newest = newestConfirmedId
    },
  }),
  transactionIds: table({
    columns: { stream: streamByName, producer: integer, startId: entryId, readableId: entryId, lastId: entryId },
    rows: ({ state }) =>
      flatMap(state.streams.values(), (stream) =>
        flatMap(stream.partitions[0]!.confirmedIds?.open ?? [], ([producer, { startId, readableId, lastIds }]) =>
          map(lastIds, (lastId) => ({ stream, producer, startId, readableId, lastId })),
        ),
      ),
    restore({ stream, producer, startId, readableId, lastId }) {
      const { open } = restoredIdsOf(stream)
      open.getOrInsertComputed(producer, () => ({ startId, readableId, lastIds: [] })).lastIds.push(lastId)
    },
  }),
  deletedSpans: table({
    columns: { stream: streamByName, first: integer, end: integer },
    rows: ({ state }) =>
      flatMap(state.streams.values(), (stream) =>
        map(stream.partitions[0]!.deleted?.spans ?? [], ([first, end]) => ({ stream, first, end })),
      ),
    restore({ stream, first, end }) {
      const partition = partitionAt({ stream, partition: 0 })
      const isInOrder = first > (partition.deleted?.spans.at(-1)?.[1] ?? partition.first)
      ensure(isInOrder && first < end && end <= partition.next, 'deleted messages are not in their partition')
      partition.delete(first, end)
    },
  }),
  redisGroups: table({
    columns: {
      stream: streamByName,
      name: text,
      lastId: entryId,
      offset: optional(real, NEVER),
      creator: since(6, text, ''),
      ...progressColumns,
      entriesRead: since(10, optional(real, NEVER), undefined),
    },
    rows: ({ state }) =>
      inGroups(state, ({ name, lastId, offset, creator, progress, entriesRead }, stream) => [
        { stream, name, lastId, offset, creator, entriesRead, ...progress },
      ]),
    restore({ stream, name, lastId, offset, creator, entriesRead, ...progress }, { state }) {
      const redisGroups = groupsOf(stream)
      ensure(!redisGroups.has(name), 'a Redis group is there twice')
      redisGroups.set(
        name,
        Object.assign(new RedisGroup(name, groupTotalsOf(state), creator), { lastId, offset, progress, entriesRead }),
      )
    },
  }),
  readerConsumers: table({
    columns: { stream: streamByName, group: text, name: text, seenMs: real, activeMs: real },
    rows: ({ state }) =>
      inGroups(state, ({ name: group, consumers }, stream) =>
        map(consumers.values(), ({ name, seenMs, activeMs }) => ({ stream, group, name, seenMs, activeMs })),
      ),
    restore({ stream, group: groupName, name, seenMs, activeMs }) {
      const group = present(groupsOf(stream).get(groupName), 'Redis group')
      ensure(!group.consumers.has(name), 'a consumer is there twice')
      group.addConsumer(name, seenMs, activeMs)
    },
  }),
  pendingEntries: {
    snapshot: ({ state }) =>
      inGroups(state, ({ name, pending }, stream) => {
        const entries = pending.toArray()
        return [new ListRows([stream.name, name], entries.length, (row) => entries[row]!, writePendingEntry)]
      }),
    restore(from, rows, into) {
      const group = present(groupsOf(streamByName.read(from, into)).get(from.text()), 'Redis group')
      let consumer: RedisConsumer | undefined
      for (let row = 0; row < rows; row++) {
        const name = from.text()
        consumer = present(name === '' ? consumer : group.consumers.get(name), 'Redis consumer')
        const [id, offset] = [entryId.read(from, into), from.integer()]
        group.hold({ id, offset, consumer, deliveredMs: from.number(), deliveries: from.integer() })
      }
    },
  },
  keyStates: table({
    columns: {
      object: byName('queue or stream', (name, state) => objectAt(state, name)),
      sharesName: flag,
      expiry: timer,
      expiresInUse: flag,
      poppedAt: oneOf([undefined, ...listEnds], 'end of a list'),
      wasPopAMove: flag,
      frontPushes: integer,
      activeUntilMs: real,
      hadGroup: flag,
      forgottenCount: integer,
      forgottenEnd: integer,
    },
    *rows({ state }) {
      const objects: (Queue | Stream)[] = []
      for (const object of concat<Queue | Stream>(state.queues.values(), state.streams.values())) {
        if (object.asKey !== undefined) objects.push(object)
        yield undefined
      }
      // Sort by id, so that all replicas write the same rows. The order of the map of queues would not do, since a
      // restore changes the place of the default dead-letter queue in it.
      objects.sort((a, b) => a.id - b.id)
      yield* map(objects, (object) => {
        const key = keyStateOf(object)
        return { ...key, object, forgottenCount: key.forgottenAtTrim.count, forgottenEnd: key.forgottenAtTrim.end }
      })
    },
    restore({ object, expiry, forgottenCount, forgottenEnd, ...fields }, { state }) {
      const key = Object.assign(keyStateOf(object), fields)
      key.forgottenAtTrim = { count: forgottenCount, end: forgottenEnd }
      state.timers.setNoLater(key.expiry, expiry)
    },
  }),
  blockedPops: table({
    columns: { name: text, session: byId('session', (id, { state }) => state.sessions.get(id)), timeout: timer },
    rows: ({ state }) =>
      flatMap(state.blockedPops.bySession, ([id, { names, timeout }]) =>
        map(names, (name) => ({ name, session: { id }, timeout })),
      ),
    restore: ({ name, session, timeout }, { state }) => blockPop(state, session, [name], timeout),
  }),
  keyCreations: table({
    columns: { hash: integer, index: integer },
    rows: ({ state }) => state.keyCreations.rows(),
    restore: ({ hash, index }, { state }) => state.keyCreations.add(hash, index),
  }),
} satisfies Sections

function inGroups<R>({ streams }: State, rowsOf: (group: RedisGroup, stream: Stream) => Found<R>): Found<R> {
  return flatMap(streams.values(), (stream) => flatMap(groupsOf(stream).values(), (group) => rowsOf(group, stream)))
}

/** Writes a pending entry of a Redis group. The consumer's name is left empty if the previous row has the same one. */
function writePendingEntry(out: ChunkWriter, entry: PendingEntry, previous: PendingEntry | undefined): void {
  out.text(entry.consumer === previous?.consumer ? '' : entry.consumer.name)
  out.text(idText(entry.id))
  for (const value of [entry.offset, entry.deliveredMs, entry.deliveries]) out.number(value)
  out.count(2 * TABLE_WORK)
}
