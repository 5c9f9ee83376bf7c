/** Debounced jobs that have lost their dedup id to a successor, in the reference model. */
import type { ModelMessage, ModelState } from './state.ts'

function supersededBy(model: ModelState, id: string): ModelMessage[] {
  return model.messages.filter(({ debounced, holds }) => debounced?.id === id && holds === undefined)
}

/** The job loses its dedup id. Beyond 16 superseded jobs of an id, it becomes an ordinary message. */
export function supersede(model: ModelState, job: ModelMessage): void {
  if (supersededBy(model, job.holds!.id).length >= 16) job.debounced = undefined
  job.holds = undefined
}

export function noteSuccessor(model: ModelState, job: ModelMessage): void {
  if (job.debounced !== undefined && job.state.is === 'ready') model.readySuccessors.push(job)
}

function waitsBehind(successor: ModelMessage, { debounced, holds, key }: ModelMessage): boolean {
  if (debounced === undefined || holds !== undefined || successor.debounced === undefined) return false
  return successor.holds?.id === debounced.id && successor.key === key && successor.state.is === 'ready'
}

export function blocksSuccessor(model: ModelState, job: ModelMessage): boolean {
  return model.messages.some((each) => waitsBehind(each, job) && !model.readySuccessors.includes(each))
}

/** For each successor that has just become ready, the oldest failed job that waits ahead of it. */
export function failedAheadOfSuccessors(model: ModelState): ModelMessage[] {
  const byAge = (a: ModelMessage, b: ModelMessage) => a.index - b.index || a.position - b.position
  const successors = model.readySuccessors.splice(0).filter((each) => model.messages.includes(each))
  const isFailed = ({ failures, state }: ModelMessage) => failures > 0 && state.is !== 'open'
  return successors
    .flatMap((each) => model.messages.filter((job) => isFailed(job) && waitsBehind(each, job)).sort(byAge)[0] ?? [])
    .sort(byAge)
}
