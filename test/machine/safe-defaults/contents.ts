/** What the queues, streams and stores hold between two entries, and which of their settings delete by themselves. */
import { type MessageRange, partOf } from '../../../node/machine/backlog/order-key.ts'
import { overflowOf, ttlOf } from '../../../node/machine/delivery/enqueue.ts'
import type { FlowJob } from '../../../node/machine/flows/table.ts'
import { keyExpiresMs } from '../../../node/machine/redis/rules/key-names.ts'
import { type Queue, type State, type Stream, settingOf } from '../../../node/machine/state/state.ts'
import { fieldExpiryOf, isKey } from '../../../node/machine/stream/key-directory.ts'
import { DEAD_LETTERS } from '../../../wire/model/names.ts'

const EVERYTHING = { first: 0, last: Number.POSITIVE_INFINITY, needsOrderKey: false }

export interface Held {
  /** Identifies the message. Its copies in other queues have the same id. */
  readonly id: string
  /** The consumer that has it in flight. */
  readonly consumer?: number
  readonly isPending?: boolean
  readonly hasTtl?: boolean
  readonly job?: FlowJob<Queue> | undefined
}

export type Contents = ReturnType<typeof contentsOf>
export type QueueContents = ReturnType<typeof queueContents>
export type StreamContents = ReturnType<typeof streamContents>

export function idsOf({ index, position, count }: Pick<MessageRange, 'index' | 'position' | 'count'>): string[] {
  return Array.from({ length: count }, (_, i) => `${index}:${position + i}`)
}

export function contentsOf(state: State) {
  const { streamDeadLetters: waiting, queues, streams, sessions, totals, timeMs } = state
  const forStreams = waiting.streamIds.flatMap((id) => [...waiting.of(id)!.messages.snapshot()!.rows()])
  return {
    timeMs,
    totals: { ...totals },
    sessions: new Map([...sessions].map(([id, { protocol, lastSequence }]) => [id, { protocol, lastSequence }])),
    queues: [...queues.values()].filter(({ group }) => group === undefined).map((each) => queueContents(state, each)),
    /** The messages of a stream's group stay in the stream. But a dead letter may be moved back to its group. */
    groups: [...queues.values()].filter(({ group }) => group !== undefined).map((each) => queueContents(state, each)),
    streams: [...streams.values()].map((each) => streamContents(state, each)),
    /** The dead letters that wait to be copied into a stream. */
    forStreams: forStreams.flatMap(({ range }) => idsOf(range)),
  }
}

function queueContents(state: State, queue: Queue) {
  const messages: Held[] = []
  const add = (range: MessageRange, place: Partial<Held>) => {
    const hasTtl = Number.isFinite(range.metadata?.ttlMs)
    for (const [i, id] of idsOf(range).entries()) {
      const job = queue.flowJobs && state.flows.at(queue, partOf(range, i, 1))
      messages.push({ id, hasTtl, job, ...place })
    }
  }
  queue.backlog.search(EVERYTHING, (range, part) => add(range, { isPending: part === 'pending' }))
  const ended = [...state.work].flatMap((item) => (item.type === 'return' ? [item.about] : []))
  for (const { id, open, queue: from } of new Set([...state.consumers.values(), ...ended])) {
    for (let row = open.startRow; from === queue && row < open.endRow; row++)
      if (open.isOpen(row)) add(open.rangeAt(row, row + 1), { consumer: id })
  }
  const { id, name, published, durable, owner, isTransient } = queue
  return {
    ...{ id, name, published, messages, isTransient, keyExpiresMs: keyExpiresMs(queue) },
    isTemporary: !durable || owner !== undefined || settingOf(state, queue, 'expiresMs') !== undefined,
    isExclusive: owner !== undefined,
    hasLimit: Number.isFinite(ttlOf(state, queue)) || overflowOf(state, queue) === 'drop-oldest',
    // model/safe-defaults.ts asserts in which cases such a setting may delete a dead letter.
    mayDropDeadLetters:
      name === DEAD_LETTERS ||
      settingOf(state, queue, 'deadLetter') !== undefined ||
      !!settingOf(state, queue, 'deleteExpired'),
  }
}

function streamContents({ downtime, timeMs, wallMs }: State, stream: Stream) {
  const { id, name, kind, effectiveRetention: retention } = stream
  const partitions = stream.partitions.map((partition) => {
    const { first, next, oldest, cleaning } = partition
    const open = new Map<number, number>()
    for (const [producer, spans] of partition.transactions.open)
      open.set(
        producer,
        spans.reduce((sum, [from, end]) => sum + Math.max(0, end - Math.max(from, first)), 0),
      )
    return {
      first,
      next,
      open,
      confirmed: partition.countFrom(0),
      oldestMs: oldest?.lastMs,
      isCleaned: cleaning !== undefined,
    }
  })
  const rows = [...(stream.compacted?.rows.from(0) ?? [])].filter(
    (row) => isKey(row) && !row.isTombstone && row.replacedBy === Infinity,
  )
  const keys = new Map(
    rows.map((row) => {
      // A hash goes with its last field.
      const expiresMs = Math.min(downtime.expiryOf(row), fieldExpiryOf(row) - wallMs + timeMs)
      return [row.key, { expiresMs, size: typeof row.value === 'object' && 'size' in row.value ? row.value.size : 0 }]
    }),
  )
  return { id, name, kind, retention, partitions, keys, keyExpiresMs: keyExpiresMs(stream) }
}
