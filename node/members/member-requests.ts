/**
 * Answers the nodes that ask to join, to store a new address, or to leave (ADR 81). Only the leader decides. Every other
 * node names the leader.
 *
 * The leader stores an address only after it has reached the same process there. It decides again before each attempt
 * to change the membership, since another change may have come first. A caller repeats its call, so each answer is also
 * right for a call that has already taken effect.
 */
import {
  allMembers,
  isAmong,
  isSameMember,
  type Member,
  type MembershipChange,
  vanishedMembers,
} from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { MEMBERS_MAX } from '../config/cluster-size.ts'
import { connectionTimersOf } from '../config/peer-timeout.ts'
import { isSameProcess } from '../peers/duplicate-id.ts'
import type { MemberCall, PeerIdentity } from '../peers/handshake.ts'
import type { CallAnswer } from '../peers/member-calls.ts'
import type { MemberParts } from './member-parts.ts'
import type { MembershipOperations } from './membership-operations.ts'
import { spareVoters } from './spare-voters.ts'

type Request = Exclude<MemberCall, 'identify' | 'leave'>

export interface MemberRequestsOptions extends MemberParts {
  readonly operations: MembershipOperations
  /** Removes a vanished learner early, if there is one. */
  readonly makeRoom: () => Promise<void>
}

export class MemberRequests {
  readonly #options: MemberRequestsOptions
  /** The ids whose calls are being decided. */
  readonly #busy = new Set<string>()

  constructor(options: MemberRequestsOptions) {
    this.#options = options
  }

