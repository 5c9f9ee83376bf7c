/**
 * A final check for reads at a follower that is in doubt. The follower elects a new leader, and is then restored from
 * a copy that has no trace of that. It meets the old leader, which still leads, and reads before that leader learns of
 * the doubt. The two are a quorum in the old term, but the read must not miss what the new leader has committed.
 *
 * Random faults do not line up like this, since all of it must happen within one election timeout.
 */
import type { CheckContext } from './check-context.ts'
import type { SimulatedNode } from './node.ts'

/** The longest wait for one step. A step that takes longer lets the old leader step down, and the read then fails. */
const stepMs = 500

export async function checkLostTerm({ network, nodes, random, run }: CheckContext): Promise<void> {
  if (nodes.length !== 3) return
  const leader = nodes.find((node) => node.claimsToLead) as SimulatedNode
  const [follower, other] = random.shuffled(nodes.filter((node) => node !== leader)) as [SimulatedNode, SimulatedNode]
  const isFollowing = () => follower.role?.leader === leader.id

  const stopped = follower.stop()
  await run(stepMs, () => !follower.isUp)
  await stopped
  const restore = follower.backUp()
  follower.start()
  await run(stepMs)

  network.cut(leader.id, other.id)
  network.cut(other.id, leader.id)
  const healHeartbeats = network.cut(leader.id, follower.id)
  const healResponses = network.cut(follower.id, leader.id)
  for (const node of [follower, other]) node.reportFalseDeath(leader.id)
  await run(stepMs, () => [follower, other].some((node) => node.role?.established === true && node.claimsToLead))

  follower.crash()
  network.cut(follower.id, other.id)
  network.cut(other.id, follower.id)
  restore()
  follower.start()
  healHeartbeats()
  await run(stepMs, isFollowing)
  healResponses()
  // The oracle checks the read, if a leader confirms it.
  await Promise.all([follower.read(stepMs), run(2 * stepMs)])
}
