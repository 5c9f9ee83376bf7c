/** The node's services for an adapter that uses the keyspace (wire/redis/operations.ts). */
import type { RedisTransaction } from '../../../wire/redis/operations.ts'
import type { Entry, EntryRange, KeyDescription, LogRange, Need, PipelineResult } from '../../../wire/redis/results.ts'

/** Reads from the node's replica, which may lag. It checks no permission. */
interface KeyspaceReplica {
  describe(name: string): KeyDescription
  /** Describes the queue or stream of this name if Redis cannot use it. Returns undefined for any other key. */
  whyUnusable(name: string): string | undefined
  /** What the transaction would have to be told, if it were applied now. */
  needsOf(transaction: RedisTransaction): Need[]
  /** How many messages a pop could take. */
  poppable(name: string): number
  /** How many offsets a reader group has yet to pass. Undefined: there is no such group. */
  unread(name: string, group: string): number | undefined
  /** An upper bound of the number of keys. */
  readonly size: number
  /** Yields after each time slice. */
  names(test: (name: string) => boolean): Generator<undefined, string[]>
}

export interface Keyspace {
  readonly view: KeyspaceReplica
  /** From `begin` to `end` or the next `begin`, the messages of the session's results stay on disk even if they are removed. */
  readonly pins: { begin(session: number): void; end(session: number): void }
  /** Runs transactions that only read, with the session's permissions. Undefined: the session has ended. */
  read(session: number, transactions: readonly RedisTransaction[]): PipelineResult | undefined
  /**
   * Returns the result of the pipeline that `send` sends, which must be the session's only one. Undefined: it was applied,
   * but this node has skipped its entry by installing a checkpoint.
   */
  resultOf(session: number, send: () => Promise<void>): Promise<PipelineResult | undefined>
  /** Adds the ids of sealed messages that the transaction needs. `attempt` counts the earlier calls for it. */
  withIds(transaction: RedisTransaction, needs: readonly Need[], attempt: number): Promise<RedisTransaction>
  /**
   * Reads the messages of a result. Unless it is pinned, the log may drop removed ones. `onBytes` is told the size of
   * each, and may throw to end the read. Rejects with MeshError.
   */
  messagesAt(places: readonly LogRange[], onBytes?: (bytes: number) => void): Promise<Uint8Array[]>
  /** The same for each run of a stream. */
  entriesOf(runs: readonly EntryRange[], onBytes?: (bytes: number) => void): Promise<Entry[][]>
  /**
   * Calls back when a list may have a message, or a stream has changed. That is while an entry is applied, so the callback
   * may only take a note. A name has one watcher at a time. Returns the function that ends it.
   */
  watch(name: string, onChange: () => void): () => void
}
