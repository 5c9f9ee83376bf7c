/** Reads a page of one partition of a stream, counted back from an offset. */
import type { Client, StreamMessage, StreamStats } from '../../client/browser.ts'
import { endsOf } from '../../wire/model/stream.ts'

export interface PartitionPage {
  /** The newest message comes first. */
  readonly messages: readonly StreamMessage[]
  /** The `before` of the page with the next older messages. Undefined if there are none. */
  readonly older: number | undefined
}

/** Returns up to `max` messages whose offsets are below `before`. */
export async function readPartition(
  client: Client,
  { stream, partitions }: StreamStats,
  partition: number,
  before: number,
  max: number,
): Promise<PartitionPage> {
  const { first } = partitions[partition]!
  // The loop must find its last message, or it would wait for an open transaction.
  const end = Math.min(before, endsOf(partitions[partition]!).readableEnd)
  const start = Math.max(first, end - max)
  if (start >= end) return { messages: [], older: undefined }
  // A reader covers all partitions, so it begins at the end of the other ones.
  const offset = partitions.map((each, number) => (number === partition ? start : each.next))
  const messages: StreamMessage[] = []
  // The retention may have removed messages since the stats were read. The page then lacks them.
  for await (const message of client.stream(stream).read({ from: { offset }, follow: false, onGap() {} })) {
    if (message.partition !== partition) continue
    if (message.offset < end) messages.unshift(message)
    if (message.offset >= end - 1) break
  }
  return { messages, older: start > first && messages.at(-1)?.offset === start ? start : undefined }
}
