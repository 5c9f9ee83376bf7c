/**
 * Finds the sealed messages that a stream group's `match` excludes, so that they do not count as its backlog. The state
 * machine cannot do that itself, since it does not know the topics of sealed messages.
 */
import { isInSpans, matchesAny, type NodeCommand, type ScanPlan, spanAround } from '../machine/index.ts'
import type { SegmentRead } from './segment-reader.ts'

/** Returns the command that reports the unmatched messages among those that were read. Lost messages count as matching. */
export function scanResultOf(plan: ScanPlan, read: SegmentRead): NodeCommand {
  const { queue, revision, partition, match, skipped, offset: first } = plan
  const unmatched: [number, number][] = []
  let next = 'lostUntil' in read ? Math.min(plan.end, read.lostUntil) : first
  for (const { offset, count, envelope, isMarker } of 'ranges' in read ? read.ranges : []) {
    const isUnmatched = !isMarker && !matchesAny(match, envelope.topic)
    for (const rangeEnd = Math.min(plan.end, offset + count); next < rangeEnd; ) {
      const end = Math.min(rangeEnd, spanAround(skipped, next)[1])
      // The backlog already leaves out aborted and deleted messages.
      if (isUnmatched && !isInSpans(skipped, next)) {
        const last = unmatched.at(-1)
        if (last?.[1] === next) last[1] = end
        else unmatched.push([next, end])
      }
      next = end
    }
  }
  return { type: 'topicsScanned', queue, revision, partition, first, end: next, unmatched }
}
