/**
 * Connects the parts that let members join, move and leave, and gives them their turn once a second. As the leader, it
 * also stores the addresses that a cluster lacks after its upgrade, or after a restore of an older backup.
 */
import { allMembers, type Clock } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { every } from '../base/clock.ts'
import { foundersOf, type NodeConfig } from '../config/config.ts'
import { connectionTimersOf } from '../config/peer-timeout.ts'
import type { Mesh } from '../peers/mesh.ts'
import type { Replica } from '../replica/replica.ts'
import type { AddressBook } from './address-book.ts'
import { JoinedLearners } from './joined-learners.ts'
import { MemberRequests } from './member-requests.ts'
import { type MembershipOperations, soleFounderProblem } from './membership-operations.ts'
import { OwnMembership } from './own-membership.ts'

const POLL_MS = 1_000

export interface MembershipServiceOptions {
  readonly clock: Clock
  readonly config: NodeConfig
  readonly vanishedAfterMs?: number | undefined
  readonly replica: Replica
  readonly isHeapFull: () => boolean
  readonly mesh: Mesh
  readonly addresses: AddressBook
  readonly operations: MembershipOperations
  readonly onRemoved: () => void
  readonly onFatal: (error: unknown) => void
}

export class MembershipService {
  readonly memberRequests: MemberRequests
  readonly own: OwnMembership
  readonly #learners: JoinedLearners
  readonly #options: MembershipServiceOptions
  #end: (() => void) | undefined

  constructor(options: MembershipServiceOptions) {
    const { config, mesh, replica } = options
    const shared = { ...options, logger: config.logger, timeoutMs: connectionTimersOf(config).handshakeTimeoutMs }
    this.#options = options
    this.#learners = new JoinedLearners({ ...shared, driver: replica.driver })
    this.memberRequests = new MemberRequests({ ...shared, own: config.id, learners: this.#learners })
    this.own = new OwnMembership({
      ...options,
      self: () => mesh.self,
      answer: (caller, call) => this.memberRequests.answer(caller, call),
    })
  }

  start(): void {
    this.own.check()
    this.#end = every(this.#options.clock, POLL_MS, () => {
      this.#options.addresses.update()
      this.#storeAddresses()
      this.#learners.check()
      this.own.check()
      this.#checkSoleFounder()
    })
  }

  stop(): void {
    this.#end?.()
    this.own.stop()
  }

  /**
   * A leader that has moved may lead a copy of the cluster. So it replaces all addresses in one change, and drops those
   * that it cannot confirm. Their members tell it again, if their options name this cluster.
   */
  #storeAddresses(): void {
    const { addresses, replica } = this.#options
    if (!replica.role.established || replica.hasOlderRules) return
    const { hasMoved } = addresses
    const members = allMembers(replica.driver.status().membership).flatMap((member) => {
      const url = hasMoved || member.url === undefined ? addresses.toStore(member.id) : member.url
      return url === member.url ? [] : [{ ...member, url }]
    })
    if (members.length > 0) replica.driver.changeMembership({ type: 'update', members })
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
