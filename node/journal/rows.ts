/** Gives the clients, queues, streams and texts of events their rows in the table of a block. Each gets one row a block. */
import { deliveredDestination, exchangeDestination, isForExchange } from '../../wire/model/destination.ts'
import type { Queue, RecordedActor, RecordedRange, Stream } from '../machine/index.ts'
import type { QueueRow } from './format.ts'
import type { OpenBlock } from './open-block.ts'

/** Compaction erases messages by their keys, so the journal keeps nothing of such a stream or its groups. */
export function erases({ kind }: Stream): boolean {
  return kind === 'compacted' || kind === 'store'
}

export function textRow(block: OpenBlock, text: string): number {
  const known = block.textRows.get(text)
  if (known !== undefined) return known
  const row = block.addRow(text, text.length)
  block.textRows.set(text, row)
  return row
}

/** The destination of a headers exchange has the message's headers, which are left out. */
export function topicRow(block: OpenBlock, destination: string): number {
  if (!isForExchange(destination)) return textRow(block, destination)
  const { topic, exchange = '' } = deliveredDestination(destination)
  return textRow(block, exchangeDestination({ exchange, keys: [topic] }))
}

export function clientRow(block: OpenBlock, actor: RecordedActor | undefined): number {
  if (actor === undefined) return 0
  const known = block.objectRows.get(actor)
  if (known !== undefined) return known
  const { id, name, user, protocol } = actor
  return remember(block, actor, block.addRow([id, name, user, protocol], name.length + user.length))
}

export function streamRow(block: OpenBlock, stream: Stream): number {
  const { name } = stream
  return block.objectRows.get(stream) ?? remember(block, stream, block.addRow({ stream: name }, name.length))
}

/** Dead letters get a row for each origin, since a message may be in one dead-letter queue once for each of its queues. */
export function queueRow(block: OpenBlock, queue: Queue, metadata?: RecordedRange['metadata']): number {
  const row = block.objectRows.get(queue) ?? remember(block, queue, addQueue(block, describe(queue)))
  const death = metadata?.isDead ? metadata.deaths[0] : undefined
  if (death === undefined) return row
  const { queue: name, owner } = death
  const key = JSON.stringify([row, name, owner])
  const origin = { queue: name, ...(owner !== undefined && { owner: { session: 0, user: owner } }) }
  return block.keyRows.getOrInsertComputed(key, () => addQueue(block, { ...describe(queue), origin }))
}

function describe({ id, name, owner, group }: Queue): QueueRow {
  return {
    id,
    queue: name,
    ...(owner && { owner: { session: owner.id, user: owner.user } }),
    ...(group && { stream: group.stream.name }),
  }
}

function addQueue(block: OpenBlock, row: QueueRow): number {
  return block.addRow(row, JSON.stringify(row).length)
}

export function recipientsRow(
  block: OpenBlock,
  queues: readonly Queue[],
  streams: readonly Stream[] | undefined,
): number {
  if (streams === undefined && queues.length === 1) return queueRow(block, queues[0]!)
  if (streams?.length === 1 && queues.length === 0) return streamRow(block, streams[0]!)
  // The machine caches its routes, so most publishes bring the same arrays again.
  const known = block.routeRows.get(queues)
  if (known !== undefined && known.streams === streams) return known.row
  const rows = [
    ...queues.map((queue) => queueRow(block, queue)),
    ...(streams ?? []).map((each) => streamRow(block, each)),
  ]
  const key = rows.join()
  const row = block.keyRows.getOrInsertComputed(key, () => block.addRow(rows, key.length))
  block.routeRows.set(queues, { streams, row })
  return row
}

function remember(block: OpenBlock, object: object, row: number): number {
  block.objectRows.set(object, row)
  return row
}
