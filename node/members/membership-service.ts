/**
 * The one loop that looks after the membership. Once a second, the leader compares the members with what they should be,
 * and begins the changes that are due. The parts only say what is due, and `MembershipOperations.change` makes the change.
 */
import { allMembers } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { every } from '../base/clock.ts'
import { foundersOf } from '../config/config.ts'
import { connectionTimersOf } from '../config/peer-timeout.ts'
import { DISPLACED_AFTER_MS, JoinedLearners } from './joined-learners.ts'
import type { MachineUpgrade } from './machine-upgrade.ts'
import type { DueChange, MemberParts } from './member-parts.ts'
import type { MemberReplacer } from './member-replacer.ts'
import { MemberRequests } from './member-requests.ts'
import { type MembershipOperations, soleFounderProblem } from './membership-operations.ts'
import { OwnMembership } from './own-membership.ts'

const POLL_MS = 1_000

export interface MembershipServiceOptions extends MemberParts {
  readonly operations: MembershipOperations
  readonly replacer: MemberReplacer
  readonly upgrade: MachineUpgrade
}

export class MembershipService {
  readonly memberRequests: MemberRequests
  readonly own: OwnMembership
  readonly #learners: JoinedLearners
  readonly #options: MembershipServiceOptions
  /** The changes in progress, as JSON. */
  readonly #begun = new Set<string>()
  #end: (() => void) | undefined

  constructor(options: MembershipServiceOptions) {
    const makeRoom = () => this.#begin(() => this.#learners.removals(DISPLACED_AFTER_MS).slice(0, 1))
    this.#options = options
    this.#learners = new JoinedLearners(options)
    this.memberRequests = new MemberRequests({ ...options, makeRoom })
    this.own = new OwnMembership(options, this.memberRequests)
  }

  start(): void {
    const { addresses, clock, config, replacer, upgrade } = this.#options
    this.own.check()
    this.#end = every(clock, POLL_MS, () => {
      addresses.update()
      for (const part of [replacer, upgrade, this.#learners]) part.observe()
      this.reconcile()
      this.own.check()
      this.#checkSoleFounder()
      const members = addresses.unaddressed()
      if (members.length > 0) config.logger.warn('this node knows no address of some members', { members })
    })
  }

  stop(): void {
    this.#end?.()
    this.#end = undefined
    this.own.stop()
  }

  reconcile(): void {
    const { onFatal, replacer, upgrade } = this.#options
    const due = () => [...upgrade.due(), ...replacer.due(), ...this.#addressUpdates(), ...this.#learners.due()]
    this.#begin(due).catch(onFatal)
  }

  /** Each change waits for its turn only while it is still due, so one that is stuck holds up no other. */
  async #begin(due: () => readonly DueChange[]): Promise<void> {
    const { clock, config, operations, replica } = this.#options
    const current = () => (this.#end !== undefined && replica.role.established ? due() : [])
    const commit = async ({ change, log = () => {} }: DueChange): Promise<void> => {
      const key = JSON.stringify(change)
      if (this.#begun.has(key)) return
      this.#begun.add(key)
      const check = () => {
        if (!current().some((each) => JSON.stringify(each.change) === key))
          throw new MeshError('Precondition', 'it is no longer due')
      }
      try {
        await operations.change(change, clock.now() + connectionTimersOf(config).handshakeTimeoutMs, { check, log })
      } catch (error) {
        if (!(error instanceof MeshError)) throw error
        config.logger.debug('membership change postponed', { change: change.type, why: error.message })
      } finally {
        this.#begun.delete(key)
      }
    }
    await Promise.all(current().map(commit))
  }

  /**
   * Stores the addresses that a cluster lacks after an upgrade or a restore. A leader that has moved may lead a copy of the
   * cluster. So it replaces all addresses in one change, and drops those that it cannot confirm. Their members tell it
   * again, if their options name this cluster.
   */
  #addressUpdates(): DueChange[] {
    const { addresses, replica } = this.#options
    if (replica.hasOlderRules) return []
    const { hasMoved } = addresses
    const members = allMembers(replica.driver.status().membership).flatMap((member) => {
      const url = hasMoved || member.url === undefined ? addresses.toStore(member.id) : member.url
      return url === member.url ? [] : [{ ...member, url }]
    })
    return members.length > 0 ? [{ change: { type: 'update', members } }] : []
  }

  /** Such a node adds no member, so its options were changed after the cluster had grown. */
  #checkSoleFounder(): void {
    const { config, onFatal, replica } = this.#options
    if (foundersOf(config).length !== 1) return
    const { membership } = replica.driver.status()
    if (allMembers(membership).every(({ id }) => id === config.id)) return
    onFatal(new MeshError('Precondition', `the cluster has other members, but ${soleFounderProblem(config.id)}`))
  }
}
