/**
 * Chooses how many keys or elements to read at once, so that the replies fit into memory. Sizes are unknown before a
 * read. So the count starts low and follows the bytes that arrive, and a read that turns out far too large is aborted.
 */
import { type Connection, Refusal } from './connection.ts'

const TARGET_BYTES = 2 * 1024 * 1024
const ABORT_BYTES = 8 * 1024 * 1024

export class Pager {
  readonly #connection: Connection
  readonly #countMax: number
  #count = 4

  constructor(connection: Connection, countMax: number) {
    this.#connection = connection
    this.#countMax = countMax
  }

  /** `read` may be called again with a lower count. Nothing else may use the connection meanwhile. */
  async next<Value>(read: (count: number) => Promise<Value>): Promise<Value> {
    const connection = this.#connection
    for (;;) {
      const count = this.#count
      let bytes = 0
      const isAborted = () => bytes > ABORT_BYTES && count > 1
      connection.onBytes = (more) => {
        bytes += more
        if (isAborted()) connection.close()
      }
      try {
        const value = await read(count)
        this.#count = Math.max(1, Math.min(2 * count, this.#countMax, Math.floor((count * TARGET_BYTES) / (bytes + 1))))
        return value
      } catch (error) {
        const isTooLarge = error instanceof Refusal && /the reply would have|exceeded the limit/.test(error.reply)
        if (!isAborted() && !(isTooLarge && count > 1)) throw error
        this.#count = Math.ceil(count / 8)
      } finally {
        connection.onBytes = undefined
      }
    }
  }
}
