/**
 * A record in a segment file holds one range of messages (node/machine/stream/tail.ts). A record has no log index or
 * term, so it is valid in any cluster.
 *
 *      0 u32 bytes of the record   4 u16 count   6 u8 flags   7 u8 priority   8 f64 first offset
 *     16 f64 session   24 f64 first sequence   32 f64 time of the publish   40 f64 time at which it was stored
 *     48 f64 latest timestamp so far   56 u16 bytes of the topic   58 u16 of the exchange   60 u16 of the key
 *     62 topic | exchange | key | f64 previous offset of the key, if flagged | u128 id of the first message, if flagged
 *        | u32[count] size of each message | messages
 *
 * The record of a stored batch has `u32 decoded size | the Kafka record batch` in place of the sizes and the messages.
 *
 * Compaction leaves offsets between records, and within stored batches, that have no message. A marker with a count of
 * 0 ends such a gap where no other record does.
 */
import { viewOf } from '../../wire/frame.ts'
import type { PublishFrame } from '../../wire/frames/publish.ts'
import { readyText, writeText } from '../../wire/values/utf8.ts'
import {
  DECODED_SIZE_BYTES,
  type Envelope,
  ID_BYTES,
  idAt,
  isMarker,
  MESSAGE_HEADER_BYTES,
  PREVIOUS_BYTES,
  RECORD_HEADER_BYTES,
  type StreamRange,
} from '../machine/index.ts'

const HAS_EXCHANGE = 1
const HAS_KEY = 2
const HAS_PRIORITY = 4
/** Flags a record whose messages a single-node cluster had lost before it wrote the record. Zeros take their place. */
const IS_LOST = 8
const HAS_PREVIOUS = 16
/** The record is the marker that ends a Kafka transaction. Its only message is empty. */
const IS_MARKER = 32
const HAS_ID = 64
const IS_STORED_BATCH = 128

const NO_ENVELOPE: Envelope = { topic: '', exchange: undefined, key: undefined, priority: undefined }
const TEXT_LENGTHS_AT = 56
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

/** The publisher's session and the sequence number form a message's id. */
export interface Origin {
  readonly session: number
  readonly sequence: number
  readonly publishedMs: number
}

/** Locates consecutive messages in the log: their publish frame, and the index of the first one in that frame. */
export interface LoggedMessages extends Origin {
  readonly frame: PublishFrame
  readonly row: number
}

export interface StoredRange extends Origin {
  readonly offset: number
  readonly count: number
  readonly wallMs: number
  readonly timestampMs: number
  readonly isMarker: boolean
  readonly envelope: Envelope
  readonly previous: number | undefined
  /** The record's messages, as views of its bytes. Undefined if they were lost before the record was written. */
  readonly messages: readonly Uint8Array[] | undefined
  /** Set if the record holds a stored batch. `messages` is then empty, and `readDecoded` supplies them. */
  readonly batch?: Uint8Array | undefined
  /** The approximate size of the stored batch's messages after decoding. */
  readonly decodedBytes?: number | undefined
}

/**
 * Encodes the part of a record that precedes its messages. `logged` locates the messages in the log. If it is
 * undefined, the record is flagged as having lost its messages.
 */
export function encodeRecordHead(range: StreamRange, logged: LoggedMessages | undefined): Uint8Array {
  if (range.envelope.isGap) return encodeGapEnd(range.offset + range.count, range)
  const kind = isMarker(range) ? IS_MARKER : logged ? 0 : IS_LOST
  return encodeHead(range, kind, logged, (i) => logged?.frame.size(logged.row + i) ?? 0)
}

export function encodeGapEnd(offset: number, times: Pick<StoredRange, 'wallMs' | 'timestampMs'>): Uint8Array {
  return encodeHead({ ...gapBetween(offset, offset, times), bytes: 0 }, IS_MARKER, undefined, () => 0)
}

/** Re-encodes a record that was read from a segment, possibly after compaction has removed some of its messages. */
export function encodeRecord(range: StoredRange): Uint8Array[] {
  const { offset, count, wallMs, timestampMs, previous, decodedBytes, batch } = range
  const parts = batch === undefined ? range.messages! : [batch]
  const bytes = parts.reduce((sum, { length }) => sum + length, 0)
  const envelope = batch === undefined ? range.envelope : { ...range.envelope, decodedBytes }
  return [
    encodeHead({ offset, count, wallMs, timestampMs, previous, bytes, envelope }, 0, range, (i) => parts[i]!.length),
    ...parts,
  ]
}

/** Returns a placeholder for offsets that compaction has emptied. Readers skip it like a transaction marker. */
export function gapBetween(
  offset: number,
  end: number,
  { wallMs, timestampMs }: Pick<StoredRange, 'wallMs' | 'timestampMs'>,
): StoredRange {
  return {
    offset,
    count: end - offset,
    session: 0,
    sequence: 0,
    publishedMs: 0,
    wallMs,
    timestampMs,
    isMarker: true,
    envelope: NO_ENVELOPE,
    previous: undefined,
    messages: [],
  }
}

