// @needs simulation
import { expect, it } from 'vitest'
import type { Machine } from '../../node/machine/index.ts'
import { fc, fewRuns } from '../support/property.ts'
import { directedAt } from './random/directed.ts'
import { randomOf } from './random/log.ts'
import { applyWithRestarts, logAndUpgrades } from './random/restarts.ts'
import { applyToBoth } from './support/beside-model.ts'

/** Undirected logs spend little time in the newest version, which alone has the promises of model/safe-defaults.ts. */
const WANTED = [
  'a message waits for its delayed exchange',
  'a schedule has lost its owner',
  'command pauseSchedule',
  'command resumeSchedule',
]

it('Random logs lose no confirmed message, failed message or schedule by default, through restarts', async () => {
  let waiting = 0
  const property = fc.property(logAndUpgrades, (drawn) => {
    const { log, upgrades } = directedAt(WANTED, drawn)
    const count = (machine: Machine) => {
      waiting += machine.queues.stats('meshmq.delayed')?.delayed ?? 0
    }
    const applied = applyToBoth(log, count, upgrades)
    applyWithRestarts(applied, randomOf(drawn.log))
  })
  await fc.assert(property, { numRuns: fewRuns(100) })
  expect(waiting).toBeGreaterThan(0)
}, 1_800_000)
