/**
 * This node's requests about its own membership: it asks the leader to add it, to store its address, or to let it leave
 * (member-requests.ts answers). A node that has had no leader for a while asks too. It so learns that it was removed, or where
 * a leader is that its log does not list.
 */

import { allMembers, isAmong, isSameMember, type Member, memberIds, vanishedMembers } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { pause } from '../base/clock.ts'
import { stoppedError } from '../base/stopped.ts'
import type { MemberCall } from '../peers/handshake.ts'
import type { CallAnswer } from '../peers/member-calls.ts'
import { FOURTH_FORMAT_FROM_VERSION, type MemberParts, VOTERS_NEEDED } from './member-parts.ts'
import type { MemberRequests } from './member-requests.ts'

/** How long a node is without a leader before it asks for one, milliseconds. */
const LEADERLESS_MS = 5_000
/** The wait after a call that has failed grows by this much each time, up to the limit. Milliseconds. */
const BACKOFF_MS = 500
const BACKOFF_MS_MAX = 10_000
/** A failure that may pass is logged when this many calls in a row have failed, since nodes start one after the other. */
const LOG_AFTER_FAILURES = 4
/** How long `leave` looks for a leader that commits the removal, and how often. Milliseconds. */
const LEAVE_MS = 30_000
const LEAVE_RETRY_MS = 250
/** How long `leave` repeats a call that the leader refuses, since a voter may be reconnecting. Milliseconds. */
const LEAVE_REFUSED_MS = 2_000

const MOVED =
  'this node has moved and dials no stored address: name a running member in its option join, or, if all have moved, ' +
  'list them in the option cluster'

export class OwnMembership {
  readonly #options: MemberParts
  /** Answers a call while this node leads. */
  readonly #requests: MemberRequests
  /** When this node last knew a leader, in monotonic milliseconds. */
  #ledAtMs: number
  /** Undefined unless the last call has failed. This node asks again at `nextMs`. */
  #failed: { count: number; nextMs: number; refusal?: string; logged?: string } | undefined
  #asking: Promise<void> | undefined
  #leaving: Promise<void> | undefined
  #isStopped = false

  constructor(options: MemberParts, requests: MemberRequests) {
    this.#requests = requests
    this.#options = options
    this.#ledAtMs = options.clock.now()
  }

  /** Why the cluster has not added this node, or has not stored its address. */
  get refusal(): string | undefined {
    return this.#failed?.refusal
  }

  /** Whether this learner does not ask to vote for now, because a voter with its heap would raise the memory alarm. */
  get waitsForHeap(): boolean {
    const { config, isHeapFull, replica } = this.#options
    const isNeeded = this.#votesIfNeeded && replica.membership!.voters.length < VOTERS_NEEDED
    return (config.voter || isNeeded) && replica.member === 'learner' && isHeapFull()
  }

  /** Call at the start, and then about once a second. */
  check(): void {
    const { addresses, clock, onFatal, onRemoved, replica } = this.#options
    if (replica.role.leader !== undefined) this.#ledAtMs = clock.now()
    if (this.#asking !== undefined || this.#leaving !== undefined || this.#isStopped) return
    if (this.#isRemoved) onRemoved()
    if (!this.#hasRequest()) {
      this.#failed = undefined
      addresses.forgetHints()
    } else if (this.#failed === undefined || clock.now() >= this.#failed.nextMs) {
      this.#asking = this.#ask()
        .catch(onFatal)
        .finally(() => {
          this.#asking = undefined
        })
    }
  }

  stop(): void {
    this.#isStopped = true
  }

  /** Resolves when the cluster has committed the removal of this node. Rejects with MeshError. */
  leave(): Promise<void> {
    this.#leaving ??= this.#leave().catch((error: unknown) => {
      this.#leaving = undefined
      throw error
    })
    return this.#leaving
  }

