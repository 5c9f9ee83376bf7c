/**
 * Frames between a client and the node at the other end of its socket, which go no further. Each is `u8 kind` and one
 * MessagePack value, except confirm, parted and heartbeat, which have a fixed layout. Publish, settle, control and
 * deliver frames have files of their own.
 */

import type { ErrorCode } from '../errors.ts'
import { FrameKind, viewOf } from '../frame.ts'
import type { ExchangeSettings, ExchangeSource, ExchangeTarget } from '../model/exchange.ts'
import type { ChangeableSettings } from '../model/queue-settings.ts'
import type { QuotaUsage, UserQuotas } from '../model/quotas.ts'
import type { DeniedPatterns, UserRights } from '../model/rights.ts'
import { decode, encode } from '../values/msgpack.ts'
import { boundedText } from '../values/truncate.ts'
import type { Death, DeathReason } from './deliver.ts'

/** The longest name or code of an error that travels, characters. */
const FACT_CHARS_MAX = 128

/** The largest frame that clients take: a full message with its envelope, or a part of a backup with one. */
export const CLIENT_FRAME_BYTES_MAX = 20 * 1024 * 1024
/** The same for clients of release dd7a707, which do not say what they take. */
export const FIRST_CLIENT_FRAME_BYTES_MAX = 4 * 1024 * 1024

/** Deliveries of one consumer, as runs [first, count]. */
export interface HeldDeliveries {
  readonly consumer: number
  readonly runs: readonly (readonly [first: number, count: number])[]
}

/** The first frame of a client. The node answers with welcome or fault. */
export interface Hello {
  readonly version: number
  /** Name of the client for listings and logs. */
  readonly name?: string
  readonly token?: string
  /** In place of a token. */
  readonly user?: string
  readonly password?: string
  /** From the last welcome. While it is valid, the node need not check the password again, which takes long. */
  readonly ticket?: string
  /** The session to continue. Absent: a new one. */
  readonly session?: number
  /** Rises with each connection that the client opens for the session, whichever node it goes to. */
  readonly connection: number
  /** Deliveries without a confirmed settle. They stay open, and all others go back to their queues. */
  readonly held?: readonly HeldDeliveries[]
  /** The largest frame that the client takes, bytes. Absent if the client is of release dd7a707. */
  readonly frameBytesMax?: number
}

/** The session is attached, so log frames may follow. */
export interface Welcome {
  readonly version: number
  readonly node: string
  readonly session: number
  /** Every log frame names this epoch until the next attachment. */
  readonly epoch: number
  /** The last sequence that the machine has judged. The client sends later ones again. */
  readonly lastSequence: number
  /**
   * The outcomes that the session keeps, for sequences up to lastSequence. All other sequences up to there were plain
   * successes.
   */
  readonly outcomes: readonly OutcomeNotice[]
  /** The session's consumers that still exist. All others were cancelled meanwhile. */
  readonly consumers: readonly number[]
  /** The node sends something at least this often, and the client must do the same. Milliseconds. */
  readonly heartbeatMs: number
  /**
   * The prefix of the cluster's message ids. Absent if release dd7a707 founded the cluster, whose ids have no prefix,
   * or if the node is of that release.
   */
  readonly cluster?: string
  /** The machine version that is in force, as far as the node knows. Absent if the node is of release dd7a707. */
  readonly machineVersion?: number
  /** For the next hello, if the client has logged in with a password. */
  readonly ticket?: string
}

/** The outcome of a sequenced message or command that was not plain success, or that has a result. */
export interface OutcomeNotice {
  readonly sequence: number
  /** Absent: success with a result. */
  readonly code?: ErrorCode
  readonly message?: string
  readonly result?: Readonly<Record<string, unknown>>
}

/** The answer to a settle frame, once the frame is applied. */
export interface SettledNotice {
  readonly tag: number
  /** Runs of deliveries that were no longer open. Their settles fail with LeaseLost. */
  readonly stale: readonly (readonly [consumer: number, first: number, count: number])[]
}

/** A request from a client to its node. The requests of one turn travel together. */
export type RequestItem = readonly [request: number, topic: string, timeoutMs: number, message: Uint8Array]
/** The same request on its way to a responder. `token` is opaque, and the reply repeats it. */
export type RequestedItem = readonly [token: string, topic: string, message: Uint8Array]
/** What a requester may learn about the error that its responder threw, beside the text. */
export interface ThrownFacts {
  /** The name of the error's class, such as `TypeError`. Absent for a plain Error. */
  readonly name?: string
  /** The error's `code` in the responder's program, such as `ENOENT` or 404. */
  readonly code?: string | number
}
/** Reads these facts from any value, and cuts each at its bound. */
export function readThrownFacts(value: unknown): ThrownFacts {
  const { name, code } = (typeof value === 'object' && value !== null ? value : {}) as Readonly<Record<string, unknown>>
  return {
    ...(typeof name === 'string' ? { name: boundedText(name, FACT_CHARS_MAX) } : {}),
    ...(typeof code === 'string' ? { code: boundedText(code, FACT_CHARS_MAX) } : {}),
    ...(typeof code === 'number' ? { code } : {}),
  }
}

