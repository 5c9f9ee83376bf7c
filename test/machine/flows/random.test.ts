// @needs simulation
import { expect, it, onTestFinished } from 'vitest'
import type { FlowJob } from '../../../node/machine/flows/table.ts'
import { isDropped, isInOwnQueue } from '../../../node/machine/flows/tracking.ts'
import type { Queue } from '../../../node/machine/state/state.ts'
import { limits } from '../../../wire/limits.ts'
import { flowJobStates, flowOutcomes } from '../../../wire/model/flow.ts'
import { fc, fewRuns, hasAllRuns } from '../../support/property.ts'
import { randomFlows } from '../random/flows.ts'
import { randomLog, randomOf } from '../random/log.ts'
import { applyWithRestarts } from '../random/restarts.ts'
import { withRandomPipelines } from '../redis/mixed-log.ts'

const BATCHES_MAX = 100

it('Flows among all other features break no invariant, and restarts change nothing', async () => {
  const { flowJobsPerSweepMax, flowReleasesPerEntryMax } = limits
  onTestFinished(() => void Object.assign(limits, { flowJobsPerSweepMax, flowReleasesPerEntryMax }))
  Object.assign(limits, { flowJobsPerSweepMax: 3 })
  const missing = new Set<unknown>([
    ...flowJobStates,
    ...flowOutcomes,
    'a result',
    'a quota owner',
    'a purged job',
    'a job of a deleted queue',
    'a released parent',
    'a returned parent',
    'a cancelled job',
    'an error',
    'a unique root',
  ])
  const see = (job: FlowJob<Queue>) => {
    missing.delete(job.outcome ?? job.state)
    if (typeof job.result === 'object') missing.delete('a result')
    if (isDropped(job)) missing.delete(job.queue!.deleted ? 'a job of a deleted queue' : 'a purged job')
    if (job.flow.quotaOwner !== '') missing.delete('a quota owner')
    if (job.isParent && job.state !== 'blocked' && isInOwnQueue(job)) missing.delete('a released parent')
    if (job.flow.uniqueKey !== '') missing.delete('a unique root')
    if (job.mustRecheck) missing.delete('a returned parent')
    if (job.isCancelled && job.queue !== undefined) missing.delete('a cancelled job')
    if (job.error !== undefined) missing.delete('an error')
  }
  const property = fc.property(randomLog, (log) => {
    Object.assign(limits, { flowReleasesPerEntryMax: randomOf(log).oneOf(0, 1, flowReleasesPerEntryMax) })
    const draw = randomFlows(randomOf(log))
    const applied = withRandomPipelines(log, (machine, id) => {
      for (const { jobs } of machine.inspect(({ flows }) => flows.byId.values())) jobs.forEach(see)
      return draw(machine, id)
    })
    applyWithRestarts(applied, randomOf(log))
  })
  const { seed = Date.now() } = fc.readConfigureGlobal()
  for (let batch = 0; batch < BATCHES_MAX && missing.size > 0; batch++) {
    await fc.assert(property, { numRuns: batch === 0 ? fewRuns(50) : 2, seed: seed + batch, endOnFailure: true })
    if (!hasAllRuns) return
  }
  expect([...missing]).toEqual([])
}, 900_000)
