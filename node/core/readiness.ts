/**
 * Decides when this node serves clients: while it is a member, knows a leader and has caught up with it.
 */
import type { Clock, RoleChange } from '../../raft/index.ts'
import type { NodeConfig } from '../config/config.ts'
import type { Gateway } from '../gateway/gateway.ts'
import type { MemberRole, ReplicaObserver } from '../replica/ports.ts'
import type { Replica } from '../replica/replica.ts'

export interface ReadinessOptions {
  readonly config: NodeConfig
  readonly clock: Clock
  readonly replica: Replica
  readonly gateway: Gateway
  /** Called before the node begins to serve, so that its own commands precede those of its clients. */
  readonly beforeServing: () => void
}

export class Readiness implements ReplicaObserver {
  readonly #options: ReadinessOptions
  readonly #waiters: (() => void)[] = []
  /** The error with which `ready` rejects. Set once the node has failed or begun to stop. */
  #stopReason: Error | undefined
  #cancelLeaderless: (() => void) | undefined
  #hasServed = false
  #isRemoved = false

  constructor(options: ReadinessOptions) {
    this.#options = options
  }

  /** Whether the node has caught up with a leader since it started. */
  get hasServed(): boolean {
    return this.#hasServed
  }

  /** Whether the cluster has removed this node, which its log need not show. */
  get isRemoved(): boolean {
    return this.#isRemoved
  }

  /** Resolves when the node serves clients. Rejects when the node fails or stops first. */
  async ready(): Promise<void> {
    for (;;) {
      if (this.#stopReason !== undefined) throw this.#stopReason
      if (this.#options.replica.ready) return
      await new Promise<void>((resolve) => this.#waiters.push(resolve))
    }
  }

  /** Stops accepting clients before a shutdown. Pending and later calls of `ready` reject with `reason`. */
  close(reason: Error): void {
    this.#stopReason ??= reason
  }

  /** Called when the node stops serving. */
  end(): void {
    this.#cancelLeaderless?.()
    this.#wake()
  }

  onRole({ leader, role, term, established }: RoleChange): void {
    this.#options.config.logger.info('role', { role, term, leader, established })
    if (leader === undefined) this.#cancelLeaderless ??= this.#armLeaderless()
    else {
      this.#cancelLeaderless?.()
      this.#cancelLeaderless = undefined
    }
    this.#open()
  }

  onRegistered(): void {
    this.#open()
  }

  onMembership(member: MemberRole): void {
    // A non-member serves no clients. This node was either removed, or has not applied its own addition yet.
    if (member === 'none') this.#options.gateway.shut('Connection', 'this node is no member of the cluster')
    else this.#open()
  }

  /** The node has no leader from now on, but its clients must not conclude that the cluster has none. */
  onRemoved(): void {
    const { gateway, replica } = this.#options
    // An operator may have added the node again since the leader has answered.
    if (replica.ready || this.#stopReason !== undefined) return
    this.#isRemoved = true
    gateway.shut('Connection', 'this node was removed from the cluster: connect to its current members')
  }

  /** The time counts from the loss of the leader; failed elections do not reset it. */
  #armLeaderless(): () => void {
    const { clock, config, gateway } = this.#options
    if (this.#stopReason === undefined) {
      return clock.setTimer(config.leaderlessCloseMs, () => {
        if (!this.#isRemoved) gateway.shutUntilLeader()
      })
    }
    // The node is shutting down, and waits for its clients to move to other nodes. They cannot move without a leader,
    // for example when the whole cluster stops. So end the wait after two election timeouts.
    return clock.setTimer(2 * config.electionTimeoutMs, () => gateway.endDrain())
  }

  #open(): void {
    if (!this.#options.replica.ready || this.#stopReason !== undefined) return
    this.#hasServed = true
    this.#isRemoved = false
    this.#options.beforeServing()
    this.#options.gateway.open()
    this.#wake()
  }

  #wake(): void {
    for (const waiter of this.#waiters.splice(0)) waiter()
  }
}
