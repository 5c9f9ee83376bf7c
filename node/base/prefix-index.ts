/** Finds the items whose prefix begins a text, with one lookup for each length of prefix that is in use. */
export class PrefixIndex<Item> {
  /** The items by the length of their prefix, and then by that prefix. */
  readonly #byLength = new Map<number, Map<string, Set<Item>>>()

  get isEmpty(): boolean {
    return this.#byLength.size === 0
  }

  /** With `isWhole`, the item is found only for a text that equals `prefix`. */
  add(prefix: string, item: Item, isWhole = false): void {
    const byPrefix = this.#byLength.getOrInsertComputed(lengthOf(prefix, isWhole), () => new Map())
    byPrefix.getOrInsertComputed(prefix, () => new Set()).add(item)
  }

  /** Returns false if the index did not have the item. */
  delete(prefix: string, item: Item, isWhole = false): boolean {
    const length = lengthOf(prefix, isWhole)
    const byPrefix = this.#byLength.get(length)
    const items = byPrefix?.get(prefix)
    if (byPrefix === undefined || !items?.delete(item)) return false
    if (items.size === 0) byPrefix.delete(prefix)
    if (byPrefix.size === 0) this.#byLength.delete(length)
    return true
  }

  /**
   * Adds the items of each prefix of `text` to `found`, as one set for each prefix. With `isOpenEnded`, `text` is only
   * the beginning of an unknown text, so the longer prefixes that begin with it count too.
   */
  find(text: string, isOpenEnded: boolean, found = new Set<ReadonlySet<Item>>()): Set<ReadonlySet<Item>> {
    for (const [length, byPrefix] of this.#byLength) {
      if (isOpenEnded && length > text.length) {
        for (const [prefix, items] of byPrefix) if (prefix.startsWith(text)) found.add(items)
      } else {
        const items = byPrefix.get(text.slice(0, length))
        if (items !== undefined) found.add(items)
      }
    }
    return found
  }
}

function lengthOf(prefix: string, isWhole: boolean): number {
  return isWhole ? Number.POSITIVE_INFINITY : prefix.length
}
