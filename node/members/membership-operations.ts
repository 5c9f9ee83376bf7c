/**
 * Makes every change of the membership (`change`), and runs operators' commands: add a learner, promote it, remove a member,
 * transfer leadership. Only the leader runs them, and it waits until the change is committed. Any other node responds with
 * the leader's id.
 *
 * Some rejections are temporary: another change is in progress, or the learner has not caught up. The leader retries
 * until the deadline.
 *
 * No member is removed while another one is missing pages of a stream, since the removed member may have the only copy.
 *
 * A node that the leader cannot reach is not added: such a member would block nothing, but would be useless.
 */

import {
  allMembers,
  type ChangeRejection,
  type Clock,
  isAmong,
  isSameMember,
  type Member,
  type Membership,
  type MembershipChange,
  memberIds,
  type PeerStatus,
  type RaftDriver,
  vanishedMembers,
} from '../../raft/index.ts'
import { counted } from '../../wire/counted.ts'
import { MeshError } from '../../wire/errors.ts'
import { MACHINE_VERSION_MIN } from '../../wire/machine-version.ts'
import { pause, within } from '../base/clock.ts'
import { stoppedError } from '../base/stopped.ts'
import { MEMBERS_MAX } from '../config/cluster-size.ts'
import type { PeerIdentity } from '../peers/handshake.ts'
import type { CallResult } from '../peers/member-calls.ts'
import type { AddressBook } from './address-book.ts'
import type { MachineUpgrade } from './machine-upgrade.ts'
import type { DueChange } from './member-parts.ts'
import { successorOf } from './member-replacer.ts'
import type { MembershipOperation, OperationAnswer } from './operation.ts'

/** Poll interval for the progress of a change, milliseconds. */
const POLL_MS = 20
/** How often the leader dials a node that is to be added, and does not answer yet. Milliseconds. */
const DIAL_MS = 250

type Addition = Extract<MembershipOperation, { what: 'add' }>

interface ChangeOptions extends Pick<DueChange, 'log'> {
  /** Called before each attempt. Throws if the change must not begin, or no longer. */
  readonly check?: () => void
  /** Whether a member is removed even while another one is missing pages. */
  readonly acceptLoss?: boolean | undefined
}

/** Nothing on an emptied disk shows that the cluster has grown, and a sole founder asks nobody before it bootstraps. */
export function soleFounderProblem(id: string): string {
  return (
    `the option cluster of '${id}' names no other node, so it would bootstrap a second cluster if it lost its ` +
    `directory: restart '${id}' with the option join, set to the URL of another node`
  )
}

export interface MembershipOperationsOptions {
  readonly clock: Clock
  readonly own: string
  /** Whether this node would bootstrap a cluster alone if its directory were empty. */
  readonly isSoleFounder: boolean
  readonly addresses: Pick<AddressBook, 'toShare' | 'toDial'>
  /** Finds out which node answers at an address. Resolves with the reason if none does. */
  readonly identify: (url: string) => Promise<CallResult | string>
  /** Whether the state machine can record the start of a node with this id. */
  readonly hasRoomForId: (id: string) => boolean
  readonly driver: Pick<RaftDriver, 'status' | 'changeMembership' | 'transferLeadership'>
  /** The newest membership that is applied here. */
  readonly applied: () => Membership | undefined
  /** Returns the identity that the node `id` sent in its handshake, or undefined if no connection to it is open. */
  readonly peer: (id: string) => PeerIdentity | undefined
  readonly upgrade: Pick<MachineUpgrade, 'status'>
  /** Resolves with the number of stream segments with missing pages that the member `id` has yet to fetch. */
  readonly incompleteOn: (id: string) => Promise<number>
}

export class MembershipOperations {
  readonly #options: MembershipOperationsOptions
  #isStopped = false

  constructor(options: MembershipOperationsOptions) {
    this.#options = options
  }

