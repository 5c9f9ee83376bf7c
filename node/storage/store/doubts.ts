/**
 * The durable mark that this node is in doubt: it may have lost entries, a vote or a term that it had synced. The mark
 * is set before the damaged part of the log is truncated, so that a crash in between cannot hide the loss. It is
 * deleted once the cluster has established that nothing depends on the lost data.
 *
 * raft/ decides the consequences of a doubt, and open-storage.ts when one is raised.
 */
import { DamagedValueError, type Store } from './store.ts'
import { readRecord, recordPut } from './store-record.ts'

const KEY = 'doubt'
const FORMAT = 1

export interface DoubtMark {
  /**
   * Identifies this mark, and is above 0. It is the boot id of the start that found the possible data loss, or a new,
   * higher number if the loss was found while the node was running.
   */
  readonly number: number
  /** Tells operators why the node may have lost synced data, for example which file was damaged. */
  readonly reason: string
  /** When the node found that it may have lost data, in milliseconds of the wall clock. */
  readonly at: number
}

export class Doubts {
  readonly isDamaged: boolean
  readonly #store: Store
  #mark: DoubtMark | undefined

  private constructor(store: Store, mark: DoubtMark | undefined, isDamaged: boolean) {
    this.#store = store
    this.#mark = mark
    this.isDamaged = isDamaged
  }

  static async open(store: Store): Promise<Doubts> {
    try {
      return new Doubts(store, await readRecord<DoubtMark>(store, KEY, FORMAT), false)
    } catch (error) {
      if (error instanceof DamagedValueError) return new Doubts(store, undefined, true)
      throw error
    }
  }

  get mark(): DoubtMark | undefined {
    return this.#mark
  }

  /**
   * Stores the mark that this node may have lost data, in one durable write with the key-value pairs `alongside`. The
   * new mark replaces any older mark, so that a request to clear the older mark cannot hide the new loss.
   */
  async raise(mark: DoubtMark, alongside: readonly (readonly [string, Uint8Array])[] = []): Promise<void> {
    this.#mark = mark
    await this.#store.write({ puts: [...alongside, recordPut(KEY, FORMAT, mark)] })
  }

  async clear(number: number): Promise<void> {
    if (this.#mark?.number !== number) return
    await this.#store.write({ deletes: [KEY] })
    // Keep a mark of possible data loss that was set while the old mark was being deleted. The store writes in order,
    // so the new mark is on disk too.
    if (this.#mark.number === number) this.#mark = undefined
  }
}
