/**
 * Changes the membership: an operator removes a node, sometimes the leader, and adds it again later, with its old
 * directory or an emptied one. Meanwhile the cluster has one replica less, so the node counts as damaged.
 */
import { readdir, rm } from 'node:fs/promises'
import path from 'node:path'
import { performance } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Fault, FaultReport, FaultTarget, Nemesis } from '../nemesis.ts'
import { answerOf } from './operator.ts'
import { theLeader } from './victims.ts'

const AWAY_MS_MIN = 500
const AWAY_MS_MAX = 5_000

/** Time limit for one command, in seconds. */
const COMMAND_S = 15

/** Milliseconds in which the node must be a voter again. This is less than the time limit for a step of a fault. */
const BACK_MS = 90_000
const BACKOFF_MS = 500

export const members: Nemesis = {
  name: 'members',
  about: 'meshmq cluster remove a node, sometimes the leader, and add it again, with its directory or an emptied one',
  notWithHosts: "an embedded node fails when it is removed, so use 'join'",
  draw(random, nodes) {
    const victim = random.pick(nodes)
    const isLeader = random.chance(0.3)
    const isEmptied = random.chance(0.5)
    const name = `remove ${isLeader ? 'the leader' : victim}, add it again${isEmptied ? ' emptied' : ''}`
    const find = async (target: FaultTarget) => (isLeader ? (await theLeader([victim]).find(target))[0]! : victim)
    return faultOf(name, random.between(AWAY_MS_MIN, AWAY_MS_MAX), find, isEmptied)
  },
  checkEffect: ({ removals = 0 }) => (removals > 0 ? undefined : 'no node was removed'),
}

/** The clusters from which a node is currently removed. Only one node of a cluster is removed at a time. */
const inProgress = new WeakSet<FaultTarget>()

function faultOf(
  name: string,
  holdMs: number,
  find: (target: FaultTarget) => Promise<string>,
  isEmptied: boolean,
): Fault {
  /** The node that may have been removed: a command that reported a failure may still take effect. */
  let away: string | undefined
  let isGone = false
  return {
    name,
    holdMs,
    async begin(target): Promise<FaultReport> {
      const node = await find(target)
      if (inProgress.has(target)) return { what: 'nothing: another change is in progress', done: {} }
      if (!target.markDamaged(node)) return { what: 'nothing: another disk is damaged', done: {} }
      inProgress.add(target)
      away = node
      const result = await target.cli(['cluster', 'remove', node, '--timeout', String(COMMAND_S)])
      isGone = result.code === 0
      return { what: `remove ${node}: ${answerOf(result)}`, done: { removals: Number(isGone) } }
    },
    async end(target) {
      if (away === undefined) return { what: '', done: {} }
      try {
        if (isEmptied && isGone) await target.whileDown(away, () => emptyDirectory(target, away!))
        const report = await addAgain(target, away)
        target.healed(away)
        return report
      } finally {
        inProgress.delete(target)
      }
    },
  }
}

/** The node must be down. */
export async function emptyDirectory(target: FaultTarget, node: string): Promise<void> {
  const folder = target.dataDir(node)
  // A disk may be mounted at the folder, so only its contents are removed.
  for (const name of await readdir(folder)) await rm(path.join(folder, name), { recursive: true, force: true })
}

/**
 * Adds the node again. Other faults may interfere, so this retries until it succeeds. Throws at the deadline.
 */
async function addAgain(target: FaultTarget, node: string): Promise<FaultReport> {
  const deadlineMs = performance.now() + BACK_MS
  for (let tries = 1; ; tries++) {
    await target.start(node)
    if (await isVoter(target, node)) return { what: `${node} is a voter`, done: {} }
    const result = await target.cli(['cluster', 'add', node, '--promote', '--timeout', String(COMMAND_S)])
    if (result.code === 0) return { what: `add ${node}: ${answerOf(result)}`, done: { additions: 1 } }
    if (performance.now() >= deadlineMs)
      throw new Error(`${node} is not a voter after ${tries} tries: ${answerOf(result)}`)
    await sleep(BACKOFF_MS)
  }
}

/** Whether the leader lists the node as a voter. */
async function isVoter(target: FaultTarget, node: string): Promise<boolean> {
  const { code, stdout } = await target.cli(['cluster', 'status', '--json'])
  if (code !== 0) return false
  const seen = JSON.parse(stdout) as { role: string; members: readonly { id: string; role: string }[] }
  return seen.role === 'leader' && seen.members.some(({ id, role }) => id === node && role === 'voter')
}
