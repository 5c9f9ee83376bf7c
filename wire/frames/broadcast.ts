/**
 * Broadcasts: messages for whoever listens now, which are never stored. The frames `broadcast` and `heard` are lists of
 * these rows (rows.ts). A client numbers its calls, and a listener is identified by the number of its `listen` call.
 * Since machine version 5.
 */
import type { ErrorCode } from '../errors.ts'

export type BroadcastCall =
  | readonly [type: 'send', call: number, topic: string, message: Uint8Array]
  | readonly [type: 'listen', call: number, pattern: string]
  | readonly [type: 'unlisten', listener: number]

export type BroadcastNotice =
  /** The call has succeeded. For a `send`, `count` is the number of listeners that the message has reached. */
  | readonly [type: 'done', call: number, count: number]
  | readonly [type: 'failed', call: number, code: ErrorCode, message: string]
  | readonly [type: 'message', listener: number, topic: string, message: Uint8Array]
  /** The listener has missed up to `count` broadcasts since its last message, for example because it was too slow. */
  | readonly [type: 'missed', listener: number, count: number]

/** An upper bound of the bytes that a broadcast call or notice takes in a frame. */
export function broadcastRowBytes(row: BroadcastCall | BroadcastNotice): number {
  return row.reduce<number>(
    (sum, field) => sum + 16 + (typeof field === 'number' ? 0 : field.length * (typeof field === 'string' ? 3 : 1)),
    0,
  )
}
