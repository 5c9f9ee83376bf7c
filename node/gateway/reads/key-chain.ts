/**
 * Reads the messages of one key. Each message stores the offset of the previous message with the same key, so the read
 * follows this chain backwards and never scans the stream.
 */
import { MeshError } from '../../../wire/errors.ts'
import type { OutgoingDelivery } from '../../../wire/frames/deliver.ts'
import type { OffsetRange } from '../../../wire/model/stream.ts'
import type { Machine } from '../../machine/index.ts'
import { PAGE_BYTES_MAX, type PartitionReader, pageBytesOf } from './partition-reader.ts'

/**
 * The most messages that one query visits while it follows a key's messages backwards through a stream. Each one that
 * is in a segment costs a binary search of the segment's pages.
 */
const LINKS_MAX = 256

export interface ChainSource {
  readonly machine: Pick<Machine, 'streams'>
  readonly reader: PartitionReader
}

/**
 * Asks for the messages with one key at the offsets `from` (inclusive) to `end` (exclusive) of a stream. They are read
 * backwards, beginning with the key's message at the offset `last`.
 */
export interface ChainQuery {
  readonly stream: string
  readonly key: string
  readonly from: number
  readonly end: number
  readonly last: number | undefined
}

export type Chain =
  | {
      readonly messages: readonly OutgoingDelivery[]
      readonly ranges: readonly OffsetRange[]
      /**
       * True if the result certainly has all of the key's messages in the requested range, because the read found an
       * older message of the key. If false, retention may have removed some of them.
       */
      readonly isWhole: boolean
    }
  /** The key has too many messages for one answer. The backward read must continue at the offset `earlier`. */
  | { readonly earlier: number }
  /** The key's message at the offset `lostUntil - 1` is lost on all members, so its earlier ones cannot be reached. */
  | { readonly lostUntil: number }

type Link =
  { readonly message: OutgoingDelivery; readonly previous: number | undefined } | { readonly lostUntil: number }

export async function readChain(source: ChainSource, { stream, key, from, end, last }: ChainQuery): Promise<Chain> {
  const messages: OutgoingDelivery[] = []
  const ranges: OffsetRange[] = []
  let [offset, bytes] = [last, 0]
  for (let links = 0; offset !== undefined && offset >= from; links++) {
    if (links === LINKS_MAX) return { earlier: offset }
    const link = await linkAt(source, stream, offset)
    if (link === undefined) break
    if ('lostUntil' in link) return link
    if (link.message.key !== key) throw new MeshError('Validation', `the message at offset ${offset} has another key`)
    if (offset < end && !source.machine.streams.isSkipped(stream, offset)) {
      bytes += pageBytesOf(link.message)
      if (bytes > PAGE_BYTES_MAX && messages.length > 0) return { earlier: offset }
      messages.push(link.message)
      ranges.push([0, offset, 1])
    }
    offset = link.previous
  }
  return { messages: messages.reverse(), ranges: ranges.reverse(), isWhole: offset !== undefined && offset < from }
}

/**
 * Reads the message at `offset`, and the offset of the previous message with the same key. Returns undefined if
 * retention has removed the message.
 */
async function linkAt({ machine, reader }: ChainSource, stream: string, offset: number): Promise<Link | undefined> {
  const makePlan = () => {
    const location = machine.streams.locationOf(stream, offset)
    if (location === undefined) return { ranges: [] }
    if (!('envelope' in location))
      return { ranges: [], sealed: { partition: 0, segment: location, offset, end: offset + 1, skipped: [] } }
    const position = location.position + offset - location.offset
    return { ranges: [{ partition: 0, offset, count: 1, index: location.index, position }], range: location }
  }
  const { plan, record, messages, lost } = await reader.readPlanned(stream, makePlan, 1)
  if (lost !== undefined) return { lostUntil: offset + 1 }
  const [range, found] = [record ?? plan.range, messages[0]]
  if (range === undefined || found === undefined) return undefined
  // Copy a sealed message, because a view would keep all the segment pages that were read in memory.
  const message = record === undefined ? found : { ...found, message: new Uint8Array(found.message) }
  return { message, previous: offset > range.offset ? offset - 1 : range.previous }
}
