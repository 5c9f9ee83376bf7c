/** The keyspace in a checkpoint: the ends of lists, the ids and deleted messages of streams, and their reader groups. */
import { idText, isIdText, readId } from '../../../wire/redis/entry-id.ts'
import { listEnds } from '../../../wire/redis/operations.ts'
import { blockPop } from '../redis/rules/blocked-pops.ts'
import { keyStateOf, objectAt } from '../redis/rules/key-names.ts'
import { type PendingEntry, type RedisConsumer, RedisGroup } from '../redis/state/group.ts'
import type { Queue, State, Stream } from '../state/state.ts'
import type { CaptureSteps, Capturing } from './capture-steps.ts'
import { CheckpointFormatError, type ChunkReader, type ChunkWriter, Section } from './format.ts'
import { progressColumns, readProgress } from './kafka/groups.ts'
import { type Rows, TABLE_WORK, TableRows } from './rows.ts'

export function* captureKeyspace(state: State, steps: CaptureSteps): Capturing<Rows[]> {
  const { queues, streams } = state
  const lists = new TableRows(Section.lists, 2, 0, 1)
  const ids = new TableRows(Section.streamIds, 0, 0, 3)
  const deleted = new TableRows(Section.deletedSpans, 2, 0, 1)
  const groups = new TableRows(Section.redisGroups, 1 + progressColumns(state).length, 0, 3)
  const consumers = new TableRows(Section.readerConsumers, 2, 0, 3)
  const pending: Rows[] = []
  yield* steps.each(queues.values(), ({ name, pushedAt, isTransient }) => {
    if (pushedAt !== undefined) lists.add([name], [listEnds.indexOf(pushedAt), Number(isTransient)])
  })
  for (const { name, partitions, redisGroups } of streams.values()) {
    const first = partitions[0]!
    if (first.lastId !== undefined) ids.add([name, idText(first.lastId), idText(first.maxDeletedId)], [])
    for (const span of first.deleted?.spans ?? []) deleted.add([name], span)
    for (const group of redisGroups.values()) {
      groups.add(
        [name, group.name, idText(group.lastId)],
        [group.offset ?? Number.POSITIVE_INFINITY, ...progressColumns(state, group.progress)],
      )
      for (const consumer of group.consumers.values()) {
        consumers.add([name, group.name, consumer.name], [consumer.seenMs, consumer.activeMs])
      }
      if (group.pending.size > 0) pending.push(new PendingRows(name, group))
    }
  }
  return [lists, ids, deleted, groups, consumers, ...pending, yield* keyStateRows(state, steps), blockedPopRows(state)]
}

function* keyStateRows({ queues, streams }: State, steps: CaptureSteps): Capturing<Rows> {
  const rows = new TableRows(Section.keyStates, 9, 0, 1)
  const objects: (Queue | Stream)[] = []
  yield* steps.each([...queues.values(), ...streams.values()], (object) => {
    if (object.asKey !== undefined) objects.push(object)
  })
  // The default dead-letter queue has another position in the table after a restore.
  objects.sort((a, b) => a.id - b.id)
  yield* steps.each(objects, ({ name, asKey }) => {
    const { sharesName, expiry, expiresInUse, poppedAt, wasPopAMove, frontPushes, activeUntilMs, forgottenAtTrim } =
      asKey!
    const end = poppedAt === undefined ? 0 : 1 + listEnds.indexOf(poppedAt)
    const ofList = [end, Number(wasPopAMove), frontPushes]
    const ofStream = [activeUntilMs, forgottenAtTrim.count, forgottenAtTrim.end]
    rows.add([name], [Number(sharesName), expiry.atMs, Number(expiresInUse), ...ofList, ...ofStream])
  })
  return rows
}

function blockedPopRows({ blockedPops }: State): Rows {
  const rows = new TableRows(Section.blockedPops, 2, 0, 1)
  for (const [session, { names, timeout }] of blockedPops.bySession) {
    for (const name of names) rows.add([name], [session, timeout.atMs])
  }
  return rows
}

/** The pending entries of one group. An empty text stands for the consumer of the row before. */
class PendingRows implements Rows {
  readonly section = Section.pendingEntries
  readonly #head: readonly string[]
  readonly #entries: readonly PendingEntry[]
  #row = 0
  #consumer: RedisConsumer | undefined

