/** The value of a set. Its members have a fixed order, so that all nodes pick the same random one. */
import { type CollectionValue, detached, type Item } from './collection.ts'
import { byHash, type Member, memberOf, type Page, pageOf } from './members.ts'
import { RankedTree } from './ranked-tree.ts'

const EMPTY_HEAP_BYTES = 370
const MEMBER_HEAP_BYTES = 80

export class SetValue implements CollectionValue {
  readonly #members: RankedTree<Member>
  #bytes = 0

  constructor(members: RankedTree<Member> = RankedTree.orderedBy(byHash)) {
    this.#members = members
  }

  get type(): 'set' {
    return 'set'
  }

  get size(): number {
    return this.#members.size
  }

  get bytes(): number {
    return this.#bytes
  }

  get heapBytes(): number {
    return EMPTY_HEAP_BYTES + MEMBER_HEAP_BYTES * this.size + this.#bytes
  }

  clone(): SetValue {
    const copy = new SetValue(this.#members.clone())
    copy.#bytes = this.#bytes
    return copy
  }

  has(name: string): boolean {
    return this.#members.has(memberOf(name))
  }

  add(name: string): boolean {
    const isNew = this.#members.set(memberOf(detached(name)), undefined)
    if (isNew) this.#bytes += name.length
    return isNew
  }

  delete(name: string): boolean {
    const existed = this.#members.delete(memberOf(name))
    if (existed) this.#bytes -= name.length
    return existed
  }

  slice(start: number, end: number): string[] {
    return this.#members.slice(start, end, ({ name }) => name)
  }

  page(cursor: number, count: number): Page {
    return pageOf(this.#members, cursor, count)
  }

  *items(): Iterable<Item> {
    for (const [{ name }] of this.#members.entries()) yield name
  }

  restore(record: readonly Item[]): boolean {
    this.add(record[0] as string)
    return true
  }
}
