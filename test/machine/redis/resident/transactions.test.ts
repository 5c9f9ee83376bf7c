// @needs large-state
/** Raw commands and scripts apply once, at the time of their entry, and either completely or not at all. */

import { describe, expect, it } from 'vitest'
import { encodeEntry, readStamp } from '../../../../node/machine/entry/entry.ts'
import { viewOf } from '../../../../wire/frame.ts'
import type { Operation } from '../../../../wire/redis/operations.ts'
import { encodeFrame, WALL_AHEAD_MS } from '../../support/frames.ts'
import { typesOf, World } from '../../support/world.ts'
import { pipelineResultOf } from '../client.ts'
import { call, multi, script } from './commands.ts'
import { outcomeOf, residentScene } from './scene.ts'

const push: Operation = { type: 'push', name: 'own.jobs', end: 'left', count: 1 }
const MIB = 1024 * 1024
/** Each read of a string of 1 MiB costs over 1 % of a script's budget, and takes no time. */
const [LARGE, READ_LARGE] = [`SETRANGE large ${MIB - 1} x`, `MGET${' large'.repeat(18)}`]

it('A resent frame applies once', () => {
  const { world, frameOf, read } = residentScene()
  const frame = frameOf(multi('INCR n', script(call('INCR n'))))
  world.apply(frame, frame)
  expect(pipelineResultOf(world.apply(frame))).toBeUndefined()
  expect(read('GET n')).toEqual(['2'])
})

describe('A read on a replica', () => {
  it.for([
    ['a key', 'PEXPIRE h 100'],
    ['a field', 'HPEXPIRE h 100 FIELDS 1 f'],
  ] as const)('leaves the expiry of %s to the log', ([, expiry]) => {
    const { world, run, read } = residentScene()
    const reads = ['HGET h f', ['EVAL_RO', `return ${call('HGET h f')}`, '0']]
    run('HSET h f 1', expiry, ...reads)
    world.timeMs += 98
    expect(read(...reads)).toEqual(['1', '1'])
    world.timeMs += 2
    for (const command of reads) expect(read(command)).toEqual({ needsLog: true })
    expect(run(...reads, 'EXISTS h')).toEqual([null, null, 0])
  })

  it('never changes the state', () => {
    const { machine, run, read } = residentScene()
    const writing = script(call('SET k 2'))
    run(writing, 'SET k 1')
    const hash = machine.stateHash()
    for (const command of ['SET k 2', writing, ['EVAL_RO', 'return "not stored"', '0']])
      expect(read(command)).toEqual({ needsLog: true })
    expect(read(writing.with(0, 'EVAL_RO'))).toEqual([expect.stringContaining('Write commands are not allowed')])
    expect(machine.stateHash()).toBe(hash)
  })
})

it('TIME, TTLs and stream ids come from the entry', () => {
  const { world, run } = residentScene()
  world.timeMs = 2_345
  const nowMs = WALL_AHEAD_MS + 2_345
  const time = [`${Math.floor(nowMs / 1000)}`, '345000']
  const calls = ['TIME', 'XADD s * f 1', 'PEXPIRE s 50', 'PEXPIRETIME s', 'XADD s * f 2', 'TIME'].map(call)
  expect(run(script(`return {${calls}}`))).toEqual([[time, `${nowMs}-0`, 1, nowMs + 50, `${nowMs}-1`, time]])
})

it('An expired field is removed by its timer, or by the next command if the wall clock jumps ahead', () => {
  const { world, run, read, frameOf } = residentScene()
  run('HSET h a 1 b 2 c 3', 'HEXPIRE h 1 FIELDS 1 a', 'HEXPIRE h 9 FIELDS 1 b')
  world.advance(1_000)
  expect(read('HLEN h')).toEqual([2])
  const stamp = readStamp(viewOf(world.entries.at(-1)!))
  const wallMs = stamp.wallMs + 8_000
  const entry = encodeEntry({ ...stamp, wallMs, clockMs: wallMs }, [encodeFrame(frameOf(multi('HKEYS h')))])
  expect(outcomeOf(pipelineResultOf(world.applyBytes(entry))!)).toEqual([['c']])
})

it('Random choices differ between transactions, and agree between nodes', () => {
  const { run, pipeline } = residentScene()
  run('SADD s a b c d e f')
  const draw = multi('SRANDMEMBER s -20')
  const results = [pipeline(draw, draw), pipeline(draw)].flatMap(({ commands }) => commands!)
  expect(new Set(results.map((each) => `${each!.replies}`)).size).toBe(3)
})

