/**
 * Which segments the log consists of, and which of them may be removed.
 *
 * A segment may hold records that make records of older segments void: entries that replaced others, a restart of the
 * log, or a record of accepted damage. Such a segment *guards* the older ones. If it were removed first, the next start
 * would mistake the void records for valid ones. So it may be removed only when no segment is left between the lowest
 * one with such void records and itself. Records that the older segments had made void are gone by then, because those
 * segments were guards too.
 *
 * In a log with damage, no segment may be removed before an older one, up to the segment in which recovery has recorded
 * the damage. Any of them may hold the proof that records before the damage are still valid.
 *
 * This file does no I/O.
 */

export interface SegmentInfo {
  readonly sequence: number
  readonly bytes: number
  /**
   * The sequence number of the oldest segment whose records this segment invalidates. All older segments from that
   * number on must be removed before this segment. If the value equals `sequence`, this segment may be removed at any
   * time.
   */
  guardsFrom: number
  /**
   * Mean size of a needed message in the retained entries, if a compaction has measured it
   * (node/storage/reclaim-estimate.ts).
   */
  messageBytes?: number | undefined
}

export class SegmentCatalog {
  /** The log's segments by sequence number, in ascending order. */
  readonly #segments = new Map<number, SegmentInfo>()
  #damagedUpTo = 0

  get size(): number {
    return this.#segments.size
  }

  /** The sequence number of the oldest segment. The catalog must not be empty; the segment in use is never removed. */
  get first(): number {
    return this.#segments.keys().next().value as number
  }

  /** Adds a segment that is newer than all others. */
  add(sequence: number, bytes: number): void {
    this.#segments.set(sequence, { sequence, bytes, guardsFrom: sequence })
  }

  /**
   * Records that the segment `sequence` invalidates records in the older segments from `voidsFrom` on. These older
   * segments must then be removed first.
   */
  guard(sequence: number, voidsFrom: number): void {
    const segment = this.#segments.get(sequence)
    if (segment !== undefined) segment.guardsFrom = Math.min(segment.guardsFrom, voidsFrom)
  }

  /**
   * Notes that segment `sequence` is damaged or missing, and that segment `until` holds the record of that damage.
   * Segments up to `until` may then be removed only oldest first.
   */
  distrust(sequence: number, until: number): void {
    this.#damagedUpTo = Math.max(this.#damagedUpTo, sequence)
    for (const segment of this.#segments.values()) {
      if (segment.sequence <= until) segment.guardsFrom = 0
    }
  }

  /**
   * Whether this segment or a newer segment is damaged. If so, this segment should be rewritten, because newer segments
   * cannot be removed before it.
   */
  precedesDamage(sequence: number): boolean {
    return sequence <= this.#damagedUpTo
  }

  /** The segments before `sequence`, ascending. */
  before(sequence: number): SegmentInfo[] {
    return [...this.#segments.values()].filter((segment) => segment.sequence < sequence)
  }

  /**
   * Returns those of `candidates` that may be removed together now, in ascending order. A segment is left out if it
   * must outlive an older segment that stays.
   */
  removable(candidates: ReadonlySet<number>): number[] {
    const found: number[] = []
    let kept = -1
    for (const { sequence, guardsFrom } of this.#segments.values()) {
      if (candidates.has(sequence) && kept < guardsFrom) found.push(sequence)
      else kept = sequence
    }
    return found
  }

  remove(sequences: readonly number[]): SegmentInfo[] {
    const removed = sequences.flatMap((sequence) => this.#segments.get(sequence) ?? [])
    for (const { sequence } of removed) this.#segments.delete(sequence)
    return removed
  }
}
