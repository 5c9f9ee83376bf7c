/** Trials: scenarios that a healed cluster must pass. */
import { Violation } from '../../simulation/violation.ts'
import type { TrialKind } from '../features.ts'
import type { FinalCheck } from './context.ts'

const DAY_MS = 24 * 60 * 60 * 1000
/** Nodes compare their clocks every two seconds. */
const clocksSeenMs = 5_000
const begunWithinMs = 10_000

/** All wall clocks jump a day ahead while messages with a TTL of minutes are queued. None of them may expire. */
const clocksJump: FinalCheck = async ({ conclude, nodes, run, shared, workload }) => {
  shared.holdMs = 3_000
  const stop = workload.startPublisher('lasting', { everyMs: 60, bodyBytes: 8, ttlMs: 600_000 })
  await run(1_000)
  stop()
  for (const node of nodes) node.jump(DAY_MS)
  await run(clocksSeenMs)
  shared.holdMs = 0
  await conclude()
}

/** Dead letters are redriven at one per second. Other queues must deliver their messages meanwhile. */
const redrivesSlowly: FinalCheck = async ({ conclude, run, workload }) => {
  const redriver = workload.startRedriver()
  await run(begunWithinMs, () => redriver.isUnderWay)
  if (!redriver.isUnderWay) throw new Violation('a healed cluster serves', 'no redrive begins')
  const stop = workload.startPublisher('beside', { everyMs: 100, bodyBytes: 8 })
  await run(1_000)
  stop()
  await conclude()
}

/** Responses to clients are lost while consumers reject messages, so that the rejections are resent. */
const rejectsAgain: FinalCheck = async ({ conclude, network, run, shared, workload }) => {
  const { rejectChance } = shared
  shared.isCalm = false
  shared.rejectChance = 0.5
  const stop = workload.startPublisher('rejected', { everyMs: 20, bodyBytes: 8 })
  for (let round = 0; round < 3; round++) {
    await run(400)
    const ways = workload.machines.flatMap((machine) =>
      network.partners(machine).map((node) => [node, machine] as const),
    )
    const undos = ways.map(([node, machine]) => network.cut(node, machine))
    await run(100)
    for (const heal of undos) heal()
    for (const [node, machine] of ways) network.break(machine, node)
  }
  stop()
  shared.isCalm = true
  shared.rejectChance = rejectChance
  await conclude()
}

export const trials: Readonly<Record<TrialKind, FinalCheck>> = {
  clocks: clocksJump,
  redrive: redrivesSlowly,
  rejections: rejectsAgain,
}
