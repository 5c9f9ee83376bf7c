/**
 * Kills the node of a stream's reader or responder on the healed cluster. The caller checks each chunk, and the history
 * that the handler runs once. Under random faults a stream may always fail, but here it must arrive whole.
 */
import { Violation } from '../../simulation/violation.ts'
import type { SideContext } from '../side-workload.ts'
import type { Caller } from './caller.ts'
import type { History } from './history.ts'

const WITHIN_MS = 30_000
/** With shorter graces and leases, a session may end before its client has found another node. */
const PATIENCE_MS = 10_000

export async function killNodeOfStream(context: SideContext, caller: Caller, history: History): Promise<void> {
  const { leader, network, nodes, random, run, shared, swarm, trace } = context
  const { voters = [] } = leader()?.replica.membership ?? {}
  if (voters.length < 3 || !nodes.every(({ core }) => core?.replica.ready)) return
  const isUpgraded = shared.isUpgraded()
  let end: string | undefined
  let stream: ReturnType<Caller['readSlowly']> | undefined
  caller.process.clock.defer(() => {
    stream = caller.readSlowly(WITHIN_MS / 2)
    void stream.ended.then(() => 'whole', String).then((how) => (end = how))
  })
  await run(WITHIN_MS, () => end !== undefined || (stream?.hasBegun() ?? false))
  await run(random.below(500))
  const process = random.pick([caller.process.name, ...history.processesOf(stream!.id)])
  const victim = nodes.find(({ id }) => network.partners(process).includes(id))
  trace.note('killNodeOfStream', victim?.id ?? '', process)
  victim?.crash()
  await run(WITHIN_MS, () => end !== undefined)
  // A node of the previous release knows no tickets.
  const mustOutlast = Math.min(swarm.nodeGraceMs, swarm.sessionLeaseMs) >= PATIENCE_MS && isUpgraded
  if (end === undefined || (mustOutlast && end !== 'whole'))
    throw new Violation('a stream outlasts the death of a node', `${stream!.id} without ${victim?.id}: ${end}`)
  if (end === 'whole') history.counts.streamsOutlastingNodes++
  victim?.start()
  await run(WITHIN_MS, () => nodes.every(({ core }) => core?.replica.ready))
}
