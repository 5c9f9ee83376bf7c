/** A transaction that has met a key on disk runs on with placeholders, to name the other keys that it needs. */
import { expect, it } from 'vitest'
import { drawCommand } from '../../../redis-keyspace/draw.ts'
import { fc, runs } from '../../../support/property.ts'
import { Chooser } from '../../random/draws.ts'
import { call, multi, script } from './commands.ts'
import { residentScene } from './scene.ts'

/** Each type has a key in memory, and the types that can be on disk have two keys there. */
function sceneOfAllForms(version?: number) {
  const scene = residentScene(undefined, version)
  for (const n of [1, 2]) {
    scene.push(`list${n}`, 5)
    scene.send({ operations: [{ type: 'append', name: `stream${n}`, count: 2, creates: true }] })
    scene.send({ operations: [{ type: 'put', name: `value${n}`, count: 1 }] })
  }
  scene.run('SET value0 7', 'HSET hash a 1', 'SADD set a', 'ZADD zset 1 a', 'RPUSH list0 a', 'XADD stream0 1-1 a 1')
  return scene
}
const KEYS = [...['value', 'list', 'stream'].flatMap((form) => [0, 1, 2].map((n) => form + n)), 'hash', 'set', 'zset']

it('The stop names the keys in the order of their use, and machine version 7 names only the first', () => {
  const uses = script(
    ...['MGET value0 value2 value1', 'LPOP list2', 'DEL set list1', 'XTRIM stream1 MAXLEN 0'].map(call),
  )
  expect(sceneOfAllForms().run(uses)).toEqual({ resident: 'value2', others: ['value1', 'list2', 'list1', 'stream1'] })
  expect(sceneOfAllForms(7).run(uses)).toEqual({ resident: 'value2' })
})

it('A loop that never ends with placeholders costs little, also in a long attempt', () => {
  const { attempt, machine } = sceneOfAllForms()
  expect(attempt('long', script(`while ${call('GET value1')} do end`))).toEqual({ resident: 'value1' })
  expect(machine.redis.scriptCosts()[0]!.units).toBeLessThan(100_000)
})

it('No command fails on a placeholder, and the first missing key is the one that version 7 names', async () => {
  const [current, earlier] = [sceneOfAllForms(), sceneOfAllForms(7)]
  const dump = multi('GET value0', 'HGETALL hash', 'LRANGE list0 0 -1', 'XRANGE stream0 - +', 'DBSIZE')
  const before = current.send(dump)
  let guesses = 0
  const property = fc.property(fc.noBias(fc.nat()), (seed) => {
    const random = new Chooser(seed)
    const draw = () => drawCommand(random, { keys: KEYS.map(() => random.pick(KEYS)), garbage: 0.05 })
    const first = random.oneOf('GET value1', 'LPOP list1', 'DEL stream1')
    // The reads make the keys in memory available as placeholders.
    const used = random.chance(0.7) ? dump.commands!.map(({ args }) => args) : []
    const transaction = multi(...used, first, ...Array.from({ length: 30 }, draw))
    const { others = [], ...stop } = current.send(transaction) as { others?: string[] }
    expect([stop, current.send(dump)]).toEqual([earlier.send(transaction), before])
    guesses += others.length
  })
  await fc.assert(property, { numRuns: runs(300) })
  expect(guesses).toBeGreaterThan(0)
})
