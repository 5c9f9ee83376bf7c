/**
 * The final check of a run: one fault is injected into the healed cluster, and the leader must survive it or be
 * replaced within a time limit. The earlier faults test safety; this tests that elections are neither needless nor
 * late.
 *
 * A majority of members is up and connected throughout, so the expected outcome is never ambiguous.
 */
import type { NodeId } from '../../raft/index.ts'
import { Violation } from '../simulation/violation.ts'
import type { CheckContext } from './check-context.ts'
import { checkLongEntry } from './long-entries.ts'
import { checkLostTerm } from './lost-term.ts'
import type { SimulatedNode } from './node.ts'

/** Long enough for several election timeouts of the isolated node. */
const isolationMs = 3000
const aftermathMs = 2000
/** Time for redials and the messages that they trigger. */
const settlingMs = 200
/** A leader steps down one election timeout (600 ms) after its last contact with a quorum, plus clock skew. */
const stepDownWithinMs = 900
/** A closed socket reveals a dead leader, so its successor leads before the shortest election timeout is over. */
const fastElectionWithinMs = 550

export class FinalCheck {
  readonly #context: CheckContext

  constructor(context: CheckContext) {
    this.#context = context
  }

  async run(): Promise<void> {
    const { kind, members, nodes, trace } = this.#context
    // The cluster must keep a majority with one more node away.
    if (nodes.length - 1 <= members / 2) return
    if (kind === 'none') return
    trace.note('finalCheck', '', kind)
    await this.#resetSockets()
    if (kind === 'rejoin') await this.#cutOffFollower(true)
    else if (kind === 'deafFollower') await this.#cutOffFollower(false)
    else if (kind === 'isolatedLeader') await this.#isolateLeader()
    else if (kind === 'deadLeader') await this.#killLeader()
    else if (kind === 'lostTerm') await checkLostTerm(this.#context)
    else await checkLongEntry(this.#context, (node) => this.#cutOff(node, true))
  }

  /** Resets all sockets, so that no delayed message of the fault phase arrives, for example from a dead leader. */
  async #resetSockets(): Promise<void> {
    const { network, nodes, run } = this.#context
    for (const one of nodes) for (const other of nodes) if (one.id < other.id) network.reset(one.id, other.id)
    await run(settlingMs)
  }

  /**
   * PreVote and the lease (dissertation §9.6, §4.2.3): an isolated follower never deposes the leader, even on return.
   */
  async #cutOffFollower(bothWays: boolean): Promise<void> {
    const { random, run } = this.#context
    const leader = this.#leader()
    const term = leader.role?.term
    const heal = this.#cutOff(random.pick(this.#others(leader)), bothWays)
    await run(isolationMs)
    heal()
    await run(aftermathMs)
    if (leader.claimsToLead && leader.role?.term === term) return
    throw new Violation(
      'a healthy leader stays',
      `${leader.id} led in term ${term} until a cut-off follower came back; now ${this.#roles()}`,
    )
  }

  /** CheckQuorum (dissertation §6.2): an isolated leader steps down and is replaced. Its return causes no election. */
  async #isolateLeader(): Promise<void> {
    const { run } = this.#context
    const leader = this.#leader()
    const heal = this.#cutOff(leader, true)
    await run(stepDownWithinMs)
    if (leader.claimsToLead) throw new Violation('a leader without a quorum steps down', this.#roles())
    await run(isolationMs)
    const next = this.#others(leader).find((node) => node.role?.established === true)
    if (next === undefined) throw new Violation('a majority elects a leader', this.#roles())
    const term = next.role?.term
    heal()
    await run(aftermathMs)
    if (!next.claimsToLead || next.role?.term !== term) throw new Violation('a healthy leader stays', this.#roles())
  }

  /** A refused redial shortens the election timeout. */
  async #killLeader(): Promise<void> {
    const { run } = this.#context
    const leader = this.#leader()
    leader.crash()
    const successor = () => this.#others(leader).some((node) => node.role?.established === true)
    await run(fastElectionWithinMs, successor)
    if (!successor())
      throw new Violation('a dead leader is replaced fast', `after ${fastElectionWithinMs} ms: ${this.#roles()}`)
  }

  #leader(): SimulatedNode {
    return this.#context.nodes.find((node) => node.claimsToLead) as SimulatedNode
  }

  #others(than: SimulatedNode): readonly SimulatedNode[] {
    return this.#context.nodes.filter((node) => node !== than)
  }

  /** Cuts the node's inbound links and, with `bothWays`, its outbound links. Returns a function that heals them. */
  #cutOff(node: SimulatedNode, bothWays: boolean): () => void {
    const { network, trace } = this.#context
    trace.note('cut', node.id, bothWays ? 'both' : 'in')
    const peers: NodeId[] = this.#others(node).map((other) => other.id)
    const undos = peers.map((peer) => network.cut(peer, node.id))
    if (bothWays) undos.push(...peers.map((peer) => network.cut(node.id, peer)))
    return () => {
      trace.note('heal', node.id)
      for (const heal of undos) heal()
    }
  }

  #roles(): string {
    return this.#context.nodes.map((node) => `${node.id} ${node.role?.role} in term ${node.role?.term}`).join(', ')
  }
}
