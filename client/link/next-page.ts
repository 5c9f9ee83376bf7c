/**
 * Reads a link's next page of messages. If source messages are missing, the link stops until an operator skips them.
 */

import type { MeshError } from '../../wire/errors.ts'
import type { LinkRecord } from '../../wire/model/links/link.ts'
import type { OffsetRange, StreamPage } from '../../wire/model/stream.ts'
import { offsetsAfter } from '../../wire/model/stream.ts'
import { gapOf } from './checks.ts'
import { distance, type EndState, type LinkEnd } from './link-end.ts'

/**
 * Reads the link's next page of messages. Also returns the link's updated record, in which any problem is cleared and
 * the offsets are moved past skipped gaps.
 */
export async function nextPage(
  source: LinkEnd,
  value: LinkRecord,
  state: EndState,
  pollMs: number,
): Promise<{ readonly page: StreamPage; readonly record: LinkRecord }> {
  const { identity, partitions, completeFrom } = state
  const gap = (what: string, range?: OffsetRange) => gapOf(what, state, value.offsets, range)
  let { offsets, deletionsFrom } = value
  if (value.skipsGaps) {
    offsets = partitions.map(({ first }, number) => Math.max(first, value.offsets[number] ?? 0))
    deletionsFrom = completeFrom
  }
  // A link that is stopped or is skipping a gap does not long-poll. The exception is an offloaded stream, where the
  // node needs the waiting time to download from the bucket.
  const waitMs = (value.skipsGaps || value.problem) && !state.offloadedBytes ? 0 : pollMs
  const [namedPartition, namedFirst = 0, namedCount = 0] = value.gap ?? []
  const recordAt = (at: readonly number[]): LinkRecord => {
    const cleared = { problem: undefined, outage: undefined, afterRefused: undefined, skipsGaps: undefined }
    const skipped = value.skipped + distance(value.offsets, at)
    return { ...value, ...cleared, gap: undefined, offsets: at, deletionsFrom, skipped }
  }
  for (;;) {
    const cursor = { identity, offsets, waitMs, ...(deletionsFrom && { deletionsFrom }) }
    const page = await source.page(cursor).catch((error: MeshError) => {
      throw error.code === 'OffsetGone' ? gap('records or tombstones') : error
    })
    if (page.gap === undefined) return { page, record: recordAt(offsets) }
    const [partition, offset, count] = page.gap
    const isNamed = partition === namedPartition && offset < namedFirst + namedCount
    const isTrimmed = offset < (await source.state()).partitions[partition]!.first
    let end = offset + count
    if (!value.skipsGaps) {
      if (!isTrimmed)
        end = isNamed ? Math.max(end, namedFirst + namedCount) : await endOfLoss(source, state, partition, end, pollMs)
      throw gap(`the offsets ${offset} to ${end - 1} of partition ${partition}`, [partition, offset, end - offset])
    }
    // An operator has told the link to skip missing messages. That applies to all messages that retention has removed.
    // It applies to a lost segment only if the link reported those offsets when it stopped.
    if (!isTrimmed) {
      if (!isNamed) return { page: { offsets, ranges: [] }, record: recordAt(offsets) }
      // Skip one lost segment and return, so that the runner commits this progress. Each lost segment costs a request
      // to the bucket.
      offsets = page.offsets.with(partition, Math.min(end, namedFirst + namedCount))
      const rest = end < namedFirst + namedCount && { skipsGaps: true, gap: value.gap }
      return { page: { offsets, ranges: [] }, record: { ...recordAt(offsets), ...rest } }
    }
    offsets = offsetsAfter({ offsets: page.offsets, ranges: [page.gap] })
  }
}

/**
 * Returns the first offset after a series of lost segments. Each segment takes one query. If the node is overloaded,
 * returns the offset reached so far.
 */
async function endOfLoss(
  source: LinkEnd,
  { identity, partitions }: EndState,
  partition: number,
  end: number,
  waitMs: number,
): Promise<number> {
  const ends = partitions.map(({ next }) => next)
  while (end < ends[partition]!) {
    const { gap } = await source
      .page({ identity, offsets: ends.with(partition, end), ends, waitMs })
      .catch((error: MeshError) => {
        if (error.code !== 'Overloaded') throw error
        return { gap: undefined }
      })
    if (gap?.[0] !== partition || gap[1] !== end) break
    end += gap[2]
  }
  return end
}
