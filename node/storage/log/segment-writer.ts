/**
 * The end of the log: finds the location of each batch and writes the batch there, durably.
 *
 * A batch begins at a sector of 512 bytes. On a disk with sectors of 4 KiB a write may therefore rewrite synced bytes,
 * with the same content. This relies on a disk that leaves old or new bytes in a sector after a power loss, not an
 * unreadable sector (trap 54).
 *
 * There is one write at a time, and its promise resolves when the batch is synced. A new segment's header goes to disk
 * in one write with the segment's first batch. After a failed write this object must not be used any more (trap 21);
 * wal.ts ensures that.
 */
import { invariant } from '../../../raft/index.ts'
import type { File, Files } from '../files/files.ts'
import { BATCH_HEADER_BYTES } from './batch.ts'
import { alignToSector, encodeSegmentHeader, type LogIdentity, SEGMENT_HEADER_BYTES, segmentSeed } from './segment.ts'
import { SegmentPreparation } from './segment-preparation.ts'
import type { SegmentSpares } from './segment-spares.ts'

export interface SegmentWriterOptions {
  readonly files: Files
  readonly directory: string
  readonly identity: LogIdentity
  /** Size of new segments. A batch that is larger gets a larger segment. */
  readonly segmentBytes: number
  readonly spares: SegmentSpares
  /** Called when the next segment could not be prepared. */
  readonly onFailure: (cause: unknown) => void
}

/** Where the write-ahead log ends on disk, and so where the writer continues. */
export interface LogEnd {
  /** The sequence number of the segment that is being written; 0 before the first segment. */
  readonly sequence: number
  /** The offset in the segment at which the next batch begins: the first sector boundary after the last batch. */
  readonly offset: number
  readonly segmentBytes: number
  readonly lastBatch: number
  /** The highest sequence number for which a segment file exists. */
  readonly highest: number
}

export interface BatchLocation {
  readonly sequence: number
  readonly seed: number
  readonly offset: number
  /** True for the first batch of a segment, which must begin with a state record for every Raft group. */
  readonly isFirst: boolean
}

export function recordBytesThatFit(segmentBytes: number): number {
  return segmentBytes - SEGMENT_HEADER_BYTES - BATCH_HEADER_BYTES
}

/** A batch of this size counts as large: for it, filling a segment with zeros in advance costs more than it saves. */
const LARGE_BATCH_BYTES = 128 * 1024
/**
 * A batch also counts as large if it fills this share of a segment. Large batches make the writer use sparse files
 * instead of preallocated files. This threshold matters only for tiny segments, as in simulations.
 */
const LARGE_BATCH_SHARE = 1 / 8
/**
 * A sparse file reserves no disk space. So a new segment may be sparse only if the disk has space for this many
 * segments; otherwise it is preallocated with zeros.
 */
const AMPLE_SEGMENTS = 16
/**
 * If the free disk space falls below this many segments, the next segment is preallocated with zeros even if it was
 * planned as a sparse file. Appends wait meanwhile.
 */
const SPARSE_SEGMENTS_MIN = 8

export class SegmentWriter {
  readonly #options: SegmentWriterOptions
  #file: File | undefined
  #end: LogEnd
  #seed: number
  /**
   * How many bytes of the current segment were written in large batches. If large batches make up most of the segment,
   * the next segment is not preallocated.
   */
  #largeBytes = 0
  /** Whether the disk has enough free space for the next segment to be a sparse file. Checked when a segment begins. */
  #hasAmpleSpace = false
  /** The header of a new segment, kept until it goes to disk in one write with the segment's first batch. */
  #unwrittenHeader: Buffer | undefined
  /**
   * Prepares the file of the next segment. Undefined until the current segment's first batch is synced, for two
   * reasons. Preparing earlier would pile up unused segments. And recovery takes the newly created file as proof that
   * this batch was synced.
   */
  #next: SegmentPreparation | undefined
  /** Whether the next batch begins a new segment even if it fits into the current segment. */
  #endsSegment = false

  /** Continues the log at `end`. `file` is the open file of the segment in use, if there is one. */
  constructor(options: SegmentWriterOptions, end: LogEnd, file: File | undefined) {
    this.#options = options
    this.#end = end
    this.#file = file
    this.#seed = segmentSeed(options.identity, end.sequence)
    if (!this.awaitsFirstBatch) this.#next = this.#prepareNext()
  }

  /**
   * Whether the current segment has its header but no batch, because a crash tore its first batch. The next batch
   * becomes its first, and must fit into it.
   */
  get awaitsFirstBatch(): boolean {
    return this.#unwrittenHeader === undefined && this.#isFirst && this.#end.segmentBytes > this.#end.offset
  }