/** A responder's answer: a message, or the text of the error that it threw. */
export type ReplyItem = readonly [
  token: string,
  message: Uint8Array | null,
  error?: string,
  /** `unseen`: no handler has seen the request, so another responder may be asked. */
  about?: ThrownFacts & { readonly unseen?: boolean },
]
/** What the requester gets: a message, or a code. */
export type RepliedItem = readonly [
  request: number,
  message: Uint8Array | null,
  code?: ErrorCode,
  error?: string,
  /** Only with the code `Remote`. */
  thrown?: ThrownFacts,
]

export interface Query {
  readonly id: number
  readonly what:
    | 'queue'
    | 'queues'
    | 'queuePage'
    | 'connections'
    | 'history'
    | 'cluster'
    | 'overrides'
    | 'exchange'
    | 'exchanges'
    | 'isRouted'
    | 'deadLetters'
    | 'peek'
    | 'route'
    | 'inFlight'
    | 'find'
    | 'consumers'
    | 'backup'
    | 'users'
    | 'hashPassword'
    | 'digestToken'
    | 'definitions'
    | 'dryRun'
  /** The queue for `queue`, `deadLetters`, `peek`, `inFlight` and `consumers`, the exchange, the topic for `route`, and the destination for `isRouted`. `queuePage` may have it, too. */
  readonly name?: string
  /** Only for `route`: the exchange that gets the message. Then `name` is the routing key, and `headers` is a text from `headersText`. */
  readonly exchange?: string
  readonly headers?: string
  /** The most messages for `peek` and `inFlight`, and the most rows for `consumers`, `queuePage` and `connections`. */
  readonly max?: number
  /** The others are only for `queuePage` and `connections`. A part of the names that are wanted. */
  readonly search?: string
  readonly sort?: string
  readonly descending?: boolean
  /** How many rows to leave out at the beginning. */
  readonly offset?: number
  /** Only for `peek`: which of the dead letters. */
  readonly origin?: string
  readonly reason?: DeathReason
  /** Only for `find`. */
  readonly message?: SoughtMessage
  /** Only for `backup`: the place that the last answer named. Absent in the first question. */
  readonly place?: BackupPlace
  /**
   * Only for `dryRun`: the next commands, each in MessagePack. `offset` is the number of commands before them. A query
   * without commands ends the dry run, or begins one if it has no `offset`.
   */
  readonly commands?: readonly Uint8Array[]
  /** The password or token for `hashPassword` and `digestToken`. */
  readonly secret?: string
  /** True: a majority confirms the answer first (ReadIndex). Otherwise the node answers from what it has applied. */
  readonly consistent?: boolean
}

/** A user of the cluster, without secrets. */
export interface UserInfo {
  readonly user: string
  readonly hasPassword: boolean
  /** Names of the tokens. */
  readonly tokens: readonly string[]
  readonly rights: UserRights
  /** Exceptions from the rights. Absent: none. */
  readonly denied?: DeniedPatterns
  /** Absent: none. */
  readonly quotas?: UserQuotas
  /** How much the user has now. Only users with quotas have this field. */
  readonly usage?: QuotaUsage
}

/** The answer to `dryRun`. */
export interface DryRunResult {
  /** The name of the client's user; empty if it has none. */
  readonly user: string
  /** The first command that the cluster would refuse, by its position in the query. */
  readonly refused?: { readonly position: number; readonly code: ErrorCode; readonly message: string }
}

/** Messages per second. */
export interface QueueRates {
  readonly published: number
  readonly delivered: number
  /** Messages that were accepted or rejected. */
  readonly settled: number
}

/** What `queuePage` adds to the figures of a queue. */
export interface QueueActivity {
  /** Over the last seconds. Absent shortly after the start of the node, and for new queues. */
  readonly rates?: QueueRates
  /**
   * For how long the oldest message has waited, milliseconds. Messages that consumers hold do not count. Absent if no
   * message waits.
   */
  readonly oldestAgeMs?: number
}

/** A client that is connected to the cluster. */
export interface ConnectionRow {
  /** Number of its session. */
  readonly session: number
  /**
   * The name that the client has given itself; empty if it has none. For a program that speaks AMQP it ends with the
   * program's library and `AMQP`.
   */
  readonly client: string
  /** Empty if the client logged in with a token of the configuration, or without one. Nodes of dd7a707 leave it out. */
  readonly user?: string
  readonly node: string
  /** Number of its subscriptions, and of its calls of `receive` that wait or hold messages. */
  readonly consumers: number
  /** Number of patterns that it answers requests for. */
  readonly listeners: number
  /** Messages that it holds. */
  readonly unsettled: number
}

