/**
 * Reads the MessagePack frames of clients, and checks the type of every field. A field of another type is a MeshError
 * `Protocol`, which closes the client's socket. The code that acts on the frame then checks whether names, sizes and
 * times are allowed.
 */

import { MeshError } from '../../wire/errors.ts'
import type { BroadcastCall } from '../../wire/frames/broadcast.ts'
import { isPublishKind } from '../../wire/frames/publish-header.ts'
import {
  type FeedbackItem,
  type NoReply,
  type ReplyItem,
  type RequestItem,
  readErrorDetails,
} from '../../wire/frames/requests.ts'
import { decodeRowFrame, isRows } from '../../wire/frames/rows.ts'
import { decodeSessionFrame, type Leave } from '../../wire/frames/session.ts'
import { isCount } from '../../wire/guards.ts'
import { limits } from '../../wire/limits.ts'
import { truncate } from '../../wire/values/truncate.ts'

/**
 * The maximum length of the token with which a reply names the request that it answers, in characters. All tokens that
 * nodes generate are shorter.
 */
const TOKEN_CHARS_MAX = 256
const ERROR_CHARS_MAX = 4_096

/**
 * The size limit of all client frames except publishes. It has room for the largest request-reply message plus the
 * frame's other fields.
 */
const SMALL_FRAME_BYTES_MAX = limits.smallFrameBytesMax + 64 * 1024

export function checkFrameSize(frame: Uint8Array): void {
  if (frame.length > SMALL_FRAME_BYTES_MAX && !isPublishKind(frame[0])) throw tooLarge()
}

export function tooLarge(): MeshError {
  return new MeshError('PayloadTooLarge', 'the frame is above the size limit')
}

export function readLeave(frame: Uint8Array): Leave {
  const leave = readValue(frame)
  if (typeof leave !== 'object' || leave === null) throw new MeshError('Protocol', 'the leave frame is not a map')
  return { ends: (leave as Partial<Leave>).ends === true }
}

export function readRequests(frame: Uint8Array): (RequestItem | FeedbackItem)[] {
  const rows = readRows(frame)
  for (const row of rows) {
    // A client in another language may send its largest integer to mean no timeout. That is decoded as a bigint.
    if (typeof row[2] === 'bigint') row[2] = Number(row[2])
    const [request, topic, timeoutMs, message] = row
    const isRequest =
      isCount(request) && typeof topic === 'string' && typeof timeoutMs === 'number' && message instanceof Uint8Array
    if (!isRequest) throw new MeshError('Protocol', 'a request must have a number, a topic, a timeout and a message')
    // A column that a client of another release fills with anything else counts as absent.
    const counts = topic !== '' && typeof row[6] === 'string' ? 6 : row.length
    for (let i = 4; i < counts; i++) if (!isCount(row[i])) row[i] = 0
  }
  return rows as unknown as RequestItem[]
}

/** Throws MeshError `Protocol` if the frame is malformed. */
export function readReplies(frame: Uint8Array): ReplyItem[] {
  return readRows(frame).map(([token, message, error, about]): ReplyItem => {
    if (typeof token !== 'string' || token.length > TOKEN_CHARS_MAX) {
      throw new MeshError('Protocol', 'a reply does not have the token of a request')
    }
    if (message instanceof Uint8Array) return error === true ? [token, message, true] : [token, message]
    const isError = message === null && (error === undefined || error === null || typeof error === 'string')
    if (!isError) throw new MeshError('Protocol', 'a reply must have a message or the text of an error')
    const text = truncate(error ?? '', ERROR_CHARS_MAX)
    if (about === undefined) return [token, null, text]
    const { unseen, busy, lost } = (about ?? {}) as NoReply
    const noReply = {
      ...(unseen === true && { unseen }),
      ...(busy === true && { busy }),
      ...(lost === true && { lost }),
    }
    return [token, null, text, { ...readErrorDetails(about), ...noReply }]
  })
}

export function readBroadcastCalls(frame: Uint8Array): BroadcastCall[] {
  const rows = readRows(frame)
  for (const [type, number, name, message] of rows) {
    const hasName =
      typeof name === 'string' && (type === 'listen' || (type === 'send' && message instanceof Uint8Array))
    if (!isCount(number) || !(hasName || type === 'unlisten'))
      throw new MeshError('Protocol', 'a broadcast call is malformed')
  }
  return rows as unknown as BroadcastCall[]
}

function readRows(frame: Uint8Array): unknown[][] {
  const value = readValue(frame, decodeRowFrame)
  if (!isRows(value)) throw new MeshError('Protocol', 'the frame is not a list of rows')
  return value
}

export function readValue(frame: Uint8Array, decode = decodeSessionFrame): unknown {
  try {
    return decode(frame)
  } catch (error) {
    throw new MeshError('Protocol', 'the frame is not valid MessagePack', { cause: error })
  }
}
