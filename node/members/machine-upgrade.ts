/**
 * Decides when the cluster goes over to newer rules of the replicated machine: once every member runs a program that
 * knows them. The leader waits an hour after it last saw an older program, since people take a new release back in its
 * first hour. An operator may go over at once, or hold the cluster back (`machineVersionMax`).
 *
 * The change itself is an entry of the log, like any change of the members (raft/roles/membership-change.ts).
 */
import type { ChangeRefusal, Clock, Membership, MembershipChange, RaftStatus } from '../../raft/index.ts'
import { FIRST_MACHINE_VERSION } from '../../wire/machine-version.ts'
import { every } from '../base/clock.ts'
import type { VersionRegister } from '../group/ports.ts'
import type { Logger } from '../logging/logger.ts'
import type { MachineVersions, PeerIdentity } from '../peers/handshake.ts'

const LOOK_MS = 1_000
/** How long the leader waits after it last saw an older program, milliseconds. */
export const RAISE_AFTER_MS = 60 * 60_000

export interface MachineUpgradeStatus {
  /** Version of the rules in force. */
  readonly version: number
  /** The newest rules that this node's program knows. */
  readonly known: number
  /**
   * Why the cluster does not follow the newest rules that this node knows, one line for each member in the way; empty
   * when nothing is.
   */
  readonly waitsFor: readonly string[]
}

export interface MachineUpgradeOptions {
  readonly clock: Clock
  readonly logger: Logger
  /** How long all members must have known newer rules before the raise. Default: RAISE_AFTER_MS. */
  readonly raiseAfterMs?: number | undefined
  /** This node's id. */
  readonly own: string
  /** The newest rules that this program knows. */
  readonly known: number
  /** The newest rules that the operator of this node lets the cluster go on to. */
  readonly allowed: number
  /** Version of the rules in force here. */
  readonly inForce: () => number
  readonly membership: () => Membership | undefined
  readonly driver: {
    status(): Pick<RaftStatus, 'role' | 'established'>
    changeMembership(change: MembershipChange): { readonly index: number } | ChangeRefusal
  }
  /** The identities at the other ends of the links to that node. */
  readonly identities: (id: string) => readonly PeerIdentity[]
}

export class MachineUpgrade implements VersionRegister {
  readonly #options: MachineUpgradeOptions
  /** Since when nothing keeps the cluster back, as this leader sees it. */
  #readySinceMs: number | undefined
  #end: (() => void) | undefined

  constructor(options: MachineUpgradeOptions) {
    this.#options = options
  }

  start(): void {
    this.#end = every(this.#options.clock, LOOK_MS, () => this.#look())
  }

  stop(): void {
    this.#end?.()
  }

  status(): MachineUpgradeStatus {
    const { inForce, known } = this.#options
    return { version: inForce(), known, waitsFor: known > inForce() ? this.#waitsFor() : [] }
  }

  /** The versions that this node tells other nodes at each handshake. */
  get versions(): MachineVersions {
    const { allowed, inForce, known } = this.#options
    return { known, allowed, inForce: inForce() }
  }

  /**
   * The version that the first membership of a new cluster names. Undefined: none, because not all of these founders
   * know newer rules than the first ones. A program that knows only those stops at any version in the log.
   */
  foundingVersion(ids: Iterable<string>): number | undefined {
    const version = this.#allowedByAll(ids) ?? FIRST_MACHINE_VERSION
    return version > FIRST_MACHINE_VERSION ? version : undefined
  }

  /** The newest rules that all of these members may follow; undefined while one of them cannot be reached. */
  #allowedByAll(ids: Iterable<string>): number | undefined {
    let least = this.#options.allowed
    for (const id of ids) {
      const allowed = this.#allowedBy(id)
      if (allowed === undefined) return undefined
      least = Math.min(least, allowed)
    }
    return least
  }

  #look(): void {
    const { clock, driver, inForce, logger, raiseAfterMs = RAISE_AFTER_MS } = this.#options
    const { role, established } = driver.status()
    const target = this.#allowedByAll(this.#members())
    if (role !== 'leader' || !established || target === undefined || target <= inForce()) {
      this.#readySinceMs = undefined
      return
    }
    this.#readySinceMs ??= clock.now()
    if (clock.now() - this.#readySinceMs < raiseAfterMs) return
    const done = driver.changeMembership({ type: 'raise', machineVersion: target })
    if (typeof done !== 'string') logger.info('the cluster goes over to newer rules', { machineVersion: target })
  }

  #waitsFor(): string[] {
    const { known } = this.#options
    const reasons: string[] = []
    for (const id of this.#members()) {
      const theirs = this.#allowedBy(id)
      if (theirs === undefined) reasons.push(`${id} cannot be reached`)
      else if (theirs < known)
        reasons.push(`${id} follows rules up to version ${theirs} only: its release is older, or held back`)
    }
    return reasons
  }

  /** The ids of all members. A member whose directory was emptied is listed twice, but runs only one program. */
  #members(): ReadonlySet<string> {
    const { voters = [], votersOutgoing = [], learners = [] } = this.#options.membership() ?? {}
    return new Set([...voters, ...votersOutgoing, ...learners].map(({ id }) => id))
  }

  #allowedBy(id: string): number | undefined {
    const { allowed, identities, own } = this.#options
    if (id === own) return allowed
    const linked = identities(id)
    return linked.length === 0
      ? undefined
      : Math.min(...linked.map(({ machine }) => machine?.allowed ?? FIRST_MACHINE_VERSION))
  }
}
