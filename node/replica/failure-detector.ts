/**
 * The leader's failure detector. It detaches the sessions of a node that stays unreachable for a grace period, so that
 * their in-flight messages go to other consumers. The grace period is needed because an unreachable node may still be
 * alive. A new leader restarts the grace period.
 *
 * If the node's address refuses connections, its process is down. The sessions of its in-process clients, such as the
 * AMQP adapter, are then detached at once. Other clients still have the grace period to move to another node.
 *
 * A node that is no longer a member is lost without a grace period, connected or not, since it serves nobody.
 */
import type { Clock } from '../../raft/index.ts'
import { every } from '../base/clock.ts'
import { encodeNodeCommand, type Machine } from '../machine/index.ts'
import type { Mesh } from '../peers/mesh.ts'
import type { Proposer } from './proposer.ts'

export interface FailureDetectorOptions {
  readonly clock: Clock
  readonly group: number
  readonly machine: Machine
  readonly graceMs: number
  readonly own: string
  /** The ids of the members, including those whose addition or removal is not applied yet. */
  readonly members: () => readonly string[]
  readonly mesh: Pick<Mesh, 'connected' | 'down'>
  readonly proposer: Pick<Proposer, 'gather'>
}

const POLLS_PER_GRACE = 10

export class FailureDetector {
  readonly #options: FailureDetectorOptions
  /** Since when each missing node cannot be reached, monotonic milliseconds. */
  readonly #missing = new Map<string, number>()
  #stopPolling: (() => void) | undefined

  constructor(options: FailureDetectorOptions) {
    this.#options = options
  }

  start(): void {
    this.stop()
    const { clock, graceMs } = this.#options
    this.#stopPolling = every(clock, Math.max(1, graceMs / POLLS_PER_GRACE), () => this.#poll())
    for (const node of this.#options.members()) this.#detachLocalSessions(node)
  }

  stop(): void {
    this.#stopPolling?.()
    this.#stopPolling = undefined
    this.#missing.clear()
  }

  onPeerDown(node: string): void {
    if (this.#stopPolling !== undefined) this.#detachLocalSessions(node)
  }

  /** Keeps customers from counting as slow because their node is. Call it about once a second, while leading. */
  reportSilentNodes(responsive: readonly string[]): void {
    const { group, machine, own, proposer } = this.#options
    for (const { node, bootId } of machine.sessions.boots()) {
      if (node === own || responsive.includes(node) || !machine.sessions.hasCustomerBacklog(node)) continue
      proposer.gather(encodeNodeCommand(group, { type: 'nodeSilent', node, bootId }))
    }
  }

  #detachLocalSessions(node: string): void {
    const { group, machine, mesh, proposer } = this.#options
    if (!mesh.down(node)) return
    for (const { session, epoch } of machine.sessions.localAttachments(node)) {
      proposer.gather(encodeNodeCommand(group, { type: 'detach', session, epoch, isNodeDown: true }))
    }
  }

  #poll(): void {
    const { clock, graceMs, group, machine, members, mesh, own, proposer } = this.#options
    const nowMs = clock.now()
    const ids = new Set([own, ...members()])
    for (const node of this.#missing.keys()) if (!ids.has(node)) this.#missing.delete(node)
    for (const node of ids) {
      if (node === own || mesh.connected(node)) {
        this.#missing.delete(node)
        continue
      }
      this.#detachLocalSessions(node)
      if (!this.#missing.has(node)) this.#missing.set(node, nowMs)
    }
    for (const { node, bootId, lost } of machine.sessions.boots()) {
      if (lost || (ids.has(node) && nowMs - (this.#missing.get(node) ?? nowMs) < graceMs)) continue
      proposer.gather(encodeNodeCommand(group, { type: 'nodeLost', node, bootId }))
    }
  }
}
