/** One look-up's access to the blocks. It keeps the look-up's time slices, and tells what the journal does not know. */
import type { Clock } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { TimeSlice } from '../base/time-slice.ts'
import type { Block } from './blocks.ts'
import type { Asker, Gap } from './findings.ts'
import type { Events, Span } from './format.ts'

const GAPS_MAX_OF_A_KIND = 50

export class Reader {
  /** The blocks as of now, in the order of the log. The last one is open. */
  readonly blocks: () => readonly Block[]
  readonly #clock: Clock
  readonly #asker: Asker
  readonly #slice: TimeSlice
  readonly #unread = new Set<Span>()

  constructor(blocks: () => readonly Block[], clock: Clock, asker: Asker) {
    this.blocks = blocks
    this.#clock = clock
    this.#asker = asker
    this.#slice = new TimeSlice(clock)
  }

  get mustPause(): boolean {
    return this.#slice.isOver
  }

  /** Lets the node do other work, if the time slice is over. */
  async pause(): Promise<void> {
    if (this.#slice.isOver) await this.#slice.next(this.#clock)
  }

  ids(block: Block): Promise<Int32Array | undefined> {
    return this.#read(block, () => block.readIds())
  }

  events(block: Block): Promise<Events | undefined> {
    return this.#read(block, () => block.readEvents())
  }

  async #read<Part>({ span }: Block, read: () => Part | Promise<Part>): Promise<Part> {
    await this.pause()
    if (this.#asker.isGone()) throw new MeshError('Aborted', 'the client of the look-up is gone')
    const reading = read()
    const part = await reading
    if (reading instanceof Promise) this.#slice.begin()
    if (part === undefined) this.#unread.add(span)
    return part
  }

  /** A block that this look-up could not read counts as a gap. */
  coverage(nowMs: number): { sinceMs: number; gaps: Gap[] } {
    const spans = this.blocks().flatMap(({ span }) => (this.#unread.has(span) ? [] : span))
    const events: Gap[] = []
    const ids: Gap[] = []
    for (const [i, span] of spans.entries()) {
      const previous = spans[i - 1]
      if (previous !== undefined && previous.to !== span.after)
        events.push(gapOf('events', previous.toMs, span.afterMs))
      if (span.skippedToMs === 0) continue
      const isContinued =
        previous !== undefined && previous.skippedToMs !== 0 && span.skippedFromMs - previous.skippedToMs < 10_000
      const gap = gapOf('ids', span.skippedFromMs, span.skippedToMs)
      ids.push(isContinued ? joined([ids.pop()!, gap]) : gap)
    }
    const gaps = [...fewer(events), ...fewer(ids)].sort((a, b) => a.fromMs - b.fromMs)
    return { sinceMs: sinceMsOf(spans[0]!, nowMs), gaps }
  }
}

/** The time from which a journal that begins with this block has all events. */
export function sinceMsOf({ after, afterMs, to, fromMs }: Span, nowMs: number): number {
  if (after > 0 && afterMs > 0) return afterMs + 1
  return to === after ? Math.floor(nowMs) : fromMs
}

/** The wall clock may have gone back between the two times. */
function gapOf(lacks: Gap['lacks'], aMs: number, bMs: number): Gap {
  return { fromMs: Math.min(aMs, bMs), toMs: Math.max(aMs, bMs), lacks }
}

function joined(gaps: readonly Gap[]): Gap {
  return gaps.reduce((a, b) => gapOf(a.lacks, Math.min(a.fromMs, b.fromMs), Math.max(a.toMs, b.toMs)))
}

/** Joins the oldest gaps into one. */
function fewer(gaps: readonly Gap[]): readonly Gap[] {
  const excess = gaps.length - GAPS_MAX_OF_A_KIND
  return excess <= 0 ? gaps : [joined(gaps.slice(0, excess + 1)), ...gaps.slice(excess + 1)]
}
