/**
 * Broadcasts: messages for whoever listens now, which are never stored. The frames `broadcast` and `heard` are lists of
 * these rows (rows.ts). A client numbers its calls, and a listener is identified by the number of its `listen` call.
 * Since machine version 5.
 */
import type { ErrorCode } from '../errors.ts'

export const BROADCAST_VERSION = 5

export type BroadcastCall =
  | readonly [type: 'send', call: number, topic: string, message: Uint8Array]
  | readonly [type: 'listen', call: number, pattern: string]
  | readonly [type: 'unlisten', listener: number]

export type BroadcastNotice =
  /** For a `send`, the number of listeners that it has reached. */
  | readonly [type: 'done', call: number, count: number]
  | readonly [type: 'failed', call: number, code: ErrorCode, message: string]
  | readonly [type: 'message', listener: number, topic: string, message: Uint8Array]
  /** The listener has missed up to `count` messages at this point. */
  | readonly [type: 'missed', listener: number, count: number]

/** The maximum number of bytes that the row takes in a frame. */
export function broadcastRowBytes(row: BroadcastCall | BroadcastNotice): number {
  return row.reduce<number>(
    (sum, field) => sum + 16 + (typeof field === 'number' ? 0 : field.length * (typeof field === 'string' ? 3 : 1)),
    0,
  )
}
