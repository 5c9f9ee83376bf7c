/**
 * A stream segment is a file with consecutive message ranges of one partition, one record for each range. The machine
 * never reads such a file, but it computes the size of each record. So all nodes write the same pages, and any node can
 * supply any page to another. node/streams/ has the layout.
 */

export const PAGE_BYTES = 4096
export const PAGE_HEADER_BYTES = 32
export const RECORD_HEADER_BYTES = 62
/**
 * The size of an optional field in the records of a stream with keys: the offset of the previous message with that key.
 */
export const PREVIOUS_BYTES = 8
/** The size of an optional field of a record: the Redis id of its first message. */
export const ID_BYTES = 16
/** A record stores the size of each of its messages in this many bytes. */
export const MESSAGE_HEADER_BYTES = 4
/** The size of the field that holds a stored batch's decoded size. In a record, it replaces the message sizes. */
export const DECODED_SIZE_BYTES = 4

/**
 * Describes a segment file. The object is immutable: a segment that grows gets a new one, so checkpoints and effects
 * can share it.
 */
export interface StreamSegment {
  readonly name: string
  /**
   * The stream's `epoch` when the segment was created. Restoring a backup changes the stream's epoch, and segments of
   * an older epoch never grow. The original cluster may still be appending different messages to its copy of them.
   */
  readonly epoch: number
  /** The index of the log entry that last sealed messages into this segment. */
  readonly index: number
  readonly first: number
  readonly next: number
  readonly pages: number
  /** The total size of the segment's messages. Stored batches count as they are stored, which may be compressed. */
  readonly bytes: number
  /** How many bytes the segment's stored batches gain when they are decoded. Undefined if they gain none. */
  readonly expansionBytes?: number
  /**
   * How many bytes the segment has gained because the cleaner compresses less well than the producers did. Undefined if
   * it has gained none.
   */
  readonly growthBytes?: number
  /** The number of messages, if compaction may have left offsets without one. Otherwise undefined. */
  readonly messages?: number
  /** When the segment's first and last range were stored, in machine time and by the wall clock. */
  readonly firstMs: number
  readonly lastMs: number
  readonly firstWallMs: number
  readonly lastWallMs: number
  /** The highest message timestamp in the partition, up to the end of this segment. */
  readonly timestampMs: number
  /** Set once the segment is in the bucket. It no longer grows then, and nodes may remove their files. */
  readonly object?: SegmentObject
  /**
   * Set if the segment was restored from a backup that lacked some of its pages. An operator had accepted that loss.
   */
  readonly hasAcceptedLoss?: boolean
}

export interface SegmentObject {
  /** The object's key: `<prefix><folder>/<segment name>.<random>`. No key is used twice. */
  readonly key: string
  readonly bytes: number
  /** Whether an operator has accepted that the segment's object in the bucket is missing or damaged. */
  readonly isLost: boolean
  /** Whether a node has found the bucket object missing or damaged, and no operator has accepted the loss yet. */
  readonly isDamaged?: boolean
}

export function isFaulty({ isLost, isDamaged = false }: SegmentObject): boolean {
  return isLost || isDamaged
}

export function folderPathOf({ key }: SegmentObject): string {
  return key.slice(0, key.lastIndexOf('/') + 1)
}

export type OffloadedSegment = StreamSegment & { readonly object: SegmentObject }

/** Whether an operator has accepted the loss of some of the segment's pages, so that readers may skip them. */
export function isLossAccepted(segment: StreamSegment | undefined): boolean {
  return (segment?.object?.isLost ?? segment?.hasAcceptedLoss) === true
}

export function isOffloaded(segment: StreamSegment | undefined): segment is OffloadedSegment {
  return segment?.object !== undefined
}

export function segmentNameIn(key: string): string | undefined {
  return /\/((?:\d{1,16}-){3}\d{1,16}\.seg)\.[a-z\d]{1,32}$/.exec(key)?.[1]
}

/**
 * The segment's size as the byte limit of retention counts it. If the cleaner's rewrite made the segment larger, that
 * growth is left out, so that cleaning never causes retention to remove messages.
 */
export function retainedBytesOf({ bytes, growthBytes = 0 }: StreamSegment): number {
  return bytes - growthBytes
}

/** Returns the approximate size of the segment's messages when its stored batches are decoded. */
export function decodedBytesOf({ bytes, expansionBytes = 0 }: StreamSegment): number {
  return bytes + expansionBytes
}

/**
 * Returns the file name of a new segment. The name includes the wall-clock time of the first seal, to tell the file
 * apart from those of other clusters, whose stream ids and offsets may be the same.
 */
export function segmentName(stream: number, partition: number, first: number, wallMs: number): string {
  return `${stream}-${partition}-${first}-${Math.max(0, Math.floor(wallMs))}.seg`
}

export function timeInName({ name }: StreamSegment): number {
  return Number.parseInt(name.split('-')[3]!, 10)
}

/** Whether the segment is a placeholder without a file. It stands for compacted messages that are still in the log. */
export function isPlaceholder({ pages }: StreamSegment): boolean {
  return pages === 0
}

export function isSegmentName(name: string): boolean {
  return /^(\d{1,16}-){3}\d{1,16}\.seg$/.test(name)
}

export function pagesFor(recordBytes: number): number {
  return Math.ceil(recordBytes / (PAGE_BYTES - PAGE_HEADER_BYTES))
}
