/**
 * Finds the sealed messages that a stream group's `match` excludes, so that they do not count as its backlog. The state
 * machine cannot do that itself, since it does not know the topics of sealed messages.
 */
import { MeshError } from '../../wire/errors.ts'
import { isInSpans, matchesAny, type NodeCommand, type ScanPlan, spanAround } from '../machine/index.ts'
import type { SegmentReader } from './segment-reader.ts'

const READ_BYTES = 512 * 1024
/**
 * The most segment reads in one topic scan. Each scan writes one log entry, so longer scans write fewer entries, but
 * they delay backfills.
 */
const READS_MAX = 16
const SPANS_MAX = 1_024

/**
 * Scans a stream group's next sealed messages for topics that the group's filter (`match`) excludes. Returns the
 * command that reports these messages to the state machine. Lost messages count as matching. Rejects with the errors of
 * `reader`.
 */
export async function scanTopics(
  reader: Pick<SegmentReader, 'read' | 'prefetch'>,
  plan: ScanPlan,
): Promise<NodeCommand> {
  const { queue, revision, partition, segment, match, skipped, offset: first } = plan
  const unmatched: [number, number][] = []
  let next = first
  const mayContinue = (end: number) => next < Math.min(plan.end, end) && unmatched.length < SPANS_MAX
  for (let reads = 0; reads < READS_MAX && mayContinue(plan.end); reads++) {
    if (reads > 0 && segment.object && reader.prefetch(segment, next, READ_BYTES) !== undefined) break
    const read = await reader.read(segment, next, READ_BYTES, Number.POSITIVE_INFINITY).catch((error: unknown) => {
      // If a later page is not available yet, report the progress so far.
      if (next === first || !(error instanceof MeshError)) throw error
    })
    if (read === undefined) break
    if ('lostUntil' in read) next = Math.min(plan.end, read.lostUntil)
    for (const { offset, count, envelope, isMarker } of 'ranges' in read ? read.ranges : []) {
      const isUnmatched = !isMarker && !matchesAny(match, envelope.topic)
      while (mayContinue(offset + count)) {
        const end = Math.min(plan.end, offset + count, spanAround(skipped, next)[1])
        // Do not report aborted and deleted messages, since the group's backlog already excludes them.
        if (isUnmatched && !isInSpans(skipped, next)) {
          const last = unmatched.at(-1)
          if (last?.[1] === next) last[1] = end
          else unmatched.push([next, end])
        }
        next = end
      }
    }
  }
  return { type: 'topicsScanned', queue, revision, partition, first, end: next, unmatched }
}
