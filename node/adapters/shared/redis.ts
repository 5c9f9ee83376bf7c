/** The node's services for the Redis adapter (wire/redis/operations.ts). */

import type { KeyForm, RangeRest, RedisTransaction } from '../../../wire/redis/operations.ts'
import type {
  ConversionProgress,
  Entry,
  EntryRange,
  LoadedEntries,
  LogRange,
  Need,
  PipelineResult,
} from '../../../wire/redis/results.ts'

/** The lines of CLIENT LIST for one user, or for all users if `user` is null. A list that is too long is null. */
export interface RedisClients {
  /** Sets the function that lists this node's connections. */
  serve(list: (user: string | null) => Promise<string | null>): void
  /** Resolves with the list of each member. It is empty if the member does not answer. */
  list(user: string | null): Promise<readonly (string | null)[]>
}

export interface RedisServices {
  /** The estimated heap of the resident keys, its peak since this node started, and the limit `redisMemory`. */
  readonly memory: { readonly usedBytes: number; readonly peakBytes: number; readonly limitBytes: number }
  /** For each database: the number of its keys, and of those with a TTL. */
  keyCounts(): readonly { readonly keys: number; readonly expiring: number }[]
  /**
   * Keeps messages on disk while a reply is built from them. From `begin` until `end` or the next `begin`, the messages
   * in the session's pipeline results stay, even if they are removed from their lists or streams.
   */
  readonly pins: {
    begin(session: number): void
    add(session: number, result: PipelineResult): void
    end(session: number): void
  }
  /** Runs reads and empty polls with the session's permissions. Returns undefined if the session has ended. */
  read(session: number, transactions: readonly RedisTransaction[]): PipelineResult | undefined
  /** Whether the transactions would change nothing, judging by the local replica, which may be stale. */
  changeNothing(transactions: readonly RedisTransaction[]): boolean
  /** Whether the cluster's machine version runs raw commands. */
  readonly hasResidentKeys: boolean
  /** How the replica stores the key. This and the next four methods check no permission: keep results from clients. */
  formOf(name: string): KeyForm
  /** Whether FLUSHDB may delete the key, because no other protocol owns it. */
  belongsToRedis(name: string): boolean
  /** The first of these keys that the replica still has, although its TTL may have ended by this node's clock. */
  firstDue(names: readonly string[]): string | undefined
  /** Whether the key is being converted, and that conversion has not stalled. */
  isFrozen(name: string): boolean
  conversionOf(name: string): ConversionProgress | undefined
  /** The position in the log of each element of a list that is a queue, from left to right. */
  elementsOf(name: string): LogRange[]
  /**
   * Calls `send`, and returns the result of the pipeline that it sends. The session must have no other pipeline in
   * flight. Returns undefined if the pipeline was applied, but this node has skipped its log entry by installing a
   * checkpoint.
   */
  resultOf(session: number, send: () => Promise<void>): Promise<PipelineResult | undefined>
  /**
   * Sets the function that gets the result of every pipeline in the log, from whichever node. The call comes while the
   * machine applies a log entry.
   */
  observe(onResult: (sender: { readonly session: number; readonly node: string }, result: PipelineResult) => void): void
  /**
   * Looks up the ids of sealed stream entries that `needs` asks for, which the state machine cannot read itself, and
   * returns the transaction with these ids added. `attempt` counts the earlier calls for this transaction. The
   * entries that a group may deliver with these ids are added to `loaded`.
   */
  withIds(
    transaction: RedisTransaction,
    needs: readonly Need[],
    attempt: number,
    loaded: LoadedEntries,
    signal: AbortSignal,
  ): Promise<RedisTransaction>
  /**
   * Loads into `loaded` the pending entries that the transaction would redeliver from offloaded streams, and returns
   * the transaction with their offsets. Returns undefined if there are no such entries. Also returns undefined if
   * `loaded` is already full; the pipeline then stops before this transaction. Rejects with MeshError.
   */
  withPending(
    transaction: RedisTransaction,
    attempt: number,
    loaded: LoadedEntries,
    isFirst: boolean,
  ): Promise<RedisTransaction> | undefined
  /**
   * Reads the bodies of a result's messages from the log. The log may have dropped removed messages unless the result
   * is pinned. `onBytes` gets the size of each message, and may throw to end the read. Rejects with MeshError.
   */
  messagesAt(logRanges: readonly LogRange[], onBytes?: (bytes: number) => void): Promise<Uint8Array[]>
  /**
   * Reads the Redis entries in each of these stream ranges, from `loaded`, the log or stream segments. Pinning,
   * `onBytes` and errors are as for `messagesAt`. Entries whose loss an operator has accepted are left out.
   */
  entriesOf(ranges: readonly EntryRange[], loaded: LoadedEntries, onBytes?: (bytes: number) => void): Promise<Entry[][]>
  /** Returns the unread part of a stream range, skipping leading lost entries whose loss an operator has accepted. */
  pastLoss(name: string, rest: RangeRest, isReversed: boolean): Promise<RangeRest>
  /**
   * Calls `onChange` when a list may have a new message, or a stream has changed. The call comes while the machine
   * applies a log entry, so the callback must only note the change. A name can have one watcher at a time. Returns a
   * function that ends the watch.
   */
  watch(name: string, onChange: () => void): () => void
}
