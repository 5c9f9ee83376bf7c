/**
 * Frees disk space: removes segments in which nothing is needed any more, and rewrites segments in which little is
 * needed.
 *
 * The Raft log is needed from its first entry on, and so are the retained entries: older ones that messages still refer
 * to. To rewrite a segment, its needed entries are written as retained entries at the end of the log, through the
 * ordinary path of appends. So a crash at any point leaves one copy or two, never none. The work is done in small
 * steps, so that no append waits long, and is throttled (compaction-pace.ts). Entries that become unneeded meanwhile
 * are not freed by this run. So the sparsest segments come first, and the run ends soon when another plan waits; that
 * plan continues with the rest.
 *
 * A segment is removed in this order: nothing points to it; the reads that might still use it have ended; the manifest
 * lists it as removed; then its file is deleted or becomes a spare (segment-spares.ts). If a crash leaves files that
 * the manifest lists as removed, the next start deletes them.
 *
 * This file does not decide which entries are live.
 */
import type { GroupId, LogIndex } from '../../raft/index.ts'
import { CompactionPace, type PacedLog } from './compaction-pace.ts'
import type { GroupLog, SharedLog } from './group/group-log.ts'
import type { EntryCutter, LiveEntries, SegmentUse } from './group/held-entries.ts'
import { PlacementBuilder } from './log/log-index.ts'
import type { LogReader } from './log/log-reader.ts'
import { RECORD_HEADER_BYTES } from './log/record.ts'
import type { SegmentCatalog } from './log/segment-catalog.ts'
import { ReclaimEstimate } from './reclaim-estimate.ts'

/** A segment is rewritten when less than this share of its bytes is needed. */
const SPARSE_SHARE = 0.4
/**
 * The most segments that are chosen for rewriting at once. One pass over all retained entries finds the entries of
 * these segments, and their indexes stay in memory during the rewrite.
 */
const VICTIMS_MAX = 64
/** How many retained entries a compaction scans before it lets other work run. */
const ROWS_PER_STEP = 4 * 1024

export interface CompactionPlan {
  readonly group: GroupId
  /** The index of the log's first entry after the compaction. It is at most one above the checkpoint's index. */
  readonly firstIndex: LogIndex
  /**
   * The log index of the newest checkpoint, by default `firstIndex - 1`. A damaged entry at or below this index counts
   * as missing. A damaged entry above this index stops the node.
   */
  readonly checkpointIndex?: LogIndex
  /**
   * The entries below `firstIndex` that messages still need. The set is read when compact() is called, and must not
   * change until compact() has ended.
   */
  readonly live: LiveEntries
  /**
   * Returns additional entries that the compaction must keep, because this node or a peer is installing a checkpoint
   * that refers to them. Called when the compaction starts.
   */
  readonly pinned?: () => readonly LiveEntries[]
  /**
   * Creates the filter that strips consumed messages from old log entries while they are copied. `live` has everything
   * that must be kept. Returns undefined if it is not known which messages are needed, so that entries stay whole.
   */
  readonly cutter?: (live: readonly LiveEntries[]) => EntryCutter | undefined
  /**
   * Whether a newer compaction is waiting. If so, the running compaction ends early, and the newer one does the rest.
   */
  readonly isSuperseded?: () => boolean
  /**
   * Whether the disk is nearly full. The files of removed segments are then all deleted, and none is kept for reuse.
   */
  readonly isLowOnSpace?: boolean
}

export interface CompactionResult {
  /** The number of log segments that the compaction removed. Their files were deleted or kept for reuse. */
  readonly removed: number
  /** How many of the removed segments still had needed entries, which were first copied to the end of the log. */
  readonly rewritten: number
  readonly bytesFreed: number
  readonly bytesCopied: number
}

export interface CompactedLog extends PacedLog {
  readonly reader: LogReader
  readonly catalog: SegmentCatalog
  readonly logs: Iterable<GroupLog>
  /** The segment that holds the last synced batch. */
  readonly syncedSegment: number
  /**
   * Segments with a sequence number below this value hold messages that must be erased. 0 if nothing must be erased.
   */
  readonly erasedEnd: number
  readonly isEnding: boolean
  now(): number
  readonly repeat: SharedLog['repeat']
  /** Records durably that these segments are removed, then removes their files. */
  removeFiles(sequences: readonly number[]): Promise<void>
}

/** The retained entries of one group, by the segment in which they are stored. */
interface Found {
  readonly log: GroupLog
  readonly segments: ReadonlyMap<number, LogIndex[]>
}

