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
   * The boot id of the start at which the doubt arose. A doubt that arises later, while the node runs, has a higher
   * number of its own. Above 0.
   */
  readonly number: number
  /** The cause of the doubt, for operators. */
  readonly reason: string
  /** Wall clock, milliseconds. */
  readonly at: number
}

export class Doubts {
  /** There was a mark, but it cannot be read any more. */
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
   * Resolves when the mark and `alongside` are durable. The new doubt replaces an older one: clearing the older one
   * must not clear the new loss.
   */
  async raise(mark: DoubtMark, alongside: readonly (readonly [string, Uint8Array])[] = []): Promise<void> {
    this.#mark = mark
    await this.#store.write({ puts: [...alongside, recordPut(KEY, FORMAT, mark)] })
  }

  /** Has no effect when another doubt, or none, is current. */
  async clear(number: number): Promise<void> {
    if (this.#mark?.number !== number) return
    await this.#store.write({ deletes: [KEY] })
    // If another doubt arose meanwhile, its mark was written after the delete.
    if (this.#mark.number === number) this.#mark = undefined
  }
}