it.for(["error('stop')", call('SADD before x')])('The error of %s keeps the earlier writes', (failing) => {
  const { run, read } = residentScene()
  const replies = run(script(call('SET before 1'), failing, call('SET after 1')), 'SET next 1')
  expect(replies).toEqual([expect.stringMatching(/stop|WRONGTYPE/), 'OK'])
  expect(read('MGET before after next')).toEqual([['1', null, '1']])
})

describe('A transaction is undone', () => {
  const refusal = (code: string, text: string) => ({ code, message: expect.stringContaining(text) })
  const causes = [
    ['the work limit', 'while true do end', refusal('LimitExceeded', 'work units')],
    [
      'the work limit of a script that keeps writing',
      "while true do redis.pcall('DEL', 'own.x') for i = 1, 1e6 do end end",
      refusal('LimitExceeded', '100000000 work units'),
    ],
    [
      'the limit on new values',
      "for i = 1, 99 do redis.pcall('SETRANGE', 'own.' .. i, 1e6, 'x') end",
      refusal('LimitExceeded', 'bytes of new values'),
    ],
    [
      'the memory for the names of missing keys',
      "local name = 'own.' .. ('k'):rep(8000) for i = 1, 1e4 do redis.pcall('DEL', name .. i) end",
      refusal('LimitExceeded', 'bytes of new values'),
    ],
    [
      'the memory for replaced fields',
      "local value = ('x'):rep(1e6) for i = 1, 99 do redis.pcall('HSET', 'own.hash', 'f', value) end",
      refusal('LimitExceeded', 'bytes of new values'),
    ],
    ['a key that is too long', call(`GET own.${'k'.repeat(9_000)}`), refusal('Validation', 'too long')],
    ['a quota', "redis.pcall('SET', 'own.large', ('x'):rep(9000))", refusal('LimitExceeded', 'quota')],
    ['an undeclared key without permission', "redis.pcall('GET', 'secret')", { code: 'Forbidden', subject: 'secret' }],
    ['a channel without permission', "redis.pcall('PUBLISH', 'secret', 1)", { code: 'Forbidden', subject: 'secret' }],
    ['a queue that must be converted', "redis.pcall('LPOP', 'own.queue')", { resident: 'own.queue' }],
  ] as const

  it.for(causes)('by %s, also under pcall and with operations on queues', ([, cause, expected]) => {
    const { machine, login } = residentScene(new World())
    const ann = login('ann', { diskBytes: 5_000 })
    ann.push('own.queue')
    ann.run('RPUSH own.l a b', 'HSET own.h f 1', 'ZADD own.z 1 a', 'SADD own.s a', 'XADD own.x 1 f 1', 'SET own.k 1')
    const reads = ['LLEN own.l', 'HGET own.h f', 'ZCARD own.z', 'SCARD own.s', 'XLEN own.x', 'TTL own.k', 'DBSIZE']
    const writes = ['LPOP own.l', 'HSET own.h f 2', 'ZPOPMIN own.z', 'SADD own.s b', 'XADD own.x 2 f 1']
    const lines = [...writes, 'PUBLISH own.news 1'].map(call)
    for (const [last, operations] of [
      [cause, []],
      [`pcall(function() ${cause} end)`, [push]],
    ] as const) {
      const { commands, stop } = ann.pipelineAs('reduced', {
        ...multi('EXPIRE own.k 9', script(...lines, last)),
        operations,
      })
      expect(stop ?? commands![0]!.rejection).toMatchObject(expected)
      expect(commands?.[0]?.published).toBeUndefined()
      expect(ann.read(...reads)).toEqual([2, '1', 1, 1, 1, -1, 7])
      expect(machine.queues.stats(push.name)).toBeUndefined()
    }
  })

  it('by a full queue among its operations', () => {
    const { configure, send, read, ready } = residentScene()
    configure(push.name, { maxLength: 1, overflow: 'reject' })
    const transaction = { ...multi('INCR n'), operations: [push] }
    expect(send(transaction)).toEqual([1n])
    expect(send(transaction)).toHaveProperty('code')
    expect([read('GET n'), ready(push.name)]).toEqual([['1'], [1]])
  })

  it('if its commands and operations exceed a quota only together', () => {
    const ann = residentScene().login('ann', { diskBytes: 1_000 })
    const transaction = { ...multi('SETRANGE own.k 600 x'), operations: [{ ...push, count: 9 }] }
    expect(ann.send(transaction)).toMatchObject(refusal('LimitExceeded', 'quota'))
    expect([ann.read('DBSIZE'), ann.push(push.name, 9)]).toEqual([[0], undefined])
  })

  it('if a script uses a key of its operations, even a missing one', () => {
    const { send } = residentScene()
    expect(send({ ...multi(script(call('LLEN own.jobs'))), operations: [push] })).toEqual({ resident: push.name })
  })

  it('if its commands together do too much work', () => {
    const { attempt, read } = residentScene(new World())
    expect(attempt('reduced', ...Array(500).fill(LARGE))).toHaveProperty(
      'message',
      expect.stringContaining('work units'),
    )
    expect(read('DBSIZE')).toEqual([0])
  })

  it('before its uncommitted values fill the heap', () => {
    const { run } = residentScene(new World())
    const commands = Array.from({ length: 90 }, (_, i) => `SETRANGE k${i} ${MIB - 1} x`)
    expect(run(...commands)).toMatchObject(refusal('LimitExceeded', 'bytes of new values'))
  })

  it('without stopping the other transactions of its frame', () => {
    const ann = residentScene().login('ann')
    const { commands } = ann.pipeline(multi('INCR own.n'), multi('INCR own.n', 'GET secret'), multi('INCR own.n'))
    expect(commands!.map((each) => each!.replies)).toEqual([[1n], [], [2n]])
  })
})

