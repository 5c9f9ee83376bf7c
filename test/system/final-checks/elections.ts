/**
 * Final checks for elections: with no fault or one fault, the healed cluster must elect neither needlessly nor late.
 */
import { Violation } from '../../simulation/violation.ts'
import { anyFollower, type CheckContext, cutOff, type FinalCheck } from './context.ts'

const calmMs = 2_500
/** Long enough for several election timeouts of the isolated node. */
const isolationMs = 2_500
/** Followers elect at once after a closed socket and a refused redial; after a split vote, one timeout later. */
const electionWithinMs = 2_000

export const staysIdle: FinalCheck = (context) => expectNoElection(context, () => context.run(calmMs))

export const cutsFollowerOff: FinalCheck = (context) =>
  expectNoElection(context, async () => {
    const heal = cutOff(context, anyFollower(context), 'both')
    await context.run(isolationMs)
    heal()
    await context.run(calmMs)
  })

export const killsLeader: FinalCheck = async (context) => {
  const { leader, nodes, run } = context
  nodes.find((node) => node.claimsToLead)?.crash()
  await run(electionWithinMs, () => leader() !== undefined)
  if (leader() === undefined) throw new Violation('a dead leader is replaced soon', terms(context))
}

/** Checks that no node's term increases during `scenario` (PreVote and the lease: dissertation §9.6, §4.2.3). */
async function expectNoElection(context: CheckContext, scenario: () => Promise<void>): Promise<void> {
  const before = terms(context)
  await scenario()
  const after = terms(context)
  if (before !== after) throw new Violation('no election happens without need', `${before}, then ${after}`)
}

function terms({ nodes }: CheckContext): string {
  return nodes.map(({ id, core }) => `${id} in term ${core?.replica.driver.status().term}`).join(', ')
}
