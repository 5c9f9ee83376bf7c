/** The fault target of the whole-system simulator, and the counts of the faults injected so far. */
import type { NodeCore } from '../../../node/core/core.ts'
import { FaultTarget as CommonFaultTarget, type FaultTargetParts } from '../../simulation/fault-target.ts'
import type { MembershipWatch } from '../membership-watch.ts'
import type { Conditions, Network } from '../network.ts'
import type { SimulatedNode } from '../node.ts'
import type { FaultKind, Swarm } from '../swarm.ts'
import type { Workload } from '../workload.ts'

export interface NemesisCounts {
  crashes: number
  stops: number
  pauses: number
  partitions: number
  breaks: number
  diskFailures: number
  wallJumps: number
  wipes: number
  damages: number
  fullDisks: number
  removals: number
  /** Nodes that an operator has added. */
  joins: number
  /** Starts of an empty node that joins by itself. */
  ownJoins: number
  leaves: number
  refusedLeaves: number
  /** Changes of a member's address. */
  moves: number
  vanishedMembers: number
  /** Installations of another release, or of another `machineVersionMax`, on a node. */
  installations: number
  /** Runs in which nodes of two releases formed a cluster. */
  mixedRuns: number
  /** Runs in which operators kept the cluster at the previous machine version to the end. */
  heldRuns: number
  /** Raises of the machine version that a leader wrote to its log. */
  raises: number
  /** Raises during which another fault was active. */
  raisesUnderFaults: number
  transfers: number
  clientCrashes: number
  clientPauses: number
}

export interface Parts extends FaultTargetParts<SimulatedNode, Conditions, Network, Swarm> {
  readonly workload: Workload
  readonly members: MembershipWatch
  /** Creates one more node, which has an address and no data. */
  readonly addNode: () => SimulatedNode
}

export class FaultTarget extends CommonFaultTarget<FaultKind, SimulatedNode, Conditions, Network, Swarm> {
  readonly workload: Workload
  readonly addNode: () => SimulatedNode
  readonly members: MembershipWatch
  /** The node that is leaving, joining or moving by itself, if any. */
  readonly changing = new Set<SimulatedNode>()
  readonly counts: NemesisCounts = {
    crashes: 0,
    stops: 0,
    pauses: 0,
    partitions: 0,
    breaks: 0,
    diskFailures: 0,
    wallJumps: 0,
    wipes: 0,
    damages: 0,
    fullDisks: 0,
    removals: 0,
    joins: 0,
    ownJoins: 0,
    leaves: 0,
    refusedLeaves: 0,
    moves: 0,
    vanishedMembers: 0,
    installations: 0,
    mixedRuns: 0,
    heldRuns: 0,
    raises: 0,
    raisesUnderFaults: 0,
    transfers: 0,
    clientCrashes: 0,
    clientPauses: 0,
  }

  constructor(parts: Parts) {
    super(parts)
    this.workload = parts.workload
    this.addNode = parts.addNode
    this.members = parts.members
  }

  /** The ids that an operator is removing or adding. */
  get operated(): string[] {
    return this.members.operated
  }

  /** The leader that would serve an operator's request. */
  leader(): NodeCore | undefined {
    return this.nodes.find((node) => node.core?.replica.role.established === true && !node.isPaused)?.core
  }
}
