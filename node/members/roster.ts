/**
 * Connects the parts that let members join, move and leave, and gives them their turn once a second. As the leader, it
 * also stores the addresses that a cluster lacks after its upgrade, or after a restore of an older backup.
 */
import { allMembers, type Clock } from '../../raft/index.ts'
import { every } from '../base/clock.ts'
import type { NodeConfig } from '../config/config.ts'
import { connectionTimersOf } from '../config/peer-timeout.ts'
import type { Mesh } from '../peers/mesh.ts'
import type { Replica } from '../replica/replica.ts'
import { type AddressBook, hasAddresses } from './address-book.ts'
import { Admission } from './admission.ts'
import { JoinedLearners } from './joined-learners.ts'
import type { MembershipOperations } from './membership-operations.ts'
import { OwnMembership } from './own-membership.ts'

const POLL_MS = 1_000

export interface RosterOptions {
  readonly clock: Clock
  readonly config: NodeConfig
  readonly vanishedAfterMs?: number | undefined
  readonly replica: Replica
  readonly mesh: Mesh
  readonly addresses: AddressBook
  readonly operations: MembershipOperations
  readonly onRemoved: () => void
  readonly onFatal: (error: unknown) => void
}

export class Roster {
  readonly admission: Admission
  readonly own: OwnMembership
  readonly #learners: JoinedLearners
  readonly #options: RosterOptions
  #end: (() => void) | undefined
  #isSoleFounderLogged = false

  constructor(options: RosterOptions) {
    const { config, mesh, replica } = options
    const shared = { ...options, logger: config.logger, timeoutMs: connectionTimersOf(config).handshakeTimeoutMs }
    this.#options = options
    this.#learners = new JoinedLearners({ ...shared, driver: replica.driver })
    this.admission = new Admission({ ...shared, own: config.id, learners: this.#learners })
    this.own = new OwnMembership({
      ...options,
      self: () => mesh.self,
      answer: (caller, call) => this.admission.answer(caller, call),
    })
  }

  start(): void {
    this.own.check()
    this.#end = every(this.#options.clock, POLL_MS, () => {
      this.#options.addresses.update()
      this.#storeAddresses()
      this.#learners.check()
      this.own.check()
      this.#logSoleFounder()
    })
  }

  stop(): void {
    this.#end?.()
    this.own.stop()
  }

  #storeAddresses(): void {
    const { addresses, replica } = this.#options
    if (!replica.role.established || !hasAddresses(replica.membership)) return
    const members = allMembers(replica.driver.status().membership).flatMap((member) => {
      const url = member.url === undefined ? addresses.toStore(member.id) : undefined
      return url === undefined ? [] : [{ ...member, url }]
    })
    if (members.length > 0) replica.driver.changeMembership({ type: 'update', members })
  }

  /** Nothing on an emptied disk shows that the cluster has grown, and a sole founder asks nobody before it bootstraps. */
  #logSoleFounder(): void {
    const { config, replica } = this.#options
    if (
      this.#isSoleFounderLogged ||
      replica.isAlone ||
      config.join.length > 0 ||
      Object.keys(config.cluster).length > 1
    )
      return
    this.#isSoleFounderLogged = true
    config.logger.warn(
      'the cluster has grown, but the option cluster names only this node, which would bootstrap a second cluster if it ' +
        'lost its directory: give it the option join for its next start',
    )
  }
}