function encodeHead(
  range: Omit<StreamRange, 'index' | 'position' | 'timeMs'>,
  kind: number,
  origin: Origin | undefined,
  sizeOf: (i: number) => number,
): Uint8Array {
  const { topic, exchange, key, priority, idBase, decodedBytes } = range.envelope
  const texts = [readyText(topic), readyText(exchange ?? ''), readyText(key ?? '')]
  const textsEnd = texts.reduce((sum, { length }) => sum + length, RECORD_HEADER_BYTES)
  const idsAt = textsEnd + (range.previous === undefined ? 0 : PREVIOUS_BYTES)
  const sizesAt = idsAt + (idBase === undefined ? 0 : ID_BYTES)
  const sizesBytes = decodedBytes === undefined ? MESSAGE_HEADER_BYTES * range.count : DECODED_SIZE_BYTES
  const head = Buffer.allocUnsafe(sizesAt + sizesBytes)
  const flag = (value: unknown, bit: number) => (value === undefined ? 0 : bit)
  head.writeUInt32LE(head.length + range.bytes, 0)
  head.writeUInt16LE(range.count, 4)
  head[6] =
    flag(exchange, HAS_EXCHANGE) +
    flag(key, HAS_KEY) +
    flag(priority, HAS_PRIORITY) +
    kind +
    flag(range.previous, HAS_PREVIOUS) +
    flag(idBase, HAS_ID) +
    flag(decodedBytes, IS_STORED_BATCH)
  head[7] = priority ?? 0
  head.writeDoubleLE(range.offset, 8)
  head.writeDoubleLE(origin?.session ?? 0, 16)
  head.writeDoubleLE(origin?.sequence ?? 0, 24)
  head.writeDoubleLE(origin?.publishedMs ?? 0, 32)
  head.writeDoubleLE(range.wallMs, 40)
  head.writeDoubleLE(range.timestampMs, 48)
  for (let i = 0, at = RECORD_HEADER_BYTES; i < texts.length; at += texts[i++]!.length) {
    head.writeUInt16LE(texts[i]!.length, TEXT_LENGTHS_AT + 2 * i)
    writeText(head, at, texts[i]!)
  }
  if (range.previous !== undefined) head.writeDoubleLE(range.previous, textsEnd)
  if (idBase !== undefined) {
    const id = idAt(range, range.offset)
    head.writeBigUInt64LE(BigInt.asUintN(64, id), idsAt)
    head.writeBigUInt64LE(id >> 64n, idsAt + ID_BYTES / 2)
  }
  if (decodedBytes !== undefined) {
    head.writeUInt32LE(decodedBytes, sizesAt)
    return head
  }
  for (let i = 0; i < range.count; i++) {
    head.writeUInt32LE(sizeOf(i), sizesAt + MESSAGE_HEADER_BYTES * i)
  }
  return head
}

/** How many leading bytes of a record hold its length, message count and flags, which `readPrefix` reads. */
export const RECORD_PREFIX_BYTES = 7

/** Returns the length of the record that begins with these bytes, and how many of its messages are lost (all or 0). */
export function readPrefix(bytes: Uint8Array): { length: number; lost: number } {
  const view = viewOf(bytes)
  return { length: view.getUint32(0, true), lost: view.getUint8(6) & IS_LOST ? view.getUint16(4, true) : 0 }
}

/** Iterates over records from pages whose checksums were verified. The last record may be incomplete. */
export class RecordReader {
  readonly #bytes: Uint8Array
  readonly #view: DataView
  #at = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
    this.#view = viewOf(bytes)
  }

  /** How many more bytes are needed to complete the current record, or its header if that is incomplete. */
  get missingBytes(): number {
    const left = this.#bytes.length - this.#at
    return Math.max(0, (left < RECORD_HEADER_BYTES ? RECORD_HEADER_BYTES : this.length) - left)
  }

  get length(): number {
    return this.#view.getUint32(this.#at, true)
  }

  /** The offset after the messages of the current record. */
  get next(): number {
    return this.#number(8) + this.#view.getUint16(this.#at + 4, true)
  }

  skip(): void {
    this.#at += this.length
  }

  read(): StoredRange {
    const [view, start] = [this.#view, this.#at]
    const [count, flags] = [view.getUint16(start + 4, true), view.getUint8(start + 6)]
    let at = start + RECORD_HEADER_BYTES
    const text = (i: number) => {
      const from = at
      at += view.getUint16(start + TEXT_LENGTHS_AT + 2 * i, true)
      return decoder.decode(this.#bytes.subarray(from, at))
    }
    let envelope: Envelope = {
      topic: text(0),
      exchange: flags & HAS_EXCHANGE ? text(1) : undefined,
      key: flags & HAS_KEY ? text(2) : undefined,
      priority: flags & HAS_PRIORITY ? view.getUint8(start + 7) : undefined,
    }
    const previous = flags & HAS_PREVIOUS ? view.getFloat64(at, true) : undefined
    if (previous !== undefined) at += PREVIOUS_BYTES
    if (flags & HAS_ID) {
      const id = view.getBigUint64(at, true) | (view.getBigUint64(at + ID_BYTES / 2, true) << 64n)
      envelope = { ...envelope, idBase: id - BigInt(this.#number(8)) }
      at += ID_BYTES
    }
    const messages: Uint8Array[] = []
    const batch =
      flags & IS_STORED_BATCH ? this.#bytes.subarray(at + DECODED_SIZE_BYTES, start + this.length) : undefined
    for (let i = 0, from = at + MESSAGE_HEADER_BYTES * count; i < count && batch === undefined; i++) {
      const to = from + view.getUint32(at + MESSAGE_HEADER_BYTES * i, true)
      messages.push(this.#bytes.subarray(from, to))
      from = to
    }
    return {
      offset: this.#number(8),
      count,
      session: this.#number(16),
      sequence: this.#number(24),
      publishedMs: this.#number(32),
      wallMs: this.#number(40),
      timestampMs: this.#number(48),
      isMarker: (flags & IS_MARKER) !== 0,
      envelope,
      previous,
      messages: flags & IS_LOST ? undefined : messages,
      batch,
      decodedBytes: batch && view.getUint32(at, true),
    }
  }

  #number(at: number): number {
    return this.#view.getFloat64(this.#at + at, true)
  }
}
