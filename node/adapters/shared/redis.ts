/** The node's services for the Redis adapter (wire/redis/operations.ts). */

import type { LimitUsage } from '../../../wire/model/cluster-limits.ts'
import type { QuotaInUse } from '../../../wire/model/quotas.ts'
import type { KeyForm, RangeRest, RedisTransaction } from '../../../wire/redis/operations.ts'
import type {
  ConversionProgress,
  Entry,
  EntryRange,
  KeyWatcher,
  LoadedEntries,
  LogRange,
  Need,
  PipelineResult,
} from '../../../wire/redis/results.ts'

/**
 * Collects the output of CLIENT LIST from all nodes. `user` selects one user's connections, and null selects all. A
 * node returns null if its output is too long.
 */
export interface RedisClients {
  /** Sets the function that lists this node's connections. */
  serve(list: (user: string | null) => Promise<string | null>): void
  /** Resolves with the CLIENT LIST output of each cluster member. A member that does not answer has an empty output. */
  list(user: string | null): Promise<readonly (string | null)[]>
}

export interface RedisServices {
  /** The estimated heap use of the in-memory keys, its peak since this node started, and the limit `redisMemory`. */
  readonly memory: { readonly usedBytes: number; readonly peakBytes: number; readonly limitBytes: number }
  /** The limits that operators can set, with their present use. */
  limits(): readonly LimitUsage[]
  quotasOf(user: string): readonly QuotaInUse[]
  /** The lists whose queues have messages that are in flight or not due, with their number. Checks no permissions. */
  withheldMessages(): readonly (readonly [name: string, count: number])[]
  /** Lists and streams whose keys begin with one of these are created in memory. */
  readonly residentPrefixes: readonly string[]
  /** For each database: the number of its keys, of those with a TTL, and of the hashes that have fields with a TTL. */
  keyCounts(): readonly { readonly keys: number; readonly expiring: number; readonly hashesWithFieldTtls: number }[]
  /**
   * Keeps message bodies on disk while the adapter builds a reply from them. After `begin`, the bodies in the session's
   * pipeline results stay readable, even if the messages are removed from their lists or streams. `end` or the next
   * `begin` releases them.
   */
  readonly pins: {
    begin(session: number): void
    add(session: number, result: PipelineResult): void
    dropLast(session: number): void
    end(session: number): void
  }
  /**
   * Runs transactions that change nothing (reads, and polls that find no message) on the local replica, with the
   * session's permissions. Returns undefined if the session has ended.
   */
  read(session: number, transactions: readonly RedisTransaction[]): PipelineResult | undefined
  /** Whether the transactions would change nothing, judging by the local replica, which may be stale. */
  changeNothing(transactions: readonly RedisTransaction[]): boolean
  /** The limits of a long attempt, and the longest that it may stall a node (ADR 67). */
  readonly longAttemptLimits: { readonly totalUnits: number; readonly bytes: number; readonly stallMsMax: number }
  /** The `jobId` for the push of a single element, with which a due job may exceed limits (ADR 64). */
  jobIdOf(list: string, element: Buffer): string | undefined
  /**
   * How the replica stores the key. This method and the next five check no permissions, so their results must not be
   * revealed to clients.
   */
  formOf(name: string): KeyForm
  /** The patterns of the names that nobody may delete. */
  readonly protectedPatterns: readonly string[]
  /** Whether FLUSHDB may delete the key, because no other protocol owns it. */
  belongsToRedis(name: string): boolean
  /** Returns the first of these keys that may have expired by this node's clock, but is still in the replica. */
  firstDue(names: readonly string[]): string | undefined
  /** Whether the key is being copied into memory, and that copy has not stalled. */
  isFrozen(name: string): boolean
  conversionOf(name: string): ConversionProgress | undefined
  /** For a list that is stored as a queue: the log position of each element, from left to right. */
  elementsOf(name: string): LogRange[]
  /**
   * Calls `send`, and returns the result of the pipeline that it sends. The session must have no other pipeline in
   * flight. Returns undefined if the pipeline was applied, but this node has skipped its log entry by installing a
   * checkpoint.
   */
  resultOf(session: number, send: (hasResult: () => boolean) => Promise<void>): Promise<PipelineResult | undefined>
  /**
   * Sets the function that gets the result of every pipeline in the log, from whichever node. The call comes while the
   * machine applies a log entry.
   */
  observe(onResult: (sender: { readonly session: number; readonly node: string }, result: PipelineResult) => void): void
  /**
   * Reads the ids of the sealed stream entries that `needs` lists, since the state machine cannot read them itself.
   * Returns the transaction with these ids added. `attempt` counts the earlier calls for this transaction. Entries that
   * a Redis group may then deliver are added to `loaded`.
   */
  withIds(
    transaction: RedisTransaction,
    needs: readonly Need[],
    attempt: number,
    loaded: LoadedEntries,
    signal: AbortSignal,
  ): Promise<RedisTransaction>
  /**
   * Prepares a transaction that would redeliver pending entries of offloaded streams. The returned function reads these
   * entries into `loaded`, and returns the transaction with their offsets added. It rejects with MeshError.
   *
   * Returns undefined if there are no such entries, or if `loaded` is already full. In the second case the pipeline
   * stops before this transaction.
   */
  withPending(
    transaction: RedisTransaction,
    attempt: number,
    loaded: LoadedEntries,
    isFirst: boolean,
  ): (() => Promise<RedisTransaction>) | undefined
  /**
   * Reads the bodies of a result's messages from the log. The log may have dropped removed messages unless the result
   * is pinned. `onBytes` gets the size of each message, and may throw to end the read. Rejects with MeshError, for example
   * if no peer sends a missing message within seconds, unless `mayWait` returns true.
   */
  messagesAt(
    logRanges: readonly LogRange[],
    onBytes?: (bytes: number) => void,
    mayWait?: () => boolean,
  ): Promise<Uint8Array[]>
  /**
   * Reads the Redis entries in each of these stream ranges, from `loaded`, the log or stream segments. Pinning,
   * `onBytes` and errors are as for `messagesAt`. Entries whose loss an operator has accepted are left out.
   */
  entriesOf(ranges: readonly EntryRange[], loaded: LoadedEntries, onBytes?: (bytes: number) => void): Promise<Entry[][]>
  /**
   * Advances `rest`, the unread part of a stream range, past any lost entries at its start. Entries are skipped only if
   * an operator has accepted their loss.
   */
  pastLoss(name: string, rest: RangeRest, isReversed: boolean): Promise<RangeRest>
  /**
   * Calls `onChange` when a list may have a new message, or a stream has changed. The call comes while the machine
   * applies a log entry, so the callback must only note the change. A name can have one watcher at a time. Returns a
   * function that ends the watch.
   */
  watch(name: string, onChange: () => void): () => void
  /** Sets or removes the watcher of expired and deleted keys. */
  watchKeys(watcher: KeyWatcher | undefined): void
}
