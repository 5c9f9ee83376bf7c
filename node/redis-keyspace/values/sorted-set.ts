/** The value of a Redis sorted set. Its members are ordered by score, and then by name. */
import { type CollectionValue, detached, type Item } from './collection.ts'
import { byHash, type Member, memberOf, type Page, pageOf } from './members.ts'
import { ascending, RankedTree } from './ranked-tree.ts'

export interface Scored {
  readonly name: string
  readonly score: number
}

type Entry = Member & Scored

const SCORE_BYTES = 8
const EMPTY_HEAP_BYTES = 860
const MEMBER_HEAP_BYTES = 130

export function byScore(a: Scored, b: Scored): number {
  return a.score === b.score ? ascending(a.name, b.name) : a.score < b.score ? -1 : 1
}

export class SortedSetValue implements CollectionValue {
  #members: RankedTree<Member, Entry>
  readonly #ranking: RankedTree<Entry>
  #bytes = 0

  constructor(
    members: RankedTree<Member, Entry> = RankedTree.orderedBy(byHash),
    ranking: RankedTree<Entry> = RankedTree.orderedBy<Entry>(byScore),
  ) {
    this.#members = members
    this.#ranking = ranking
  }

  get type(): 'zset' {
    return 'zset'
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

  get first(): Scored | undefined {
    return this.#ranking.firstKey
  }

  clone(): SortedSetValue {
    const copy = new SortedSetValue(this.#members.clone(), this.#ranking.clone())
    copy.#bytes = this.#bytes
    return copy
  }

  has(name: string): boolean {
    return this.scoreOf(name) !== undefined
  }

  scoreOf(name: string): number | undefined {
    return this.#members.get(memberOf(name))?.score
  }

  /** Adds a member or updates its score. The score must not be NaN, and -0 is stored as 0. */
  set(name: string, score: number): void {
    const member = memberOf(name)
    const old = this.#members.get(member)
    if (old === undefined) this.#bytes += name.length + SCORE_BYTES
    else this.#ranking.delete(old)
    const entry = { hash: member.hash, name: old?.name ?? detached(name), score: score === 0 ? 0 : score }
    this.#members.set(entry, entry)
    this.#ranking.set(entry, undefined)
  }

  delete(name: string): boolean {
    const member = memberOf(name)
    const old = this.#members.get(member)
    if (old === undefined) return false
    this.#members.delete(member)
    this.#ranking.delete(old)
    this.#bytes -= name.length + SCORE_BYTES
    return true
  }

  /** Removes a range of ranks, and returns its members. */
  removeRange(start: number, end: number): Scored[] {
    const removed = this.#ranking.slice(start, end, (entry) => entry)
    for (const { name } of removed) this.#bytes -= name.length + SCORE_BYTES
    if (2 * removed.length <= this.size) {
      for (const entry of removed) {
        this.#members.delete(entry)
        this.#ranking.delete(entry)
      }
      return removed
    }
    // Indexing the remaining members again is less work.
    this.#ranking.removeRange(start, end)
    this.#members = RankedTree.orderedBy(byHash)
    for (const [entry] of this.#ranking.entries()) this.#members.set(entry, entry)
    return removed
  }

  /** Once `isBefore` is false for a member, it must be false for all later members. */
  countBefore(isBefore: (member: Scored) => boolean): number {
    return this.#ranking.countBefore(isBefore)
  }

  at(rank: number): Scored {
    return this.#ranking.keyAt(rank)
  }

  slice(start: number, end: number): Scored[] {
    return this.#ranking.slice(start, end, (member) => member)
  }

  page(cursor: number, count: number): Page {
    return pageOf(this.#members, cursor, count)
  }

  /** Returns the members from `start` up to `end` in the order of their names' hashes, which ZSCAN uses. */
  sliceByHash(start: number, end: number): Scored[] {
    return this.#members.slice(start, end, (_, member) => member)
  }

  *items(): Iterable<Item> {
    for (const [{ name, score }] of this.#ranking.entries()) {
      yield name
      yield score
    }
  }

  restore(record: readonly Item[]): boolean {
    if (record.length < 2) return false
    this.set(record[0] as string, record[1] as number)
    return true
  }
}
