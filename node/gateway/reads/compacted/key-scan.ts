/** Reads the keys of a compacted partition page by page, without blocking the event loop. */
import type { Clock } from '../../../../raft/index.ts'
import { releaseBuffer } from '../../../../wire/collections/buffer-pool.ts'
import { nextTurn, TimeSlice } from '../../../base/time-slice.ts'
import type { CleaningView } from '../../../machine/index.ts'
import { Codec } from '../../../record-batches/compression.ts'
import { type KeyedMessage, keyOfMessage, keysOfBatch } from '../../../streams/cleaning/keys.ts'
import { PAGE_BYTES_MAX, type PartitionReader } from '../partition-reader.ts'

const CODECS = Object.values(Codec)

export interface KeySource {
  readonly clock: Pick<Clock, 'now' | 'defer'>
  readonly reader: Pick<PartitionReader, 'read'>
}

/** Visits the next committed messages, and returns the offset after them. Lost messages are skipped. */
export async function visitKeys(
  { clock, reader }: KeySource,
  view: CleaningView,
  from: number,
  end: number,
  visit: (message: KeyedMessage) => void,
): Promise<number> {
  const target = { stream: view.stream.name, streamId: view.stream.id, partition: view.number }
  const page = await reader.read({
    ...target,
    offset: from,
    end,
    bytesMax: PAGE_BYTES_MAX,
    withAborted: false,
    codecs: CODECS,
  })
  if (page.lost !== undefined) return page.lost[1] + page.lost[2]
  await nextTurn(clock)
  const slice = new TimeSlice(clock)
  let [row, offset] = [0, from]
  for (const [, first, count] of page.ranges) {
    for (offset = first; offset < first + count;) {
      const stored = page.messages[row++]!
      if (stored.records === undefined) visit(keyOfMessage(view, offset, stored, stored.message))
      else keysOfBatch(offset, stored.message).forEach(visit)
      offset += stored.records ?? 1
      if (stored.records === undefined || !slice.isOver) continue
      await nextTurn(clock)
      slice.begin()
    }
  }
  if (page.buffer !== undefined) releaseBuffer(page.buffer)
  return offset
}
