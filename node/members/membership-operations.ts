/**
 * Runs operators' membership commands: add a learner, promote it, remove a member, transfer leadership. Only the leader
 * runs them, and it waits until the change is committed. Any other node responds with the leader's id.
 *
 * Some rejections are temporary: another change is in progress, or the learner has not caught up. The leader retries
 * until the deadline.
 *
 * No member is removed while another one is missing pages of a stream, since the removed member may have the only copy.
 *
 * A node to which the leader has no connection is not added: such a member would block nothing, but would be useless.
 */
import type { ChangeRejection, Clock, Membership, MembershipChange, RaftStatus } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import type { PeerIdentity } from '../peers/handshake.ts'
import type { MachineUpgrade } from './machine-upgrade.ts'
import { successorOf } from './member-replacer.ts'

/** Poll interval for the progress of a change, milliseconds. */
const POLL_MS = 20

export type MembershipOperation =
  /** Adds a learner. With `promote` it becomes a voter as soon as it has caught up. */
  | { readonly what: 'add'; readonly id: string; readonly promote: boolean; readonly timeoutMs: number }
  | { readonly what: 'promote'; readonly id: string; readonly timeoutMs: number }
  /** Removes a member. With `acceptLoss`, it is removed even while another member is missing pages of a stream. */
  | { readonly what: 'remove'; readonly id: string; readonly acceptLoss?: boolean; readonly timeoutMs: number }
  /**
   * Upgrades to the newest machine version of the leader's release, without the usual wait of an hour. It fails unless
   * all members are reachable and allow that version.
   */
  | { readonly what: 'upgrade'; readonly timeoutMs: number }
  /** Transfers leadership to the node with that id, or to the most up-to-date one. */
  | { readonly what: 'transfer'; readonly to: string | undefined; readonly timeoutMs: number }

export type OperationAnswer =
  /** The operation has succeeded. The ids are those of the members and the leader after it. */
  | {
      readonly done: true
      readonly voters: readonly string[]
      readonly learners: readonly string[]
      readonly leader: string | undefined
    }
  /** Nothing was done, because this node is not the leader. The caller should ask `leader`. */
  | { readonly done: false; readonly leader: string | undefined }

export interface MembershipOperationsOptions {
  readonly clock: Clock
  readonly own: string
  /** The ids of the nodes whose addresses are in this node's configuration. */
  readonly configured: readonly string[]
  readonly driver: {
    status(): Pick<RaftStatus, 'role' | 'term' | 'leader' | 'peers'>
    changeMembership(change: MembershipChange): { readonly index: number } | ChangeRejection
    transferLeadership(to?: string): boolean
  }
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
    switch (operation.what) {
      case 'add':
        await this.#add(operation.id, operation.promote, deadlineMs)
        if (operation.promote) await this.#change({ type: 'promote', id: operation.id }, deadlineMs)
        break
      case 'promote':
      case 'remove':
        if (operation.what === 'remove' && !operation.acceptLoss) await this.#requirePagesWithout(operation.id)
        await this.#change({ type: operation.what, id: operation.id }, deadlineMs)
        break
      case 'upgrade':
        await this.#upgrade(deadlineMs)
        break
      case 'transfer':
        await this.#transfer(operation.to, deadlineMs)
    }
    return this.#answer()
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

