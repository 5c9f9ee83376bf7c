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

import { type Clock, type Membership, memberIds, type RaftDriver } from '../../raft/index.ts'
import { MACHINE_VERSION_MIN } from '../../wire/machine-version.ts'
import type { Logger } from '../logging/logger.ts'
import type { MachineVersions, PeerIdentity } from '../peers/handshake.ts'
import type { VersionRegister } from '../replica/ports.ts'
import type { DueChange } from './member-parts.ts'

/** How long all members must have supported a newer machine version before the leader upgrades to it, milliseconds. */
export const RAISE_AFTER_MS = 60 * 60_000

export interface MachineUpgradeStatus {
  readonly version: number
  /** The newest machine version that this node's release supports. */
  readonly known: number
  /** One reason for each member that blocks the upgrade to the newest machine version of this release. */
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
  readonly driver: Pick<RaftDriver, 'status' | 'transferLeadership'>
  /** The members that are running, but are refused because they are too old or held back too far. */
  readonly outdated: () => readonly string[]
  /** The identities that the node `id` sent in the handshakes of its open connections. */
  readonly identities: (id: string) => readonly PeerIdentity[]
}

export class MachineUpgrade implements VersionRegister {
  readonly #options: MachineUpgradeOptions
  /** Since when no member has blocked the upgrade, as observed by this leader. */
  #readySinceMs: number | undefined

  constructor(options: MachineUpgradeOptions) {
    this.#options = options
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

  observe(): void {
    const { clock, driver, identities, inForce, known } = this.#options
    const { established } = driver.status()
    const isReady = established && (this.#allowedByAll(this.#members()) ?? 0) > inForce()
    this.#readySinceMs = isReady ? (this.#readySinceMs ?? clock.now()) : undefined
    if (!established || inForce() >= MACHINE_VERSION_MIN || !this.#hasOutdatedMember()) return
    // A node of the previous release can still serve under the older rules.
    const other = this.#members().find((id) => identities(id).some(({ machine }) => machine.known < known))
    if (other !== undefined) driver.transferLeadership(other)
  }

  due(): DueChange[] {
    const { clock, inForce, logger, raiseAfterMs = RAISE_AFTER_MS } = this.#options
    const hasWaited = this.#readySinceMs !== undefined && clock.now() - this.#readySinceMs >= raiseAfterMs
    const least = this.#hasOutdatedMember() ? 0 : MACHINE_VERSION_MIN
    const machineVersion = (hasWaited ? this.#allowedByAll(this.#members()) : undefined) ?? least
    const log = () => logger.info('upgrading the machine version', { machineVersion })
    return machineVersion > inForce() ? [{ change: { type: 'raise', machineVersion }, log }] : []
  }

  #hasOutdatedMember(): boolean {
    return this.#options.outdated().some((id) => this.#members().includes(id))
  }

  /** The newest version that all of these members allow; undefined while one of them is unreachable. */
  #allowedByAll(ids: Iterable<string>): number | undefined {
    const versions = [...ids].map((id) => this.#allowedBy(id))
    return versions.every((each) => each !== undefined) ? Math.min(this.#options.allowed, ...versions) : undefined
  }

  #waitsFor(): string[] {
    const { known } = this.#options
    return this.#members().flatMap((id) => {
      const theirs = this.#allowedBy(id)
      if (theirs === undefined) return `${id} cannot be reached`
      return theirs < known
        ? `${id} supports up to machine version ${theirs} only: its release is older, or held back`
        : []
    })
  }

  /** Includes a member whose addition is not applied yet. */
  #members(): string[] {
    return memberIds(this.#options.membership(), this.#options.driver.status().membership)
  }

  #allowedBy(id: string): number | undefined {
    const { allowed, identities, own } = this.#options
    if (id === own) return allowed
    const connected = identities(id)
    return connected.length === 0 ? undefined : Math.min(...connected.map(({ machine }) => machine.allowed))
  }
}
