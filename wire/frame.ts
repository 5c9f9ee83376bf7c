/**
 * The kinds of frames between a client and a node, and the header that every log frame starts with. docs/PROTOCOL.md
 * has the same layouts as pictures. All numbers are little-endian; f64 holds integers below 2^53.
 *
 * A *log frame* (the kinds below 32) becomes part of a log entry unchanged: gateway and leader forward its bytes
 * without decoding them (docs/internals/ARCHITECTURE.md). All other frames end at the node at the other end of the
 * socket.
 */

/** Version of the client protocol. It comes first in hello and welcome. */
export const PROTOCOL_VERSION = 1

/** The first byte of each frame, which says what the frame is. Never renumber the kinds: log frames are on disk. */
export const FrameKind = {
  // These kinds are log frames, which become part of log entries. Clients may send only the kinds 1 to 6.
  publish: 1,
  settle: 2,
  control: 3,
  /** A Kafka record batch. Since machine version 6 (wire/frames/version-5.ts has the earlier form). */
  batch: 4,
  /** A frame with Redis transactions and their messages. This kind exists since machine version 6. */
  pipeline: 5,
  /** A tree of jobs (frames/flow.ts). Since machine version 6. */
  flow: 6,
  /** A log frame about sessions and time, which a node proposes itself. */
  node: 16,
  /** A log frame that a leader proposes in place of a publish frame which the cluster cannot store. */
  refusedPublish: 17,
  /** A log frame with which the leader publishes the due message of a schedule. */
  fire: 18,
  /** A log frame with messages from a stream segment for a stream group, which a leader proposes. */
  backfill: 19,
  // Frames from a client that its node handles without the log.
  hello: 32,
  request: 33,
  reply: 34,
  query: 35,
  leave: 36,
  broadcast: 37,
  // Frames from a node to a client.
  welcome: 64,
  confirm: 65,
  outcome: 66,
  settled: 67,
  deliver: 68,
  requested: 69,
  replied: 70,
  answer: 71,
  cancelled: 73,
  fault: 74,
  goodbye: 75,
  parted: 76,
  resumed: 77,
  received: 78,
  suspended: 79,
  removed: 80,
  heard: 81,
  feedback: 82,
  leader: 83,
  rates: 84,
  late: 85,
  // Both sides send heartbeats, to show that the connection is alive.
  heartbeat: 96,
} as const
export type FrameKind = (typeof FrameKind)[keyof typeof FrameKind]

/**
 * Version of the layout of log frames. Each log frame contains it, since log frames are stored. Frames with messages
 * may also have version 2 (wire/frames/publish-header.ts).
 */
export const LOG_FRAME_VERSION = 1

/**
 * The header of a log frame:
 *
 *      0 u8  kind        1 u8  version      2 u16 group       4 u32 length of the frame, header included
 *      8 f64 session    16 f64 epoch of the attachment       24 f64 first sequence, or tag (settle)
 *     32 f64 seen: the client knows all outcomes up to it    40 u32 count    44 u32 bytes of the table after the header
 */
export const LOG_HEADER_BYTES = 48

/** Readers for the fields of the header. They read in place, so that forwarding a frame allocates no object. */
export const logHeader = {
  kind: (view: DataView, at: number) => view.getUint8(at),
  version: (view: DataView, at: number) => view.getUint8(at + 1),
  group: (view: DataView, at: number) => view.getUint16(at + 2, true),
  length: (view: DataView, at: number) => view.getUint32(at + 4, true),
  session: (view: DataView, at: number) => view.getFloat64(at + 8, true),
  epoch: (view: DataView, at: number) => view.getFloat64(at + 16, true),
  sequence: (view: DataView, at: number) => view.getFloat64(at + 24, true),
  seen: (view: DataView, at: number) => view.getFloat64(at + 32, true),
  count: (view: DataView, at: number) => view.getUint32(at + 40, true),
  tableBytes: (view: DataView, at: number) => view.getUint32(at + 44, true),
} as const

/** The fields of a log frame's header that come from the sender's session and not from the frame's content. */
export interface FrameStamp {
  readonly group: number
  readonly session: number
  readonly epoch: number
  readonly sequence: number
  readonly seen: number
}

export function readFrameStamp(view: DataView, at: number): FrameStamp {
  return {
    group: logHeader.group(view, at),
    session: logHeader.session(view, at),
    epoch: logHeader.epoch(view, at),
    sequence: logHeader.sequence(view, at),
    seen: logHeader.seen(view, at),
  }
}

export interface LogHeader extends FrameStamp {
  readonly kind: FrameKind
  readonly count: number
  readonly tableBytes: number
}

export function writeLogHeader(view: DataView, at: number, header: LogHeader, length: number): void {
  view.setUint8(at, header.kind)
  view.setUint8(at + 1, LOG_FRAME_VERSION)
  view.setUint16(at + 2, header.group, true)
  view.setUint32(at + 4, length, true)
  view.setFloat64(at + 8, header.session, true)
  view.setFloat64(at + 16, header.epoch, true)
  view.setFloat64(at + 24, header.sequence, true)
  view.setFloat64(at + 32, header.seen, true)
  view.setUint32(at + 40, header.count, true)
  view.setUint32(at + 44, header.tableBytes, true)
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

/**
 * Copies a log frame so that it can be resent after its session has attached again. Only two header fields change:
 * `epoch`, and `seen`, the sequence number up to which the client knows all outcomes.
 */
export function restampLogFrame(frame: Uint8Array, epoch: number, seen: number): Uint8Array {
  const copy = new Uint8Array(frame)
  const view = viewOf(copy)
  view.setFloat64(16, epoch, true)
  view.setFloat64(32, seen, true)
  return copy
}
