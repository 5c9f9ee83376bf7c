/** The consumer groups of a stream in memory, and their counts for limits and quotas. */
import { userNameOf } from '../../../wire/model/permissions/principal.ts'
import { ascending, RankedTree } from './ranked-tree.ts'
import type { GroupCounts, StreamGroup } from './stream-group.ts'

export const NO_COUNTS: GroupCounts = { groups: 0, consumers: 0, pending: 0 }

export function sumOfCounts(a: GroupCounts, b: GroupCounts, sign: 1 | -1): GroupCounts {
  return {
    groups: a.groups + sign * b.groups,
    consumers: a.consumers + sign * b.consumers,
    pending: a.pending + sign * b.pending,
  }
}

/** Counts groups with their consumers and pending entries, in all and by the user who created each group. */
export class GroupUsage {
  total = NO_COUNTS
  readonly byCreator = new Map<string, GroupCounts>()

  of(creator: string): GroupCounts {
    return this.byCreator.get(userNameOf(creator)) ?? NO_COUNTS
  }

  count(principal: string, counts: GroupCounts, sign: 1 | -1): void {
    const creator = userNameOf(principal)
    const own = sumOfCounts(this.of(creator), counts, sign)
    this.total = sumOfCounts(this.total, counts, sign)
    if (own.groups === 0 && own.consumers === 0 && own.pending === 0) this.byCreator.delete(creator)
    else this.byCreator.set(creator, own)
  }

  add(other: GroupUsage, sign: 1 | -1): void {
    for (const [creator, counts] of other.byCreator) this.count(creator, counts, sign)
  }

  /** Counts the change of a key's groups. */
  replace(before: StreamGroups, after: StreamGroups): void {
    this.add(after.usage, 1)
    this.add(before.usage, -1)
  }
}

/** Neither this object nor its groups ever change, so the clones of a stream share it. */
export class StreamGroups {
  readonly usage = new GroupUsage()
  heapBytes = 0
  /** The number of entries that the groups have read. */
  read = 0
  readonly #byName: RankedTree<string, StreamGroup>

  constructor(byName: RankedTree<string, StreamGroup> = RankedTree.orderedBy<string, StreamGroup>(ascending)) {
    this.#byName = byName
  }

  get size(): number {
    return this.#byName.size
  }

  get(name: string): StreamGroup | undefined {
    return this.#byName.get(name)
  }

  /** Returns the groups in the order of their names. */
  all(): StreamGroup[] {
    return this.#byName.slice(0, this.size, (_, group) => group)
  }

  /** Returns a copy in which the group is added or replaced. */
  with(group: StreamGroup): StreamGroups {
    return this.#replacing(group.name, group)
  }

  without(name: string): StreamGroups {
    const rest = this.#replacing(name, undefined)
    return rest.size === 0 ? NO_GROUPS : rest
  }

  #replacing(name: string, group: StreamGroup | undefined): StreamGroups {
    const copy = new StreamGroups(this.#byName.clone())
    copy.usage.add(this.usage, 1)
    copy.heapBytes = this.heapBytes
    copy.read = this.read
    copy.#count(this.get(name), -1)
    copy.#count(group, 1)
    if (group === undefined) copy.#byName.delete(name)
    else copy.#byName.set(name, group)
    return copy
  }

  #count(group: StreamGroup | undefined, sign: 1 | -1): void {
    if (group === undefined) return
    this.usage.count(group.creator, group.counts, sign)
    this.heapBytes += sign * group.heapBytes
    this.read += sign * group.read
  }
}

export const NO_GROUPS: StreamGroups = new StreamGroups()
