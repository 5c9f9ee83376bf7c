/**
 * Merges the calls of one event-loop turn into fewer commands. Every node decodes and applies each command, so an
 * additional command costs much more than an additional message in a command.
 */
import { systemClock } from '../../../base/clock.ts'

/** Sends one command for the items, and returns a result for each, in their order. */
type Send<Item, Result> = (items: readonly Item[]) => Promise<readonly Result[]>

interface Group<Item, Result> {
  readonly items: Item[]
  readonly results: Promise<readonly Result[]>
  size: number
}

export class Merger<Item, Result> {
  readonly #sizeMax: number
  /** The items that wait to be sent. Items with the same `owner` and `key` form a group, which becomes one command. */
  readonly #open = new WeakMap<object, Map<string, Group<Item, Result>>>()

  /** `sizeMax` limits the total size of the items in one command. */
  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax
  }

  /**
   * Adds an item to the next command. Resolves with the item's result, or rejects with the command's error. Items share
   * a command only if they have the same `owner` and `key`. Only the `send` function that came with the first item is
   * called.
   */
  add(owner: object, key: string, item: Item, size: number, send: Send<Item, Result>): Promise<Result> {
    const groups = this.#groupsOf(owner)
    let group = groups.get(key)
    if (group === undefined || group.size + size > this.#sizeMax) {
      const items: Item[] = []
      const results = new Promise<readonly Result[]>((resolve) =>
        systemClock.defer(() => {
          if (groups.get(key)?.items === items) groups.delete(key)
          resolve(send(items))
        }),
      )
      group = { items, results, size: 0 }
      groups.set(key, group)
    }
    group.size += size
    const index = group.items.push(item) - 1
    return group.results.then((results) => results[index]!)
  }

  #groupsOf(owner: object): Map<string, Group<Item, Result>> {
    let groups = this.#open.get(owner)
    if (groups === undefined) {
      groups = new Map()
      this.#open.set(owner, groups)
    }
    return groups
  }
}
