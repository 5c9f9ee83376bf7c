/**
 * Lists the segments of the log that were removed on purpose. The list is written before a file is deleted. So a file
 * that is gone without being listed is damage, and never the result of a crash (trap 30: no file is declared unneeded
 * after the fact).
 *
 * The list stays small however much is removed. Neighbours form one range, so there are never more ranges than segments
 * that are left or were lost. One segment that stays for years costs one range, not a number for each segment that is
 * removed after it.
 */
import { DamagedValueError, type Store } from './store.ts'
import { readRecord, recordPut } from './store-record.ts'

const KEY = 'segments'
const FORMAT = 2

/** `to` is exclusive. */
export interface SegmentRange {
  readonly from: number
  readonly to: number
}

export interface RemovedSegments {
  readonly removedBelow: number
  /** The removed segments above `removedBelow`, as ascending, non-empty ranges that do not touch each other. */
  readonly removed: readonly SegmentRange[]
}

export interface SegmentManifest {
  readonly value: RemovedSegments
  /** Durably lists these log segments as removed on purpose. Their files may be deleted only after this resolves. */
  remove(sequences: readonly number[]): Promise<void>
}

export const nothingRemoved: RemovedSegments = { removedBelow: 1, removed: [] }

/**
 * Reads the list of log segments that were removed on purpose. A damaged list counts as empty, so recovery then reports
 * the removed segments as damage.
 */
export async function openSegmentManifest(store: Store): Promise<SegmentManifest> {
  const value = await readRecord<RemovedSegments>(store, KEY, FORMAT).catch((error: unknown) => {
    if (error instanceof DamagedValueError) return nothingRemoved
    throw error
  })
  return new StoredSegmentManifest(store, value ?? nothingRemoved)
}

class StoredSegmentManifest implements SegmentManifest {
  readonly #store: Store
  #value: RemovedSegments
  /** The list of removed segments in the latest write to the store, which may not be durable yet. */
  #latest: RemovedSegments

  constructor(store: Store, value: RemovedSegments) {
    this.#store = store
    this.#value = value
    this.#latest = value
  }

  get value(): RemovedSegments {
    return this.#value
  }

  async remove(sequences: readonly number[]): Promise<void> {
    const value = withRemoved(this.#latest, sequences)
    this.#latest = value
    // The store writes in the order of the calls, so concurrent removals cannot leave an outdated list on disk.
    await this.#store.write({ puts: [recordPut(KEY, FORMAT, value)] })
    this.#value = value
  }
}

export function isRemoved(value: RemovedSegments, sequence: number): boolean {
  return endOfRemoved(value, sequence) > sequence
}

/** Returns the first sequence number at or after `sequence` whose segment was not removed. */
export function endOfRemoved({ removedBelow, removed }: RemovedSegments, sequence: number): number {
  if (sequence < removedBelow) return removedBelow
  let low = 0
  let high = removed.length
  // Binary search: ranges before `low` begin at or below `sequence`, and ranges from `high` on begin above it.
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((removed[middle] as SegmentRange).from <= sequence) low = middle + 1
    else high = middle
  }
  return Math.max(sequence, removed[low - 1]?.to ?? 0)
}

/** The highest segment that was removed; 0 when none was. */
export function lastRemoved({ removedBelow, removed }: RemovedSegments): number {
  return (removed.at(-1)?.to ?? removedBelow) - 1
}

/** Returns the list of removed segments with `sequences` added, and with adjacent ranges merged. */
export function withRemoved(value: RemovedSegments, sequences: readonly number[]): RemovedSegments {
  const ranges = [...value.removed, ...sequences.map((sequence) => ({ from: sequence, to: sequence + 1 }))]
  const below = { from: 0, to: value.removedBelow }
  const removed: SegmentRange[] = []
  let last = below
  for (const { from, to } of ranges.sort((a, b) => a.from - b.from)) {
    if (from <= last.to) {
      last.to = Math.max(last.to, to)
    } else {
      last = { from, to }
      removed.push(last)
    }
  }
  return { removedBelow: below.to, removed }
}
