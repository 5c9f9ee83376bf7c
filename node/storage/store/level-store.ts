/**
 * Implements the node's key-value store (`Store`) with LevelDB, through the package `level`. LevelDB's lock also keeps
 * a second process out of the directory.
 *
 * LevelDB verifies checksums only on request, and `level` has no option for that (trap 24). So each value carries a
 * checksum of its own. The checksum covers the key, so that no value passes for that of another key.
 *
 * The store takes at most two of Node's few pool threads, so that the log's syncs never wait for it. One thread is for
 * reads and writes, which run one after the other. The other reclaims the disk space of deleted values. LevelDB would
 * do that lazily, which may be never for values that are written once and deleted once.
 *
 * If LevelDB's own structure is corrupt, the store is damaged as a whole (IdentityError `StoreDamaged`). Opening reads
 * all of the store, so that corruption is found at startup, where it can be handled, rather than by a compaction later.
 * NB: in rare cases an assertion of LevelDB ends the process instead, which cannot be caught.
 *
 * Fail-stop: after a failed write nothing is written again (trap 21). There is one exception: LevelDB could not open a
 * file because descriptors ran out. Then the change is not in LevelDB's log, and may be tried again. But LevelDB may
 * refuse every later write too, so it is reopened first.
 */
import { crc32 } from 'node:zlib'
import { Level } from 'level'
import { IdentityError, StorageFailedError } from '../errors.ts'
import { ensureDirectory } from '../files/directories.ts'
import type { Files } from '../files/files.ts'
import type { ShortageRetry } from '../files/shortage-retry.ts'
import { Semaphore } from '../log/semaphore.ts'
import { claimLockFile } from './process-lock.ts'
import { DamagedValueError, type Store, type StoreChange } from './store.ts'

/** A write must delete at least this many keys to start a LevelDB compaction, because fewer keys free little space. */
const COMPACT_DELETES = 4
/** Appended to a prefix, this is the upper bound of all keys with that prefix, because keys are ASCII. */
const PREFIX_END = '\uffff'
/** A value begins with a u32 checksum of what follows, and a u8 format. */
const HEADER_BYTES = 5
const FORMAT = 1

/**
 * The type of a `level` database under Node, which has `compactRange`. The package's types omit that method, because
 * it does not exist in browsers.
 */
type ServerLevel = Level<string, Buffer> & { compactRange(from: string, to: string): Promise<void> }

export interface LevelStoreOptions {
  readonly files: Files
  /** The folder of the LevelDB database. It is created if it is missing. */
  readonly directory: string
  /** Called once when the disk has failed, even if no write is pending. The node must stop. */
  readonly onFailure?: (error: StorageFailedError) => void
  /**
   * Retries operations while file descriptors or memory have run out. Without it, such a shortage is a fatal failure.
   */
  readonly shortageRetry?: ShortageRetry
  /** Replaces the function of process-lock.ts on a thread, whose host keeps the claims. */
  readonly claimLockFile?: typeof claimLockFile | undefined
}

export class LevelStore implements Store {
  readonly #options: LevelStoreOptions
  readonly #level: ServerLevel
  readonly #endClaim: () => void
  /** Runs the store's reads and writes one at a time, so that they take only one thread of Node's thread pool. */
  readonly #semaphore = new Semaphore(1)
  #failure: StorageFailedError | undefined
  #closed: Promise<void> | undefined
  /** The lowest and the highest key that were deleted since the last compaction began. */
  #garbage: { readonly from: string; readonly to: string } | undefined
  #compaction: Promise<void> | undefined

  private constructor(options: LevelStoreOptions, level: ServerLevel, endClaim: () => void) {
    this.#options = options
    this.#level = level
    this.#endClaim = endClaim
  }

  /**
   * Opens the LevelDB database in the directory, and reads all of it to find corruption now. Throws IdentityError
   * (`DirectoryInUse`, `StoreDamaged`) or StorageFailedError.
   */
  static async open(options: LevelStoreOptions): Promise<LevelStore> {
    const { files, directory, shortageRetry } = options
    await ensureDirectory(files, directory)
    const endClaim = await (options.claimLockFile ?? claimLockFile)(directory)
    const opening = shortageRetry === undefined ? openLevel(directory) : shortageRetry.run(() => openLevel(directory))
    opening.catch(endClaim)
    const store = new LevelStore(options, await opening, endClaim)
    try {
      await files.syncDirectory(directory)
      await store.keys('')
      return store
    } catch (error) {
      await store.close()
      throw error
    }
  }