  /**
   * Runs an operator's membership command if this node leads, and otherwise returns the leader's id. Rejects with
   * MeshError: NotFound, Precondition, Timeout (nothing was done), NoQuorum (the change may still be committed).
   */
  async run(operation: MembershipOperation): Promise<OperationAnswer> {
    const { clock, driver } = this.#options
    const { role, leader } = driver.status()
    if (role !== 'leader') return { done: false, leader }
    const deadlineMs = clock.now() + operation.timeoutMs
    if (operation.what === 'add') await this.#add(operation, deadlineMs)
    else if (operation.what === 'upgrade') await this.#upgrade(deadlineMs)
    else if (operation.what === 'transfer') await this.#transfer(operation.to, deadlineMs)
    else if (operation.what === 'promote') await this.change({ type: 'promote', id: operation.id }, deadlineMs)
    else if (operation.what === 'remove')
      await this.change({ type: 'remove', id: operation.id }, deadlineMs, { acceptLoss: operation.acceptLoss })
    return this.#answer()
  }

  /** Ends the waits of the changes in progress. */
  stop(): void {
    this.#isStopped = true
  }

  /** Throws while the log has older rules than the previous release's. No member is added and no address is stored then. */
  requireCurrentRules(): void {
    if ((this.#options.applied()?.machineVersion ?? 0) >= MACHINE_VERSION_MIN) return
    const why = 'the cluster has not reached the machine version of the previous release'
    throw new MeshError('Precondition', `${why}: try again`)
  }

  /** Throws unless a member has this id, or the cluster may take one more. */
  requireRoom(id: string): void {
    const { driver, hasRoomForId, isSoleFounder, own } = this.#options
    const ids = memberIds(driver.status().membership)
    if (ids.includes(id)) return
    if (isSoleFounder) throw new MeshError('Precondition', soleFounderProblem(own))
    if (ids.length >= MEMBERS_MAX) {
      const advice = 'remove one, or connect as a client'
      throw new MeshError('Precondition', `the cluster has ${MEMBERS_MAX} members, which is the limit: ${advice}`)
    }
    if (hasRoomForId(id)) return
    throw new MeshError('Precondition', 'the cluster has had too many node ids: use the id of a former member')
  }

  #answer(): OperationAnswer {
    const { applied, driver } = this.#options
    const ids = (members: Membership['voters'] = []) => members.map(({ id }) => id)
    const voters = ids(applied()?.voters)
    const { leader } = driver.status()
    // A leader that was removed leads for a moment longer, until it has handed over. The answer must not name it as the
    // new leader.
    const stays = leader !== undefined && voters.includes(leader)
    return { done: true, voters, learners: ids(applied()?.learners), leader: stays ? leader : undefined }
  }

  async #add({ id, url: given, promote }: Addition, deadlineMs: number): Promise<void> {
    const { addresses, applied, own, peer } = this.#options
    // Catch an attempt to add the leader itself. The checks below would misleadingly report it as not connected.
    if (id === own) throw rejection('alreadyMember', 'addLearner', id)
    this.requireCurrentRules()
    const url = given ?? addresses.toShare(id)
    if (url === undefined) throw new MeshError('NotFound', `the leader ${own} has no address for '${id}': give its URL`)
    const found = given === undefined ? undefined : await this.#find(id, given, deadlineMs)
    const check = () => this.#requireJoinable(id, found ?? peer(id))
    const member = { id, incarnation: check().incarnation, url }
    const listed = allMembers(applied()).find((each) => isSameMember(each, member))
    const isVoter = isAmong(applied()?.voters ?? [], member)
    if (found !== undefined && listed !== undefined) {
      if (listed.url !== url) await this.change({ type: 'update', members: [member] }, deadlineMs)
      if (isVoter) return
      // An earlier call that timed out may have added the learner already, so that only the promotion is left.
    } else if (!promote || listed === undefined || isVoter) {
      // While the change waits for another one, the node may stop, or start again with an older release.
      await this.change({ type: 'addLearner', member }, deadlineMs, { check })
    }
    if (promote) await this.change({ type: 'promote', id }, deadlineMs)
  }

