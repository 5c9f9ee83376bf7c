/**
 * An index of the Redis hashes that a reader of the state has asked for, so that it need not search all keys each time.
 * It is local to the node, and no rule of the machine reads it.
 */
import type { Value } from '../../redis-keyspace/values/value.ts'
import type { NameIndex } from './name-index.ts'

/** Selects the resident hashes that have a matching name and this field. */
export interface HashFilter {
  /** Called for each write of a key, so it must be fast, and must not throw. */
  matchesName(name: string): boolean
  readonly field: string
}

const NAMES_PER_STEP = 256

export class KeySelection {
  readonly filter: HashFilter
  readonly names = new Set<string>()
  /** How far `fill` has come. */
  #database = 0
  #cursor = 0

  constructor(filter: HashFilter) {
    this.filter = filter
  }

  update(name: string, value: Value | undefined): void {
    if (!this.filter.matchesName(name)) return
    if (typeof value === 'object' && value.type === 'hash' && value.has(this.filter.field)) this.names.add(name)
    else this.names.delete(name)
  }

  /** Visits the keys that are older than the index. That happens once, even if several callers fill it at a time. */
  *fill(databases: readonly NameIndex[], valueAt: (name: string) => Value | undefined): Generator<undefined, void> {
    while (this.#database < databases.length) {
      const { names, cursor } = databases[this.#database]!.page(this.#cursor, NAMES_PER_STEP)
      for (const name of names) if (this.filter.matchesName(name)) this.update(name, valueAt(name))
      this.#cursor = cursor
      if (cursor === 0) this.#database++
      yield
    }
  }
}
