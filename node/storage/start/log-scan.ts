/**
 * Reads all segments of a log in order, and finds out what they hold, what is damaged, and where the log ends.
 * recovery.ts explains the rules.
 *
 * One segment at a time is in memory. Nothing on disk is changed.
 */
import type { GroupId } from '../../../raft/index.ts'
import { type EntryId, GroupHistory, type Hole } from '../group/group-history.ts'
import type { PlacedRecord } from '../log/batch.ts'
import { RecordType } from '../log/record.ts'
import { alignToSector, SEGMENT_HEADER_BYTES, type SegmentHeader } from '../log/segment.ts'
import { SegmentCatalog } from '../log/segment-catalog.ts'
import type { LogSegment, SegmentFiles } from '../log/segment-files.ts'
import { endOfContent, type FoundBatch, walkBatches } from '../log/segment-scan.ts'
import type { LogEnd } from '../log/segment-writer.ts'
import { endOfRemoved, isRemoved, lastRemoved, type RemovedSegments } from '../store/segment-manifest.ts'

/** The maximum number of files that exist after the segment in use: that of the next segment, and one more. */
const FILES_AHEAD = 2

export interface LogLocation {
  readonly sequence: number
  readonly offset: number
}

export interface PlacedDamage extends LogLocation {
  readonly what: string
}

export interface ZeroFill extends LogLocation {
  readonly bytes: number
}

/** Bytes that recovery writes again at the same location, because they may so far be only in the page cache. */
export interface Rewrite extends LogLocation {
  readonly data: Buffer
}

export interface ScanOptions {
  readonly removed: RemovedSegments
  readonly checkpoint: { readonly group: GroupId; readonly mark: EntryId } | undefined
  /** Whether an earlier start has opened the log, so that a missing log is damage and not a new node. */
  readonly mustExist: boolean
}

export function groupKey(group: GroupId): string {
  return `${group.id}/${group.incarnation}`
}

export class LogScan {
  readonly groups = new Map<string, GroupHistory>()
  readonly catalog = new SegmentCatalog()
  /** Files that still exist, though their segments were removed on purpose. */
  readonly leftovers: number[] = []
  /** The segments after the last used one whose files are missing. They held no data, so this is no damage. */
  readonly absent: number[] = []
  readonly rests: ZeroFill[] = []
  again: Rewrite | undefined
  /**
   * True if a Raft group has lost all its records: the last batch header counts more groups than the scan has found.
   */
  isGroupLost = false
  readonly #segments: SegmentFiles
  readonly #options: ScanOptions
  readonly #damages: PlacedDamage[] = []
  /**
   * The damage that earlier starts have already reported and recorded in the log. The key is the damaged location, as
   * `sequence:offset`. The value is the segment that holds the `acceptedDamage` record.
   */
  readonly #accepted = new Map<string, number>()
  readonly #headers = new Map<number, SegmentHeader>()
  /** Segments whose files exist and were not removed on purpose, ascending. */
  #present: number[] = []
  /**
   * The sequence number of the newest segment that the log is known to have written to, or 0. Files with higher numbers
   * were only created in advance. This segment's own file may be missing: later files, or the list of removed segments,
   * can still prove that it was used. A missing file up to this number is damage, unless it was removed on purpose.
   */
  #used = 0
  #highest = 0
  #lastBatch = 0
  /** The number that the next batch must have. Undefined if it is unknown, as after missing or damaged records. */
  #expected: number | undefined
  /**
   * Set once the scan has skipped removed or damaged records. The skipped records may belong to a Raft group that the
   * scan finds only later. Recovery must then not assume that it has seen that group's whole log.
   */
  #before: Hole | undefined
  #end: Omit<LogEnd, 'lastBatch' | 'highest'> = { sequence: 0, offset: 0, segmentBytes: 0 }

  constructor(segments: SegmentFiles, options: ScanOptions) {
    this.#segments = segments
    this.#options = options
  }

