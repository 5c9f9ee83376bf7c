/**
 * Reads all segments again and again, since a start reads none of their pages. Otherwise a page that nobody reads could
 * decay on one member after the other.
 *
 * The first round begins at a random segment, so a node that restarts often covers all of them too.
 */
import type { Clock } from '../../raft/index.ts'
import { pause } from '../base/clock.ts'
import { PAGE_BYTES, type Segment } from '../machine/index.ts'
import type { PageStore } from './page-store.ts'

const BYTES_PER_SECOND = 10_000_000
const STEP_PAGES = 256
/** The pause before the first round, and between two rounds, milliseconds. */
export const SCRUB_START_MS = 10_000
export const SCRUB_PAUSE_MS = 3_600_000

export interface ScrubberOptions {
  readonly clock: Clock
  readonly random: () => number
  readonly segments: () => readonly Segment[]
  readonly pages: Pick<PageStore, 'read' | 'writtenOf' | 'markIntact'>
  readonly signal: AbortSignal
}

/** Runs until the signal is aborted. */
export async function scrub(options: ScrubberOptions): Promise<void> {
  const { clock, random, signal } = options
  await pause(clock, SCRUB_START_MS, signal)
  const start = random()
  while (!signal.aborted) {
    const segments = options.segments()
    const first = Math.floor(start * segments.length)
    for (const segment of [...segments.slice(first), ...segments.slice(0, first)]) await scrubFile(options, segment)
    await pause(clock, SCRUB_PAUSE_MS, signal)
  }
}

async function scrubFile({ clock, pages, signal }: ScrubberOptions, segment: Segment): Promise<void> {
  let [page, isIntact] = [0, true]
  while (!signal.aborted) {
    const count = Math.min(STEP_PAGES, Math.min(segment.pages, pages.writtenOf(segment.name)) - page)
    if (count <= 0) break
    if ((await pages.read(segment, page, count)).isIntact.includes(false)) isIntact = false
    page += count
    await pause(clock, (1_000 * count * PAGE_BYTES) / BYTES_PER_SECOND, signal)
  }
  if (isIntact && page === segment.pages) pages.markIntact(segment.name)
}
