/** The rows of the frames that carry requests, replies and a requester's feedback (docs/PROTOCOL.md, section 1.5). */

import type { ErrorCode } from '../errors.ts'
import { truncate } from '../values/truncate.ts'

/** The maximum length of the name or the code of a responder's error, in characters. Longer ones are truncated. */
const DETAIL_CHARS_MAX = 128
/** The maximum size of the encoded `data` of a responder's error. */
export const ERROR_DATA_BYTES_MAX = 64 * 1024

/** The responder of a stream is at most this many chunks or bytes ahead of the application that reads them. */
export const WINDOW_CHUNKS = 1_024
export const WINDOW_BYTES = 1024 * 1024
/** The requester of a stream sends feedback at least this often, milliseconds. */
export const FEEDBACK_MS = 1_000
/** A node gives up a stream whose feedback it has not heard, or could not pass on, for this long, milliseconds. */
export const STREAM_SILENCE_MS = 15_000
/** A responder waits longer for feedback, since either client may take 15 seconds just to notice that its node is silent. */
export const RESPONDER_SILENCE_MS = 30_000
/** A responder's answer to credit for a stream that it does not have. The requester's node recognizes it by this text. */
export const UNKNOWN_STREAM = 'the responder no longer has the stream'

/** A request from a client to its node. The requests of one event-loop turn share a frame. */
export type RequestItem = readonly [
  request: number,
  topic: string,
  timeoutMs: number,
  message: Uint8Array,
  /** Above 0 if the reply is streamed: how many bytes the responder may send before it gets credit. */
  windowBytes?: number,
  /** Above 0 if only this listener may get the request. */
  listener?: number,
  /** The `Caller` as JSON. It counts only for the clients with which a node serves HTTP in its own process. */
  caller?: string,
]

/** Why a requester no longer waits. The last three acknowledge the end of a stream. */
export const Ending = { aborted: 1, timedOut: 2, completed: 3, failed: 4, answeredWithError: 5 } as const
export type Ending = (typeof Ending)[keyof typeof Ending]

/** The state of a stream at its requester. It may be lost, repeated or reordered without harm. */
export type Credit = readonly [
  ending: 0,
  /** The number of chunks that the application has read. The responder may forget them. */
  consumed: number,
  received: number,
  /** Rises each time that the requester finds a gap. The responder then sends again from `received` on. */
  round: number,
  windowBytes: number,
]

/** What a requester tells the responder of a pending request. */
export type Feedback = readonly [ending: Ending] | Credit
/** Feedback from a client to its node, among the rows of a `request` frame. It repeats a stream's latest ticket. */
export type FeedbackItem = readonly [request: number, topic: '', timeoutMs: 0, ticket: Uint8Array, ...Feedback]
/** Feedback as the node sends it to a responder. */
export type RelayedFeedbackItem = readonly [token: string, ...Feedback]

/** Reads feedback from the last columns of a row. Anything but valid feedback aborts the request. */
export function readFeedback(columns: readonly unknown[]): Feedback {
  const [ending] = columns
  const isCredit = ending === 0 && columns.length >= 5 && columns.every((each) => Number.isSafeInteger(each))
  if (isCredit) return columns.slice(0, 5) as unknown as Credit
  return [Object.values(Ending).find((each) => each === ending) ?? Ending.aborted]
}

/** A request as the node sends it to a responder. */
export type RequestedItem = readonly [
  /** Opaque. The reply repeats it. */
  token: string,
  topic: string,
  message: Uint8Array,
  /** The time until the requester gives up. */
  leftMs: number,
  /** The listener that the node has picked. */
  listener: number,
  /** The `Caller` as JSON, or empty. */
  caller: string,
  windowBytes: number,
]

/** Who has sent a request, as its node has authenticated it. */
export interface Caller {
  /** The name of the user that the caller has logged in as. */
  readonly user: string
  /** After a login with a provider's token, the name of that issuer. After one with a certificate, `certificate`. */
  readonly issuer?: string
  /** The token's `sub`, or the certificate's subject and alternative names. */
  readonly subject?: string
  /** If the user's permissions have placeholders for claims: the words that they stand for, such as `{ sub: 'ann' }`. */
  readonly placeholders?: Readonly<Record<string, string>>
}

/** The details of a responder's error that the requester gets, in addition to the message. */
export interface ErrorDetails {
  readonly name?: string
  /** The error's `code` in the responder's application, such as `ENOENT` or 404. */
  readonly code?: string | number
  /** The error's `data`, encoded like a message. */
  readonly data?: Uint8Array
  /** True if the handler has not made this error, but got it as the answer to a request of its own. */
  readonly isPassedOn?: true
}

export function readErrorDetails(value: unknown): ErrorDetails {
  const fields = (typeof value === 'object' && value !== null ? value : {}) as Readonly<Record<string, unknown>>
  const { name, code, data, isPassedOn } = fields
  return {
    ...(typeof name === 'string' ? { name: truncate(name, DETAIL_CHARS_MAX) } : {}),
    ...(typeof code === 'string' ? { code: truncate(code, DETAIL_CHARS_MAX) } : {}),
    ...(typeof code === 'number' ? { code } : {}),
    ...(data instanceof Uint8Array && data.length <= ERROR_DATA_BYTES_MAX ? { data } : {}),
    ...(isPassedOn === true ? { isPassedOn } : {}),
  }
}

/** Whether the error is the service's answer, such as "out of stock", and no sign that the responder is unhealthy. */
export function isAnswer(details: ErrorDetails | undefined): boolean {
  return details?.code !== undefined && details.data !== undefined
}

/** Why a responder has no reply, if its handler has not thrown. */
export interface NoReply {
  /** No handler has got the request, so it may go to another responder. */
  readonly unseen?: boolean
  /** With `unseen`: the responder could not answer in time. */
  readonly busy?: boolean
  /** The responder does not have this stream, or no longer. */
  readonly lost?: boolean
}

/** A responder's reply: a message, a part of a stream, or the text of an error. */
export type ReplyItem =
  | readonly [token: string, message: Uint8Array, isPart?: true, about?: undefined]
  | readonly [token: string, message: null, error?: string, about?: ErrorDetails & NoReply]

/** The answer to a request, as the requester gets it: a message, a part of a stream, or an error code with its text. */
export type RepliedItem =
  | readonly [request: number, message: Uint8Array, isPart?: true, ticket?: string, thrown?: undefined]
  | readonly [
      request: number,
      message: null,
      code?: ErrorCode,
      error?: string,
      /** The details of the error that the responder threw. Present only with the code `Remote`. */
      thrown?: ErrorDetails,
    ]

/** How a stream goes on after a part: it continues (false), is complete (true), or its handler has thrown. */
export type StreamEnd = boolean | readonly [error: string, details: ErrorDetails]

/**
 * Consecutive chunks of a stream, from number `first` on. It is one encoded row, which nodes read only for a customer, or
 * if it has an error.
 */
export type StreamPart = readonly [first: number, round: number, end: StreamEnd, ...chunks: Uint8Array[]]