/** What went through the whole cluster in a few seconds, and what was there at their end. */
export interface HistoryRow extends QueueRates {
  /** The end of the seconds, by the wall clock, milliseconds. */
  readonly atMs: number
  /** Messages per second that became dead letters. */
  readonly deadLettered: number
  /** Messages in all queues that wait for a consumer. */
  readonly ready: number
  readonly unsettled: number
  readonly delayed: number
  /** Clients of the node that was asked. */
  readonly connections: number
}

/** An exchange as it was declared. */
export interface ExchangeInfo extends Required<Omit<ExchangeSettings, 'alternate'>> {
  readonly exchange: string
  readonly alternate?: string
}

/** The answer to `exchange`. */
export interface ExchangeState extends ExchangeInfo {
  /** Whether its messages may reach a headers exchange. Then their destinations must tell their headers. */
  readonly reachesHeaders: boolean
}

/** A row of the answer to `exchanges`. */
export interface ExchangeRow extends ExchangeInfo {
  /** The bindings that lead from it. Those of topics are with their queues. */
  readonly bindings: readonly ExchangeTarget[]
}

/** An exchange, with the bindings that lead to it from others. */
export interface DefinedExchange extends ExchangeInfo {
  readonly boundTo: readonly ExchangeSource[]
}

/** A queue as programs have declared it. */
export interface DefinedQueue {
  readonly queue: string
  readonly durable: boolean
  readonly settings: ChangeableSettings
  /** Patterns, sorted. */
  readonly bindings: readonly string[]
  /** Bindings that lead from exchanges to it. Absent: none. */
  readonly boundTo?: readonly ExchangeSource[]
}

/** The answer to `definitions`. */
export interface Definitions {
  readonly queues: readonly DefinedQueue[]
  /** Only with the first queues. Of those that always exist, the ones that others lead to. */
  readonly exchanges?: readonly DefinedExchange[]
  /** What operators have set. Only with the first queues, like the users. */
  readonly settings?: readonly { readonly queues: string; readonly settings: ChangeableSettings }[]
  readonly users?: readonly {
    readonly user: string
    /** A hash; empty if the user has no password. */
    readonly password: string
    /** Digests by the names of the tokens. */
    readonly tokens: Readonly<Record<string, string>>
    readonly rights: UserRights
    readonly denied?: DeniedPatterns
    readonly quotas?: UserQuotas
  }[]
  /** More queues come after the one of this name. */
  readonly after?: string
}

/** Where a backup goes on. The client gives it back as it is. */
export interface BackupPlace {
  /** The log index of the checkpoint, or the one that it must reach while it is being made. */
  readonly index: number
  /** The number of the next record in the file. Absent while the checkpoint is being made. */
  readonly record?: number
  /** The next chunk of the checkpoint. Absent behind the last one. */
  readonly chunk?: number
  /** The next log entry. */
  readonly entry?: number
}

/** The answer to `backup`: the next bytes of the file. */
export interface BackupPart {
  readonly bytes: Uint8Array
  /** Absent: the file is whole. */
  readonly next?: BackupPlace
}

/** The message that `find` looks for, and where in the log. */
export interface SoughtMessage {
  readonly session: number
  readonly sequence: number
  /** The first log index to look at. Absent in the first question. */
  readonly from?: number
  /** The last one. */
  readonly to?: number
}

/** The answer to `find`. */
export interface FoundMessage {
  /** The rest of the log, for the next question. Absent: the search is over. */
  readonly rest?: { readonly from: number; readonly to: number }
  /** The message as it was published. Absent if this part of the log does not have it. */
  readonly published?: { readonly topic: string; readonly wallMs: number }
  readonly copies: readonly FoundCopy[]
  /**
   * Whether the cluster has ever got a message with this number. Absent if it no longer knows, since the publisher's
   * session is over.
   */
  readonly isKnown?: boolean
}

/** A message in one queue. */
export interface FoundCopy {
  readonly queue: string
  readonly state: 'waiting' | 'delayed' | 'held'
  readonly attempt: number
  /** The message is a dead letter in this queue. */
  readonly isDead: boolean
  readonly deaths: readonly Death[]
  /** Wall clock, milliseconds: when the delay is over, or when the message comes back from its holder. */
  readonly untilMs?: number
  /** The holder, as in `HeldMessage`. */
  readonly consumer?: number
  readonly client?: string
  readonly node?: string
  /** Absent if machine version 3 handed the message out. */
  readonly sinceMs?: number
}

