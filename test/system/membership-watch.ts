/**
 * Checks the memberships that leaders write to the log. A leader may raise the machine version only while it is linked
 * to a process of each member that allows the new version. It may add a member only if that member's program supports
 * the current version. The check looks up the process at the other end of a link in the simulated network, so that it
 * does not depend on the leader's own view.
 *
 * It also checks the rules for members that join and leave by themselves (ADR 81).
 */
import type { NodeConfig } from '../../node/config/config.ts'
import { isAmong, type Member, type Membership, vanishedMembers } from '../../raft/base/membership.ts'
import { Violation } from '../simulation/violation.ts'
import type { Network } from './network.ts'
import { allowedBy, type Installation } from './program.ts'
import type { Host } from './socket.ts'

/** Ten seconds, on a leader whose clock is fast. */
const PROMOTED_AFTER_MS_MIN = 9_400

export class MembershipWatch {
  /** The newest machine version that a log entry of any node names. */
  machineVersion = 0
  /** The incarnations that have asked to leave. */
  readonly leaving = new Set<string>()
  /** The ids that an operator has ever tried to remove, and those that one is removing or adding again now. */
  readonly removedByOperator = new Set<string>()
  readonly operated: string[] = []
  /** Whether a member of the running cluster can reach one of the founders that have lost their disks. */
  isFounderReachable = false
  /** When each learner was first added, by incarnation. */
  readonly #addedAtMs = new Map<string, number>()
  readonly #network: Network
  readonly #onRaise: (leader: string) => void

  constructor(network: Network, onRaise: (leader: string) => void) {
    this.#network = network
    this.#onRaise = onRaise
  }

  /** A node has this membership in its log. */
  holds(membership: Membership): void {
    this.machineVersion = Math.max(this.machineVersion, versionOf(membership))
  }

  /** A leader has written `now` to its log. `before` is undefined when the leader bootstraps the cluster. */
  writes(leader: Host, before: Membership | undefined, now: Membership, { join = [] }: Partial<NodeConfig>): void {
    const version = versionOf(now)
    if (before !== undefined) this.#checkChange(leader, before, now)
    else if (join.length > 0) throw new Violation('a node with join bootstraps no cluster', leader.name)
    else if (this.isFounderReachable)
      throw new Violation('no second cluster forms while a member can reach a founder', leader.name)
    else this.#checkBootstrap(leader, now)
    const isRaise = version > versionOf(before)
    for (const member of [...now.voters, ...now.learners]) {
      const isNew = before === undefined || !isAmong([...before.voters, ...before.learners], member)
      if (isRaise) this.#check(leader, member, version, allowedBy, 'a raise leaves no member behind')
      // The leader has checked a node that joins by itself in a call, which has ended by now.
      else if (isNew && member.joinsAs === undefined)
        this.#check(leader, member, version, knownTo, 'a new member supports the machine version in effect')
    }
    if (isRaise && before !== undefined) this.#onRaise(leader.name)
  }

  #checkChange(leader: Host, before: Membership, now: Membership): void {
    const nowMs = this.#network.scheduler.now()
    for (const learner of now.learners) {
      if (learner.joinsAs === undefined || isAmong(before.learners, learner)) continue
      if (!this.#addedAtMs.has(learner.incarnation)) this.#addedAtMs.set(learner.incarnation, nowMs)
      if (isAmong(before.removed ?? [], learner) && !isAmong(vanishedMembers(before), learner))
        throw new Violation('a removed directory never joins by itself', learner.id)
    }
    for (const learner of before.learners) {
      const isOwn = learner.joinsAs !== undefined && !this.operated.includes(learner.id)
      const afterMs = nowMs - (this.#addedAtMs.get(learner.incarnation) ?? Number.NEGATIVE_INFINITY)
      if (isOwn && isAmong(now.voters, learner) && afterMs < PROMOTED_AFTER_MS_MIN)
        throw new Violation('a learner keeps up for ten seconds before it votes', `${learner.id}: ${afterMs} ms`)
    }
    for (const { id, incarnation } of before.voters) {
      if (now.voters.some((voter) => voter.id === id)) continue
      if (this.leaving.has(incarnation)) this.#checkLeave(leader, id, now)
      else if (!this.removedByOperator.has(id)) throw new Violation('a voter is never removed by itself', id)
    }
  }

  #checkLeave(leader: Host, id: string, { voters }: Membership): void {
    const { length: up } = voters.filter(
      (voter) => voter.id === leader.name || this.#network.wasLinked(leader, voter.id),
    )
    if (up === voters.length || up > Math.floor(voters.length / 2) + 1) return
    throw new Violation('no voter leaves at a risk to the quorum', `${id} leaves ${up} of ${voters.length} running`)
  }

  /** A member must account for an older version. */
  #checkBootstrap(leader: Host, membership: Membership): void {
    const version = versionOf(membership)
    const processes = [leader, ...membership.voters.flatMap(({ id }) => this.#network.linked(leader, id))]
    if (processes.some(({ installation }) => installation && allowedBy(installation) <= version)) return
    const rule = 'a new cluster begins with the newest machine version that its members allow'
    throw new Violation(rule, `${leader.name} writes version ${version} to the log`)
  }

  #check(leader: Host, { id }: Member, version: number, newest: (of: Installation) => number, rule: string): void {
    const processes = id === leader.name ? [leader] : this.#network.linked(leader, id)
    const versions = processes.map(({ installation }) => (installation === undefined ? 0 : newest(installation)))
    if (versions.some((known) => known >= version)) return
    const who = versions.length === 0 ? `has no link to ${id}` : `is linked to ${id}, which supports ${versions}`
    throw new Violation(rule, `${leader.name} writes version ${version} to the log and ${who}`)
  }
}

function knownTo({ program }: Installation): number {
  return program.machineVersion
}

function versionOf(membership: Membership | undefined): number {
  return membership?.machineVersion ?? 0
}
