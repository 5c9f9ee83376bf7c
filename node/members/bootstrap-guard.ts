/**
 * Keeps founders that have lost their disks from bootstrapping a second cluster (ADR 85). Nothing on an empty disk shows
 * that a cluster exists, but its members dial the founders again and again.
 */
import { type Clock, type Membership, majorityOf } from '../../raft/index.ts'
import { KNOWS_CLUSTER } from '../base/member-statuses.ts'
import { foundersOf, type NodeConfig } from '../config/config.ts'
import { connectionTimersOf, peerTimeoutOf } from '../config/peer-timeout.ts'
import type { PeerIdentity } from '../peers/handshake.ts'
import type { Mesh } from '../peers/mesh.ts'

/**
 * A member's dial to a host that has vanished hangs until the handshake times out. It notices a dead connection sooner.
 * Two peer timeouts later, it has dialed again.
 */
function waitMsOf(config: NodeConfig): number {
  return connectionTimersOf(config).handshakeTimeoutMs + 2 * peerTimeoutOf(config)
}

export interface BootstrapGuardOptions {
  readonly clock: Clock
  readonly config: NodeConfig
  readonly mesh: Pick<Mesh, 'connected'>
  readonly identity: { readonly founded: boolean; markFounded(): Promise<void> }
  readonly bootstrapsAtOnce?: boolean
  readonly onFatal: (error: unknown) => void
}

export class BootstrapGuard {
  readonly #options: BootstrapGuardOptions
  #knowsCluster: boolean
  /** The member of a cluster that has reached this node last. */
  #survivor: string | undefined
  #waitsUntilMs = Number.NEGATIVE_INFINITY

  constructor(options: BootstrapGuardOptions) {
    this.#options = options
    this.#knowsCluster = options.identity.founded
  }

  get allowsBootstrap(): boolean {
    return !this.#knowsCluster && this.#options.clock.now() >= this.#waitsUntilMs
  }

  /** The wait begins when a founder is linked, since whatever kept the founders apart may have hidden the members too. */
  onPeer({ clusterId, node }: PeerIdentity): void {
    const { bootstrapsAtOnce, clock, config, identity, mesh, onFatal } = this.#options
    if (clusterId !== undefined) this.#survivor = node
    if (this.#knowsCluster) return
    this.#knowsCluster = clusterId !== undefined
    if (this.#knowsCluster) identity.markFounded().catch(onFatal)
    else if (!bootstrapsAtOnce && Object.hasOwn(config.cluster, node) && !mesh.connected(node))
      this.#waitsUntilMs = clock.now() + waitMsOf(config)
  }

  warnings(membership: Membership | undefined): string[] {
    const founders = foundersOf(this.#options.config)
    if (founders.length === 0) return []
    if (membership === undefined) {
      const advice = 'for a new cluster, stop all members of the old one, and then empty this directory'
      const survivor = this.#survivor
        ? `. ${this.#survivor} has that cluster's data, perhaps the last copy: see its status first`
        : ''
      return this.#knowsCluster ? [`${KNOWS_CLUSTER}, and waits to be added to it: ${advice}${survivor}`] : []
    }
    const { voters } = membership
    if (voters.filter(({ id }) => !founders.includes(id)).length < majorityOf(voters.length)) return []
    const risk = 'they could bootstrap a second cluster if they lost their disks during a partition'
    return [`the nodes in --cluster are a minority of the voters, and ${risk}: restart them with --join`]
  }
}
