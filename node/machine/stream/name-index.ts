/**
 * The key names of one Redis database, sorted by hash for SCAN and by name for KEYS. SCAN uses a hash as its cursor,
 * because a hash fits into a number, is the same on every node, and stays valid while keys come and go.
 */
import { BTree } from '../../redis-keyspace/values/ranked-tree.ts'

/** Tree keys are hashes, shifted into the range of signed integers, which V8 stores without allocation. */
const SHIFT = 2 ** 31

export interface NamePage {
  readonly names: string[]
  /** The SCAN cursor for the next page of names, or 0 if this page is the last. */
  readonly cursor: number
}

/** The unsigned 32-bit FNV-1a hash of the name's UTF-16 code units. Changing it needs a new machine version. */
export function hashOfName(name: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), 0x01000193)
  return hash >>> 0
}

export class NameIndex {
  /** Maps each hash to its name, or to a set of names if several have the same hash. */
  readonly #tree = new BTree<number, string | Set<string>>(undefined, (a, b) => Number(a > b) - Number(a < b))
  readonly #sorted = new BTree<string, undefined>(undefined, (a, b) => (a < b ? -1 : Number(a !== b)))

  /** Adds a name that is not in the index. */
  add(name: string): void {
    this.#sorted.set(name, undefined)
    const key = treeKeyOf(hashOfName(name))
    if (this.#tree.setIfNotPresent(key, name)) return
    const others = this.#tree.get(key)!
    this.#tree.set(key, (typeof others === 'string' ? new Set([others]) : others).add(name))
  }

  /** Removes a name, which must be in the index. */
  delete(name: string): void {
    this.#sorted.delete(name)
    const key = treeKeyOf(hashOfName(name))
    this.#tree.editRange(key, key, true, (_, names) => {
      if (typeof names !== 'string') names.delete(name)
      return { delete: typeof names === 'string' || names.size === 0 }
    })
  }

  /** Yields the sorted names that have the prefix, without those before `first`. */
  *withPrefix(prefix: string, first = prefix): Iterable<string> {
    for (const name of this.#sorted.keys(first > prefix ? first : prefix)) {
      if (!name.startsWith(prefix)) return
      yield name
    }
  }

  /** Returns all names that have the prefix as one page, or undefined if there are more than `most`. */
  onlyPage(prefix: string, most: number): NamePage | undefined {
    const names: string[] = []
    for (const name of this.withPrefix(prefix)) if (names.push(name) > most) return undefined
    return { names, cursor: 0 }
  }

  /** Returns the next `count` names from the cursor on, or more, so that names with equal hashes stay together. */
  page(cursor: number, count: number): NamePage {
    const names: string[] = []
    for (const [key, found] of cursor < 2 * SHIFT ? this.#tree.entries(treeKeyOf(cursor)) : []) {
      if (names.length >= Math.max(1, count)) return { names, cursor: key + SHIFT }
      if (typeof found === 'string') names.push(found)
      else for (const name of [...found].sort()) names.push(name)
    }
    return { names, cursor: 0 }
  }
}

function treeKeyOf(hash: number): number {
  return (hash - SHIFT) | 0
}
