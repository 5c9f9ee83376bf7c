/**
 * Checks what must hold in a cluster at all times: a term has one leader, which holds everything that was committed;
 * committed entries are equal everywhere; a majority has synced them; and logs match. Every violation throws.
 */
import { decodeMembership, type Entry, EntryType, type Member, type NodeId, type Term } from '../../../raft/index.ts'
import { textOf } from './entries.ts'
import type { TestNode } from './test-node.ts'

export class SafetyChecker {
  readonly #nodes: ReadonlyMap<NodeId, TestNode>
  readonly #leaders = new Map<Term, NodeId>()
  readonly #committed: Entry[] = []

  constructor(nodes: ReadonlyMap<NodeId, TestNode>) {
    this.#nodes = nodes
  }

  /** The entries that any member has applied. */
  get committed(): readonly Entry[] {
    return this.#committed
  }

  /**
   * Election safety and leader completeness (§5.2, §5.4.3): the leader's log holds every entry that was applied
   * anywhere, or has held it.
   */
  checkLeader(node: TestNode, term: Term): void {
    const leader = this.#leaders.get(term) ?? node.id
    if (leader !== node.id) throw new Error(`${leader} and ${node.id} lead in term ${term}`)
    this.#leaders.set(term, node.id)
    const { base, log } = node.writtenLog
    for (const entry of this.#committed) {
      if (entry === undefined || entry.index <= base.index || log[entry.index - base.index - 1]?.term === entry.term)
        continue
      throw new Error(
        `${node.id} leads in term ${term} without the committed entry ${entry.index} of term ${entry.term}`,
      )
    }
  }

  /** Log matching (§5.3): logs that agree at an index agree at every earlier index that both still hold. */
  checkLogs(): void {
    for (const one of this.#nodes.values()) {
      for (const other of this.#nodes.values()) {
        if (one.id < other.id) this.#checkMatching(one, other)
      }
    }
  }

  #checkMatching(one: TestNode, other: TestNode): void {
    const first = Math.max(one.base.index, other.base.index)
    let isEqual = false
    for (let index = one.base.index + one.log.length; index >= first; index--) {
      const term = one.durableTermAt(index)
      if (term === undefined || term !== other.durableTermAt(index)) {
        if (isEqual) throw new Error(`${one.id} and ${other.id} differ at ${index}, but agree after it`)
      } else isEqual = true
    }
  }

  /**
   * State machine safety: all members apply the same entry at an index. A majority has synced every entry that is
   * applied anywhere.
   */
  checkCommitted(by: TestNode, entry: Entry): void {
    const known = this.#committed[entry.index - 1]
    if (known === undefined) {
      if (!this.#isOnQuorum(by, entry)) throw new Error(`${by.id} applied ${entry.index}, which no quorum has synced`)
      this.#committed[entry.index - 1] = entry
    } else if (known.term !== entry.term || textOf(known) !== textOf(entry)) {
      throw new Error(`${by.id} applied another entry ${entry.index} of term ${entry.term}, not ${known.term}`)
    }
  }

  /**
   * Whether a majority of each list has synced the entry. The membership that counts is the one in effect at the entry,
   * or a later one under which the entry was counted.
   */
  #isOnQuorum(node: TestNode, entry: Entry): boolean {
    const compacted = node.checkpoint === undefined ? [] : [node.checkpoint.mark.membership]
    const known = compacted[0]?.index ?? 0
    const held = node.written.filter(({ type, index }) => type === EntryType.membership && index > known)
    const memberships = [...compacted, ...held]
    const newest = memberships.findLastIndex(({ index }) => index <= entry.index)
    const hasMajority = (list: readonly Member[]) => {
      const holders = list.filter((member) => this.#nodes.get(member.id)?.hasSynced(member, entry) === true)
      return list.length === 0 || holders.length * 2 > list.length
    }
    return memberships.slice(Math.max(0, newest)).some(({ data }) => {
      const { voters, votersOutgoing } = decodeMembership(data)
      return hasMajority(voters) && hasMajority(votersOutgoing)
    })
  }
}
