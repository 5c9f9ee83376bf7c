/** Transactions that share a pipeline must behave as if each had its own. */

import { expect, it } from 'vitest'
import { Machine } from '../../../../node/machine/index.ts'
import { storeOf } from '../../../../node/machine/redis/rules/key-names.ts'
import { sha1Of } from '../../../../node/redis-keyspace/lua/libraries/redis.ts'
import { fc, runs } from '../../../support/property.ts'
import { World } from '../../support/world.ts'
import { type Command, call, multi, script } from './commands.ts'
import { residentScene } from './scene.ts'

const KEYS = ['own.a', 'own.b', 'own.c']
const TEMPLATES =
  'SET K 1,SET K 2 PX 500,INCR K,GET K,DEL K,HSET K f v,HDEL K f,RPUSH K x,LPOP K,ZADD K 1 m,ZPOPMIN K,PTTL K,TYPE K,XADD K * f v,DBSIZE'
const direct = KEYS.flatMap((key) => TEMPLATES.replaceAll('K', key).split(','))
const scripts = KEYS.map((key) => script(call('PUBLISH own.news x'), `return ${call(`INCR ${key}`)}`))
const command = fc.oneof(
  { weight: 30, arbitrary: fc.constantFrom<Command>(...direct) },
  { weight: 6, arbitrary: fc.constantFrom(...scripts.flatMap((each) => [each, `EVALSHA ${sha1Of(each[1]!)} 0`])) },
  { weight: 1, arbitrary: fc.constant('SET forbidden 1') },
)

function outcomeOf(pipelines: readonly Command[][][], keysMax = 100) {
  const { machine, login, run, setLimit } = residentScene(new World(new Machine()))
  run('SET first 1')
  setLimit('redisKeys', keysMax)
  const { pipeline, read } = login('ann')
  const results = pipelines.flatMap((each) => pipeline(...each.map((commands) => multi(...commands))).commands!)
  return {
    results: results.map((each) => ({ ...each, wakes: undefined })),
    keys: KEYS.map((key) => [
      machine.redis.formOf(key),
      read(`GET ${key}`, `LLEN ${key}`, `XLEN ${key}`, `PTTL ${key}`),
    ]),
    calls: machine.redis.scriptCosts().map(({ calls }) => calls),
    published: machine.inspect(({ totals }) => totals.published),
  }
}

it('Replies, keys and counts are the same as with one pipeline for each transaction', async () => {
  const pipeline = fc.array(fc.array(command, { minLength: 1, maxLength: 2 }), { minLength: 4, maxLength: 12 })
  const property = fc.property(
    fc.array(pipeline, { minLength: 3, maxLength: 6 }),
    fc.constantFrom(3, 100),
    (all, keysMax) => {
      const singly = all.flat().map((each) => [each])
      expect(outcomeOf(all, keysMax)).toEqual(outcomeOf(singly, keysMax))
    },
  )
  await fc.assert(property, { numRuns: runs(400) })
})

it('A key that many transactions change is written once', () => {
  const { machine, pipeline, run } = residentScene()
  run('SET count 0')
  const { commands } = pipeline(...Array(50).fill(multi('INCR count')))
  expect(commands!.map((each) => Number(each!.replies[0]))).toEqual(Array.from({ length: 50 }, (_, i) => i + 1))
  expect(machine.inspect((state) => storeOf(state)!.compacted!.get('count')!.offset)).toBe(1)
})

it('A limit refuses only the transactions beyond it, and a long script is not held to the limit of a batch', () => {
  const { pipeline, run, setLimit } = residentScene()
  run('SET a 1')
  setLimit('redisKeys', 2)
  const codes = (...all: Command[]) =>
    pipeline(...all.map((each) => multi(each))).commands!.map((each) => each!.rejection?.code)
  expect(codes('SET b 1', 'SET c 1', 'INCR a')).toEqual([undefined, 'LimitExceeded', undefined])
  expect(codes('INCR a', script('for i = 1, 3e6 do end', call('INCR a')))).toEqual([undefined, undefined])
  expect(run('MGET a b c')).toEqual([['4', '1', null]])
})
