/**
 * The interface to the file system, with the few operations that storage needs. The simulator implements it with files
 * that suffer crashes, torn writes and corruption, and so tests the same storage code. wal.ts decides what is written
 * where.
 */

export interface File {
  /**
   * Writes all buffers, one after the other, at `position`, and resolves when they are durable: one `writev` on a
   * descriptor that is opened with O_DSYNC. After a crash before that, any part of the range may be old, new or torn.
   */
  writeDurable(buffers: readonly Uint8Array[], position: number): Promise<void>
  /**
   * Fills `buffer` from `position`. Resolves with the bytes read: fewer than the buffer holds only at the end of the
   * file.
   */
  read(buffer: Uint8Array, position: number): Promise<number>
  size(): Promise<number>
  close(): Promise<void>
}

export interface Files {
  /**
   * Opens a file for reading and writing. `create` makes an empty file, and fails if there is one. With `isUnsynced`,
   * a write may resolve before it is durable.
   */
  open(path: string, options?: { readonly create?: boolean; readonly isUnsynced?: boolean }): Promise<File>
  /** The names in a directory, sorted. Rejects when there is no such directory. */
  list(directory: string): Promise<string[]>
  /** Creates the directory, or does nothing if it exists. */
  makeDirectory(path: string): Promise<void>
  rename(from: string, to: string): Promise<void>
  remove(path: string): Promise<void>
  /** Makes creations, renames and removals in the directory durable (trap 25). */
  syncDirectory(path: string): Promise<void>
  /** Bytes that this process may still write to the file system that holds the path. */
  freeBytes(path: string): Promise<number>
}
