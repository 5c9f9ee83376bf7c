/**
 * Periodically reads all segment files to find and repair damage, since a node reads none of their pages at startup.
 * Without this scrub, a page that nobody reads could decay on one member after the other. The tails of slow streams and
 * the values of stores stay in the log and have the same risk, so each round also verifies the log entries that the
 * checkpoint covers. The log reports damaged entries to the repair of message bodies.
 *
 * The rounds begin at a segment that is chosen randomly at startup, so a node that restarts often still covers all
 * segments over time.
 */

import type { Clock } from '../../raft/index.ts'
import { releaseBuffer } from '../../wire/collections/buffer-pool.ts'
import { pause } from '../base/clock.ts'
import { type Machine, PAGE_BYTES, type StreamSegment } from '../machine/index.ts'
import type { GroupLog } from '../storage/group/group-log.ts'
import { LostMessages } from './lost-messages.ts'
import type { PageStore } from './page-store.ts'

/** The scrub reads slowly, since it also runs on an idle node. At this rate a terabyte takes five days. */
const BYTES_PER_SECOND = 2_500_000
const STEP_PAGES = 256
/** The pause after each read of the scrub, however short the read. Otherwise many small files would load the node. */
const STEP_PAUSE_MS = (1_000 * STEP_PAGES * PAGE_BYTES) / BYTES_PER_SECOND
/** How long after its start the scrubber begins its first check for disk damage, milliseconds. */
export const SCRUB_START_MS = 10_000
export const SCRUB_PAUSE_MS = 3_600_000

export interface ScrubberOptions {
  readonly clock: Clock
  readonly random: () => number
  readonly machine: Pick<Machine, 'streams' | 'appliedIndex'>
  readonly log: Pick<GroupLog, 'verify'>
  readonly pages: Pick<PageStore, 'read' | 'writtenOf' | 'markIntact' | 'markLostRanges'>
  readonly signal: AbortSignal
}

/** Verifies the log and all stream segments in throttled rounds, until the signal is aborted. */
export async function scrub(options: ScrubberOptions): Promise<void> {
  const { clock, random, signal } = options
  await pause(clock, SCRUB_START_MS, signal)
  const start = random()
  while (!signal.aborted) {
    await scrubLog(options)
    const segments = options.machine.streams
      .segments()
      .filter(({ name, object }) => object === undefined || options.pages.writtenOf(name) > 0)
    const first = Math.floor(start * segments.length)
    for (const segment of [...segments.slice(first), ...segments.slice(0, first)]) await scrubFile(options, segment)
    await pause(clock, SCRUB_PAUSE_MS, signal)
  }
}

async function scrubLog({ clock, log, machine, signal }: ScrubberOptions): Promise<void> {
  // Decide now at which log index this round ends, because the log may grow faster than the scrub reads it.
  const last = machine.appliedIndex
  for (let from = 0; !signal.aborted;) {
    const read = await log.verify(from, last, STEP_PAGES * PAGE_BYTES)
    if (read === undefined) return
    from = read.next
    await pause(clock, (1_000 * read.bytes) / BYTES_PER_SECOND, signal)
  }
}

async function scrubFile({ clock, pages, signal }: ScrubberOptions, segment: StreamSegment): Promise<void> {
  let [page, isIntact] = [0, true]
  const lost = new LostMessages()
  while (!signal.aborted) {
    const count = Math.min(STEP_PAGES, Math.min(segment.pages, pages.writtenOf(segment.name)) - page)
    if (count <= 0) break
    const read = await pages.read(segment, page, count)
    if (read.isIntact.includes(false)) isIntact = false
    lost.add(page, read.bytes, read.isIntact)
    releaseBuffer(read.bytes)
    page += count
    await pause(clock, STEP_PAUSE_MS, signal)
  }
  if (lost.count > 0) pages.markLostRanges(segment.name)
  // Mark the segment as intact again only if the scrub has checked every page. A seal may have added pages meanwhile.
  else if (isIntact && page >= Math.max(segment.pages, pages.writtenOf(segment.name))) pages.markIntact(segment.name)
}
