// @needs simulation
/** Random transactions on keys of all forms, under limits, quotas, permissions and alarms. */

import { expect, it } from 'vitest'
import { frameworksOf } from '../../../../node/machine/redis/frameworks/state.ts'
import { storeOf } from '../../../../node/machine/redis/rules/key-names.ts'
import type { State } from '../../../../node/machine/state/state.ts'
import { itemsOf } from '../../../../node/redis-keyspace/values/items.ts'
import { expectEqual } from '../../../support/equal.ts'
import { fc, runs } from '../../../support/property.ts'
import { Chooser } from '../../random/draws.ts'
import { Watchers } from '../watchers.ts'
import { residentScene } from './scene.ts'
import { NAMES, randomTraffic } from './traffic.ts'

const BATCHES_MAX = 50

function rowsOf(state: State): unknown[] {
  const rows = [...(storeOf(state)?.compacted?.rows.from(0) ?? [])]
  return rows.map(({ key, offset, expiresMs, value }) => [key, offset, expiresMs, value && [...itemsOf(value)]])
}

it('A restart after each entry changes nothing, and neither does a read or a refused transaction', async () => {
  const missing = new Set([
    ...['applied', 'unmet', 'resident', 'frozen', 'Forbidden', 'LimitExceeded', 'DiskFull'],
    ...['object to list', 'object to stream', 'logged to resident', 'overrun', 'credit', 'requeue'],
    ...['long', 'long applied', 'long LimitExceeded', 'reduced applied'],
  ])
  const property = fc.property(fc.noBias(fc.nat()), (seed) => {
    const [random, scene] = [new Chooser(seed), residentScene()]
    const { machine } = scene
    const { senders, disturb, draw } = randomTraffic(random, scene)
    const forms = () => Object.values(NAMES).flatMap((names) => names.map((name) => machine.redis.formOf(name)))
    const watchers = new Watchers(machine, Object.values(NAMES).flat())
    for (let step = 0; step < 100; step++) {
      disturb(step, () => {
        const kept = machine.inspect(frameworksOf)
        if (kept.requeuedBytes.size > 0) missing.delete('requeue')
        if (kept.pushCredits.size > 0) missing.delete('credit')
        if (kept.overruns.size > 0) missing.delete('overrun')
      })
      watchers.check()
      const drawn = draw()
      const isWatched = (drawn.commands !== undefined || drawn.contents === undefined) && random.chance(0.1)
      const transaction = isWatched ? { ...drawn, conditions: [watchers.draw(random)] } : drawn
      const [rows, formsBefore] = [machine.inspect(rowsOf), forms()]
      // The twin of the world does not run this read.
      machine.redis.read(scene.client.session, [transaction], machine.wallMs)
      // With such a low limit, ordinary commands exceed their attempts.
      if (random.chance(0.05)) scene.setLimit('redisScriptUnits', random.oneOf(500, 2_000, 1e9, 1e9))
      const attempt = random.oneOf('short', 'short', 'short', 'long', 'reduced')
      const { stop, commands } = random.pick(senders).pipelineAs(attempt, transaction)
      watchers.check()
      const refusal = stop ?? commands?.[0]?.rejection
      if (refusal !== undefined) expectEqual(machine.inspect(rowsOf), rows)
      const outcome = refusal === undefined ? 'applied' : 'code' in refusal ? refusal.code : Object.keys(refusal)[0]!
      missing.delete(attempt === 'short' ? outcome : `${attempt} ${outcome}`)
      for (const [i, form] of forms().entries()) missing.delete(`${formsBefore[i]} to ${form}`)
    }
  })
  const { seed = Date.now() } = fc.readConfigureGlobal()
  for (let batch = 0; batch < BATCHES_MAX && missing.size > 0; batch++)
    await fc.assert(property, { numRuns: batch === 0 ? runs(40) : 1, seed: seed + batch, endOnFailure: true })
  expect([...missing]).toEqual([])
}, 1_800_000)
