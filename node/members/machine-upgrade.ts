/**
 * Upgrades the cluster to a newer machine version once every member runs a release that supports it. The leader waits
 * an hour after it last saw an older release, since most rollbacks happen in the first hour. An operator may upgrade at
 * once, or pin the version (`machineVersionMax`).
 *
 * Data that is older than the previous release's is upgraded to that release's version at once, since nothing is served
 * under older rules. That needs only a majority, but waits while a member is running that could not follow.
 *
 * The change itself is an entry of the log, like any change of the members (raft/roles/membership-change.ts).
 */

import {
  allMembers,
  type ChangeRejection,
  type Clock,
  type Membership,
  type MembershipChange,
  type RaftStatus,
} from '../../raft/index.ts'
import { MACHINE_VERSION_MIN } from '../../wire/machine-version.ts'
import { every } from '../base/clock.ts'
import type { Logger } from '../logging/logger.ts'
import type { MachineVersions, PeerIdentity } from '../peers/handshake.ts'
import type { VersionRegister } from '../replica/ports.ts'

const POLL_MS = 1_000
/** How long all members must have supported a newer machine version before the leader upgrades to it, milliseconds. */
export const RAISE_AFTER_MS = 60 * 60_000

export interface MachineUpgradeStatus {
  readonly version: number
  /** The newest machine version that this node's release supports. */
  readonly known: number
  /**
   * One reason for each member that blocks the upgrade to the newest machine version of this release. Empty if none
   * does.
   */
  readonly waitsFor: readonly string[]
}

export interface MachineUpgradeOptions {
  readonly clock: Clock
  readonly logger: Logger
  /** How long all members must have supported a newer version before the upgrade. Default: RAISE_AFTER_MS. */
  readonly raiseAfterMs?: number | undefined
  readonly own: string
  /** The newest machine version that this release supports. */
  readonly known: number
  /** The newest machine version that this node's operator allows (`machineVersionMax`). */
  readonly allowed: number
  readonly inForce: () => number
  readonly membership: () => Membership | undefined
  readonly driver: {
    status(): Pick<RaftStatus, 'role' | 'established'>
    changeMembership(change: MembershipChange): { readonly index: number } | ChangeRejection
    transferLeadership(to: string): boolean
  }
  /** The members that are running, but are refused because they are too old or held back too far. */
  readonly outdated: () => readonly string[]
  /**
   * Returns the identities, including machine versions, that the node `id` sent in the handshakes of its open
   * connections.
   */
  readonly identities: (id: string) => readonly PeerIdentity[]
}

export class MachineUpgrade implements VersionRegister {
  readonly #options: MachineUpgradeOptions
  /** Since when no member has blocked the upgrade, as observed by this leader. */
  #readySinceMs: number | undefined
  #end: (() => void) | undefined

  constructor(options: MachineUpgradeOptions) {
    this.#options = options
  }

  start(): void {
    this.#end = every(this.#options.clock, POLL_MS, () => this.#poll())
  }

  stop(): void {
    this.#end?.()
    this.#end = undefined
  }

  status(): MachineUpgradeStatus {
    const { inForce, known } = this.#options
    return { version: inForce(), known, waitsFor: known > inForce() ? this.#waitsFor() : [] }
  }

  /** This node sends these versions to peers in each handshake. */
  get versions(): MachineVersions {
    const { allowed, inForce, known } = this.#options
    return { known, allowed, inForce: inForce() }
  }

  /** The newest machine version that all these members allow, or `unknown` while one of them is unreachable. */
  foundingVersion(ids: Iterable<string>): number | 'unknown' {
    return this.#allowedByAll(ids) ?? 'unknown'
  }

  /** Raft rejects the change unless this node leads, and while another change is pending. So the caller repeats it. */
  raiseToMinimum(): void {
    const { driver, identities, inForce, known, outdated } = this.#options
    if (this.#end === undefined || inForce() >= MACHINE_VERSION_MIN) return
    const members = [...this.#members()]
    if (!outdated().some((id) => members.includes(id))) return this.#raise(MACHINE_VERSION_MIN)
    // A node of the previous release can still serve under the older rules.
    const other = members.find((id) => identities(id).some(({ machine }) => machine.known < known))
    if (other !== undefined) driver.transferLeadership(other)
  }

  /** The newest version that all of these members allow; undefined while one of them is unreachable. */
  #allowedByAll(ids: Iterable<string>): number | undefined {
    let least = this.#options.allowed
    for (const id of ids) {
      const allowed = this.#allowedBy(id)
      if (allowed === undefined) return undefined
      least = Math.min(least, allowed)
    }
    return least
  }

  #poll(): void {
    const { clock, driver, inForce, raiseAfterMs = RAISE_AFTER_MS } = this.#options
    const { role, established } = driver.status()
    const target = this.#allowedByAll(this.#members())
    if (role !== 'leader' || !established || target === undefined || target <= inForce()) {
      this.#readySinceMs = undefined
      return
    }
    this.#readySinceMs ??= clock.now()
    if (clock.now() - this.#readySinceMs >= raiseAfterMs) this.#raise(target)
  }

  #raise(machineVersion: number): void {
    const { driver, logger } = this.#options
    const done = driver.changeMembership({ type: 'raise', machineVersion })
    if (typeof done !== 'string') logger.info('upgrading the machine version', { machineVersion })
  }

  #waitsFor(): string[] {
    const { known } = this.#options
    const reasons: string[] = []
    for (const id of this.#members()) {
      const theirs = this.#allowedBy(id)
      if (theirs === undefined) reasons.push(`${id} cannot be reached`)
      else if (theirs < known)
        reasons.push(`${id} supports up to machine version ${theirs} only: its release is older, or held back`)
    }
    return reasons
  }

  /** Returns a set, since the membership lists an id twice while a new data directory replaces the old one. */
  #members(): ReadonlySet<string> {
    return new Set(allMembers(this.#options.membership()).map(({ id }) => id))
  }

  #allowedBy(id: string): number | undefined {
    const { allowed, identities, own } = this.#options
    if (id === own) return allowed
    const connected = identities(id)
    return connected.length === 0 ? undefined : Math.min(...connected.map(({ machine }) => machine.allowed))
  }
}
