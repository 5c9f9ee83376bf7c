/** The offset of the last message of each key, in a stream with `keys`. */
import { OffsetList, type OffsetRow } from './offset-list.ts'

export interface KeyRow extends OffsetRow {
  readonly key: string
}

export class KeyOffsets {
  readonly rows = new OffsetList<KeyRow>()
  readonly #byKey = new Map<string, KeyRow>()
  #characters = 0

  get characters(): number {
    return this.#characters
  }

  /**
   * Returns the offset of the key's last message. Until `forgetBelow` removes the key, the offset may be stale: below
   * the partition's `first`.
   */
  get(key: string): number | undefined {
    return this.#byKey.get(key)?.offset
  }

  set(key: string, offset: number): void {
    const previous = this.#byKey.get(key)
    if (previous === undefined) this.#characters += key.length
    else this.rows.remove(previous)
    const row = { key: previous?.key ?? key, offset, removal: Number.POSITIVE_INFINITY }
    this.rows.push(row)
    this.#byKey.set(key, row)
  }

  forgetBelow(first: number, most: number): void {
    for (let left = most, row = this.rows.first; row !== undefined && row.offset < first && left > 0; left--) {
      this.rows.remove(row)
      this.#byKey.delete(row.key)
      this.#characters -= row.key.length
      row = this.rows.first
    }
  }
}
