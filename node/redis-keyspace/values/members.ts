/**
 * Orders the members of sets, sorted sets and hashes by a hash of their names, for commands such as SSCAN. The cursor
 * of a scan is such a hash, so it is valid on every node. A member that exists during the whole scan is always
 * returned, however the collection changes.
 */
import { ascending, type RankedTree } from './ranked-tree.ts'

export interface Member {
  /** The hash of the member's name, as a signed 32-bit number, which V8 stores without an allocation. */
  readonly hash: number
  readonly name: string
}

/**
 * One page of a scan. `start` and `end` are positions among the members, which are sorted by hash. `cursor` continues
 * the scan, and is 0 after the last page.
 */
export interface Page {
  readonly start: number
  readonly end: number
  readonly cursor: number
}

const HASH_MIN = -0x8000_0000

/** The hash is FNV-1a. A final mixing step spreads names that differ only in their last characters. */
export function memberOf(name: string): Member {
  let hash = 0x811c9dc5 | 0
  for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), 0x01000193)
  return { hash: Math.imul(hash ^ (hash >>> 16), 0x9e3779b1), name }
}

export function byHash(a: Member, b: Member): number {
  return a.hash === b.hash ? ascending(a.name, b.name) : a.hash < b.hash ? -1 : 1
}

/** Returns the next page of a scan: `count` members, plus any further ones with the same hash as the last. */
export function pageOf<Value>(tree: RankedTree<Member, Value>, cursor: number, count: number): Page {
  const start = tree.countBefore(({ hash }) => hash < cursor + HASH_MIN)
  if (count >= tree.size - start) return { start, end: tree.size, cursor: 0 }
  const last = tree.keyAt(start + count - 1).hash
  const end = tree.countBefore(({ hash }) => hash <= last)
  return { start, end, cursor: end === tree.size ? 0 : last + 1 - HASH_MIN }
}