  get end(): LogEnd {
    return { ...this.#end, lastBatch: this.#lastBatch, highest: Math.max(this.#highest, this.#end.sequence) }
  }

  get wasUsed(): boolean {
    return this.#options.mustExist || this.catalog.size > 0
  }

  get damages(): readonly PlacedDamage[] {
    return this.#damages
  }

  /** Damage that no earlier start has reported. */
  get newDamages(): PlacedDamage[] {
    return this.#damages.filter((damage) => this.#acceptedIn(damage) === undefined)
  }

  async run(): Promise<void> {
    await this.#findFiles()
    const { removedBelow } = this.#options.removed
    if (removedBelow > 1) this.#hole('removed')
    let next = removedBelow
    for (const sequence of this.#present) {
      this.#passMissing(next, sequence)
      next = sequence + 1
      if (sequence <= this.#used) await this.#scanSegment(sequence)
      else await this.#checkUnused(sequence)
    }
    if (this.#present.length === 0 && this.#options.mustExist) this.#damage(next, 0, 'the log is missing')
    else if (this.catalog.size > 0 && this.#highest === this.#used) this.#missSuccessor(this.#used + 1)
    if (this.catalog.size === 0 && this.#options.mustExist && this.#damages.length === 0) {
      this.#damage(this.#present[0] as number, 0, 'the header is bad, but the log was in use')
    }
    for (const damage of this.#damages) this.catalog.distrust(damage.sequence, this.#acceptedIn(damage) ?? this.#used)
  }

  #acceptedIn({ sequence, offset }: LogLocation): number | undefined {
    return this.#accepted.get(`${sequence}:${offset}`)
  }

  /** `hole` says whether whole records may be missing at the damaged location. */
  #damage(sequence: number, offset: number, what: string, hole = true): void {
    this.#damages.push({ sequence, offset, what })
    if (hole) this.#hole('damaged')
  }

  addDamage(sequence: number, what: string): void {
    this.#damage(sequence, 0, what, false)
  }

  #hole(hole: Hole): void {
    if (this.#before !== 'damaged') this.#before = hole
    this.#expected = undefined
    for (const history of this.groups.values()) history.onHole(hole)
  }

  /** The file after the segment in use must exist, because it was created before the segment got its first batch. */
  #missSuccessor(sequence: number): void {
    // Do not report the missing file twice. An earlier start may have reported it, and then ended before recreating it.
    const isReported = this.#acceptedIn({ sequence, offset: 0 }) !== undefined
    if (!isReported) this.#damage(sequence, 0, 'the segment is missing')
  }

  async #findFiles(): Promise<void> {
    const { removed } = this.#options
    for (const sequence of await this.#segments.list()) {
      if (isRemoved(removed, sequence)) this.leftovers.push(sequence)
      else this.#present.push(sequence)
    }
    for (const sequence of this.#present) {
      const header = await this.#segments.readHeader(sequence)
      if (header !== undefined) this.#headers.set(sequence, header)
    }
    const listed = lastRemoved(removed)
    this.#highest = Math.max(listed, this.#present.at(-1) ?? 0)
    // The file of segment n + 2 is created only after the first batch of segment n was synced. So the highest file
    // proves that the segment two before it was in use.
    const proven = this.#present.length === 0 ? listed : Math.max(listed, this.#highest - FILES_AHEAD)
    this.#used = proven
    for (const sequence of this.#headers.keys()) this.#used = Math.max(this.#used, sequence)
    for (const sequence of this.#present) {
      if (sequence > this.#used && (await this.#provesUse(sequence))) this.#used = sequence
    }
    this.#end = { sequence: this.#used, offset: 0, segmentBytes: 0 }
  }

  /**
   * Whether a segment without an intact header had been in use. A second batch in it proves that the first batch and
   * the header had been synced.
   */
  async #provesUse(sequence: number): Promise<boolean> {
    const { bytes, seed } = await this.#segments.read(sequence)
    const batches = walkBatches(bytes, seed)
    const first = batches.next()
    return first.done !== true && (first.value.skippedFrom !== undefined || batches.next().done !== true)
  }

  /**
   * Classifies each missing segment file from `from` to `to` (exclusive) as removed on purpose, lost, or not used yet.
   * The file `to` exists, so no range of removed segments goes beyond it.
   */
  #passMissing(from: number, to: number): void {
    let sequence = from
    while (sequence < to) {
      const kept = endOfRemoved(this.#options.removed, sequence)
      if (kept > sequence) {
        this.#hole('removed')
        sequence = kept
        continue
      }
      if (sequence <= this.#used) this.#damage(sequence, 0, 'the segment is missing')
      else this.absent.push(sequence)
      sequence++
    }
  }

  async #scanSegment(sequence: number): Promise<void> {
    const header = this.#headers.get(sequence)
    const segment = await this.#segments.read(sequence)
    const { bytes } = segment
    this.catalog.add(sequence, bytes.length)
    if (header === undefined) this.#damage(sequence, 0, 'the header of the segment is bad', false)
    this.#expected = header?.firstBatch ?? this.#expected
    if (sequence === this.#used) this.#scanLast(segment, header)
    else this.#scanFinished(segment, header)
    // A segment's length is recorded in its own header and in the next segment's header. If both headers are lost,
    // records may be missing from the segment's end.
    if (header === undefined && !this.#headers.has(sequence + 1)) this.#hole('damaged')
    if (header !== undefined && bytes.length < header.segmentBytes) {
      this.#damage(sequence, bytes.length, `the segment is truncated: it had ${header.segmentBytes} bytes`)
    }
  }

  /**
   * Scans a segment that is not the last one. All of it was synced before the next one was used, so any bad batch is
   * damage. The next segment's header records where this one ended.
   */
  #scanFinished({ sequence, bytes, seed }: LogSegment, header: SegmentHeader | undefined): void {
    const next = this.#headers.get(sequence + 1)
    const view = next === undefined ? bytes : bytes.subarray(0, next.previousEnd)
    let end = SEGMENT_HEADER_BYTES
    for (const batch of walkBatches(view, seed)) {
      this.#take(batch, sequence)
      end = alignToSector(batch.end)
    }
    const isAllThere = next === undefined ? endOfContent(bytes, end) === end : end === next.previousEnd
    const isLastThere = next === undefined || this.#expected === undefined || this.#expected === next.firstBatch
    const isCut = header !== undefined && bytes.length < header.segmentBytes
    if (!(isAllThere && isLastThere) && !isCut) this.#damage(sequence, end, this.#badBatch)
  }

  /**
   * Scans the last segment in use, and finds the end of the log. Its last batch may be torn by a crash, or intact only
   * in the page cache.
   */
  #scanLast(segment: LogSegment, header: SegmentHeader | undefined): void {
    const { sequence, bytes, seed } = segment
    let last: FoundBatch | undefined
    for (const batch of walkBatches(bytes, seed)) {
      if (last !== undefined) this.#take(last, sequence)
      last = batch
    }
    const isProven = last === undefined || last.offset === SEGMENT_HEADER_BYTES ? this.#isFirstBatchSynced : false
    const isTorn = last !== undefined && !last.isIntact && !isProven
    if (isTorn && last?.skippedFrom !== undefined) this.#damage(sequence, last.skippedFrom, this.#badBatch)
    if (last !== undefined && !isTorn) this.#take(last, sequence)
    if (last === undefined && isProven) this.#damage(sequence, SEGMENT_HEADER_BYTES, 'the first batch is bad')
    const end = endOf(last, isTorn)
    this.#checkRest(segment, end)
    if (last === undefined || last.isIntact) this.#writeAgain(segment, last)
    // If the segment lacks its header or is truncated, report it as full, so that the writer moves on to a new one.
    const isSound = header !== undefined && bytes.length >= header.segmentBytes
    this.#end = { sequence, offset: end, segmentBytes: isSound ? header.segmentBytes : end }
    this.#lastBatch = Math.max(this.#lastBatch, (header?.firstBatch ?? 1) - 1)
  }

  /**
   * Whether the first batch of the last used segment is known to be synced. The file two segments ahead proves that,
   * because it is created only afterwards.
   */
  get #isFirstBatchSynced(): boolean {
    return this.#highest >= this.#used + FILES_AHEAD
  }

  #writeAgain({ sequence, bytes }: LogSegment, last: FoundBatch | undefined): void {
    // If the batch to rewrite is the segment's first, rewrite the segment's header too, since one write stored both.
    const offset = last === undefined || last.offset === SEGMENT_HEADER_BYTES ? 0 : last.offset
    // The bytes are copied, because the buffer is reused for the next segment that is read.
    const data = Buffer.from(bytes.subarray(offset, last?.end ?? SEGMENT_HEADER_BYTES))
    this.again = { sequence, offset, data }
  }

