/**
 * A store that detects lost values. LevelDB may lose a key to corruption without an error, or return an older value of
 * it. If the record that the node may have lost data (its doubt) vanished in this way, the node would wrongly be
 * trusted. So one more value, the table of contents, lists the other values and their checksums. Each change of a
 * listed value writes the table in the same atomic batch.
 *
 * The table lists the keys without a slash: identity, doubt, manifest, and the checkpoint's record. That record has the
 * number of chunks.
 *
 * If the table itself is gone or corrupt, the existing values are accepted. Missing values count as damaged, since it
 * is unknown whether they ever existed.
 */
import { crc32 } from 'node:zlib'
import { DamagedValueError, type Store, type StoreChange } from './store.ts'
import { readRecord, recordPut } from './store-record.ts'

const KEY = 'contents'
const FORMAT = 1

interface Contents {
  /** Checksum of each value, by its key. */
  readonly values: Readonly<Record<string, number>>
}

export class VerifiedStore implements Store {
  readonly #store: Store
  /**
   * The expected checksum for each key in the table of contents, including writes in progress. Undefined means that the
   * key was deleted.
   */
  readonly #sums: Map<string, number | undefined>
  /**
   * Whether this store has a complete list of its keys. False if the stored list (the table of contents) was lost or
   * damaged. Any absent key then counts as lost.
   */
  readonly #isComplete: boolean

  private constructor(store: Store, sums: ReadonlyMap<string, number>, isComplete: boolean) {
    this.#store = store
    this.#sums = new Map(sums)
    this.#isComplete = isComplete
  }

  /**
   * Wraps the store to detect lost values. All later writes must go through the wrapper, which tracks their checksums.
   */
  static async open(store: Store): Promise<VerifiedStore> {
    const contents = await readContents(store)
    if (contents !== undefined) return new VerifiedStore(store, new Map(Object.entries(contents.values)), true)
    const keys = await store.keys('')
    return new VerifiedStore(store, await sumsOf(store, keys.filter(isListed)), keys.length === 0)
  }

  async get(key: string): Promise<Uint8Array | undefined> {
    if (!isListed(key)) return this.#store.get(key)
    // Take the expected checksum now: the read below sees exactly the writes that were begun before this call.
    const isKnown = this.#isComplete || this.#sums.has(key)
    const sum = this.#sums.get(key)
    const value = await this.#store.get(key)
    if (isKnown && sum === (value && crc32(value))) return value
    throw new DamagedValueError(key, 'the store (it differs from the table of contents)')
  }

  keys(prefix: string): Promise<string[]> {
    return this.#store.keys(prefix)
  }

  write({ puts = [], deletes = [] }: StoreChange): Promise<void> {
    const listed = [...puts.map(([key]) => key), ...deletes].some(isListed)
    if (!listed) return this.#store.write({ puts, deletes })
    for (const [key, value] of puts) if (isListed(key)) this.#sums.set(key, crc32(value))
    for (const key of deletes) if (isListed(key)) this.#sums.set(key, undefined)
    const values = Object.fromEntries([...this.#sums].filter(([, sum]) => sum !== undefined))
    return this.#store.write({ puts: [...puts, recordPut(KEY, FORMAT, { values })], deletes })
  }

  close(): Promise<void> {
    return this.#store.close()
  }
}

function isListed(key: string): boolean {
  return !key.includes('/') && key !== KEY
}

/** Resolves with undefined if the table of contents is missing or damaged. */
async function readContents(store: Store): Promise<Contents | undefined> {
  try {
    return await readRecord<Contents>(store, KEY, FORMAT)
  } catch (error) {
    if (error instanceof DamagedValueError) return undefined
    throw error
  }
}

async function sumsOf(store: Store, keys: readonly string[]): Promise<Map<string, number>> {
  const sums = new Map<string, number>()
  for (const key of keys) {
    try {
      const value = await store.get(key)
      if (value !== undefined) sums.set(key, crc32(value))
    } catch (error) {
      // A damaged value is skipped here. The error is thrown again when a caller reads its key.
      if (!(error instanceof DamagedValueError)) throw error
    }
  }
  return sums
}
