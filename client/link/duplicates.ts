/** Searches a link's destination for messages that the link has yet to copy, and would therefore duplicate. */
import { limits } from '../../wire/limits.ts'
import { withCreationTime } from '../../wire/message/kafka-properties.ts'
import { hashOf } from '../../wire/model/links/hash.ts'
import { endsOf } from '../../wire/model/stream.ts'
import { type Decoded, decode, type Hop } from './hops.ts'
import { type EndState, type LinkEnd, lagOf, type StoredMessage, streamIdOf } from './link-end.ts'

/** The assumed maximum lag of the destination cluster's clock behind the source cluster's clock. */
export const CLOCK_SKEW_MS = 60_000
/**
 * How much later a transactional Kafka record can reach the streams that are bound to its topic. Those streams get the
 * record only when the transaction commits.
 */
const TRANSACTION_MS_MAX = limits.transactionMsMax
/** How many offsets are read per partition to find the oldest uncopied message. An offset may have no message. */
const HEAD_OFFSETS = 16

export interface Search {
  readonly source: LinkEnd
  readonly destination: LinkEnd
  readonly offsets: readonly number[]
  /** For each partition of the destination, the offset at which the search for duplicates begins. */
  readonly searchFrom: readonly number[]
  /** Whether the search includes the messages that were copied from the source cluster's stream with this id. */
  readonly isSuspect: (streamId: number) => boolean
}

interface Copy {
  readonly message: StoredMessage
  readonly hop: Hop
}

/** Searches for a message that the link would duplicate in its destination. Returns an error text if there is one. */
export async function findDuplicate(search: Search, from: EndState, to: EndState): Promise<string | undefined> {
  const { source, destination, offsets, searchFrom, isSuspect } = search
  const ends = to.partitions.map((each) => endsOf(each).stable)
  if (lagOf(from, offsets) === 0 || lagOf(to, searchFrom) === 0) return undefined
  const oldestMs = await oldestMsOf(source, from, offsets)
  const start = latest(
    searchFrom,
    await destination.offsetsAt(Math.max(0, oldestMs - TRANSACTION_MS_MAX - CLOCK_SKEW_MS)),
  )
  for await (const page of destination.pages(to, start, ends)) {
    const copies = new Map<string, Copy[]>()
    const times: number[] = []
    for (const message of page) {
      const decoded = decode(message)
      if (decoded instanceof Error) continue
      const hop = decoded.hops.at(-1)
      if (hop?.[0] !== from.cluster || !isSuspect(streamIdOf(hop[1]))) continue
      const [, , , , into, id] = hop[4] ?? []
      // Ignore messages that another link has copied directly into this destination from a different source stream. The
      // runner filters such duplicates while it copies.
      if (id && into === streamIdOf(to.identity) && streamIdOf(hop[1]) !== streamIdOf(from.identity)) continue
      const slackMs = recordOf(decoded) && streamIdOf(hop[1]) !== streamIdOf(from.identity) ? TRANSACTION_MS_MAX : 0
      if (hop[3] + slackMs < oldestMs) continue
      const fingerprint = fingerprintOf(message, decoded, hop[3])
      if (!copies.get(fingerprint)?.push({ message, hop })) copies.set(fingerprint, [{ message, hop }])
      times.push(hop[3] - slackMs, hop[3] + slackMs)
    }
    if (times.length === 0) continue
    const [first, end] = [
      await source.offsetsAt(Math.max(0, Math.min(...times))),
      await source.offsetsAt(Math.max(...times) + 1),
    ]
    for await (const originals of source.pages(from, latest(offsets, first), end)) {
      for (const original of originals) {
        const decoded = decode(original)
        if (decoded instanceof Error) continue
        const alike = copies.get(fingerprintOf(original, decoded, original.row.wallMs))
        const copy = alike?.find((each) => isCopyOf(each, original, from))
        if (copy === undefined) continue
        const where = `offset ${copy.message.offset} of partition ${copy.message.partition}`
        return `'${to.stream}' already has messages of '${from.stream}' from another link, such as at ${where}`
      }
    }
  }
  return undefined
}

async function oldestMsOf(source: LinkEnd, from: EndState, offsets: readonly number[]): Promise<number> {
  const start = latest(
    offsets,
    from.partitions.map(({ first }) => first),
  )
  const ends = start.map((offset) => offset + HEAD_OFFSETS)
  let oldestMs = Number.POSITIVE_INFINITY
  for await (const page of source.pages(from, start, ends)) {
    for (const { row } of page) oldestMs = Math.min(oldestMs, row.wallMs)
  }
  return Number.isFinite(oldestMs) ? oldestMs : 0
}

/** Returns a fingerprint that a message shares with its copies, made of its timestamp, body and key. */
function fingerprintOf({ row }: StoredMessage, decoded: Decoded, storedMs: number): string {
  const [{ body }, record] = [decoded, recordOf(decoded)]
  return `${record ? hashOf(withCreationTime(record, storedMs)) : storedMs} ${body.length} ${hashOf(body)} ${row.key}`
}

/** Returns a message's encoded Kafka timestamp and headers, or undefined if the message has none. */
function recordOf({ properties }: Decoded): Uint8Array | undefined {
  return properties?.kafka instanceof Uint8Array ? properties.kafka : undefined
}

function isCopyOf({ message, hop }: Copy, { partition, offset, row }: StoredMessage, from: EndState): boolean {
  const [, identity, , , place] = hop
  if (streamIdOf(identity) === streamIdOf(from.identity))
    return place === undefined ? hop[3] === row.wallMs : place[1] === partition && place[2] === offset
  // The topics may differ, since a link renames a topic that equals the name of its source stream.
  return row.topic === message.row.topic || row.topic === place?.[0]
}

function latest(some: readonly number[], all: readonly number[]): number[] {
  return all.map((offset, partition) => Math.max(offset, some[partition] ?? 0))
}
