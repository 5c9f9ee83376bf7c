/** The node's services for the Redis adapter (wire/redis/operations.ts). */
import type { RedisTransaction } from '../../../wire/redis/operations.ts'
import type { Entry, EntryRange, KeyDescription, LogRange, Need, PipelineResult } from '../../../wire/redis/results.ts'

/** Reads from the node's replica, which may lag behind the leader. It checks no permissions. */
interface RedisView {
  describe(name: string): KeyDescription
  /** Describes the queue or stream of this name if Redis cannot use it. Returns undefined for any other key. */
  whyUnusable(name: string): string | undefined
  /** The ids of sealed entries that the transaction would be missing if it were applied now. */
  needsOf(transaction: RedisTransaction): Need[]
  /** How many elements could be popped from the list now. */
  poppable(name: string): number
  /** How many offsets of the stream a Redis group has yet to read. Undefined if there is no such group. */
  unread(name: string, group: string): number | undefined
  /** An upper bound of the number of keys. */
  readonly size: number
  /** Collects the names of the keys that pass the test. The generator yields after each time slice. */
  names(test: (name: string) => boolean): Generator<undefined, string[]>
}

export interface RedisServices {
  readonly view: RedisView
  /**
   * From `begin` until `end` or the next `begin`, the messages in the session's results stay on disk, even if they are
   * removed from their lists or streams.
   */
  readonly pins: { begin(session: number): void; end(session: number): void }
  /** Runs read-only transactions with the session's permissions. Returns undefined if the session has ended. */
  read(session: number, transactions: readonly RedisTransaction[]): PipelineResult | undefined
  /**
   * Calls `send`, and returns the result of the pipeline that it sends. The session must have no other pipeline in
   * flight. Returns undefined if the pipeline was applied, but this node has skipped its log entry by installing a
   * checkpoint.
   */
  resultOf(session: number, send: () => Promise<void>): Promise<PipelineResult | undefined>
  /**
   * Returns the transaction with the ids of sealed entries that `needs` asks for. `attempt` counts the earlier calls
   * for this transaction.
   */
  withIds(transaction: RedisTransaction, needs: readonly Need[], attempt: number): Promise<RedisTransaction>
  /**
   * Reads the bodies of a result's messages from the log. The log may have dropped removed messages unless the result
   * is pinned. `onBytes` gets the size of each message, and may throw to end the read. Rejects with MeshError.
   */
  messagesAt(places: readonly LogRange[], onBytes?: (bytes: number) => void): Promise<Uint8Array[]>
  /**
   * Reads the entries of each range of a stream, from the log or from segments. Otherwise it works like `messagesAt`.
   */
  entriesOf(runs: readonly EntryRange[], onBytes?: (bytes: number) => void): Promise<Entry[][]>
  /**
   * Calls `onChange` when a list may have a new message, or a stream has changed. The call comes while the machine
   * applies a log entry, so the callback must only note the change. A name can have one watcher at a time. Returns a
   * function that ends the watch.
   */
  watch(name: string, onChange: () => void): () => void
}
