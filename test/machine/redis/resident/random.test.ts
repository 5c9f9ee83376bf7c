/** Random transactions on keys of all forms, under limits, quotas, permissions and alarms. */

import { expect, it } from 'vitest'
import { itemsOf } from '../../../../node/keyspace/values/items.ts'
import { residentOf } from '../../../../node/machine/redis/resident/state.ts'
import { storeOf } from '../../../../node/machine/redis/rules/key-names.ts'
import type { State } from '../../../../node/machine/state/state.ts'
import { expectEqual } from '../../../support/equal.ts'
import { fc, runs } from '../../../support/property.ts'
import { Chooser } from '../../random/draws.ts'
import { RandomRedisClient } from '../client.ts'
import { call, lpush, script } from './commands.ts'
import { residentScene } from './scene.ts'

const NAMES = { values: ['own.v', 'w', 'own.celery-task-meta-1'], lists: ['own.l', 'own.m'], streams: ['own.s', 't'] }
const BATCHES_MAX = 50

function rowsOf(state: State): unknown[] {
  const rows = [...(storeOf(state)?.compacted?.rows.from(0) ?? [])]
  return rows.map(({ key, offset, expiresMs, value }) => [key, offset, expiresMs, value && [...itemsOf(value)]])
}

it('A restart after each entry changes nothing, and neither does a read or a refused transaction', () => {
  const missing = new Set([
    ...['applied', 'resident', 'frozen', 'Forbidden', 'LimitExceeded', 'DiskFull'],
    ...['object to list', 'object to stream', 'logged to resident', 'overrun', 'credit', 'requeue'],
  ])
  const property = fc.property(fc.noBias(fc.nat()), (seed) => {
    const [random, scene] = [new Chooser(seed), residentScene()]
    const { world, machine } = scene
    const client = new RandomRedisClient(random, machine, NAMES)
    const senders = [scene, scene.login('ann', { diskBytes: random.oneOf(500, 5_000) })]
    const forms = () => Object.values(NAMES).flatMap((names) => names.map((name) => machine.redis.formOf(name)))
    if (random.chance(0.3)) scene.setLimit('redisKeys', 5)
    if (random.chance(0.3)) scene.configure('own.queue:a', { maxLength: 0, overflow: 'reject' })
    for (let step = 0; step < 100; step++) {
      if (random.chance(0.05)) scene.setAlarm(random.oneOf('none', 'none', 'high', 'critical'))
      if (random.chance(0.1)) world.advance(random.oneOf(1, 600, 2_000))
      if (random.chance(0.05)) {
        // As a worker does, lock or register, pop a task, record it, and then schedule and enqueue a retry.
        const worker = random.pick(senders)
        worker.run(
          random.oneOf('SET own.unacked_mutex a NX PX 1000', 'DEL own.unacked_mutex', `SADD own.rq:workers ${step}`),
        )
        worker.push('own.tasks')
        worker.send({ operations: [{ type: 'pop', name: 'own.tasks', end: 'left', max: 1 }] })
        worker.run(`HSET own.hash ${step} ${'x'.repeat(500)}`, `ZADD own.zset 1 ${step}`)
        const [schedule, queue] = random.oneOf(['retry', 'queue:a'], ['huey.schedule.a', 'huey.redis.a'])
        const job = () => `{"queue":"a","jid":${random.oneOf(1, 2)}}`
        worker.run(`ZADD own.${schedule} 1 ${job()}`)
        if (random.chance(0.5)) worker.run(script(call(`ZPOPMIN own.${schedule} 2`)))
        if (random.chance(0.1)) world.advance(15 * 60_000)
        worker.send(lpush(`own.${queue}`, job()))
        // With this set, the push is a requeue.
        worker.run(random.oneOf('SADD own.queues a', 'DEL own.queues'))
        worker.push('own.queue:a')
        if (machine.inspect((state) => residentOf(state).requeuedBytes.size > 0)) missing.delete('requeue')
        worker.send({ operations: [{ type: 'pop', name: 'own.queue:a', end: 'left', max: 1 }] })
        if (machine.inspect((state) => residentOf(state).pushCredits.size > 0)) missing.delete('credit')
        if (machine.inspect((state) => residentOf(state).overruns.size > 0)) missing.delete('overrun')
      }
      const transaction = random.chance(0.3) ? client.transaction() : client.residentTransaction()
      const [rows, formsBefore] = [machine.inspect(rowsOf), forms()]
      // The twin of the world does not run this read.
      machine.redis.read(scene.client.session, [transaction], machine.wallMs)
      const { stop, commands } = random.pick(senders).pipeline(transaction)
      const refusal = stop ?? commands?.[0]?.rejection
      if (refusal !== undefined) expectEqual(machine.inspect(rowsOf), rows)
      missing.delete(refusal === undefined ? 'applied' : 'code' in refusal ? refusal.code : Object.keys(refusal)[0]!)
      for (const [i, form] of forms().entries()) missing.delete(`${formsBefore[i]} to ${form}`)
    }
  })
  const { seed = Date.now() } = fc.readConfigureGlobal()
  for (let batch = 0; batch < BATCHES_MAX && missing.size > 0; batch++)
    fc.assert(property, { numRuns: batch === 0 ? runs(40) : 1, seed: seed + batch, endOnFailure: true })
  expect([...missing]).toEqual([])
}, 1_800_000)
