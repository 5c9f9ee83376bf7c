/**
 * The value of a Redis list. Its elements are stored in a tree under keys that only define their order. These keys may
 * have gaps, and a checkpoint does not store them.
 */
import { type CollectionValue, detached, type Item } from './collection.ts'
import { RankedTree } from './ranked-tree.ts'

export type Side = 'left' | 'right'

const EMPTY_HEAP_BYTES = 520
const ELEMENT_HEAP_BYTES = 56

const byPosition = (a: number, b: number): number => a - b

export class ListValue implements CollectionValue {
  readonly #elements: RankedTree<number, string>
  #bytes = 0

  constructor(elements: RankedTree<number, string> = RankedTree.orderedBy(byPosition)) {
    this.#elements = elements
  }

  get type(): 'list' {
    return 'list'
  }

  get size(): number {
    return this.#elements.size
  }

  get bytes(): number {
    return this.#bytes
  }

  get heapBytes(): number {
    return EMPTY_HEAP_BYTES + ELEMENT_HEAP_BYTES * this.size + this.#bytes
  }

  clone(): ListValue {
    const copy = new ListValue(this.#elements.clone())
    copy.#bytes = this.#bytes
    return copy
  }

  slice(start: number, end: number): string[] {
    return this.#elements.slice(start, end, (_, element) => element)
  }

  push(side: Side, element: string): void {
    const position = side === 'left' ? (this.#elements.firstKey ?? 0) - 1 : (this.#elements.lastKey ?? 0) + 1
    this.#elements.set(position, detached(element))
    this.#bytes += element.length
  }

  /** Removes and returns the element at this side of the list, which must not be empty. */
  pop(side: Side): string {
    const position = side === 'left' ? this.#elements.firstKey! : this.#elements.lastKey!
    const element = this.#elements.get(position)!
    this.#elements.delete(position)
    this.#bytes -= element.length
    return element
  }

  set(index: number, element: string): void {
    const position = this.#elements.keyAt(index)
    this.#bytes += element.length - this.#elements.get(position)!.length
    this.#elements.set(position, detached(element))
  }

  /** Inserts an element at `index`, by shifting all elements between that index and the nearer end of the list. */
  insert(index: number, element: string): void {
    const isLeft = index < this.size / 2
    const added = [detached(element)]
    const moved = isLeft ? this.slice(0, index).concat(added) : added.concat(this.slice(index, this.size))
    this.push(isLeft ? 'left' : 'right', '')
    this.#elements.overwrite(isLeft ? 0 : index, moved)
    this.#bytes += element.length
  }

  removeRange(start: number, end: number): void {
    for (const element of this.#elements.removeRange(start, end)) this.#bytes -= element.length
  }

  *items(): Iterable<Item> {
    for (const [, element] of this.#elements.entries()) yield element
  }

  restore(record: readonly Item[]): boolean {
    this.push('right', record[0] as string)
    return true
  }
}
