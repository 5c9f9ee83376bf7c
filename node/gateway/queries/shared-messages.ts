/**
 * Answers the query `sharedMessages`, which says which messages of one stream are also in a second stream. A link's
 * runner uses it to compare its source with the sources of other links. The runner needs no permission to read these
 * other streams (ADR 54).
 */
import { MeshError } from '../../../wire/errors.ts'
import type { OutgoingDelivery } from '../../../wire/frames/deliver.ts'
import type { QueryRequest } from '../../../wire/frames/queries.ts'
import { endsOf, type SharedMessages, type StreamCursor } from '../../../wire/model/stream.ts'
import type { Machine } from '../../machine/index.ts'
import type { StreamReads } from '../reads/stream-reads.ts'

/**
 * The most offsets that one `sharedMessages` query scans. The search for a single message may exceed the limit, because
 * it must read all messages that were stored in the same millisecond.
 */
const SEARCHED_OFFSETS_MAX = 16_384
const BUCKET_WAIT_MS = 2_000

export async function findSharedMessages(
  reads: StreamReads,
  { streams }: Pick<Machine, 'streams'>,
  { name = '', cursor, other }: QueryRequest<'sharedMessages'>,
): Promise<SharedMessages> {
  const { messages, ranges } = await reads.read(name, cursor)
  const places = ranges.flatMap(([partition, first, count]) =>
    Array.from({ length: count }, (_, i) => [partition, first + i] as const),
  )
  const known = streams.metadata(other.name)
  const topics = new Set(messages.map(({ topic }) => topic))
  const boundMs = new Map([...topics].map((topic) => [topic, streams.boundSinceMs(other.name, topic)!]))
  const isBound = ({ topic, wallMs }: OutgoingDelivery) => boundMs.get(topic)! < wallMs
  // A message that matches no binding of the other stream may still have reached that stream in another way. So search
  // the stream for these messages.
  const unbound = known === undefined || known.isStore ? [] : messages.filter((each) => !isBound(each))
  const { searched, found } = await search(reads, other.name, unbound)
  const undecided = new Set(unbound.slice(searched))
  return {
    verdicts: messages.flatMap((each, i) =>
      undecided.has(each) ? [] : [[...places[i]!, isBound(each) || found.has(idOf(each))] as const],
    ),
    isSameStream: known?.id === other.id,
  }
}

/**
 * Reads the part of the stream `name` that spans the timestamps of `messages`, and returns the message ids in it. To
 * bound the work, the search may cover only the leading `messages`. `searched` says how many it has covered.
 */
async function search(reads: StreamReads, name: string, messages: readonly OutgoingDelivery[]) {
  const found = new Set<string>()
  if (messages.length === 0) return { searched: 0, found }
  for (let searched = messages.length; ; searched = Math.ceil(searched / 2)) {
    const times = messages.slice(0, searched).map(({ wallMs }) => wallMs)
    const last = await reads.infoAt(name, Math.max(...times) + 1)
    const { identity, partitions, completeFrom, offsetsAtTime } = await reads.infoAt(name, Math.min(...times))
    const offsets = [...offsetsAtTime!]
    const ends = partitions.map((each, i) => Math.min(endsOf(each).stable, last.offsetsAtTime![i] ?? 0))
    const left = () => ends.reduce((sum, end, i) => sum + Math.max(0, end - offsets[i]!), 0)
    if (searched > 1 && left() > SEARCHED_OFFSETS_MAX) continue
    const deletions = { keepsTombstones: true, ...(completeFrom && { deletionsFrom: completeFrom }) }
    for (let before = left(); before > 0; before = left()) {
      const page = await readPage(reads, name, { identity, offsets, ends, waitMs: BUCKET_WAIT_MS, ...deletions })
      for (const each of page.messages) found.add(idOf(each))
      for (const [i, offset] of page.offsets.entries()) offsets[i] = offset
      for (const [partition, offset, count] of page.gap ? [page.gap] : page.ranges) offsets[partition] = offset + count
      if (left() >= before) throw notReady()
    }
    return { searched, found }
  }
}

/** The user may lack the permission for this stream, so any MeshError becomes `Overloaded`, which reveals nothing. */
async function readPage(reads: StreamReads, name: string, cursor: StreamCursor) {
  try {
    return await reads.read(name, await new Promise((resolve) => reads.whenReadable(name, cursor, resolve)))
  } catch (error) {
    throw error instanceof MeshError ? notReady() : error
  }
}

function notReady(): MeshError {
  return new MeshError('Overloaded', 'the messages of the stream that is compared are not ready')
}

function idOf({ session, sequence, wallMs }: OutgoingDelivery): string {
  return `${session} ${sequence} ${wallMs}`
}