  get end(): LogEnd {
    return this.#end
  }

  /**
   * Finds the location for a batch of this size. Moves on to the next segment when the batch does not fit into this
   * one. A segment's first batch grows by `openingBytes`, for the state records of the Raft groups.
   */
  async place(batchBytes: number, openingBytes: number): Promise<BatchLocation> {
    const fits = () => {
      const bytes = this.#isFirst ? batchBytes + openingBytes : batchBytes
      return this.#end.offset + bytes <= this.#end.segmentBytes
    }
    const endsEarly = this.#endsSegment && !this.#isFirst
    this.#endsSegment = false
    // A segment ends early only when old records must be erased. Then the next segment must not be a sparse file.
    // Otherwise the recycled file that is being zeroed for it would stay on disk unused, with some of its old records.
    if (endsEarly) this.#largeBytes = 0
    if (this.#end.sequence === 0 || endsEarly || !fits()) await this.#rotate(batchBytes + openingBytes)
    invariant(fits(), 'a batch fits into an empty segment')
    return { sequence: this.#end.sequence, seed: this.#seed, offset: this.#end.offset, isFirst: this.#isFirst }
  }

  /**
   * Makes the next batch begin a new segment. That segment is filled with zeros first, so that no batch waits for it.
   */
  async endSegment(): Promise<void> {
    this.#next?.allow(Number.POSITIVE_INFINITY)
    await this.#next?.ready
    this.#endsSegment = true
  }

  get #isFirst(): boolean {
    return this.#end.offset === SEGMENT_HEADER_BYTES
  }

  get #isNextSparse(): boolean {
    return this.#hasAmpleSpace && 2 * this.#largeBytes > this.#end.offset
  }

  /** Writes the batch at the location that `place` gave for it. */
  async write(buffers: readonly Uint8Array[], batchBytes: number): Promise<void> {
    const { sequence, offset, segmentBytes, lastBatch, highest } = this.#end
    const header = this.#unwrittenHeader
    if (header === undefined) await this.#file!.writeDurable(buffers, offset)
    else await this.#file!.writeDurable([header, ...buffers], 0)
    this.#unwrittenHeader = undefined
    this.#next ??= this.#prepareNext()
    const end = alignToSector(offset + batchBytes)
    this.#end = { sequence, offset: end, segmentBytes, lastBatch: lastBatch + 1, highest }
    if (batchBytes >= Math.min(LARGE_BATCH_BYTES, LARGE_BATCH_SHARE * segmentBytes)) this.#largeBytes += end - offset
    // For each byte written to this segment, allow two bytes of the next segment to be filled with zeros. So the next
    // segment is ready when this segment is half full.
    if (!this.#isNextSparse) this.#next?.allow(2 * end)
  }

  async close(): Promise<void> {
    await this.#next?.abandon()
    await this.#file?.close()
  }

  /** Moves on to the next segment, and makes it large enough for a first batch of `batchBytes`. */
  async #rotate(batchBytes: number): Promise<void> {
    const { sequence, offset, lastBatch, highest } = this.#end
    const { files, directory, identity } = this.#options
    const segmentBytes = Math.max(this.#options.segmentBytes, alignToSector(SEGMENT_HEADER_BYTES + batchBytes))
    invariant(this.#next !== undefined, 'a segment is left only after its first batch')
    const freeBytes = await files.freeBytes(directory).catch(() => 0)
    const isSparse = this.#isNextSparse && freeBytes >= SPARSE_SEGMENTS_MIN * segmentBytes
    const file = await this.#next.hurry(segmentBytes, isSparse)
    this.#hasAmpleSpace = freeBytes >= AMPLE_SEGMENTS * segmentBytes
    this.#largeBytes = 0
    this.#next = undefined
    await this.#file?.close()
    this.#file = file
    this.#end = {
      sequence: sequence + 1,
      offset: SEGMENT_HEADER_BYTES,
      segmentBytes,
      lastBatch,
      highest: Math.max(highest, sequence + 2),
    }
    this.#seed = segmentSeed(identity, sequence + 1)
    this.#unwrittenHeader = encodeSegmentHeader({
      sequence: sequence + 1,
      firstBatch: lastBatch + 1,
      previousEnd: sequence === 0 ? 0 : offset,
      segmentBytes,
      identity,
    })
  }

  #prepareNext(): SegmentPreparation {
    const { files, directory, segmentBytes, spares, onFailure } = this.#options
    const { sequence, highest } = this.#end
    const next = new SegmentPreparation({ files, directory, segmentBytes, spares, sequence: sequence + 1, highest })
    next.ready.catch(onFailure)
    return next
  }
}
