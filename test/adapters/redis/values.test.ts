/** Commands that need a key's value, after other commands on the key. */
import { expect, it } from 'vitest'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { errorOf, newKey, redisAt, repliesOf, useCluster } from './cluster.ts'

const mesh = useCluster()

/** Sends commands on one key together, each as words without the key. An error is its first word. */
async function replies(mode: 'multi' | 'pipeline', key: string, ...commands: string[]): Promise<unknown[]> {
  const batch = redisAt(mesh())[mode](commands.map((each) => each.split(' ').toSpliced(1, 0, key)))
  return repliesOf(await batch.exec())!
}

const MODES = ['multi', 'pipeline'] as const

it.for(MODES)('In a %s, a command sees whether EXPIRE 0 has deleted the key', async (mode) => {
  const cases: [before: string, commands: string[], count: number][] = [
    ['set 5', ['expire 0'], 1],
    ['set 5', ['expire 0 GT'], 6],
    ['set 5', ['expire 0 LT'], 1],
    ['set 5', ['expire 0 XX'], 6],
    ['set 5', ['expire 0 NX'], 1],
    ['set 5 EX 900', ['expire 0 NX'], 6],
    ['set 5 EX 900', ['set 7 KEEPTTL', 'expire 0 XX LT'], 1],
    ['set 5 EX 900', ['set 7', 'expire 0 XX'], 8],
    ['set 5', ['expire 900', 'expire 0 XX'], 1],
    ['set 5', ['expire 900 GT', 'expire 0 XX'], 6],
    ['set 5', ['incr', 'expire 900 NX', 'expire 0 NX'], 7],
    ['set 5 EX 900', ['persist', 'expire 0 XX'], 6],
  ]
  for (const [before, commands, count] of cases) {
    const key = newKey()
    await replies(mode, key, before)
    expect([before, commands, (await replies(mode, key, ...commands, 'incr')).at(-1)]).toEqual([
      before,
      commands,
      count,
    ])
  }
})

it.for(MODES)('In a %s, no command sees the value of a SET that has failed', async (mode) => {
  const [list, declared] = [newKey(), newKey()]
  await replies(mode, list, 'rpush a')
  for (const command of ['getdel', 'set w NX GET', 'incr']) {
    const replied = replies(mode, list, 'set v', command)
    if (mode === 'multi') await expect(replied).rejects.toThrow(/^EXECABORT/)
    else expect(await replied).toEqual(['REFUSED', 'WRONGTYPE'])
  }
  await closeAfterTest(await mesh().client('n1'))
    .queue(declared)
    .declare()
  expect(await replies(mode, declared, 'set v', 'getdel')).toEqual(['OK', 'v'])
  expect(await replies(mode, declared, 'del', 'set v', 'getdel')).toEqual([0, 'OK', 'v'])
  expect(await replies(mode, list, 'del', 'set v', 'getdel')).toEqual([1, 'OK', 'v'])
})

it.for(MODES)('In a %s, counters go down, and a TTL is set and removed', async (mode) => {
  const key = newKey()
  const commands = ['persist', 'psetex 900000 5', 'decr', 'decrby 6', 'persist', 'persist', 'ttl', 'unlink', 'decr']
  expect(await replies(mode, key, ...commands)).toEqual([0, 'OK', 4, -2, 1, 0, -1, 1, -1])
  expect(await replies(mode, key, 'decrby -9223372036854775808', 'psetex 0 v', 'get')).toEqual(['ERR', 'ERR', '-1'])
  expect(await replies(mode, newKey(), 'rpush a', 'persist', 'unlink')).toEqual([1, 0, 1])
})

it.for(MODES)('In a %s, several fields of a hash are set and read, and one counts', async (mode) => {
  const commands = [
    'hmset a 1 b x',
    'hmset c 3',
    'hincrby a 4',
    'hincrby d -2',
    'hincrby b 1',
    'hexists b',
    'hexists e',
  ]
  expect(await replies(mode, newKey(), ...commands, 'hmget a e c')).toEqual([
    ...['OK', 'OK', 5, -2, 'ERR', 1, 0],
    ['5', null, '3'],
  ])
})

it('A command that needs the value of a key after a change of its list waits in a pipeline, and fails a transaction on a queue', async () => {
  const key = newKey()
  expect(await replies('pipeline', key, 'rpush a b', 'lrem 0 a', 'lpop', 'incr')).toEqual([2, 1, 'b', 1])
  expect(await replies('multi', newKey(), 'rpush a b', 'lpop', 'incr')).toEqual([2, 'a', 'WRONGTYPE'])
  const list = newKey()
  await redisAt(mesh()).rpush(list, 'old')
  expect(await errorOf(replies('multi', list, 'rpush a b', 'lpop', 'incr'))).toMatch(
    /^EXECABORT.*cannot follow another change/,
  )
  expect(await redisAt(mesh()).lrange(list, 0, -1)).toEqual(['old'])
})
