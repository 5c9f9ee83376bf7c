/**
 * One WebSocket message between peers carries everything that one turn of the event loop had for that peer, as parcels:
 *
 *     u8 version | parcel*      parcel = u8 kind, u8 flags, u16 group, u32 group incarnation, u32 length, payload
 *
 * The payloads are decoded in raft-codec.ts, request-codec.ts, fetch-codec.ts and replaced-codec.ts.
 */

export const PEER_VERSION = 3
const PARCEL_HEADER_BYTES = 12

/** Never renumber: nodes of different versions talk to each other during a rolling upgrade. */
export const ParcelKind = {
  voteRequest: 1,
  voteResponse: 2,
  appendRequest: 3,
  appendResponse: 4,
  heartbeat: 5,
  heartbeatResponse: 6,
  readRequest: 7,
  readResponse: 8,
  installRequest: 9,
  timeoutNow: 11,
  /** A question for a checkpoint's chunk or for the bodies of entries, and its answer. These are not Raft's own messages. */
  fetchRequest: 12,
  fetchResponse: 13,
  /** A log frame of a client or a node, on its way to the leader. */
  forward: 16,
  volatileRequests: 17,
  volatileReplies: 18,
  /** Notes beside requests and replies: which node waits now, which one is about to stop, whose disk is nearly full. */
  volatileNotes: 19,
  /** The leader tells a directory that another one has its place. */
  replaced: 20,
} as const

export interface Parcel {
  readonly kind: number
  readonly flags: number
  readonly group: number
  readonly groupIncarnation: number
  readonly payload: Uint8Array
}

type ParcelHead = Omit<Parcel, 'payload'>

/** Gathers parcels. The parts of a payload are copied once, when the message is taken. */
export class ParcelWriter {
  #parcels: { readonly head: ParcelHead; readonly payload: readonly Uint8Array[] }[] = []
  #bytes = 1

  get bytes(): number {
    return this.#bytes
  }

  get empty(): boolean {
    return this.#parcels.length === 0
  }

  add(head: ParcelHead, ...payload: readonly Uint8Array[]): void {
    this.#parcels.push({ head, payload })
    this.#bytes += PARCEL_HEADER_BYTES
    for (const part of payload) this.#bytes += part.length
  }

  /** Returns the message so far, and empties the writer. */
  take(): Uint8Array {
    // The message comes from Node's pool, which is faster than new memory. Each of its bytes is written below.
    const message = Buffer.allocUnsafe(this.#bytes)
    message[0] = PEER_VERSION
    let at = 1
    for (const { head, payload } of this.#parcels) {
      const start = at
      at += PARCEL_HEADER_BYTES
      for (const part of payload) {
        message.set(part, at)
        at += part.length
      }
      writeWord(message, start, head.kind | (head.flags << 8) | (head.group << 16))
      writeWord(message, start + 4, head.groupIncarnation)
      writeWord(message, start + 8, at - start - PARCEL_HEADER_BYTES)
    }
    this.#parcels = []
    this.#bytes = 1
    return message
  }
}

/** Reads the parcels of a message in order. Their payloads are views of the message. Throws RangeError when the message is not whole. */
export function readParcels(message: Uint8Array, visit: (parcel: Parcel) => void): void {
  const { length } = message
  if (message[0] !== PEER_VERSION) throw new RangeError('not a peer message')
  let at = 1
  while (at < length) {
    const start = at + PARCEL_HEADER_BYTES
    if (start > length) throw new RangeError('a parcel cut short')
    const end = start + readWord(message, at + 8)
    if (end > length) throw new RangeError('a parcel cut short')
    visit({
      kind: message[at]!,
      flags: message[at + 1]!,
      group: readWord(message, at) >>> 16,
      groupIncarnation: readWord(message, at + 4),
      payload: message.subarray(start, end),
    })
    at = end
  }
}

/** Writes a u32, the lowest byte first. Most messages have one parcel, and a DataView would cost more than its header. */
function writeWord(bytes: Uint8Array, at: number, word: number): void {
  bytes[at] = word
  bytes[at + 1] = word >>> 8
  bytes[at + 2] = word >>> 16
  bytes[at + 3] = word >>> 24
}

function readWord(bytes: Uint8Array, at: number): number {
  return (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0
}