  get #member(): Member {
    const { node: id, incarnation } = this.#options.mesh.self
    return { id, incarnation }
  }

  /**
   * Until it has caught up, this node may be replaying a removal that was undone. A removed leader first hands over. A learner
   * that had vanished asks to join again, and the leader tells a replaced directory so (member-replacer.ts).
   */
  get #isRemoved(): boolean {
    const { mesh, replica } = this.#options
    if (!replica.registered || replica.member !== 'none' || replica.role.role === 'leader') return false
    const { membership } = replica.driver.status()
    const isListed = memberIds(membership).includes(mesh.self.node)
    return mesh.self.joined && !isListed && !isAmong(vanishedMembers(membership), this.#member)
  }

  /** A new node does not know the machine version yet, so it first joins as a learner. */
  get #votesIfNeeded(): boolean {
    const { config, replica, votesIfNeeded = false } = this.#options
    return votesIfNeeded && config.join.length > 0 && replica.machine.version >= FOURTH_FORMAT_FROM_VERSION
  }

  get #call(): MemberCall {
    const { join, voter } = this.#options.config
    if (this.waitsForHeap) return 'learner'
    if (this.#votesIfNeeded) return 'voterIfNeeded'
    return voter ? 'voter' : join.length > 0 ? 'learner' : 'address'
  }

  #hasRequest(): boolean {
    const { addresses, clock, config, replica } = this.#options
    if (config.advertise === undefined) return false
    const call = this.#call
    const isLeaderless = clock.now() - this.#ledAtMs >= LEADERLESS_MS
    const listed = allMembers(replica.driver.status().membership).find((each) => isSameMember(each, this.#member))
    if (listed === undefined && call !== 'address') return true
    if (addresses.hasMoved) return true
    if (listed === undefined || isLeaderless) return isLeaderless
    if (replica.hasOlderRules) return false
    const asksForOtherRole = call !== 'address' && (listed.joinsAs ?? call) !== call
    return replica.role.leader !== undefined && (listed.url !== config.advertise || asksForOtherRole)
  }

  async #ask(): Promise<void> {
    const { clock, config, onRemoved } = this.#options
    const { isDone, refusal } = await this.#callLeader(this.#call)
    if (refusal?.code === 'Forbidden' && this.#leaving === undefined && !this.#isStopped) onRemoved()
    const failed = isDone ? undefined : (this.#failed ?? { count: 0, nextMs: 0 })
    this.#failed = failed
    if (failed === undefined) return
    failed.nextMs = clock.now() + Math.min(BACKOFF_MS * failed.count++, BACKOFF_MS_MAX)
    // A node without a leader logs that by itself, unless it has only its options to go by.
    if (refusal === undefined || (refusal.code === 'NoQuorum' && !this.#isOutside)) return
    failed.refusal = refusal.message
    const mayPass = refusal.code === 'NoQuorum' || refusal.code === 'Timeout'
    if (this.#isStopped || failed.logged === refusal.message || (mayPass && failed.count < LOG_AFTER_FAILURES)) return
    failed.logged = refusal.message
    config.logger.warn('the cluster has not accepted this node or its address', { why: refusal.message })
  }

  get #isOutside(): boolean {
    const { addresses, config, replica } = this.#options
    return addresses.hasMoved || (config.join.length > 0 && replica.driver.status().membership === undefined)
  }

  /** Asks the known nodes one by one, and the leader that one of them names, until the leader has answered. */
  async #callLeader(call: MemberCall): Promise<CallAnswer> {
    const { addresses, config, mesh, replica } = this.#options
    const { leader } = replica.role
    if (leader === config.id) return this.#requests.answer(mesh.self, call)
    const urlsOf = (ids: readonly string[]) => ids.flatMap((id) => addresses.urlOf(id) ?? [])
    const urls = [...urlsOf(leader === undefined ? [] : [leader]), ...config.join, ...urlsOf(addresses.ids())]
    if (replica.driver.status().membership === undefined) urls.push(...addresses.advertised())
    const tried = new Set([config.advertise])
    const problems: string[] = []
    for (let url = urls.shift(); url !== undefined && !this.#isStopped; url = urls.shift()) {
      if (tried.has(url)) continue
      tried.add(url)
      const result = await mesh.call(url, call)
      if (typeof result === 'string') {
        problems.push(`${url}: ${result}`)
        continue
      }
      const { isDone, leader: named, refusal } = result.answer
      const { clusterId, node: id, url: advertised } = result.peer
      addresses.onReached(result.peer, url)
      // A node that knows no leader may need this one to elect a leader.
      if (advertised !== undefined && clusterId !== undefined && clusterId === mesh.self.clusterId)
        addresses.hint(id, advertised)
      if (named !== undefined) addresses.hint(named.id, named.url)
      if (isDone || refusal !== undefined) return result.answer
      problems.push(`${url}: ${named === undefined ? 'it knows no leader' : `its leader is ${named.id}`}`)
      if (named !== undefined) urls.unshift(...urlsOf([named.id]), addresses.toDial(named.url))
    }
    if (addresses.hasMoved) problems.push(MOVED)
    return { refusal: { code: 'NoQuorum', message: ['no leader has answered', ...problems].join('; ') } }
  }

  async #leave(): Promise<void> {
    const { clock, mesh, replica } = this.#options
    if (mesh.self.url === undefined) {
      throw new MeshError('Precondition', 'a node without an address that others can dial cannot leave by itself')
    }
    // A request to join must not take effect after the removal.
    await this.#asking
    await replica.handOver()
    const deadlineMs = clock.now() + LEAVE_MS
    let refusedAtMs: number | undefined
    for (;;) {
      if (this.#isStopped) throw stoppedError({ outcome: 'unknown' })
      const { isDone, refusal } = await this.#callLeader('leave')
      if (isDone) return
      refusedAtMs = refusal?.code === 'Precondition' ? (refusedAtMs ?? clock.now()) : undefined
      if (refusedAtMs !== undefined && clock.now() - refusedAtMs >= LEAVE_REFUSED_MS) {
        throw new MeshError('Precondition', refusal!.message)
      }
      if (clock.now() >= deadlineMs) {
        const what = 'no leader has confirmed that this node has left, but it may still happen'
        throw new MeshError('NoQuorum', `${what}: ${refusal?.message ?? 'no answer'}`, { outcome: 'unknown' })
      }
      await pause(clock, LEAVE_RETRY_MS)
    }
  }
}