it('Transactions share the budget of their entry, and the rest applies when it is sent again', () => {
  const { world, machine, run, read, frameOf } = residentScene(new World())
  run(LARGE)
  expect(machine.isExpensive(world.entries.at(-1)!)).toBe(false)
  const expensive = multi(script(call('INCR n')), READ_LARGE)
  const frames = [frameOf(...Array(9).fill(expensive)), frameOf(multi('INCR later'))]
  const effects = world.apply(...frames)
  expect(pipelineResultOf(effects)!.results).toHaveLength(5)
  expect(typesOf(effects)).toContain('gap')
  expect(read('MGET n later')).toEqual([['5', null]])
  world.apply(frames[1]!)
  expect(read('MGET n later')).toEqual([['5', '1']])
  run(READ_LARGE, READ_LARGE)
  run(LARGE)
  expect(machine.isExpensive(world.entries.at(-1)!)).toBe(true)
})

it('KEYS and SCAN omit forbidden names, and see the changes of their script', () => {
  const { run, push, login } = residentScene()
  run('MSET secret 1 own.old 1')
  for (const name of ['hidden', 'own.queue']) push(name)
  const listing = script(call('RENAME own.old own.new'), `return {${call('KEYS *')}, ${call('SCAN 0')}[2]}`)
  const [lists] = login('ann').run(listing) as [string[][]]
  expect(lists.map((keys) => keys.sort())).toEqual(Array(2).fill(['own.new', 'own.queue']))
})

it("PUBLISH counts no receivers, and leaves its message to the sender's node", () => {
  const { commands } = residentScene().pipeline(multi(script(`return ${call('PUBLISH news hello')}`)))
  expect(commands).toMatchObject([{ replies: [0], published: [{ topic: 'news', message: 'hello', isSharded: false }] }])
})

it('Each SET counts as a published message, even of the same value, and EXPIRE does not', () => {
  const { machine, run } = residentScene()
  for (const command of ['SET k 1', 'SET k 1', 'EXPIRE k 9']) run(command)
  expect(machine.totals.published).toBe(2)
})

it.for(['SET k ?', 'HSET k f ?', 'SADD k ?', 'ZADD k ? a', 'RPUSH k ?', 'XADD k 1 f ?', 'SCRIPT LOAD return(?)'])(
  'The state hash covers the content of %s',
  (command) => {
    const [first, same, other] = ['1', '1', '2'].map((value) => {
      const { machine, run } = residentScene(new World())
      run(command.replace('?', value))
      return machine.stateHash()
    })
    expect([same === first, other === first]).toEqual([true, false])
  },
)

it('A reduced attempt may work longer than a command if it writes in between, but not if it only reads', () => {
  const { run, attempt } = residentScene(new World())
  const slowly = (command: string) =>
    attempt('reduced', script(`for i = 1, 5 do for j = 1, 6e6 do end ${call(command)} end`))
  expect(slowly('GET n')).toMatchObject({ message: expect.stringContaining('20000000 work units') })
  expect([slowly('INCR n'), run('GET n')]).toEqual([[null], ['5']])
})