  /** Dials `url` until the node `id` answers there, since it may still be starting. Throws at the deadline. */
  async #find(id: string, url: string, deadlineMs: number): Promise<PeerIdentity> {
    const { addresses, clock, identify, own } = this.#options
    for (;;) {
      const leftMs = Math.max(0, deadlineMs - clock.now())
      const found = (await within(clock, leftMs, identify(addresses.toDial(url)))) ?? 'it does not answer'
      if (typeof found !== 'string') {
        if (found.peer.node === id) return found.peer
        throw new MeshError('Precondition', `the node at ${url} is '${found.peer.node}', and not '${id}'`)
      }
      if (clock.now() + 2 * DIAL_MS >= deadlineMs) {
        throw new MeshError('Precondition', `the leader ${own} cannot reach '${id}' at ${url}: ${found}`)
      }
      await this.#pause(DIAL_MS)
    }
  }

  /** Returns the identity of the node `id`. Throws unless the node was reached and may become a member. */
  #requireJoinable(id: string, directory: PeerIdentity | undefined): PeerIdentity {
    const { applied, own } = this.#options
    if (directory === undefined) {
      const advice = 'is it running, with the same secret?'
      throw new MeshError('Precondition', `the leader ${own} has no link to '${id}': ${advice}`)
    }
    this.requireRoom(id)
    const { version } = this.#options.upgrade.status()
    // The node's release must support the active machine version. A handshake checks that too, but the connection may
    // have been opened before the cluster was upgraded.
    if (directory.machine.known < version) {
      throw new MeshError('Precondition', `'${id}' needs a newer release, which knows machine version ${version}`)
    }
    if (successorOf(directory, applied()) !== undefined) {
      throw new MeshError(
        'Precondition',
        `the directory that '${id}' runs on was replaced by another one: remove '${id}' first, or empty the directory`,
      )
    }
    return directory
  }

  /**
   * Throws if another member is missing pages of stream segments, because the member `id`, which is to be removed, may
   * have the only copy. Pages that are lost on all members do not count, since a removal cannot make that worse.
   */
  async #requirePagesWithout(id: string): Promise<void> {
    const { applied, incompleteOn } = this.#options
    const ids = new Set(memberIds(applied()))
    if (!ids.delete(id)) return
    const counts = await Promise.all([...ids].map(incompleteOn))
    const missing = [...ids].flatMap((each, i) => (counts[i]! > 0 ? [`${counts[i]} on '${each}'`] : []))
    if (missing.length === 0) return
    throw new MeshError(
      'Precondition',
      `stream segments are incomplete (${missing.join(', ')}), and '${id}' may have the only copy: start all members ` +
        `and try again when the segments are repaired. If '${id}' is permanently lost, remove it with --accept-loss`,
    )
  }

  /** Proposes the change, retries temporary rejections until the deadline, and waits for the commit. Rejects as `run` does. */
  async change(change: MembershipChange, deadlineMs: number, options: ChangeOptions = {}): Promise<void> {
    const { acceptLoss, check, log } = options
    const id = subjectOf(change)
    if (change.type === 'remove' && !acceptLoss) await this.#requirePagesWithout(id)
    for (;;) {
      if (change.type === 'remove' || change.type === 'promote') await this.#hearFromPeers(change)
      check?.()
      const done = this.#options.driver.changeMembership(change)
      if (typeof done !== 'string') break
      if (done !== 'changePending' && done !== 'notCaughtUp') throw rejection(done, change.type, id)
      if (this.#options.clock.now() >= deadlineMs) throw new MeshError('Timeout', this.#waited(done, id), notApplied)
      await this.#pause()
    }
    log?.()
    // An applied change is committed, including the second step of a joint consensus. The leader may change meanwhile.
    if (await this.#until(() => isDone(change, this.#options.applied()), deadlineMs)) return
    throw new MeshError(
      'NoQuorum',
      'no majority has confirmed the change yet, but it may still happen: check the status',
    )
  }

  /**
   * Raft judges a new set of voters by the peers that are replicating, and counts a silent one among them for an election
   * timeout. So this waits until each of those in the new set has either responded again, or no longer counts.
   */
  async #hearFromPeers(change: Extract<MembershipChange, { type: 'remove' | 'promote' }>): Promise<void> {
    const { driver } = this.#options
    const willVote = ({ id, role }: PeerStatus) =>
      change.type === 'remove'
        ? role === 'voter' && id !== change.id
        : role === 'voter' || id === change.id || id === change.together
    const awaited = driver.status().peers.filter(willVote)
    const isUnsure = (peer: PeerStatus) =>
      peer.isReplicating && awaited.some((each) => isSameMember(each, peer) && each.activeTick === peer.activeTick)
    await this.#until(() => !driver.status().peers.some(isUnsure))
  }

  #waited(rejection: ChangeRejection, id: string): string {
    if (rejection === 'changePending') return 'another membership change is in progress'
    const peer = this.#options.driver.status().peers.find((each) => each.id === id && each.role === 'learner')
    const lag = peer === undefined ? 'all entries' : counted(peer.lagEntries, 'entry', 'entries')
    return `'${id}' has not caught up with the log yet: it lacks ${lag}`
  }

  async #upgrade(deadlineMs: number): Promise<void> {
    const { version, known } = this.#options.upgrade.status()
    if (known <= version) return
    // The members' versions are checked before each attempt: while the upgrade waits for another membership change, a
    // member may be rolled back to a release without the new version.
    const check = () => {
      const { waitsFor } = this.#options.upgrade.status()
      if (waitsFor.length === 0) return
      throw new MeshError('Precondition', `the cluster stays at machine version ${version}: ${waitsFor.join('; ')}`)
    }
    await this.change({ type: 'raise', machineVersion: known }, deadlineMs, { check })
  }

  async #transfer(to: string | undefined, deadlineMs: number): Promise<void> {
    const { driver, own } = this.#options
    if (to === own) throw new MeshError('Precondition', `'${to}' leads already`)
    const { term } = driver.status()
    if (!driver.transferLeadership(to)) {
      const who = to === undefined ? 'no other voter can' : `'${to}' cannot`
      throw new MeshError('Precondition', `${who} take over: it must be a voter that has caught up`)
    }
    const isTakenOver = ({ leader = own, term: now } = driver.status()) => now > term && leader !== own
    if (await this.#until(isTakenOver, deadlineMs)) return
    throw new MeshError('Timeout', 'no other node has taken over', notApplied)
  }

  /** Resolves with false if the condition does not hold by the deadline. */
  async #until(holds: () => boolean, deadlineMs = Number.POSITIVE_INFINITY): Promise<boolean> {
    while (!holds()) {
      if (this.#options.clock.now() >= deadlineMs) return false
      await this.#pause()
    }
    return true
  }

  async #pause(ms = POLL_MS): Promise<void> {
    await pause(this.#options.clock, ms)
    if (this.#isStopped) throw stoppedError({ outcome: 'unknown' })
  }
}

