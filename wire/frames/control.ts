/**
 * Control frames: one sequenced command each, as a MessagePack map behind the header. Node commands have the same
 * layout.
 */

import {
  FrameKind,
  LOG_FRAME_VERSION,
  LOG_HEADER_BYTES,
  type LogHeader,
  logHeader,
  viewOf,
  writeLogHeader,
} from '../frame.ts'
import type { ExchangeSettings } from '../model/exchange.ts'
import type { FixedSettings, SettingChanges } from '../model/queue-settings.ts'
import type { QuotaChanges } from '../model/quotas.ts'
import type { DeniedPatterns, UserRights } from '../model/rights.ts'
import { decode, encode } from '../values/msgpack.ts'
import type { DeathReason } from './deliver.ts'

/** A binding that leads from an exchange to a queue, or to another exchange. One of the two is named. */
export interface ExchangeBinding {
  readonly exchange: string
  readonly queue?: string
  readonly toExchange?: string
  /** Any text without the character NUL. Topic exchanges take it as a pattern. */
  readonly key: string
  /** A text from `headersText`. Default: no arguments. Headers exchanges compare them, and others only remember them. */
  readonly arguments?: string
}

/**
 * The commands that a client may send to the replicated machine. An absent field gets the default of the machine
 * version.
 */
export type ControlCommand =
  | {
      readonly type: 'declareQueue'
      readonly queue: string
      /** False: the queue is deleted with its last consumer. Default true. */
      readonly durable?: boolean
      /** Only this session may consume from the queue, and the queue is deleted with the session. Default false. */
      readonly exclusive?: boolean
    }
  /**
   * Creates the queue, or changes the settings that are named. With `mustMatch`, a queue that exists stays as it is, and
   * the command is refused with Precondition unless it has exactly these settings. Since machine version 4.
   */
  | {
      readonly type: 'configureQueue'
      readonly queue: string
      readonly settings: FixedSettings & SettingChanges
      readonly mustMatch?: boolean
    }
  /**
   * Sets settings of all queues whose names match the pattern `queues`. They win over those of `configureQueue`. A
   * setting that is null is taken back, and null in place of the settings takes all of them back. Since machine version
   * 4.
   */
  | {
      readonly type: 'overrideSettings'
      readonly queues: string
      readonly settings: SettingChanges | null
    }
  /**
   * With `ifUnused` the command is refused while the queue has consumers, and with `ifEmpty` while messages wait there.
   * Both exist since machine version 4.
   */
  | { readonly type: 'deleteQueue'; readonly queue: string; readonly ifUnused?: boolean; readonly ifEmpty?: boolean }
  /**
   * Tells how many messages wait in the queue and how many consumers it has, after everything that the session has sent
   * before. Result: { ready, consumers }. Since machine version 4.
   */
  | { readonly type: 'countQueue'; readonly queue: string }
  /**
   * Makes the user, or changes what is named. `password` is a hash, and `tokens` are digests by their names; null takes
   * either away. `rights` replaces those that it names. Since machine version 4. `denied` and `quotas` do likewise, since
   * machine version 5.
   */
  | {
      readonly type: 'setUser'
      readonly user: string
      readonly password?: string | null
      readonly tokens?: Readonly<Record<string, string | null>>
      readonly rights?: UserRights
      readonly denied?: DeniedPatterns
      readonly quotas?: QuotaChanges
    }
  /** Removes the user, whose connections end. Since machine version 4. */
  | { readonly type: 'removeUser'; readonly user: string }
  /**
   * Deletes the messages of a queue that no consumer holds. Result: { ready, delayed }, how many of each there were. Since
   * machine version 4.
   */
  | { readonly type: 'purgeQueue'; readonly queue: string }
  /**
   * Nobody gets a message from the queue until it is resumed: after `forMs`, or by `resumeQueue`. Since machine version 4.
   */
  | { readonly type: 'pauseQueue'; readonly queue: string; readonly forMs?: number }
  | { readonly type: 'resumeQueue'; readonly queue: string }
  /**
   * Moves the dead letters that are in the queue now, to the queue `to` or to those that they came from. `origin` and
   * `reason` choose some of them. Result: { redrive }, its number. Since machine version 4.
   */
  | {
      readonly type: 'redrive'
      readonly queue: string
      readonly to?: string
      readonly origin?: string
      readonly reason?: DeathReason
      readonly perSecond?: number
      /** As for `move`. */
      readonly mayStop?: boolean
    }
  /**
   * Moves the messages that wait in the queue now to the queue `to`, `max` at most. Result: { redrive }, the number of the
   * move. Since machine version 4.
   */
  | {
      readonly type: 'move'
      readonly queue: string
      readonly to: string
      readonly perSecond?: number
      readonly max?: number
      /**
       * True: it stops at a full target, and leaves the messages of busy keys. Since machine version 5. Older clients would
       * take such an end for a success.
       */
      readonly mayStop?: boolean
    }
  /** Ends a redrive or a move before it is done. Since machine version 4. */
  | { readonly type: 'endRedrive'; readonly queue: string; readonly redrive: number }
  | { readonly type: 'bind'; readonly queue: string; readonly pattern: string }
  | { readonly type: 'unbind'; readonly queue: string; readonly pattern: string }
  /**
   * Makes the exchange. Has no effect if it exists with the same settings, and is refused if it has others. Since machine
   * version 4, like all commands about exchanges.
   */
  | ({ readonly type: 'declareExchange'; readonly exchange: string } & ExchangeSettings)
  /** `ifUnused`: is refused while bindings lead from the exchange. */
  | { readonly type: 'deleteExchange'; readonly exchange: string; readonly ifUnused?: boolean }
  | ({ readonly type: 'bindExchange' } & ExchangeBinding)
  /** Has no effect if there is no such binding. */
  | ({ readonly type: 'unbindExchange' } & ExchangeBinding)
  /**
   * Result: { consumer }, the consumer's incarnation. `isDefaultTimeout` says that the user gave no timeout. Since
   * machine version 4 the queue's own timeout then applies, if it has one, and is in the result.
   */
  | {
      readonly type: 'consume'
      readonly queue: string
      readonly prefetch: number
      readonly visibilityTimeoutMs: number
      readonly isDefaultTimeout?: boolean
      /** The consumer shares the limit of this channel of its session. Since machine version 4. */
      readonly channel?: number
      /**
       * True: the queue has no other consumer, and takes none beside this one. The command is refused if it has one. Since
       * machine version 4.
       */
      readonly exclusive?: boolean
      /** Consumers with a higher one get messages first, as long as they take them. Default 0. Since machine version 4. */
      readonly priority?: number
      /**
       * True: the client reports which deliveries its handlers have started, and resumes the consumer after a suspension.
       * Since machine version 5, which answers with `reportsStarts: 1` in the result.
       */
      readonly reportsStarts?: boolean
    }
  /**
   * Sets how many deliveries the consumers of a channel may have open together, beside the prefetch of each. 0: no limit.
   * Channels are numbers that the client chooses. Since machine version 4.
   */
  | { readonly type: 'limitChannel'; readonly channel: number; readonly prefetch: number }
  /**
   * Makes a consumer for one use. It takes the messages that are there, `max` at most, or the first ones that come
   * within `waitMs`. It ends when these are settled. The `received` frame says how many it got. Result: { consumer },
   * its incarnation.
   */
  | {
      readonly type: 'receive'
      readonly queue: string
      readonly max: number
      readonly waitMs: number
      readonly visibilityTimeoutMs: number
      readonly isDefaultTimeout?: boolean
    }
  /**
   * Ends a consumer. Its open deliveries go back to their places at once. `touched` are those that somebody had in hand,
   * as runs [first, count]. Since machine version 4 the others do not count as attempts. Without `touched` all of them
   * count.
   *
   * With `keeps` the open deliveries stay with their session. The consumer gets nothing more, and ends when they are
   * settled. Since machine version 4.
   */
  | {
      readonly type: 'cancel'
      readonly consumer: number
      readonly keeps?: boolean
      readonly touched?: readonly (readonly [first: number, count: number])[]
    }
  /** Requests on matching topics come to this session. Result: { listener }. */
  | { readonly type: 'listen'; readonly pattern: string }
  | { readonly type: 'unlisten'; readonly listener: number }
  /** Ends the session: its exclusive queues are deleted, and its consumers are cancelled. No frame may follow. */
  | { readonly type: 'closeSession' }

