/**
 * Encodes request-reply traffic and notes between nodes. The items of one event-loop turn share one envelope, as a
 * MessagePack array.
 */
import { type ErrorCode, isErrorCode } from '../../wire/errors.ts'
import { type ErrorDetails, type Feedback, readErrorDetails, readFeedback } from '../../wire/frames/requests.ts'
import { encodeRows, isRows } from '../../wire/frames/rows.ts'
import { readValue } from '../../wire/values/value-reader.ts'

/** The fields that a request and the note that hands it over have in common. */
interface RequestTerms {
  /** The listener that was picked. */
  readonly listener: number
  /** Who has sent the request, as JSON. */
  readonly caller: string
  /** Above 0 if the reply is streamed. */
  readonly windowBytes: number
}

/** A request on its way to a responder's node. */
export interface PeerRequest extends RequestTerms {
  readonly requester: number
  readonly request: number
  /** An unpredictable number that the reply must repeat. A reply with another nonce is ignored. */
  readonly nonce: number
  readonly responder: number
  /**
   * The epoch of the responder's attachment, according to the sending node. The receiving node compares this epoch with
   * its own state, to learn which of the two nodes is behind.
   */
  readonly epoch: number
  /** If the request was forwarded, the node that waits for the reply. Otherwise ''. */
  readonly origin: string
  readonly topic: string
  readonly message: Uint8Array
  /** The time until the requester gives up. It is relative, since clocks may differ. */
  readonly leftMs: number
}

export interface PeerReply {
  readonly requester: number
  readonly request: number
  readonly nonce: number
  readonly message: Uint8Array | null
  /** The error code if the request has failed, in which case `message` is null. */
  readonly code?: ErrorCode
  readonly error?: string
  /** The details of the error that the responder's handler threw. Present only with the code `Remote`. */
  readonly thrown?: ErrorDetails
  /** True if the request failed before any responder received it, so it can safely be sent to another responder. */
  readonly unseen?: boolean
  /** With `unseen`: the responder has declined the request, because it could not answer in time. */
  readonly busy?: boolean
  /** True if the message is a part of a stream, which does not end the request. */
  readonly isPart?: boolean
  /**
   * The session that has sent a part, or has given the request up. The requester of a stream knows the nonce from its
   * ticket, so that alone proves nothing. Absent in other replies, and if a node of 0.8.0 has passed the reply on.
   */
  readonly responder?: number | undefined
  /**
   * True if this reply was forwarded because the requester's session has moved to another node. The forwarding node has
   * already matched the reply to its request, so the receiver delivers it without a check.
   */
  readonly checked?: boolean
  /**
   * If the reply was forwarded because the requester has moved, the epoch of the requester's new attachment. Absent if
   * the reply goes to the node that the request came from.
   */
  readonly epoch?: number
}

/**
 * Hands over a pending request, because the requester's session has moved to the node that receives this note. That
 * node waits for the reply from now on.
 */
export interface WaitsNote extends RequestTerms {
  readonly type: 'waits'
  readonly requester: number
  readonly request: number
  readonly nonce: number
  readonly topic: string
  /** The request's message, for retries. Null if the request will not be sent again. */
  readonly message: Uint8Array | null
  readonly remainingMs: number
  readonly attempts: number
  readonly responder: number
  /** The node that the chosen responder is or was attached to; '' while no responder is chosen. */
  readonly node: string
  /** The node that has sent the request to its responder, and whose id is in the token. Empty for the sender. */
  readonly origin: string
  /** True if the request may go to no other listener than `listener`. */
  readonly isAddressed: boolean
}

/** A requester's feedback on its way to the responder. */
export interface FeedbackNote {
  readonly type: 'feedback'
  readonly responder: number
  /** The epoch of the responder's attachment, as in a request. */
  readonly epoch: number
  readonly token: string
  readonly feedback: Feedback
}

/** A notification between nodes. Notes stay in order with requests and replies. */
export type PeerNote =
  | WaitsNote
  | FeedbackNote
  /** The sender is about to stop, and asks to be sent no more requests (stage 1) or no more replies (stage 2). */
  | { readonly type: 'parting'; readonly stage: HandoverStage }
  /**
   * Acknowledges a peer's announcement of its shutdown (`parting`). The connection keeps messages in order, so the peer
   * then knows that it has received everything sent before.
   */
  | { readonly type: 'partingSeen'; readonly stage: HandoverStage }
  /** The sender's disk is nearly full, or has free space again. The note is repeated while the disk is nearly full. */
  | { readonly type: 'disk'; readonly isFull: boolean }

export type HandoverStage = 1 | 2

export function encodeRequests(requests: readonly PeerRequest[]): Uint8Array {
  return encodeRows(
    requests.map((r) => [
      r.requester,
      r.request,
      r.nonce,
      r.responder,
      r.topic,
      r.message,
      r.epoch,
      r.origin,
      r.leftMs,
      r.listener,
      r.caller,
      r.windowBytes,
    ]),
  )
}

