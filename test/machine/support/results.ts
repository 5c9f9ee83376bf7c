/** Compares the jobs of the machine with those of the model. */
import type { Machine } from '../../../node/machine/index.ts'
import { expectEqual } from '../../support/equal.ts'
import type { ModelQueue, ModelState, ModelValue } from '../model/state.ts'

function runningIn(model: ModelState, queue: ModelQueue) {
  return model.messages.flatMap(({ queue: own, state, attempts }) => {
    return own === queue && state.is === 'open' && state.job !== undefined
      ? [{ ...state.job, attempt: attempts + 1 }]
      : []
  })
}

export function compareResults(machine: Machine, model: ModelState): void {
  let count = 0
  for (const queue of model.queues) {
    const jobs = machine.queues.jobs(queue.name)
    expectEqual(jobs === undefined, model.settingOf(queue, 'results') === undefined)
    if (jobs === undefined) continue
    const results = (queue.results ?? []).map(({ timeMs: _, index: __, position: ___, ...job }) => job)
    count += results.length
    expectEqual(jobs.latest(Infinity).reverse(), results)
    const texts = (rows: readonly object[]) => rows.map((row) => JSON.stringify(row)).sort()
    expectEqual(
      texts(jobs.running(Infinity).map((job) => [job.session, job.sequence, job.attempt, job.value])),
      texts(runningIn(model, queue).map((job) => [job.session, job.sequence, job.attempt, job.progress])),
    )
  }
  expectEqual(machine.queues.resultTotals.count, count)
}

/** The places of the values that the log must keep. */
export function valuesOfJobs(model: ModelState): Extract<ModelValue, object>[] {
  const values = model.queues.flatMap((queue): ModelValue[] => [
    ...(queue.results ?? []).map(({ value, error }) => value ?? (error && { ...error, bytes: 0 })),
    ...runningIn(model, queue).flatMap(({ progress, value, error }) => [progress, value, error]),
  ])
  return values.filter((value) => typeof value === 'object')
}
