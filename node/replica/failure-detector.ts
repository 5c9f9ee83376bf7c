/**
 * The leader's failure detector. It detaches the sessions of a node that stays unreachable for a grace period, so that
 * their in-flight messages go to other consumers. The grace period is needed because an unreachable node may still be
 * alive. A new leader restarts the grace period.
 *
 * If the node's address refuses connections, its process is down. The sessions of its in-process clients, such as the
 * AMQP adapter, are then detached at once. Other clients still have the grace period to move to another node.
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
  readonly others: readonly string[]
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
    for (const node of this.#options.others) this.#detachLocalSessions(node)
  }

  stop(): void {
    this.#stopPolling?.()
    this.#stopPolling = undefined
    this.#missing.clear()
  }

  onPeerDown(node: string): void {
    if (this.#stopPolling !== undefined) this.#detachLocalSessions(node)
  }

  #detachLocalSessions(node: string): void {
    const { group, machine, mesh, proposer } = this.#options
    if (!mesh.down(node)) return
    for (const { session, epoch } of machine.sessions.localAttachments(node)) {
      proposer.gather(encodeNodeCommand(group, { type: 'detach', session, epoch, isNodeDown: true }))
    }
  }

  #poll(): void {
    const { clock, graceMs, group, machine, mesh, others, proposer } = this.#options
    const nowMs = clock.now()
    for (const node of others) {
      if (mesh.connected(node)) {
        this.#missing.delete(node)
        continue
      }
      this.#detachLocalSessions(node)
      const sinceMs = this.#missing.get(node) ?? nowMs
      this.#missing.set(node, sinceMs)
      if (nowMs - sinceMs < graceMs) continue
      for (const boot of machine.sessions.boots()) {
        if (boot.node !== node || boot.lost) continue
        proposer.gather(encodeNodeCommand(group, { type: 'nodeLost', node, bootId: boot.bootId }))
      }
    }
  }
}
