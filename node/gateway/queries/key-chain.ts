/**
 * Reads the messages of one key. Each message stores the offset of the previous message with the same key, so the read
 * follows this chain backwards and never scans the stream.
 */
import { MeshError } from '../../../wire/errors.ts'
import type { OutgoingDelivery } from '../../../wire/frames/deliver.ts'
import type { OffsetRange } from '../../../wire/model/stream.ts'
import type { Machine } from '../../machine/index.ts'
import type { SegmentReader } from '../../streams/segment-reader.ts'
import { messageOf, PAGE_BYTES_MAX, pageBytesOf, type StreamBodies } from './stream-bodies.ts'

/** The most links that one query follows. Each link into a segment costs a binary search of the segment's pages. */
const LINKS_MAX = 256

export interface ChainSource {
  readonly machine: Pick<Machine, 'streams'>
  readonly bodies: StreamBodies
  readonly segments: SegmentReader
}

/** Asks for the key's messages from `from` (inclusive) to `end` (exclusive). The walk starts at the message `last`. */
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
      /** Whether the chain has reached an offset below `from`. If not, retention may have removed its beginning. */
      readonly isWhole: boolean
    }
  /** The chain is too long for one answer, and continues at this offset. */
  | { readonly earlier: number }
  /**
   * The message just below `lostUntil` is missing. With `isFinal`, it is lost from a segment for good. Otherwise it is
   * missing from this node's log, and with `isLost` from the logs of all members.
   */
  | { readonly lostUntil: number; readonly isFinal: boolean; readonly isLost?: boolean | undefined }

interface Link {
  readonly message: OutgoingDelivery
  readonly previous: number | undefined
}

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

/** Reads the message at `offset` and its link to the previous one. Undefined if retention has removed the message. */
async function linkAt({ machine, bodies, segments }: ChainSource, stream: string, offset: number) {
  const location = machine.streams.placeOf(stream, offset)
  if (location === undefined) return undefined
  const linked = (message: OutgoingDelivery, run: { offset: number; previous: number | undefined }): Link => {
    return { message, previous: offset > run.offset ? offset - 1 : run.previous }
  }
  if ('envelope' in location) {
    const position = location.position + offset - location.offset
    const { messages, isLost } = await bodies.logged([
      { partition: 0, offset, count: 1, index: location.index, position },
    ])
    return messages[0] === undefined ? { lostUntil: offset + 1, isFinal: false, isLost } : linked(messages[0], location)
  }
  const read = await segments.read(location, offset, 1, 1)
  if (!('runs' in read)) return { lostUntil: offset + 1, isFinal: true }
  const run = read.runs[0]!
  const message = messageOf(run, offset - run.offset)
  // Copy the message, because a view would keep all the segment pages that were read in memory.
  return linked({ ...message, message: new Uint8Array(message.message) }, run)
}
