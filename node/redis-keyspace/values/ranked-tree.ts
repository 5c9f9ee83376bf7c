/** A sorted map with access by rank, and with a clone in constant time. No result depends on the shape of its tree. */
import library from 'sorted-btree'

/** sorted-btree is CommonJS: its default import is the exports object in Node, but the class in other loaders. */
export const BTree: DefaultExport<typeof library> = library.default ?? library
type DefaultExport<Imported> = Imported extends { default: infer Class } ? Class : Imported
type Tree<Key, Value> = InstanceType<typeof BTree<Key, Value>>

/**
 * The internal node type of the library sorted-btree. It is needed because the library's API does not expose the sizes
 * of subtrees. In an inner node, `keys` has the last key of each child.
 */
interface TreeNode<Key, Value> {
  readonly keys: readonly Key[]
  readonly values: readonly Value[]
  readonly children?: readonly TreeNode<Key, Value>[]
  size(): number
}

export function ascending<Key extends string | number | bigint>(a: Key, b: Key): number {
  return a === b ? 0 : a < b ? -1 : 1
}

/**
 * An entry's rank is its position in key order, counted from 0. A range of ranks includes its start and excludes its
 * end, and must lie within the tree.
 */
export class RankedTree<Key, Value = undefined> {
  readonly #tree: Tree<Key, Value>

  private constructor(tree: Tree<Key, Value>) {
    this.#tree = tree
  }

  static orderedBy<Key, Value = undefined>(compare: (a: Key, b: Key) => number): RankedTree<Key, Value> {
    return new RankedTree(new BTree<Key, Value>(undefined, compare))
  }

  get size(): number {
    return this.#tree.size
  }

  get firstKey(): Key | undefined {
    return this.#tree.minKey()
  }

  get lastKey(): Key | undefined {
    return this.#tree.maxKey()
  }

  clone(): RankedTree<Key, Value> {
    return new RankedTree(this.#tree.clone())
  }

  has(key: Key): boolean {
    return this.#tree.has(key)
  }

  get(key: Key): Value | undefined {
    return this.#tree.get(key)
  }

  /** Returns whether the key is new. */
  set(key: Key, value: Value): boolean {
    return this.#tree.set(key, value)
  }

  delete(key: Key): boolean {
    return this.#tree.delete(key)
  }

  keyAt(rank: number): Key {
    const { leaf, index } = locate(this.#tree, rank)
    return leaf.keys[index]!
  }

  /** Once `isBefore` is false for a key, it must be false for all later keys. */
  countBefore(isBefore: (key: Key) => boolean): number {
    let count = 0
    for (let node = rootOf(this.#tree); ;) {
      let low = 0
      for (let high = node.keys.length; low < high;) {
        const middle = (low + high) >> 1
        if (isBefore(node.keys[middle]!)) low = middle + 1
        else high = middle
      }
      if (node.children === undefined) return count + low
      if (low === node.children.length) return count + node.size()
      for (let i = 0; i < low; i++) count += node.children[i]!.size()
      node = node.children[low]!
    }
  }

  slice<Result>(start: number, end: number, map: (key: Key, value: Value) => Result): Result[] {
    const results: Result[] = []
    for (let rank = start; rank < end;) {
      const { leaf, index } = locate(this.#tree, rank)
      const count = Math.min(end - rank, leaf.keys.length - index)
      if (count <= 0) break
      for (let i = index; i < index + count; i++) results.push(map(leaf.keys[i]!, leaf.values[i]!))
      rank += count
    }
    return results
  }

  /** Replaces the values of consecutive entries from the rank `start` on. `values` must not be empty. */
  overwrite(start: number, values: readonly Value[]): void {
    const last = this.keyAt(start + values.length - 1)
    this.#tree.editRange(this.keyAt(start), last, true, (_key, _old, i) => ({ value: values[i]! }))
  }

  removeRange(start: number, end: number): Value[] {
    const values = this.slice(start, end, (_, value) => value)
    if (start < end) this.#tree.deleteRange(this.keyAt(start), this.keyAt(end - 1), true)
    return values
  }

  /** Iterates over the entries in key order. The tree must not change meanwhile, but its clones may. */
  entries(): Iterable<[Key, Value]> {
    return this.#tree.entries()
  }
}

function rootOf<Key, Value>(tree: Tree<Key, Value>): TreeNode<Key, Value> {
  return (tree as unknown as { _root: TreeNode<Key, Value> })._root
}

function locate<Key, Value>(tree: Tree<Key, Value>, rank: number): { leaf: TreeNode<Key, Value>; index: number } {
  let node = rootOf(tree)
  let index = rank
  while (node.children !== undefined) {
    let i = 0
    while (i < node.children.length - 1 && index >= node.children[i]!.size()) index -= node.children[i++]!.size()
    node = node.children[i]!
  }
  return { leaf: node, index }
}