/** Throws RangeError or a MessagePack error if the payload is malformed. */
export function decodeRequests(payload: Uint8Array): PeerRequest[] {
  return rows(payload).map((row) => {
    const [requester, request, nonce, responder, topic, message, epoch, origin, leftMs, listener, caller, windowBytes] =
      row
    if (!(message instanceof Uint8Array)) throw new RangeError('a request without a message')
    return {
      requester: count(requester),
      request: count(request),
      nonce: count(nonce),
      responder: count(responder),
      topic: text(topic),
      message,
      epoch: count(epoch),
      origin: text(origin),
      leftMs: count(leftMs),
      listener: count(listener),
      caller: text(caller),
      windowBytes: count(windowBytes),
    }
  })
}

export function encodeReplies(replies: readonly PeerReply[]): Uint8Array {
  return encodeRows(
    replies.map((r) => {
      const { code = null, error = null, epoch = 0, thrown } = r
      const row: unknown[] = [r.requester, r.request, r.nonce, r.message, code, error, !!r.unseen, !!r.checked, epoch]
      if (thrown !== undefined || r.busy || r.isPart || r.responder)
        row.push(thrown ?? null, !!r.busy, !!r.isPart, r.responder ?? 0)
      return row
    }),
  )
}

/** Throws RangeError or a MessagePack error if the payload is malformed. */
export function decodeReplies(payload: Uint8Array): PeerReply[] {
  return rows(payload).map(
    ([
      requester,
      request,
      nonce,
      message,
      code,
      error,
      unseen,
      checked,
      epoch,
      thrown,
      busy,
      isPart,
      responder = 0,
    ]) => ({
      requester: count(requester),
      request: count(request),
      nonce: count(nonce),
      message: message instanceof Uint8Array ? message : null,
      code: isErrorCode(code) ? code : undefined,
      error: typeof error === 'string' ? error : undefined,
      unseen: unseen === true,
      checked: checked === true,
      epoch: count(epoch) === 0 ? undefined : count(epoch),
      thrown: thrown === undefined || thrown === null ? undefined : readErrorDetails(thrown),
      busy: busy === true,
      isPart: isPart === true,
      responder: count(responder) || undefined,
    }),
  )
}

export function encodeNotes(notes: readonly PeerNote[]): Uint8Array {
  return encodeRows(notes.map(rowOf))
}

function rowOf(note: PeerNote): unknown[] {
  switch (note.type) {
    case 'waits': {
      const { type, requester, request, nonce, topic, message, remainingMs, attempts, responder, node } = note
      const terms = [note.origin, note.isAddressed, note.listener, note.caller, note.windowBytes]
      return [
        type,
        requester,
        request,
        nonce,
        topic,
        message,
        Math.ceil(remainingMs),
        attempts,
        responder,
        node,
        ...terms,
      ]
    }
    case 'feedback':
      return [note.type, note.responder, note.epoch, note.token, ...note.feedback]
    case 'disk':
      return [note.type, note.isFull]
    default:
      return [note.type, note.stage]
  }
}

/** Throws RangeError or a MessagePack error if the payload is malformed. */
export function decodeNotes(payload: Uint8Array): PeerNote[] {
  return rows(payload).map((row) => {
    const [type] = row
    if (type === 'parting' || type === 'partingSeen') {
      const [, stage] = row
      if (stage !== 1 && stage !== 2) throw new RangeError('unknown stage of a shutdown handover')
      return { type, stage }
    }
    if (type === 'disk') return { type, isFull: row[1] === true }
    if (type === 'feedback') {
      const [, responder, epoch, token, ...feedback] = row
      return {
        type,
        responder: count(responder),
        epoch: count(epoch),
        token: text(token),
        feedback: readFeedback(feedback),
      }
    }
    if (type !== 'waits') throw new RangeError('a note of unknown type')
    const [, requester, request, nonce, topic, message, remainingMs, attempts, responder, node, ...terms] = row
    const [origin, isAddressed, listener, caller, windowBytes] = terms
    return {
      type,
      requester: count(requester),
      request: count(request),
      nonce: count(nonce),
      topic: text(topic),
      message: message instanceof Uint8Array ? message : null,
      remainingMs: count(remainingMs),
      attempts: count(attempts),
      responder: count(responder),
      node: text(node),
      origin: text(origin),
      isAddressed: isAddressed === true,
      listener: count(listener),
      caller: text(caller),
      windowBytes: count(windowBytes),
    }
  })
}

function rows(payload: Uint8Array): unknown[][] {
  const value = readValue(payload)
  if (!isRows(value)) throw new RangeError('not a list of rows')
  return value
}

export function count(value: unknown): number {
  if (!Number.isSafeInteger(value) || (value as number) < 0) throw new RangeError('not a non-negative integer')
  return value as number
}

function text(value: unknown): string {
  if (typeof value !== 'string') throw new RangeError('not a string')
  return value
}