export class Compaction {
  readonly #log: CompactedLog
  readonly #pace: CompactionPace
  #removed = 0
  #rewritten = 0
  #bytesFreed = 0
  #bytesCopied = 0
  /**
   * Segments with a sequence number below this value hold messages that must be erased. They are rewritten even if most
   * of their bytes are needed.
   */
  #erasedEnd = 0
  /**
   * Removes unneeded messages from the retained entries of the compacted Raft group, and estimates how much space that
   * frees. Undefined if entries must stay whole.
   */
  #cutting: { readonly log: GroupLog; readonly cutter: EntryCutter; readonly estimate: ReclaimEstimate } | undefined

  constructor(log: CompactedLog) {
    this.#log = log
    this.#pace = new CompactionPace(log)
  }

  async run(target: GroupLog, plan: CompactionPlan): Promise<CompactionResult> {
    const { firstIndex, checkpointIndex = firstIndex - 1 } = plan
    // Compact only the segments before the segment with the last synced batch. The log still writes to the newer
    // segments.
    const end = this.#log.syncedSegment
    const live = [plan.live, ...(plan.pinned?.() ?? [])]
    await target.compact(firstIndex, checkpointIndex, { live, keepFrom: end })
    await this.#removeUnused(end)
    const cutter = plan.cutter?.(live)
    if (cutter !== undefined) await this.#estimate(target, cutter, end)
    // An erasure rewrites old segments to wipe deleted messages from the disk. It is postponed while the disk is nearly
    // full. It copies entries only if there is a `cutter`, which strips the unneeded messages from the copies.
    if (plan.isLowOnSpace !== true) this.#erasedEnd = this.#log.erasedEnd
    const mayCopy = this.#erasedEnd === 0 || cutter !== undefined
    const isOver = () => !mayCopy || this.#log.isEnding || (plan.isSuperseded?.() === true && this.#pace.mayEnd())
    const tried = new Set<number>()
    while (!isOver()) {
      const victims = (await this.#sparse(end)).filter((sequence) => !tried.has(sequence)).slice(0, VICTIMS_MAX)
      if (victims.length === 0 && (await this.#findsMore(end))) continue
      if (victims.length === 0) break
      for (const sequence of victims) tried.add(sequence)
      await this.#rewrite(victims, await this.#find(victims), end, isOver)
    }
    return {
      removed: this.#removed,
      rewritten: this.#rewritten,
      bytesFreed: this.#bytesFreed,
      bytesCopied: this.#bytesCopied,
    }
  }

  async #estimate(log: GroupLog, cutter: EntryCutter, end: number): Promise<void> {
    const uses = await this.#use()
    const estimate = new ReclaimEstimate(log, cutter, this.#log)
    this.#cutting = { log, cutter, estimate }
    await estimate.count(
      this.#log.catalog.before(end).filter(({ sequence, bytes }) => {
        const { log = 0, retained = 0 } = uses.get(sequence) ?? {}
        return log === 0 && retained >= bytes * SPARSE_SHARE
      }),
    )
  }

  /**
   * Estimates for more segments how much space a rewrite without their unneeded messages would free. Returns true if
   * any of these segments is worth rewriting.
   */
  async #findsMore(end: number): Promise<boolean> {
    const read = await this.#cutting?.estimate.readMore()
    if (read === undefined || read.length === 0) return false
    const sparse = new Set(await this.#sparse(end))
    return read.some((sequence) => sparse.has(sequence))
  }

  #cutterOf(log: GroupLog): EntryCutter | undefined {
    return this.#cutting?.log === log ? this.#cutting.cutter : undefined
  }

  async #use(): Promise<Map<number, SegmentUse>> {
    const logs = [...this.#log.logs]
    // First wait until all truncations and resets are synced. Until then, the entries that they discard are needed.
    for (let busy = logs[0]; busy !== undefined; busy = logs.find((log) => log.isVoiding)) {
      await busy.append({ entries: [] })
    }
    const use = new Map<number, SegmentUse>()
    for (const log of logs) log.held.addUse(use)
    return use
  }

