/** Final checks for elections: with no fault or one fault, the healed cluster must elect neither needlessly nor late. */
import { Violation } from '../../simulation/violation.ts'
import { anyFollower, cutOff, type Finale, type Stage } from './context.ts'

const calmMs = 2_500
/** Long enough for several election timeouts of the isolated node. */
const isolationMs = 2_500
/** Followers elect at once after a closed socket and a refused redial; after a split vote, one timeout later. */
const electionWithinMs = 2_000

export const staysCalm: Finale = (stage) => electsNobody(stage, () => stage.run(calmMs))

export const cutsFollowerOff: Finale = (stage) =>
  electsNobody(stage, async () => {
    const mend = cutOff(stage, anyFollower(stage), 'both')
    await stage.run(isolationMs)
    mend()
    await stage.run(calmMs)
  })

export const killsLeader: Finale = async (stage) => {
  const { leader, nodes, run } = stage
  nodes.find((node) => node.claimsToLead)?.crash()
  await run(electionWithinMs, () => leader() !== undefined)
  if (leader() === undefined) throw new Violation('a dead leader is replaced soon', terms(stage))
}

/** Checks that no node's term increases during `scenario` (PreVote and the lease: dissertation §9.6, §4.2.3). */
async function electsNobody(stage: Stage, happening: () => Promise<void>): Promise<void> {
  const before = terms(stage)
  await happening()
  const after = terms(stage)
  if (before !== after) throw new Violation('no election happens without need', `${before}, then ${after}`)
}

function terms({ nodes }: Stage): string {
  return nodes.map(({ id, core }) => `${id} in term ${core?.group.driver.status().term}`).join(', ')
}
