/** The snapshots of a backlog, from which checkpoints and listings read its messages. */

import type { KeyedSnapshot } from './keys/key-snapshots.ts'
import type { ListSnapshot } from './ready-list.ts'
import type { SortedMessages } from './sorted-messages.ts'

/** A snapshot of a queue's backlog, for a checkpoint. Its lists can be read only once, and are undefined if empty. */
export interface BacklogSnapshot extends UnkeyedSnapshot {
  readonly keyed: KeyedSnapshot | undefined
}

/** A snapshot of all messages of a backlog, except ready messages that have a key. */
export interface UnkeyedSnapshot extends DelayedSnapshot {
  /** The ready messages without a key. The list of ordinary messages with the default priority comes first. */
  readonly lists: readonly ListSnapshot[]
  /** Possible poison messages (`isPossiblePoison`), which are delivered in isolation. */
  readonly possiblePoison: readonly SortedMessages[]
  /** The parent jobs of flows that are blocked until their children have finished. */
  readonly blocked: SortedMessages | undefined
}

export interface DelayedSnapshot {
  /** Messages that were requeued with a delay. */
  readonly delayed: SortedMessages | undefined
  /** Messages that were published with a delay and are not enqueued yet. */
  readonly pending: SortedMessages | undefined
  /** Messages that were published for a wall-clock time and are not enqueued yet. */
  readonly scheduled: SortedMessages | undefined
}

/**
 * Names one of the lists of a backlog. `ready` includes possible poison messages. The other names mean the same as the
 * fields of `UnkeyedSnapshot`.
 */
export type BacklogPart = 'ready' | 'blocked' | keyof DelayedSnapshot
