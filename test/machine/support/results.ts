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
    const jobs = machine.jobs(queue.name)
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
  expectEqual(machine.resultTotals.count, count)
}

/** Expects that a checkpoint keeps every value of a job in the log. */
export function expectResultReferences(machine: Machine, model: ModelState): void {
  const values = model.queues.flatMap((queue): ModelValue[] => [
    ...(queue.results ?? []).map(({ value }) => value),
    ...runningIn(model, queue).flatMap(({ progress, value, error }) => [progress, value, error]),
  ])
  const needed = values.filter((value) => typeof value === 'object')
  if (needed.length === 0) return
  const checkpoint = machine.checkpoint()
  for (const _ of checkpoint.chunks());
  const isLive = ({ index, position }: (typeof needed)[number]) =>
    checkpoint
      .references()
      .messages(index)
      .some(([at, count]) => position >= at && position < at + count)
  expectEqual(
    needed.filter((value) => !isLive(value)),
    [],
  )
}