  async #removeUnused(end: number): Promise<void> {
    const { catalog, reader } = this.#log
    const use = await this.#use()
    const old = catalog.before(end)
    const sequences = catalog.removable(new Set(old.flatMap(({ sequence }) => (use.has(sequence) ? [] : sequence))))
    if (sequences.length === 0) return
    await reader.passed()
    await this.#log.removeFiles(sequences)
    for (const { sequence, bytes } of old) {
      if (!sequences.includes(sequence)) continue
      this.#removed++
      this.#bytesFreed += bytes
    }
  }

  /** Returns the log segments that are worth rewriting because few of their bytes are needed, emptiest first. */
  async #sparse(end: number): Promise<number[]> {
    const { catalog } = this.#log
    const uses = await this.#use()
    const shares = new Map<number, number>()
    for (const { sequence, bytes } of catalog.before(end)) {
      const { log, retained } = uses.get(sequence) ?? { log: 0, retained: 0 }
      const needed = retained - (this.#cutting?.estimate.savedIn(sequence) ?? 0)
      const isSparse = needed < bytes * SPARSE_SHARE || sequence < this.#erasedEnd || catalog.precedesDamage(sequence)
      if (log === 0 && isSparse) shares.set(sequence, needed / bytes)
    }
    const shareOf = (sequence: number): number => shares.get(sequence) as number
    // A segment that invalidates records in older segments must outlive the older segments. Rewriting only the newer
    // segment would therefore free no space.
    const going = catalog.removable(new Set(shares.keys())).filter((sequence) => shareOf(sequence) > 0)
    return going.sort((a, b) => shareOf(a) - shareOf(b))
  }

  async #find(victims: readonly number[]): Promise<Found[]> {
    const all: Found[] = []
    for (const log of this.#log.logs) {
      const segments = new Map(victims.map((sequence): [number, LogIndex[]] => [sequence, []]))
      let from: LogIndex | undefined = 0
      await this.#log.repeat(() => {
        from = log.held.findRetained(segments, from!, ROWS_PER_STEP)
        return from !== undefined
      })
      all.push({ log, segments })
    }
    return all
  }

  /**
   * Copies the needed entries of the segments `victims` to the end of the log, in steps. Each segment is removed as
   * soon as its entries are copied.
   */
  async #rewrite(
    victims: readonly number[],
    found: readonly Found[],
    end: number,
    isOver: () => boolean,
  ): Promise<void> {
    const rows = retainedIn(victims, found)
    for (let piece = nextPiece(rows, this.#pace.pieceBytes); !isOver();) {
      const startedAt = this.#log.now()
      const written = await Promise.all(
        [...piece.locations].map(([log, placement]) => log.rewrite(placement, this.#cutterOf(log))),
      )
      const writtenBytes = written.reduce((sum, bytes) => sum + bytes, 0)
      this.#bytesCopied += writtenBytes
      this.#rewritten += piece.segments
      if (piece.segments > 0) await this.#removeUnused(end)
      if (piece.isLast) return
      await this.#pace.copied(writtenBytes, this.#log.now() - startedAt)
      piece = nextPiece(rows, this.#pace.pieceBytes)
    }
  }
}

/** `sequence` is the segment in which the compaction found the retained entry. */
interface Row {
  readonly log: GroupLog
  readonly sequence: number
  readonly index: LogIndex
}

/** Yields the retained entries of the segments to be rewritten, segment by segment. `undefined` ends each segment. */
function* retainedIn(victims: readonly number[], found: readonly Found[]): Generator<Row | undefined, undefined> {
  for (const sequence of victims) {
    for (const { log, segments } of found) {
      for (const index of segments.get(sequence) as LogIndex[]) yield { log, sequence, index }
    }
    yield undefined
  }
}

/** The retained entries that a compaction copies to the end of the log in one step. */
interface Piece {
  readonly locations: ReadonlyMap<GroupLog, PlacementBuilder>
  /** How many segments this step finishes copying. These segments can be removed after the step. */
  readonly segments: number
  readonly isLast: boolean
}

/**
 * Collects the next entries to copy, until they have `bytesMin` bytes or none is left. An entry that was repaired or
 * fetched again since the search is in another segment by now, and is skipped.
 */
function nextPiece(rows: Iterator<Row | undefined>, bytesMin: number): Piece {
  const locations = new Map<GroupLog, PlacementBuilder>()
  let bytes = 0
  let segments = 0
  while (bytes < bytesMin) {
    const { value: row, done } = rows.next()
    if (done) return { locations, segments, isLast: true }
    if (row === undefined) {
      segments++
      continue
    }
    const location = row.log.held.retainedLocation(row.index)
    if (location?.sequence !== row.sequence) continue
    bytes += RECORD_HEADER_BYTES + location.bodyBytes
    const placement = locations.get(row.log) ?? new PlacementBuilder()
    if (placement.indexes.length === 0) locations.set(row.log, placement)
    placement.add(row.index, row.sequence, location.offset, location.bodyBytes)
  }
  return { locations, segments, isLast: false }
}
