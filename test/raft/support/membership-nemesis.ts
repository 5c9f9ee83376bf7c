/**
 * Random membership changes and data loss: members are added, promoted and removed, leadership is transferred,
 * directories are wiped and come back under another incarnation, and disks lose the ends of their logs.
 *
 * The nemesis stays within what Raft tolerates: in every membership that any member holds, a majority of each list has
 * lost nothing. At the end replaceWiped() replaces the wiped members, as a host does.
 */
import type { Member, Membership } from '../../../raft/index.ts'
import type { Random } from '../../support/random.ts'
import type { Cluster } from './cluster.ts'
import type { TestNode } from './test-node.ts'

const NODES_MAX = 7

export class MembershipNemesis {
  readonly #cluster: Cluster
  readonly #random: Random
  /** How often each move was made. The test checks that all of them were. */
  readonly moves = { added: 0, promoted: 0, removed: 0, transferred: 0, wiped: 0, lostEntries: 0, lostVote: 0 }
  #incarnations = 1

  constructor(cluster: Cluster, random: Random) {
    this.#cluster = cluster
    this.#random = random
  }

  #chance(probability: number): boolean {
    return this.#random.fraction() < probability
  }

  #any<T>(of: readonly T[]): T | undefined {
    return of[this.#random.below(of.length)]
  }

  step(): void {
    const leader = this.#any([...this.#cluster.nodes.values()].filter((node) => node.isUp && isLeading(node)))
    if (leader !== undefined) this.#command(leader)
    const node = this.#any([...this.#cluster.nodes.values()])!
    if (this.#chance(0.01) && this.#mayLoseData(node)) this.#wipe(node)
    if (this.#chance(0.03) && this.#mayLoseData(node)) this.#loseEntries(node)
    for (const each of this.#cluster.nodes.values()) if (this.#chance(0.2)) this.#loseVote(each)
  }

  #command(leader: TestNode): void {
    const membership = leader.status.membership!
    if (this.#chance(0.06)) this.#add(leader, membership)
    if (this.#chance(0.2)) this.#promote(leader, this.#any(membership.learners))
    if (this.#chance(0.04)) this.#remove(leader, membership)
    const to = this.#any([undefined, ...this.#cluster.ids])
    if (this.#chance(0.04) && leader.core.transferLeadership(to)) this.moves.transferred++
  }

  /** Adds a new node, one that was removed, or one that has lost its directory. */
  #add(leader: TestNode, membership: Membership): void {
    const { nodes, ids } = this.#cluster
    const nonMembers = [...nodes.values()].filter((node) => !isListed(membership, node))
    const node = this.#any(nonMembers) ?? (ids.length < NODES_MAX ? this.#cluster.add(`n${ids.length + 1}`) : undefined)
    if (node === undefined) return
    const member = { id: node.id, incarnation: node.incarnation }
    if (typeof leader.core.changeMembership({ type: 'addLearner', member }) !== 'string') this.moves.added++
  }

  #promote(leader: TestNode, learner: Member | undefined): void {
    const { voters } = leader.status.membership!
    if (learner === undefined || !this.#isSound([...voters.filter(({ id }) => id !== learner.id), learner])) return
    const refused = typeof leader.core.changeMembership({ type: 'promote', id: learner.id }) === 'string'
    if (!refused) this.moves.promoted++
  }

  #remove(leader: TestNode, { voters, learners }: Membership): void {
    const { id } = this.#any([...voters, ...learners])!
    const left = voters.filter((voter) => voter.id !== id)
    if (left.length < 2 || !this.#isSound(left)) return
    if (typeof leader.core.changeMembership({ type: 'remove', id }) !== 'string') this.moves.removed++
  }

  #wipe(node: TestNode): void {
    this.#cluster.crash(node.id)
    node.wipe(`${node.id}.${++this.#incarnations}`)
    this.moves.wiped++
  }

  #loseEntries(node: TestNode): void {
    this.#cluster.crash(node.id)
    node.loseData(node.base.index + this.#random.below(node.log.length + 1))
    this.moves.lostEntries++
  }

  /**
   * Makes a node lose its vote at the worst moment: it has just voted for a member that does not lead yet, and restarts
   * at once.
   */
  #loseVote(node: TestNode): void {
    const { vote } = node.hardState
    const isFresh = vote !== '' && vote !== node.id && node.isUp && node.status.leader === undefined
    if (!isFresh || !this.#mayLoseData(node)) return
    this.#cluster.crash(node.id)
    node.loseData(node.status.lastIndex)
    this.#cluster.restart(node.id)
    this.moves.lostVote++
  }

  /** Whether, in every list of voters that any member uses, a majority would still have lost nothing. */
  #mayLoseData(victim: TestNode): boolean {
    for (const { status } of this.#cluster.nodes.values()) {
      const { membership } = status
      if (membership === undefined) continue
      if (!this.#isSound(membership.voters, victim) || !this.#isSound(membership.votersOutgoing, victim)) return false
    }
    return this.#cluster.committedCount > 0
  }

  #isSound(voters: readonly Member[], victim?: TestNode): boolean {
    const sound = voters.filter(({ id, incarnation }) => {
      const node = this.#cluster.node(id)
      return node !== victim && node.incarnation === incarnation && node.doubt === 0
    })
    return voters.length === 0 || sound.length * 2 > voters.length
  }

  /** Brings back the members that have lost their directories, one step at a time. */
  replaceWiped(): void {
    const { leader, nodes } = this.#cluster
    if (leader === undefined || !leader.status.established) return
    const membership = leader.status.membership!
    const [voters, learners] = [membership.voters, membership.learners]
    const wiped = voters.map(({ id }) => this.#cluster.node(id)).find((node) => !isListed(membership, node))
    if (wiped !== undefined) {
      leader.core.changeMembership({ type: 'addLearner', member: { id: wiped.id, incarnation: wiped.incarnation } })
    }
    for (const { id, incarnation } of learners) {
      const isReplacement = voters.some((voter) => voter.id === id)
      if (isReplacement && nodes.get(id)!.incarnation === incarnation) {
        leader.core.changeMembership({ type: 'promote', id })
      }
    }
  }

  /** The nodes that the leader's membership lists under their present incarnation. */
  members(): TestNode[] {
    const membership = this.#cluster.leader!.status.membership!
    return [...this.#cluster.nodes.values()].filter((node) => isListed(membership, node))
  }
}

function isLeading({ status }: TestNode): boolean {
  return status.role === 'leader'
}

function isListed({ voters, votersOutgoing, learners }: Membership, { id, incarnation }: TestNode): boolean {
  return [...voters, ...votersOutgoing, ...learners].some((each) => each.id === id && each.incarnation === incarnation)
}

/**
 * Whether every quorum of the one membership shares a member with every quorum of the other. Tries all divisions of the
 * members.
 */
export function doQuorumsOverlap(one: Membership, other: Membership): boolean {
  const keys = [...new Set([...votersOf(one), ...votersOf(other)])]
  for (let division = 0; division < 2 ** keys.length; division++) {
    const isOnOneSide = (key: string) => (division & (2 ** keys.indexOf(key))) !== 0
    if (isQuorum(one, isOnOneSide) && isQuorum(other, (key) => !isOnOneSide(key))) return false
  }
  return true
}

const keyOf = ({ id, incarnation }: Member) => `${id} ${incarnation}`

function votersOf({ voters, votersOutgoing }: Membership): string[] {
  return [...voters, ...votersOutgoing].map(keyOf)
}

function isQuorum({ voters, votersOutgoing }: Membership, has: (key: string) => boolean): boolean {
  return [voters, votersOutgoing].every((list) => {
    return list.length === 0 || list.map(keyOf).filter(has).length * 2 > list.length
  })
}
