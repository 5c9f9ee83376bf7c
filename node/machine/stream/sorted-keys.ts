/**
 * The keys of a compacted partition in sorted order, for reads of a prefix. The index is not replicated. It is built in
 * steps by the first such reads, so it costs nothing in a store that has none, and does not stall the node.
 */
import { BTree } from '../../redis-keyspace/values/ranked-tree.ts'
import type { CompactedRow } from './compacted-row.ts'
import type { OffsetList } from './offset-list.ts'

/** The most rows that one read adds to the index. */
export const INDEXED_ROWS_MAX = 8_192

export class SortedKeys {
  readonly #tree = new BTree<string, undefined>(undefined, (a, b) => (a < b ? -1 : Number(a !== b)))
  readonly #rows: OffsetList<CompactedRow>
  readonly #byKey: ReadonlyMap<string, CompactedRow>
  /** The offset of the next row to add. Undefined once the index is complete. */
  #next: number | undefined = 0

  /** The owner calls `add` and `delete` for each later change of the keys in `byKey`. */
  constructor(rows: OffsetList<CompactedRow>, byKey: ReadonlyMap<string, CompactedRow>) {
    this.#rows = rows
    this.#byKey = byKey
  }

  add(key: string): void {
    this.#tree.set(key, undefined)
  }

  delete(key: string): void {
    this.#tree.delete(key)
  }

  /** The newest rows of the keys with the prefix, by offset. Undefined if there are more than `most`, or it is too early. */
  rowsWithPrefix(prefix: string, most: number): CompactedRow[] | undefined {
    if (this.#next !== undefined) this.#next = this.#addFrom(this.#next)
    if (this.#next !== undefined) return undefined
    const rows: CompactedRow[] = []
    for (const key of this.#tree.keys(prefix)) {
      if (!key.startsWith(prefix)) break
      if (rows.push(this.#byKey.get(key)!) > most) return undefined
    }
    return rows.sort((a, b) => a.offset - b.offset)
  }

  /** Returns the offset of the first row that is left. */
  #addFrom(first: number): number | undefined {
    let count = 0
    for (const { key, offset } of this.#rows.from(first)) {
      if (++count > INDEXED_ROWS_MAX) return offset
      if (this.#byKey.has(key)) this.add(key)
    }
    return undefined
  }
}