  get(key: string): Promise<Uint8Array | undefined> {
    const { directory } = this.#options
    return this.#pass(`the store in ${directory} cannot be read`, async () => {
      const sealed = await this.#level.get(key, { fillCache: false }).catch((error: unknown) => {
        if (isCorruption(error)) throw new DamagedValueError(key, directory)
        throw error
      })
      return sealed && unseal(key, sealed, directory)
    })
  }

  keys(prefix: string): Promise<string[]> {
    const range = { gte: prefix, lt: `${prefix}${PREFIX_END}` }
    return this.#pass(`the store in ${this.#options.directory} cannot be read`, () => this.#level.keys(range).all())
  }

  async write({ puts = [], deletes = [] }: StoreChange): Promise<void> {
    const { files, directory } = this.#options
    const operations = [
      ...puts.map(([key, value]) => ({ type: 'put', key, value: seal(key, value) }) as const),
      ...deletes.map((key) => ({ type: 'del', key }) as const),
    ]
    await this.#pass(`the store in ${directory} cannot be written`, async () => {
      await this.#level.batch(operations, { sync: true })
      // Sync the directory, because LevelDB sometimes creates files without syncing their directory entries (trap 25).
      await files.syncDirectory(directory)
    })
    if (deletes.length >= COMPACT_DELETES) this.#reclaim(deletes)
  }

  close(): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  async #close(): Promise<void> {
    await this.#semaphore.idle()
    this.#garbage = undefined
    await this.#compaction
    this.#failure ??= new StorageFailedError(`the store in ${this.#options.directory} is closed`)
    await this.#level.close().finally(this.#endClaim)
  }

  #pass<T>(what: string, work: () => Promise<T>): Promise<T> {
    return this.#semaphore.run(async () => {
      if (this.#failure !== undefined) throw this.#failure
      try {
        return await this.#withRetry(work)
      } catch (error) {
        if (error instanceof DamagedValueError) throw error
        const failure = this.#fail(what, error)
        throw isCorruption(error) ? storeDamaged(this.#options.directory, error) : failure
      }
    })
  }

  #withRetry<T>(work: () => Promise<T>): Promise<T> {
    const { shortageRetry } = this.#options
    if (shortageRetry === undefined) return work()
    return shortageRetry.run(async (isRetry) => {
      if (isRetry) await this.#reopen()
      return work()
    })
  }

  async #reopen(): Promise<void> {
    await this.#compaction
    await this.#level.close()
    await this.#level.open()
  }

  #fail(what: string, cause: unknown): StorageFailedError {
    if (this.#failure !== undefined) return this.#failure
    this.#failure = new StorageFailedError(what, { cause })
    this.#options.onFailure?.(this.#failure)
    return this.#failure
  }

  /**
   * Has LevelDB compact the range of the deleted keys, to free their disk space. One compaction runs at a time; keys
   * that are deleted meanwhile wait for the next.
   */
  #reclaim(deletes: readonly string[]): void {
    const keys = [...deletes, ...(this.#garbage === undefined ? [] : [this.#garbage.from, this.#garbage.to])].sort()
    this.#garbage = { from: keys[0]!, to: keys.at(-1)! }
    this.#compaction ??= this.#compact().finally(() => {
      this.#compaction = undefined
    })
  }

  async #compact(): Promise<void> {
    while (this.#garbage !== undefined && this.#failure === undefined) {
      const { from, to } = this.#garbage
      this.#garbage = undefined
      try {
        await this.#level.compactRange(from, to)
      } catch (error) {
        this.#fail(`the store in ${this.#options.directory} cannot be compacted`, error)
      }
    }
  }
}

async function openLevel(directory: string): Promise<ServerLevel> {
  const level = new Level<string, Buffer>(directory, { valueEncoding: 'buffer' }) as ServerLevel
  try {
    await level.open()
    return level
  } catch (error) {
    // The error of the package `level` says only that the database failed to open. The real reason is in `cause`.
    const { cause } = error as Error
    if (codeOf(cause) === 'LEVEL_LOCKED') {
      throw new IdentityError('DirectoryInUse', `another process uses ${directory}`, { cause: error })
    }
    if (isCorruption(cause)) throw storeDamaged(directory, cause)
    throw new StorageFailedError(`the store in ${directory} cannot be opened`, { cause })
  }
}

/**
 * Whether LevelDB found corruption. Corrupt metadata may also make it read past the end of a file, or open a file that
 * never existed. LevelDB reports these two cases as system errors. Real system errors have other messages here.
 */
function isCorruption(error: unknown): boolean {
  const code = codeOf(error)
  if (code !== 'LEVEL_IO_ERROR') return code === 'LEVEL_CORRUPTION'
  return /: (Invalid argument|No such file or directory)$/.test((error as Error).message)
}

function storeDamaged(directory: string, cause: unknown): IdentityError {
  const what = `the store in ${directory} is damaged. Run 'meshmq repair' to see what can be done`
  return new IdentityError('StoreDamaged', what, { cause })
}

function codeOf(error: unknown): string | undefined {
  return (error as { code?: string } | undefined)?.code
}

function seal(key: string, value: Uint8Array): Buffer {
  const sealed = Buffer.allocUnsafe(HEADER_BYTES + value.length)
  sealed[4] = FORMAT
  sealed.set(value, HEADER_BYTES)
  sealed.writeUInt32LE(crc32(sealed.subarray(4), crc32(key)), 0)
  return sealed
}

function unseal(key: string, sealed: Buffer, directory: string): Uint8Array {
  const isIntact = sealed.length >= HEADER_BYTES && sealed.readUInt32LE(0) === crc32(sealed.subarray(4), crc32(key))
  if (!isIntact || sealed[4] !== FORMAT) throw new DamagedValueError(key, directory)
  return sealed.subarray(HEADER_BYTES)
}