  async #add(id: string, promote: boolean, deadlineMs: number): Promise<void> {
    const { configured, own } = this.#options
    // Catch an attempt to add the leader itself. The checks below would misleadingly report it as not connected.
    if (id === own) throw rejection('alreadyMember', 'addLearner', id)
    if (!configured.includes(id)) {
      throw new MeshError(
        'NotFound',
        `the leader ${own} has no address for '${id}': add it to the --cluster of every node`,
      )
    }
    const directory = this.#requireJoinable(id)
    const change = { type: 'addLearner', member: { id, incarnation: directory.incarnation } } as const
    // An earlier call that timed out may have added the learner already, so that only the promotion is left.
    if (promote && isDone(change, this.#options.applied())) return
    // While the change waits for another one, the node may stop, or start again with an older release.
    await this.#change(change, deadlineMs, () => this.#requireJoinable(id))
  }

  /** Returns the identity of the node `id`. Throws unless the node is connected and may become a member. */
  #requireJoinable(id: string): PeerIdentity {
    const { applied, own, peer } = this.#options
    const directory = peer(id)
    if (directory === undefined) {
      throw new MeshError(
        'Precondition',
        `the leader ${own} has no link to '${id}': is it running, with the same secret?`,
      )
    }
    const { version } = this.#options.upgrade.status()
    // The node's release must support the active machine version. A handshake checks that too, but the connection may
    // have been opened before the cluster was upgraded.
    if (directory.machine.known < version) {
      throw new MeshError('Precondition', `'${id}' needs a newer release, which knows machine version ${version}`)
    }
    const membership = applied()
    if (membership !== undefined && successorOf(directory, membership) !== undefined) {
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
    const { voters = [], learners = [] } = applied() ?? {}
    const ids = new Set([...voters, ...learners].map((member) => member.id))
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

  /**
   * Proposes the membership change, retries temporary rejections until the deadline, and waits for the commit. `check`
   * is called before each attempt, and throws if the change must not begin.
   */
  async #change(change: MembershipChange, deadlineMs: number, check: () => void = () => {}): Promise<void> {
    const id = change.type === 'addLearner' ? change.member.id : 'id' in change ? change.id : ''
    for (;;) {
      check()
      const done = this.#options.driver.changeMembership(change)
      if (typeof done !== 'string') return this.#committed(change, deadlineMs)
      if (done !== 'changePending' && done !== 'notCaughtUp') throw rejection(done, change.type, id)
      if (this.#options.clock.now() >= deadlineMs) throw new MeshError('Timeout', this.#waited(done, id), notApplied)
      await this.#pause()
    }
  }

  #waited(rejection: ChangeRejection, id: string): string {
    if (rejection === 'changePending') return 'another membership change is in progress'
    const peer = this.#options.driver.status().peers.find((each) => each.id === id && each.role === 'learner')
    return `'${id}' has not caught up with the log yet: it lacks ${peer?.lagEntries ?? 'all'} entries`
  }

  /**
   * Waits until this node has applied the membership change, which proves that it is committed, including the second
   * step of a joint consensus. The leader may change meanwhile. Throws NoQuorum at the deadline.
   */
  async #committed(change: MembershipChange, deadlineMs: number): Promise<void> {
    while (!isDone(change, this.#options.applied())) {
      if (this.#options.clock.now() >= deadlineMs) {
        throw new MeshError(
          'NoQuorum',
          'no majority has confirmed the change yet, but it may still happen: check the status',
        )
      }
      await this.#pause()
    }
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
    await this.#change({ type: 'raise', machineVersion: known }, deadlineMs, check)
  }

  async #transfer(to: string | undefined, deadlineMs: number): Promise<void> {
    const { clock, driver, own } = this.#options
    if (to === own) throw new MeshError('Precondition', `'${to}' leads already`)
    const { term } = driver.status()
    if (!driver.transferLeadership(to)) {
      const who = to === undefined ? 'no other voter can' : `'${to}' cannot`
      throw new MeshError('Precondition', `${who} take over: it must be a voter that has caught up`)
    }
    for (;;) {
      const { leader, term: now } = driver.status()
      if (now > term && leader !== undefined && leader !== own) return
      if (clock.now() >= deadlineMs) throw new MeshError('Timeout', 'no other node has taken over', notApplied)
      await this.#pause()
    }
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => void this.#options.clock.setTimer(POLL_MS, resolve))
  }
}

function isDone(change: MembershipChange, applied: Membership | undefined): boolean {
  if (applied === undefined || applied.votersOutgoing.length > 0) return false
  const { voters, learners } = applied
  switch (change.type) {
    case 'addLearner':
      return learners.some(
        ({ id, incarnation }) => id === change.member.id && incarnation === change.member.incarnation,
      )
    case 'promote':
      return voters.some(({ id }) => id === change.id) && !learners.some(({ id }) => id === change.id)
    case 'remove':
      return ![...voters, ...learners].some(({ id }) => id === change.id)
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
