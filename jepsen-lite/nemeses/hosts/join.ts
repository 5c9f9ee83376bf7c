/**
 * An embedded member, sometimes the leader, calls `leave()`. Later its service starts with an empty directory and the
 * options `join` and `voter`, and must become a voter without an operator. Meanwhile the node counts as damaged.
 */
import { performance } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import type { FaultReport, FaultTarget, Nemesis } from '../../nemesis.ts'
import { emptyDirectory } from '../members.ts'
import { theLeader } from '../victims.ts'

const AWAY_MS_MIN = 500
const AWAY_MS_MAX = 3_000
/** Time limit for leaving, and for joining. With one more call of `leave`, it is less than that of a fault's step. */
const CHANGE_MS = 80_000
const BACKOFF_MS = 200

export const join: Nemesis = {
  name: 'join',
  about: 'let a member leave(), sometimes the leader, and join again with an empty directory until it is a voter',
  needsHosts: true,
  draw(random, nodes) {
    const victim = random.pick(nodes)
    const victims = random.chance(0.3) ? theLeader([victim]) : { name: victim, find: async () => [victim] }
    let away: string | undefined
    return {
      name: `${victims.name} leaves and joins`,
      holdMs: random.between(AWAY_MS_MIN, AWAY_MS_MAX),
      async begin(target): Promise<FaultReport> {
        const [node] = (await victims.find(target)) as [string]
        if (!target.markDamaged(node)) return { what: 'nothing: no further node may be missing', done: {} }
        away = node
        await leave(target, node)
        return { what: `${node} has left`, done: { leaves: 1 } }
      },
      async end(target): Promise<FaultReport> {
        if (away === undefined) return { what: '', done: {} }
        const node = away
        await retry(async () => {
          await target.start(node)
          return (await target.isVoter(node)) ? undefined : `${node} is not a voter`
        })
        target.healed(node)
        return { what: `${node} is a voter`, done: { joins: 1 } }
      },
    }
  },
  checkEffect: ({ joins = 0 }) => (joins > 0 ? undefined : 'no member has left and joined'),
}

/** Other faults may make the cluster refuse, or kill the host before it has answered. */
async function leave(target: FaultTarget, node: string): Promise<void> {
  // A node fails with this code if it has missed the confirmation, and then learns that it was removed.
  const removal = target.expectEnd(node, { codes: ['Precondition'] })
  try {
    await retry(async () => {
      if (removal.count > 0) return undefined
      const answer = await target.askHost(node, { type: 'leave' })
      return answer === undefined ? `${node} is down` : answer.error
    })
    await target.whileDown(node, async () => {
      await emptyDirectory(target, node)
      target.configureToJoin(node)
    })
  } finally {
    removal.over()
  }
}

/** Repeats the attempt until it returns no problem. Throws the last problem at the deadline. */
async function retry(attempt: () => Promise<string | undefined>): Promise<void> {
  const deadlineMs = performance.now() + CHANGE_MS
  for (let problem = await attempt(); problem !== undefined; problem = await attempt()) {
    if (performance.now() >= deadlineMs) throw new Error(problem)
    await sleep(BACKOFF_MS)
  }
}