/** A subscription to a queue, or a call of `receive`. */
export interface QueueConsumer {
  /** Its number, as in `inFlight`. */
  readonly consumer: number
  /** The name of the client; empty if it has none. */
  readonly client: string
  /** The node that serves the client. Undefined while the client has no connection. */
  readonly node?: string
  /** The most messages that it may hold. */
  readonly prefetch: number
  /** Messages that it holds. */
  readonly unsettled: number
  /** True: a call of `receive`. False: a subscription. */
  readonly isReceive: boolean
}

/** A row of the answer to `inFlight`: a message and who holds it. */
export interface HeldMessage {
  readonly session: number
  readonly sequence: number
  readonly topic: string
  readonly attempt: number
  readonly consumer: number
  /** The name of the client; empty if it has none. */
  readonly client: string
  /** Absent while the client has no connection. */
  readonly node?: string
  /** Wall clock, milliseconds. Absent if the message was handed out before machine version 4. */
  readonly sinceMs?: number
  readonly untilMs: number
}

export interface Answer {
  readonly id: number
  readonly code?: ErrorCode
  readonly message?: string
  readonly value?: unknown
}

/** The cluster has ended a consumer, because its queue was deleted. */
export interface CancelledNotice {
  readonly consumer: number
  readonly reason: string
}

/**
 * The result of a receive: the consumer gets deliveries 1 to `count`, and each of them is delivered. With 0 it gets
 * nothing, and has ended.
 */
export interface ReceivedNotice {
  readonly consumer: number
  readonly count: number
}

/** A consumer with `reportsStarts` gets no more messages until its client resumes it (wire/frames/settle.ts). */
export interface SuspendedNotice {
  readonly consumer: number
}

/** The node is about to stop. The client should attach elsewhere while this socket still serves. */
export interface Goodbye {
  /** The time until the node closes the socket, milliseconds. */
  readonly graceMs: number
}

/**
 * Asks the node to send `parted` once it has taken in everything that came before. A client that moves sends nothing
 * more on this socket after that. Frames for the client still arrive here until it is attached elsewhere.
 */
export interface Leave {
  /** The client has nowhere to go and will be away for a while, so the node must hand it no more requests. */
  readonly ends: boolean
}

/**
 * The present state of the attachment. The node sends it after its replica has jumped, because a checkpoint was
 * installed.
 */
export type Resumed = Pick<Welcome, 'lastSequence' | 'outcomes' | 'consumers'>

/** The last frame before the node closes the socket. */
export interface Fault {
  readonly code: ErrorCode
  readonly message: string
}

/** The value of each MessagePack frame. */
export interface SessionFrames {
  [FrameKind.hello]: Hello
  [FrameKind.request]: readonly RequestItem[]
  [FrameKind.reply]: readonly ReplyItem[]
  [FrameKind.query]: Query
  [FrameKind.leave]: Leave
  [FrameKind.welcome]: Welcome
  [FrameKind.outcome]: OutcomeNotice
  [FrameKind.settled]: SettledNotice
  [FrameKind.requested]: readonly RequestedItem[]
  [FrameKind.replied]: readonly RepliedItem[]
  [FrameKind.answer]: Answer
  [FrameKind.cancelled]: CancelledNotice
  [FrameKind.fault]: Fault
  [FrameKind.goodbye]: Goodbye
  [FrameKind.resumed]: Resumed
  [FrameKind.received]: ReceivedNotice
  [FrameKind.suspended]: SuspendedNotice
}

export function encodeSessionFrame<K extends keyof SessionFrames>(kind: K, value: SessionFrames[K]): Uint8Array {
  const body = encode(value)
  const frame = new Uint8Array(1 + body.length)
  frame[0] = kind
  frame.set(body, 1)
  return frame
}

/** Returns the value behind the kind byte, without checking it. Throws if the bytes are not MessagePack. */
export function decodeSessionFrame(frame: Uint8Array): unknown {
  return decode(frame.subarray(1))
}

/**
 * The confirm frame: `u8 kind, u8 0, u16 group, u32 0, f64 sequence`. Every publish up to this sequence is applied,
 * unless an outcome says otherwise.
 */
export function encodeConfirmFrame(group: number, upTo: number): Uint8Array {
  const frame = new Uint8Array(16)
  const view = viewOf(frame)
  view.setUint8(0, FrameKind.confirm)
  view.setUint16(2, group, true)
  view.setFloat64(8, upTo, true)
  return frame
}

/** Throws RangeError if the frame is cut short. */
export function decodeConfirmFrame(frame: Uint8Array): number {
  return viewOf(frame).getFloat64(8, true)
}

export const heartbeatFrame: Uint8Array = Uint8Array.of(FrameKind.heartbeat)

/** The answer to `leave`: the node has taken in everything that the client sent before. */
export const partedFrame: Uint8Array = Uint8Array.of(FrameKind.parted)
