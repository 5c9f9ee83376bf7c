/**
 * A rolling restart, as an operator would do it: one node at a time gets SIGTERM and is restarted, but only when all
 * nodes are ready. If another fault keeps a node from getting ready, the rolling restart ends there.
 */
import type { Fault, FaultReport, FaultTarget, Nemesis } from '../nemesis.ts'

/** Time limit for a node to get ready while other faults are active. */
const READY_MS = 15_000

export const rolling: Nemesis = {
  name: 'rolling',
  about: 'SIGTERM and start one node after the other, waiting until all are ready',
  draw: (random, nodes) => faultOf(random.shuffle(nodes)),
  checkEffect: ({ restarts = 0 }) => (restarts > 0 ? undefined : 'no node was restarted'),
}

/** Clusters with a rolling restart in progress. A cluster has only one at a time. */
const inProgress = new WeakSet<FaultTarget>()

function faultOf(order: readonly string[]): Fault {
  let stopped: string | undefined
  return {
    name: `rolling restart ${order}`,
    holdMs: 0,
    async begin(target): Promise<FaultReport> {
      if (inProgress.has(target)) return { what: 'nothing: another rolling restart is in progress', done: {} }
      inProgress.add(target)
      try {
        return await round(target, order, (node) => (stopped = node))
      } finally {
        inProgress.delete(target)
      }
    },
    async end(target) {
      if (stopped === undefined) return { what: '', done: {} }
      await target.start(stopped)
      return { what: `started ${stopped}`, done: {} }
    },
  }
}

/** `down` is called with the node that is down at the moment. */
async function round(
  target: FaultTarget,
  order: readonly string[],
  down: (node: string | undefined) => void,
): Promise<FaultReport> {
  let restarts = 0
  for (const node of order) {
    const late = await firstLate(target)
    if (late !== undefined) return { what: `given up after ${restarts}: ${late} is not ready`, done: { restarts } }
    down(node)
    await target.stop(node)
    await target.start(node)
    down(undefined)
    restarts++
  }
  return { what: `restarted ${order}`, done: { restarts } }
}

async function firstLate(target: FaultTarget): Promise<string | undefined> {
  const ready = await Promise.all(target.nodes.map((node) => target.ready(node, READY_MS)))
  return target.nodes.find((_, i) => !ready[i])
}