  constructor(stream: string, { name, pending }: RedisGroup) {
    this.#head = [stream, name]
    this.#entries = pending.toArray()
  }

  get isDone(): boolean {
    return this.#row === this.#entries.length
  }

  begin(out: ChunkWriter): void {
    for (const text of this.#head) out.text(text)
    this.#consumer = undefined
  }

  write(out: ChunkWriter): void {
    const { id, offset, consumer, deliveredMs, deliveries } = this.#entries[this.#row++]!
    out.text(consumer === this.#consumer ? '' : consumer.name)
    out.text(idText(id))
    for (const value of [offset, deliveredMs, deliveries]) out.number(value)
    out.count(2 * TABLE_WORK)
    this.#consumer = consumer
  }
}

export function restorePendingEntries(state: State, rows: number, from: ChunkReader): void {
  const group = groupAt(state, from)
  let consumer: RedisConsumer | undefined
  for (let row = 0; row < rows; row++) {
    const name = from.text()
    consumer = present(name === '' ? consumer : group.consumers.get(name))
    group.hold({
      id: idAt(from),
      offset: from.integer(),
      consumer,
      deliveredMs: from.number(),
      deliveries: from.integer(),
    })
  }
}

/** Reads one row of each section. */
export const keyspaceSections: Partial<Record<number, (state: State, from: ChunkReader) => void>> = {
  [Section.lists]({ queues }, from) {
    const queue = present(queues.get(from.text()))
    queue.pushedAt = present(listEnds[from.integer()])
    queue.isTransient = from.flag()
  },
  [Section.keyStates](state, from) {
    const key = keyStateOf(present(objectAt(state, from.text())))
    key.sharesName = from.flag()
    const expiresMs = from.number()
    if (Number.isFinite(expiresMs)) state.timers.set(key.expiry, expiresMs)
    key.expiresInUse = from.flag()
    key.poppedAt = listEnds[from.integer() - 1]
    key.wasPopAMove = from.flag()
    key.frontPushes = from.integer()
    key.activeUntilMs = from.number()
    key.forgottenAtTrim = { count: from.integer(), end: from.integer() }
  },
  [Section.blockedPops](state, from) {
    const name = from.text()
    blockPop(state, present(state.sessions.get(from.integer())), [name], from.number())
  },
  [Section.streamIds](state, from) {
    const partition = present(streamAt(state, from).partitions[0])
    partition.lastId = idAt(from)
    partition.maxDeletedId = idAt(from)
  },
  [Section.deletedSpans](state, from) {
    const partition = present(streamAt(state, from).partitions[0])
    const [first, end] = [from.integer(), from.integer()]
    const isInOrder = first > (partition.deleted?.spans.at(-1)?.[1] ?? partition.first)
    if (!isInOrder || first >= end || end > partition.next) {
      throw new CheckpointFormatError('deleted messages are not in their partition')
    }
    partition.delete(first, end)
  },
  [Section.redisGroups](state, from) {
    const { redisGroups } = streamAt(state, from)
    const name = from.text()
    if (redisGroups.has(name)) throw new CheckpointFormatError('a reader group is there twice')
    const group = new RedisGroup(name, state.redisGroupTotals)
    group.lastId = idAt(from)
    const offset = from.number()
    group.offset = Number.isFinite(offset) ? offset : undefined
    group.progress = readProgress(state, from)
    redisGroups.set(name, group)
  },
  [Section.readerConsumers](state, from) {
    const [group, name] = [groupAt(state, from), from.text()]
    if (group.consumers.has(name)) throw new CheckpointFormatError('a consumer is there twice')
    group.addConsumer(name, from.number(), from.number())
  },
}

function streamAt({ streams }: State, from: ChunkReader): Stream {
  return present(streams.get(from.text()))
}

function groupAt(state: State, from: ChunkReader): RedisGroup {
  return present(streamAt(state, from).redisGroups.get(from.text()))
}

function idAt(from: ChunkReader): bigint {
  const text = from.text()
  if (!isIdText(text)) throw new CheckpointFormatError('an id of a message is invalid')
  return readId(text)
}

function present<T>(item: T | undefined): T {
  if (item === undefined) throw new CheckpointFormatError('a row refers to a part of the keyspace that is not there')
  return item
}
