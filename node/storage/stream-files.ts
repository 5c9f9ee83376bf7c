/**
 * The files in the folder `streams`, as plain bytes. node/streams/ decides what they hold, and when they go.
 *
 * One read and one write run at a time, so that the log's syncs do not queue behind them in the thread pool. A write has
 * only its own descriptor, and a few files stay open for reading.
 */
import { join } from 'node:path'
import { takeBuffer } from '../../wire/collections/buffer-pool.ts'
import { StorageFailedError } from './errors.ts'
import { ensureDirectory } from './files/directories.ts'
import type { File, Files } from './files/files.ts'
import { Semaphore } from './log/semaphore.ts'
import { readAround } from './log/unreadable.ts'

const OPEN_FILES_MAX = 16

/** Reads and writes the segment files of streams by name. Every failure is a StorageFailedError. */
export class StreamFiles {
  readonly #files: Files
  readonly #directory: string
  readonly #reads = new Semaphore(1)
  readonly #writes = new Semaphore(1)
  /** The files that are open for reading, by name, the least recently read first. */
  readonly #open = new Map<string, File>()
  /**
   * The files whose directory entries this process has synced. Any other file's entry is synced before its first write,
   * since a process that died may have left it visible but not durable (trap 25).
   */
  readonly #synced = new Set<string>()
  #mayExist: boolean
  /** Whether this process has made sure that the directory exists and is durable. */
  #hasDirectory = false
  #isClosed = false
  #writtenBytes = 0

  /** Pass false for `mayExist` if the directory is known to be missing, as on a node without streams. */
  constructor(files: Files, directory: string, mayExist = true) {
    this.#files = files
    this.#directory = directory
    this.#mayExist = mayExist
  }

  get writtenBytes(): number {
    return this.#writtenBytes
  }

  async names(): Promise<string[]> {
    if (!this.#mayExist) return []
    return this.#run(this.#reads, '', async () => (await unlessMissing(this.#files.list(this.#directory))) ?? [])
  }

  /** Resolves with the size of the file in bytes, or with 0 if there is no such file. */
  size(name: string): Promise<number> {
    return this.#run(this.#reads, name, async () => (await (await this.#opened(name))?.size()) ?? 0)
  }

  /**
   * Reads `length` bytes of the file. Missing or unreadable bytes are replaced by filler, so their pages fail their
   * checksums. Unreadable sectors are never fatal, since their pages can be fetched from a peer and written again.
   * The caller may pass the result to `releaseBuffer`.
   */
  read(name: string, position: number, length: number): Promise<Uint8Array> {
    return this.#run(this.#reads, name, async () => {
      const bytes = takeBuffer(length)
      const file = await this.#opened(name)
      return bytes.fill(0, file === undefined ? 0 : await readAround(file, bytes, position, Number.POSITIVE_INFINITY))
    })
  }

  /** Creates the file if it is missing. Resolves when the bytes and the directory entry are durable. */
  write(name: string, position: number, bytes: Uint8Array): Promise<void> {
    return this.#run(this.#writes, name, async () => {
      const path = join(this.#directory, name)
      const known = this.#synced.has(name) ? await unlessMissing(this.#files.open(path)) : undefined
      const file = known ?? (await this.#create(name))
      try {
        await file.writeDurable([bytes], position)
        this.#writtenBytes += bytes.length
      } finally {
        await file.close()
      }
    })
  }

  /** Deletes the file if it exists. The directory is not synced, so a crash may bring the file back. */
  remove(name: string): Promise<void> {
    return this.#run(this.#writes, name, async () => {
      this.#synced.delete(name)
      await unlessMissing(this.#files.remove(join(this.#directory, name)))
      await this.#reads.run(() => this.#closeFile(name))
    })
  }

  /** Rejects further calls, waits for the reads and writes in progress, and closes all files. */
  async close(): Promise<void> {
    this.#isClosed = true
    await this.#writes.idle()
    await this.#reads.idle()
    for (const name of [...this.#open.keys()]) await this.#closeFile(name)
  }

  #run<T>(lane: Semaphore, name: string, work: () => Promise<T>): Promise<T> {
    const path = join(this.#directory, name)
    return lane.run(async () => {
      if (this.#isClosed) throw new StorageFailedError(`${path} is closed`)
      return work().catch((cause: unknown) => {
        throw new StorageFailedError(`${path} cannot be used`, { cause })
      })
    })
  }

  async #create(name: string): Promise<File> {
    const path = join(this.#directory, name)
    this.#mayExist = true
    const open = async () =>
      (await unlessMissing(this.#files.open(path))) ?? (await this.#files.open(path, { create: true }))
    // `ensureDirectory` lists the directory, which may have tens of thousands of files. So it is called only if needed.
    let file = this.#hasDirectory ? await unlessMissing(open()) : undefined
    if (file === undefined) {
      await ensureDirectory(this.#files, this.#directory)
      this.#hasDirectory = true
      file = await open()
    }
    await this.#files.syncDirectory(this.#directory)
    this.#synced.add(name)
    // Close any descriptor that is open for reading under this name, since it may belong to a file that was deleted.
    await this.#reads.run(() => this.#closeFile(name))
    return file
  }

  async #opened(name: string): Promise<File | undefined> {
    const file = this.#open.get(name) ?? (await unlessMissing(this.#files.open(join(this.#directory, name))))
    if (file === undefined) return undefined
    this.#open.delete(name)
    this.#open.set(name, file)
    if (this.#open.size > OPEN_FILES_MAX) await this.#closeFile(this.#open.keys().next().value!)
    return file
  }

  async #closeFile(name: string): Promise<void> {
    const file = this.#open.get(name)
    this.#open.delete(name)
    await file?.close()
  }
}

function unlessMissing<T>(call: Promise<T>): Promise<T | undefined> {
  return call.catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined
    throw error
  })
}
