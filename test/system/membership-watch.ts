/**
 * Checks the memberships that leaders write to the log. A leader may raise the machine version only while it is linked
 * to a process of each member that allows the new version. It may add a member only if that member's program supports
 * the current version. The check looks up the process at the other end of a link in the simulated network, so that it
 * does not depend on the leader's own view.
 */
import { isAmong, type Member, type Membership } from '../../raft/base/membership.ts'
import { Violation } from '../simulation/violation.ts'
import type { Network } from './network.ts'
import { allowedBy, type Installation } from './program.ts'
import type { Host } from './socket.ts'

export class MembershipWatch {
  /** The newest machine version that a log entry of any node names. */
  machineVersion = 0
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
  writes(leader: Host, before: Membership | undefined, now: Membership): void {
    const version = versionOf(now)
    if (before === undefined) this.#checkBootstrap(leader, now)
    const isRaise = version > versionOf(before)
    for (const member of [...now.voters, ...now.learners]) {
      const isNew = before === undefined || !isAmong([...before.voters, ...before.learners], member)
      if (isRaise) this.#check(leader, member, version, allowedBy, 'a raise leaves no member behind')
      else if (isNew)
        this.#check(leader, member, version, knownTo, 'a new member supports the machine version in effect')
    }
    if (isRaise && before !== undefined) this.#onRaise(leader.name)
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