  async answer(caller: PeerIdentity, call: MemberCall): Promise<CallAnswer> {
    if (call === 'identify') return {}
    const { addresses, replica } = this.#options
    const { leader: id, established } = replica.role
    const url = id === undefined ? undefined : addresses.toShare(id)
    const named = id === undefined || url === undefined ? {} : { leader: { id, url } }
    // A leader that has moved first replaces the stored addresses, which may be those of another cluster.
    if (!established || addresses.hasMoved || this.#busy.has(caller.node)) return named
    this.#busy.add(caller.node)
    try {
      // A leader that was deposed without knowing it would judge by an old membership.
      await replica.barrier().catch(() => Promise.reject(new MeshError('NoQuorum', 'the leader has no majority')))
      await (call === 'leave' ? this.#leave(caller) : this.#admit(caller, call))
      return { ...named, isDone: true }
    } catch (error) {
      if (!(error instanceof MeshError)) throw error
      return { ...named, refusal: { code: error.code, message: error.message } }
    } finally {
      this.#busy.delete(caller.node)
    }
  }

  #commit(change: MembershipChange, check: () => void): Promise<void> {
    const { clock, config, operations } = this.#options
    return operations.change(change, clock.now() + connectionTimersOf(config).handshakeTimeoutMs, { check })
  }

  async #admit(caller: PeerIdentity, call: Request): Promise<void> {
    const { config, makeRoom, operations, replica } = this.#options
    const change = this.#changeFor(caller, call)
    if (change === undefined) return
    if (caller.node !== config.id) await this.#reach(caller)
    const isNew = change.type === 'addLearner'
    if (isNew && allMembers(replica.membership).length >= MEMBERS_MAX) await makeRoom()
    await this.#commit(change, () => {
      if (this.#changeFor(caller, call)?.type !== change.type)
        throw new MeshError('Timeout', 'the members have changed')
      if (isNew) operations.requireRoom(caller.node)
    })
    config.logger.info(isNew ? 'a node has joined as a learner' : "stored a member's address", {
      peer: caller.node,
      url: caller.url,
    })
  }

  /** Returns undefined if the membership is as the caller wants it. Throws MeshError if the caller is refused. */
  #changeFor(caller: PeerIdentity, call: Request): MembershipChange | undefined {
    const { addresses, config, mesh, operations, replica } = this.#options
    const { membership, role } = replica.driver.status()
    if (role !== 'leader') throw new MeshError('NoQuorum', 'this node is no longer the leader')
    const { node: id, incarnation } = caller
    const url = caller.url!
    const member = { id, incarnation, url }
    const add = `'meshmq cluster add ${id} ${url}'`
    const hasVanished = isAmong(vanishedMembers(membership), member)
    const joinsAs = call !== 'address' ? call : hasVanished ? 'learner' : undefined
    const namesakes = allMembers(membership).filter((each) => each.id === id)
    const listed = namesakes.find((each) => isSameMember(each, member))
    if (listed === undefined && !hasVanished && (caller.joined || isAmong(membership?.removed ?? [], member))) {
      throw new MeshError(
        'Forbidden',
        `the data directory of '${id}' was removed from the cluster: empty it and use the option join, or run ${add}`,
      )
    }
    operations.requireCurrentRules()
    if (listed === undefined && namesakes.length > 0) throw this.#otherDirectory(caller)
    // A learner that an operator has added stays the operator's to promote and to remove.
    const requested = joinsAs !== undefined && (listed === undefined || listed.joinsAs !== undefined) ? { joinsAs } : {}
    if (listed?.url === url && (requested.joinsAs ?? listed.joinsAs) === listed.joinsAs) return undefined
    if (!addresses.trusts(url) && !(listed !== undefined && addresses.isAt(id, url))) {
      throw new MeshError(
        'Precondition',
        `a cluster without a secret accepts nodes only on loopback, and only without logins: run ${add}`,
      )
    }
    if (listed !== undefined) {
      if (mesh.identities(id).every((running) => isSameProcess(running, caller)))
        return { type: 'update', members: [{ ...member, ...requested }] }
      throw new MeshError('Precondition', `another process runs as '${id}'`)
    }
    if (joinsAs === undefined)
      throw new MeshError('NotFound', `'${id}' is not a member: start it with the option join, or run ${add}`)
    if (addresses.toShare(config.id) === undefined) {
      const advice = 'set its option advertise'
      throw new MeshError('Precondition', `the leader ${config.id} has no address that others can dial: ${advice}`)
    }
    return { type: 'addLearner', member: { ...member, joinsAs } }
  }

  /** The refusal of a caller whose id is a member with another directory. */
  #otherDirectory({ node: id, url }: PeerIdentity): MeshError {
    if (this.#options.addresses.isAt(id, url!)) {
      return new MeshError('Timeout', `the leader has yet to replace the old directory of '${id}'`)
    }
    const advice = `give this node another id, or run 'meshmq cluster add ${id} ${url}' if that member is lost`
    return new MeshError('Precondition', `'${id}' is a member with another data directory and address: ${advice}`)
  }

  async #reach(caller: PeerIdentity): Promise<void> {
    const { addresses, config, mesh } = this.#options
    const found = await mesh.call(addresses.toDial(caller.url!), 'identify')
    if (typeof found !== 'string' && isSameProcess(found.peer, caller)) return
    const why = typeof found === 'string' ? found : `another process answers there, as '${found.peer.node}'`
    const what = `the leader ${config.id} cannot reach '${caller.node}' at the address that it advertises, ${caller.url}`
    throw new MeshError('Connection', `${what}: ${why}`)
  }

  async #leave(caller: PeerIdentity): Promise<void> {
    const { node: id, incarnation, url } = caller
    const { addresses, config, replica } = this.#options
    const member = { id, incarnation }
    const { membership } = replica
    const namesakes = allMembers(membership).filter((each) => each.id === id)
    // The removal of a learner that had vanished becomes final, unless another directory has its id by now.
    if (!isAmong(namesakes.length > 0 ? namesakes : vanishedMembers(membership), member)) {
      if (caller.joined || isAmong(membership?.removed ?? [], member) || namesakes.length === 0) return
      throw this.#otherDirectory(caller)
    }
    if (!addresses.trusts(url!) && !addresses.isAt(id, url!)) {
      throw new MeshError('Precondition', `'${id}' does not call from its address: run 'meshmq cluster remove ${id}'`)
    }
    await this.#commit({ type: 'remove', id }, () => this.#requireQuorumWithout(member))
    config.logger.info('a member has left', { peer: id })
  }

  /**
   * A cluster whose voters all run may shrink. While one of them is missing, a voter may leave only if yet another one
   * could fail afterwards. Raft itself demands no more than a majority.
   */
  #requireQuorumWithout(member: Member): void {
    const { config, replica } = this.#options
    const { membership, peers } = replica.driver.status()
    const voters = membership?.voters ?? []
    const remaining = voters.filter(({ id }) => id !== member.id)
    const isUp = (voter: Member) =>
      voter.id === config.id || peers.some((peer) => isSameMember(peer, voter) && peer.isReplicating)
    const missing = remaining.filter((voter) => !isUp(voter)).map(({ id }) => id)
    if (remaining.length === voters.length || missing.length === 0 || spareVoters(remaining, isUp) > 0) return
    const advice = `start or remove ${missing.join(', ')} first`
    throw new MeshError('Precondition', `without '${member.id}' the quorum would be at risk: ${advice}`)
  }
}
