/** Customers whose stalled private queues fill a publisher's quota, in the reference model. */

import { sumOf } from './capacity.ts'
import { CUSTOMERS, isCustomer } from './principals.ts'
import { isOf, roomOf } from './quotas.ts'
import { backlogs, close } from './sessions.ts'
import type { ModelQueue, ModelSession, ModelState } from './state.ts'

/** The model does not count these, and takes them from the machine as they were after the last entry. */
export type CountersOf = (queue: string) => { readonly published: number; readonly settled: number }

export function endSlowConsumers(model: ModelState, previousMs: number, countersOf: CountersOf): void {
  if (model.machineVersion < 11 || Math.floor(previousMs / 1000) === Math.floor(model.timeMs / 1000)) return
  const queues = model.queues.filter(({ owner }) => isCustomer(owner?.user ?? ''))
  const stalled = new Set(
    queues.filter((each) => isStalled(model, each, previousMs, countersOf)).map((each) => each.owner!),
  )
  if (stalled.size === 0) return
  const ended: ModelSession[] = []
  for (const quota of ['diskBytes', 'queuedMessages'] as const) {
    for (const publisher of [...model.users.map(({ name }) => name), ...CUSTOMERS].sort()) {
      const heldBy = (session: ModelSession) =>
        sumOf(
          model.messages.map(({ queue, usage, isDead }) => {
            if (queue.owner !== session || !usage?.bytes || usage.isReceived) return 0
            if (usage.quotaOwner === session.user || !isOf(publisher, usage.quotaOwner)) return 0
            return quota === 'diskBytes' ? usage.bytes : Number(!(isDead && usage.leavesQueued))
          }),
        )
      const room = roomOf(model, publisher, quota)
      const left = [...stalled].filter((each) => !ended.includes(each))
      left.sort((a, b) => heldBy(b) - heldBy(a) || a.id - b.id)
      while (sumOf(left.map(heldBy)) > room + sumOf(ended.map(heldBy))) ended.push(left.shift()!)
    }
  }
  for (const session of ended) close(model, session, 'slowConsumer')
}

function isStalled(model: ModelState, queue: ModelQueue, previousMs: number, countersOf: CountersOf): boolean {
  const { published, settled } = countersOf(queue.name)
  const due = Math.min(model.messages.filter((each) => each.queue === queue).length, published - settled)
  const ms = Math.max(previousMs, backlogs.get(queue)?.ms ?? previousMs)
  if (due <= 0 || settled >= (backlogs.get(queue)?.end ?? 0)) backlogs.delete(queue)
  return due > 0 && model.timeMs - backlogs.getOrInsert(queue, { ms, end: settled + due }).ms >= 5000
}