function subjectOf(change: MembershipChange): string {
  if (change.type === 'update') return change.members.map(({ id }) => id).join(', ')
  return change.type === 'addLearner' ? change.member.id : 'id' in change ? change.id : ''
}

function isDone(change: MembershipChange, applied: Membership | undefined): boolean {
  if (applied === undefined || applied.votersOutgoing.length > 0) return false
  const has = (members: readonly Member[]) => members.some(({ id }) => id === subjectOf(change))
  switch (change.type) {
    case 'addLearner':
      return isAmong(allMembers(applied), change.member)
    case 'update':
      return change.members.every((member) =>
        allMembers(applied).some((each) => isSameMember(each, member) && each.url === member.url),
      )
    case 'promote':
      return has(applied.voters) && !has(applied.learners)
    case 'remove':
      return !has(allMembers(applied)) && (change.reason !== undefined || !has(vanishedMembers(applied)))
    case 'raise':
      return (applied.machineVersion ?? 0) >= change.machineVersion
  }
}

const notApplied = { outcome: 'not-applied' } as const

function rejection(why: ChangeRejection, change: MembershipChange['type'], id: string): MeshError {
  switch (why) {
    case 'unknownMember':
      return new MeshError('NotFound', `'${id}' is not a member`)
    case 'alreadyMember':
      return new MeshError('Precondition', `'${id}' is a ${change === 'promote' ? 'voter' : 'member'} already`)
    case 'lastVoter':
      return new MeshError('Precondition', `'${id}' is the only voter: the cluster needs at least one`)
    case 'notNewer':
      return new MeshError('Precondition', 'the cluster already uses this machine version or a newer one')
    case 'quorumAtRisk':
      return new MeshError('Precondition', `without '${id}' too few voters would be up to date to commit anything`)
    default:
      return new MeshError('NoQuorum', 'this node is no longer the leader', notApplied)
  }
}
