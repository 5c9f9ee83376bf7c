/** Compares the table of flows with the queues, and recounts its counters. */

import { rangeOfHandle } from '../../../node/machine/delivery/waiting.ts'
import { pendingTest } from '../../../node/machine/flows/returns.ts'
import type { FlowJob } from '../../../node/machine/flows/table.ts'
import { isBlocked, isBlockedAgain, isDropped } from '../../../node/machine/flows/tracking.ts'
import type { Consumer, Queue, State } from '../../../node/machine/state/state.ts'

const states = {
  ready: 'waiting',
  possiblePoison: 'waiting',
  retrying: 'delayed',
  pending: 'delayed',
  blocked: 'blocked',
}

export function* flowViolations(state: State, consumers: Iterable<Consumer>): Iterable<string> {
  const { flows, queues } = state
  const all = [...flows.byId.values()].flatMap(({ jobs }) => jobs)
  if (all.length !== flows.jobs || flows.unblocked.length > 0) yield 'the totals of the flows'
  if (all.filter(({ slot }) => slot >= 0).length !== flows.due.size) yield 'a job of an ended flow is due'
  for (const queue of queues.values()) {
    const own = all.filter((job) => job.queue === queue)
    const isListed = queue.flowJobs?.size === (own.length || undefined) && own.every((job) => queue.flowJobs!.has(job))
    if (!isListed || own.filter(isBlocked).length !== queue.backlog.blocked) yield `the jobs of '${queue.name}'`
  }
  const running = new Set<unknown>()
  for (const { open, queue } of all.length > 0 ? consumers : []) {
    for (let row = open.startRow; row < open.endRow; row++)
      if (open.isOpen(row)) running.add(flows.at(queue, open.rangeAt(row, row + 1)))
  }
  for (const { id, jobs, active, resultBytes } of flows.byId.values()) {
    const bytes = jobs.reduce((sum, { result }) => sum + (typeof result === 'object' ? result.bytes : 0), 0)
    if (active === 0 || active !== jobs.filter((job) => job.keepsFlow).length || bytes !== resultBytes)
      yield `flow ${id}`
    const isIdle = (job: FlowJob<Queue>) => isBlockedAgain(job) && job.slot < 0 && !job.findChild(pendingTest(state))
    if (
      (jobs.some(isDropped) ||
        (jobs.some(isIdle) &&
          [...state.redrives.values()].every(
            ({ isDone, isMove }) => isDone || (isMove && !state.rules.resumesFlows),
          ))) &&
      flows.sweeps < (id > flows.sweptId ? 1 : 2)
    )
      yield `no sweep will reach flow ${id}`
    for (const job of jobs)
      for (const problem of problemsOf(job, running.has(job), state.rules.resumesFlows))
        yield `job ${job.number} of flow ${id} ${problem}`
  }
}

function* problemsOf(job: FlowJob<Queue>, isRunning: boolean, resumesFlows: boolean): Iterable<string> {
  const { queue, handle, outcome, continues } = job
  const found = handle && queue?.backlog.find(rangeOfHandle(handle), handle)
  if (isDropped(job)) {
    if (found || (isRunning && !queue!.deleted)) yield 'counts as dropped, but is in its queue'
    return
  }
  const state = isRunning ? 'running' : found && states[found.is]
  if (queue === undefined ? outcome === undefined : queue.deleted || state !== job.state)
    yield `is ${state}, not ${job.state}`
  const children = job.flow.jobs.slice(job.number, job.end).filter(({ parent }) => parent === job)
  const unfinished = children.filter((child) => child.outcome === undefined).length
  const mustFail = !continues && children.some((child) => (child.outcome ?? 'completed') !== 'completed')
  if (unfinished !== job.unfinished) yield 'miscounts its children'
  if (isBlocked(job) && !isBlockedAgain(job) && job.slot < 0 && (unfinished === 0 || mustFail)) yield 'is stuck'
  // A consumer may have a parent while a child returns, or from before the upgrade to machine version 7.
  const isReleased = !isBlocked(job) && !(isRunning && job.mustRecheck)
  if (isReleased && outcome === undefined && (unfinished > 0 || mustFail)) yield 'was released too early'
  if (resumesFlows && outcome !== undefined && found && !found.range.metadata?.isDead) yield 'has ended, but is queued'
  if (job.isCancelled && found) yield 'is cancelled, but is queued'
  if (job.failedChild > 0 && job.flow.jobs[job.failedChild]!.outcome === undefined)
    yield 'blames a child that has not ended'
  if (job.nextRemoval > 0 && job.slot < 0) yield 'does not finish removing its descendants'
}
