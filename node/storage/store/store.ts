/**
 * The interface of the node's small, ordered key-value store. It holds what a node replaces as a whole: its identity,
 * the mark that it may have lost data, the manifest of its log's segments, and its checkpoints. In production a `level`
 * store is behind it (level-store.ts); in tests and in the simulator, a store with crashes, corruption and total loss.
 *
 * Data that is written often, or whose damage must be found record by record, belongs in the log (trap 24).
 */

/** A stored value is corrupt. Reads of its key keep failing until the value is overwritten or deleted. */
export class DamagedValueError extends Error {
  override readonly name = 'DamagedValueError'
  readonly key: string

  constructor(key: string, where: string) {
    super(`the value of '${key}' in ${where} is damaged`)
    this.key = key
  }
}

export interface StoreChange {
  /** No key may appear twice, neither here nor among the deletes. */
  readonly puts?: readonly (readonly [key: string, value: Uint8Array])[]
  /** It is no error if a key does not exist. */
  readonly deletes?: readonly string[]
}

/**
 * A node's durable key-value store. Every call rejects with StorageFailedError when the disk has failed, and the node
 * must stop then (trap 21).
 */
export interface Store {
  /** Reads the key's value, or undefined if there is none. Rejects with DamagedValueError if the value is corrupt. */
  get(key: string): Promise<Uint8Array | undefined>
  /** The keys that begin with the prefix, ascending by code units. Keys of damaged values are among them. */
  keys(prefix: string): Promise<string[]>
  /** Makes the whole change or none of it; durable when it resolves. Changes are made in the order of the calls. */
  write(change: StoreChange): Promise<void>
  /** Waits for the writes in progress, then releases the lock for other processes. Idempotent. */
  close(): Promise<void>
}
