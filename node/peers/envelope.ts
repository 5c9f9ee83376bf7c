/**
 * One WebSocket message between peers carries all output of one event-loop turn for that peer, as envelopes:
 *
 *     u8 version | envelope*    envelope = u8 kind, u8 flags, u16 group, u32 group incarnation, u32 length, payload
 *
 * The payloads are decoded in raft-codec.ts, request-codec.ts, fetch-codec.ts and replaced-codec.ts.
 */
import { type ByteParts, lengthOfParts } from '../../wire/collections/byte-parts.ts'

export const PEER_VERSION = 3
const ENVELOPE_HEADER_BYTES = 12

/**
 * The type codes of messages between nodes. Never renumber them: nodes of different versions talk to each other during
 * a rolling upgrade.
 */
export const EnvelopeKind = {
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
  /** A request for a checkpoint chunk or for entry bodies, and its response. These are not Raft messages. */
  fetchRequest: 12,
  fetchResponse: 13,
  /** A log frame of a client or a node, on its way to the leader. */
  forward: 16,
  requests: 17,
  replies: 18,
  /** Notifications between nodes: a pending request is handed over, a node shuts down, or its disk is nearly full. */
  notes: 19,
  /** The leader notifies a node that another data directory has replaced its own. */
  replaced: 20,
  /** Broadcasts, queries about who listens to broadcasts, and the replies to both (node/requests/broadcast/). */
  broadcasts: 21,
} as const

export interface Envelope {
  readonly kind: number
  readonly flags: number
  readonly group: number
  readonly groupIncarnation: number
  readonly payload: Uint8Array
}

type EnvelopeHead = Omit<Envelope, 'payload'>

/** Collects the envelopes for one WebSocket message to a peer, without copying their payloads. */
export class EnvelopeWriter {
  #envelopes: { readonly head: EnvelopeHead; readonly payload: readonly Uint8Array[] }[] = []
  #bytes = 1

  get bytes(): number {
    return this.#bytes
  }

  get empty(): boolean {
    return this.#envelopes.length === 0
  }

  add(head: EnvelopeHead, ...payload: readonly Uint8Array[]): void {
    this.#envelopes.push({ head, payload })
    this.#bytes += ENVELOPE_HEADER_BYTES
    for (const part of payload) this.#bytes += part.length
  }

  /** Returns the message so far, and empties the writer. */
  take(): ByteParts {
    const parts: Uint8Array[] = []
    for (const { head, payload } of this.#envelopes) {
      // The header comes from Node's buffer pool, which is faster than allocating. That memory is not zeroed, so each
      // byte of the header is written below.
      const at = parts.length === 0 ? 1 : 0
      const header = Buffer.allocUnsafe(at + ENVELOPE_HEADER_BYTES)
      header[0] = PEER_VERSION
      writeWord(header, at, head.kind | (head.flags << 8) | (head.group << 16))
      writeWord(header, at + 4, head.groupIncarnation)
      writeWord(header, at + 8, lengthOfParts(payload))
      parts.push(header)
      for (const part of payload) parts.push(part)
    }
    this.#envelopes = []
    this.#bytes = 1
    return parts
  }
}

/** The payloads are views of the message. Throws RangeError when the message is truncated. */
export function readEnvelopes(message: Uint8Array, visit: (envelope: Envelope) => void): void {
  const { length } = message
  if (message[0] !== PEER_VERSION) throw new RangeError('not a peer message')
  let at = 1
  while (at < length) {
    const start = at + ENVELOPE_HEADER_BYTES
    if (start > length) throw new RangeError('truncated envelope')
    const end = start + readWord(message, at + 8)
    if (end > length) throw new RangeError('truncated envelope')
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

/**
 * Writes a u32 in little-endian order. It avoids a DataView, because creating one would cost more than writing the
 * single envelope header that most messages have.
 */
function writeWord(bytes: Uint8Array, at: number, word: number): void {
  bytes[at] = word
  bytes[at + 1] = word >>> 8
  bytes[at + 2] = word >>> 16
  bytes[at + 3] = word >>> 24
}

function readWord(bytes: Uint8Array, at: number): number {
  return (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0
}