  /** Scans a segment after the last used one for the remains of a torn first write, which recovery must zero out. */
  async #checkUnused(sequence: number): Promise<void> {
    this.#checkRest(await this.#segments.read(sequence), 0)
  }

  #checkRest({ sequence, bytes }: LogSegment, offset: number): void {
    const end = endOfContent(bytes, offset)
    if (end > offset) this.rests.push({ sequence, offset, bytes: end - offset })
  }

  get #badBatch(): string {
    return this.#expected === undefined ? 'batches are bad' : `batch ${this.#expected} is bad`
  }

  #take(batch: FoundBatch, sequence: number): void {
    const { header, offset, records, brokenAt, skippedFrom } = batch
    const isExpected = this.#expected === undefined || this.#expected === header.number
    if (skippedFrom !== undefined || !isExpected) this.#damage(sequence, skippedFrom ?? offset, this.#badBatch)
    for (const record of records) this.#takeRecord(record, sequence)
    this.#expected = header.number + 1
    this.#lastBatch = header.number
    if (brokenAt !== undefined) {
      this.#damage(sequence, brokenAt, `a record of batch ${header.number} is bad`)
      this.#expected = header.number + 1
    }
    this.isGroupLost = header.groups > this.groups.size
    // If the scan has found every Raft group that this batch's header counts, any group that appears later is new.
    // Earlier gaps in the log cannot have hidden records of a new group, so forget the gaps.
    if (!this.isGroupLost && brokenAt === undefined) this.#before = undefined
  }

  #takeRecord(record: PlacedRecord, sequence: number): void {
    const { header, offset, body } = record
    if (header.type === RecordType.acceptedDamage) {
      this.#accepted.set(`${header.term}:${header.index}`, sequence)
      this.catalog.guard(sequence, 0)
      return
    }
    const history = this.#historyOf(header.group)
    const problem = history.accept(record, sequence)
    if (problem !== undefined) throw this.#segments.refusal(sequence, offset, problem)
    const voidsFrom = history.takeVoidsFrom()
    if (voidsFrom !== undefined) this.catalog.guard(sequence, voidsFrom)
    if (body !== undefined) return
    this.#damage(sequence, offset, `the body of a record fails its checksum (index ${header.index})`, false)
  }

  #historyOf(group: GroupId): GroupHistory {
    const key = groupKey(group)
    let history = this.groups.get(key)
    if (history === undefined) {
      const { checkpoint } = this.#options
      const isOurs = checkpoint !== undefined && groupKey(checkpoint.group) === key
      history = new GroupHistory(group, isOurs ? checkpoint.mark : { index: 0, term: 0 }, this.#before)
      this.groups.set(key, history)
    }
    return history
  }
}

function endOf(last: FoundBatch | undefined, isTorn: boolean): number {
  if (last === undefined) return SEGMENT_HEADER_BYTES
  return isTorn ? last.offset : alignToSector(last.end)
}
