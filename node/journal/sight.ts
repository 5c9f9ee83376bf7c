/** Applies the asker's permissions to the rows of blocks. It asks the viewer once for each row. */
import type { Client, Viewer } from './findings.ts'
import { type ClientRow, type QueueRow, recipientsAt, type StreamRow, type Table } from './format.ts'

export class Sight {
  readonly #viewer: Viewer
  readonly #known = new WeakMap<object, boolean>()

  constructor(viewer: Viewer) {
    this.#viewer = viewer
  }

  sees(row: QueueRow | StreamRow): boolean {
    return this.#known.getOrInsertComputed(row, () =>
      row.queue === undefined ? this.#viewer.seesStream(row.stream) : this.#viewer.seesCopy(row, row.origin),
    )
  }

  /** The errors of a dead-letter queue's consumers need the permission for that queue, and not only for the origin. */
  seesErrors(row: QueueRow): boolean {
    return row.origin === undefined || this.#viewer.seesCopy(row, undefined)
  }

  /** Whether a message with these recipients is shown, wherever it goes later. */
  seesPublish(table: Table, recipients: number): boolean {
    const row = table[recipients] as QueueRow | StreamRow | readonly number[]
    if (!Array.isArray(row)) return this.sees(row as QueueRow | StreamRow)
    return this.#known.getOrInsertComputed(row, () =>
      row.length === 0 ? this.#viewer.seesUnrouted : recipientsAt(table, recipients).some((each) => this.sees(each)),
    )
  }

  client([, name, user, protocol]: ClientRow): Client {
    return { name, ...(user !== '' && { user }), ...(protocol !== '' && { protocol }) }
  }
}