export function encodeControlFrame(
  stamp: { group: number; session: number; epoch: number; sequence: number; seen: number },
  command: ControlCommand,
): Uint8Array {
  return encodeCommandFrame({ kind: FrameKind.control, ...stamp, count: 1, tableBytes: 0 }, command)
}

/** Also encodes node commands, which node/machine/entry/node-command.ts defines. */
export function encodeCommandFrame(header: LogHeader, command: object): Uint8Array {
  const body = encode(command)
  const frame = new Uint8Array(LOG_HEADER_BYTES + body.length)
  writeLogHeader(viewOf(frame), 0, header, frame.length)
  frame.set(body, LOG_HEADER_BYTES)
  return frame
}

/**
 * Returns the command as it was sent, without checking its fields. Undefined if it is not a MessagePack map. Never
 * throws.
 */
export function readCommand(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  length: number,
): Record<string, unknown> | undefined {
  if (length < LOG_HEADER_BYTES || at + length > bytes.length) return undefined
  if (logHeader.version(view, at) !== LOG_FRAME_VERSION || logHeader.length(view, at) !== length) return undefined
  try {
    const command = decode(bytes.subarray(at + LOG_HEADER_BYTES, at + length))
    if (typeof command !== 'object' || command === null || Array.isArray(command)) return undefined
    return command as Record<string, unknown>
  } catch {
    return undefined
  }
}
