/** Final checks with one fault that hits the clients of a healed cluster, or the node that serves one of them. */
import { Violation } from '../../simulation/violation.ts'
import { spareQueues, TICKS } from '../actors.ts'
import { ORDERS } from '../customers/history.ts'
import { REDRIVEN } from '../operators.ts'
import { isMeshError } from '../program.ts'
import { PURGED } from '../purger.ts'
import { anyFollower, type CheckContext, cutOff, type FinalCheck } from './context.ts'

/**
 * All clients die at once, then leadership moves. Their sessions and exclusive queues must expire without any traffic.
 */
export const killsAllClients: FinalCheck = async (context) => {
  const { leader, run, trace, workload } = context
  const attached = () => attachedSessions(context)
  const sessions = attached()
  trace.note('deadClients', '', sessions.length)
  workload.killAll()
  await run(detachedWithinMs, () => attached().length === 0)
  if (attached().length > 0) throw new Violation('a closed socket detaches its session', attached().join(' '))
  await handOver(context)
  const left = () => sessions.filter((id) => leader()?.replica.machine.sessions.get(id) !== undefined)
  await run(
    forgottenWithinMs,
    () => leader() !== undefined && left().length === 0 && exclusiveQueues(context).length === 0,
  )
  if (left().length > 0) throw new Violation('a session ends with its lease', left().join(' '))
  const queues = exclusiveQueues(context)
  if (queues.length > 0) throw new Violation('an exclusive queue ends with its session', queues.join(' '))
}

/** The lease of a detached session, which is three seconds here, plus time for an election. */
const forgottenWithinMs = 8_000
const detachedWithinMs = 3_000

/** The sessions that are attached to any node, according to the leader. */
function attachedSessions({ leader, nodes }: CheckContext): number[] {
  const { machine } = leader()?.replica ?? {}
  return nodes.flatMap(({ id }) => [...(machine?.sessions.attachedTo(id) ?? [])].map(({ session }) => session))
}

/** The queues that no client has declared as durable. */
function exclusiveQueues({ leader, shared }: CheckContext): readonly string[] {
  const durable = [...shared.ledger.queues, ...spareQueues, REDRIVEN, TICKS, ORDERS, 'meshmq.dead-letters']
  return (leader()?.replica.machine.queues.names() ?? []).filter(
    (name) => !durable.includes(name) && !name.startsWith(PURGED),
  )
}

async function handOver({ leader, run }: CheckContext): Promise<void> {
  const former = leader()
  let isOver = false
  const over = () => {
    isOver = true
  }
  const failed = (error: unknown) => {
    if (!isMeshError(error)) throw error
    over()
  }
  former?.operations.run({ what: 'transfer', to: undefined, timeoutMs: 2_000 }).then(over, failed)
  await run(3_000, () => isOver && leader() !== undefined)
}

/** All client sockets break while consumers hold messages. Within the detach grace period nothing is redelivered. */
export const breaksSockets: FinalCheck = async (context) => {
  const { conclude, network, run, shared, trace, workload } = context
  const { redeliveries, unknown, refused } = shared.ledger
  shared.holdMs = 400
  const stop = workload.startPublisher('holding', { everyMs: 60, bodyBytes: 8 })
  await run(700)
  trace.note('break', 'clients')
  for (const machine of workload.machines) for (const node of network.partners(machine)) network.break(machine, node)
  await run(1_200)
  stop()
  shared.holdMs = 0
  await conclude()
  const again = shared.ledger.redeliveries - redeliveries
  if (again > 0) throw new Violation('a message in flight is not redelivered after a reconnect', `${again} messages`)
  const failed = shared.ledger.unknown + shared.ledger.refused - unknown - refused
  if (failed > 0) throw new Violation('a broken socket fails no publish', `${failed} of them`)
}

/**
 * Consumers die with unsettled messages. Their replacements get them after the grace period, before any other timeout.
 */
export const killsConsumers: FinalCheck = async ({ conclude, run, shared, trace, workload }) => {
  shared.holdMs = 400
  const stop = workload.startPublisher('abandoned', { everyMs: 60, bodyBytes: 8 })
  await run(700)
  trace.note('crash', 'consumers')
  workload.crashConsumers(50)
  stop()
  shared.holdMs = 0
  await conclude()
}

/**
 * A follower receives nothing for so long that it needs a checkpoint, while publishes of an attached client were
 * committed. The follower never applies those entries, and the client must get its confirms all the same.
 */
export const forcesInstall: FinalCheck = async (context) => {
  const { conclude, leader, network, run, shared, trace, workload } = context
  const follower = anyFollower(context)
  const { acked } = shared.ledger
  const stopPinned = workload.startPublisher('pinned', { everyMs: 30, bodyBytes: 8, servers: [follower.id] })
  await run(servedWithinMs, () => shared.ledger.acked >= acked + 3)
  const heal = cutOff(context, follower, 'in')
  await run(80)
  stopPinned()
  await run(80)
  // Drops the frames that wait for the cut link. No new connection succeeds until the link is healed.
  for (const { id } of context.nodes) if (id !== follower.id) network.break(id, follower.id)
  const known = follower.core?.replica.driver.status().lastIndex ?? 0
  const stopBulk = workload.startPublisher('bulk', { everyMs: 15, bodyBytes: 1_000 })
  await run(2_500, () => (leader()?.replica.driver.status().firstIndex ?? 0) > known + 1)
  stopBulk()
  trace.note('install', follower.id, known)
  heal()
  const target = leader()?.replica.driver.status().commitIndex ?? 0
  await run(servedWithinMs, () => (follower.core?.replica.driver.status().appliedIndex ?? 0) >= target)
  await run(answeredWithinMs, () => shared.pending.openOf('pinned') === 0)
  if (shared.pending.openOf('pinned') > 0) {
    throw new Violation(
      'an install leaves no client without its responses',
      `${follower.id}: ${shared.pending.describe()}`,
    )
  }
  await conclude()
}

const servedWithinMs = 10_000
/** The time from when the node has caught up until its client has every response. */
const answeredWithinMs = 2_000
