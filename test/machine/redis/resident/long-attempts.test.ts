// @needs large-state
/** The budgets of short, long and reduced attempts. */
import { expect, it } from 'vitest'
import { DISK_FULL, FLAGS_AT } from '../../../../wire/frames/pipeline.ts'
import { WALL_AHEAD_MS } from '../../support/frames.ts'
import { World } from '../../support/world.ts'
import { pipelineResultOf } from '../client.ts'
import { call, multi, script } from './commands.ts'
import { outcomeOf, residentScene } from './scene.ts'

const MIB = 1024 * 1024
const exceeded = (text: string) => ({ code: 'LimitExceeded', message: expect.stringContaining(text) })
/** Takes about 12 million units for each round, with a read between the rounds. */
const rounds = (count: number) =>
  script(`for i = 1, ${count} do for j = 1, 12000000 do end ${call('GET a')} end`, `return ${call('INCR runs')}`)

it('A costly transaction stops its pipeline without a change, and passes as a long attempt', () => {
  const { pipeline, attempt, read } = residentScene()
  const { results, stop } = pipeline(multi('SET before 1'), multi('SET a 1', rounds(1)), multi('SET after 1'))
  expect([results.length, stop, read('DBSIZE')]).toEqual([1, { long: true }, [1]])
  expect(attempt('long', 'SET a 1', rounds(2))).toEqual(['OK', 1])
})

it('A reduced attempt has the limits of machine version 7, which ignores the flags', () => {
  const { attempt } = residentScene(new World())
  expect([attempt('reduced', rounds(1)), attempt('reduced', rounds(2))]).toMatchObject([[1], exceeded('withheld')])
  const old = residentScene(new World(), 7)
  expect([old.run(rounds(1)), old.attempt('long', rounds(2))]).toMatchObject([[1], exceeded('20000000 work units')])
})

it('A read that exceeds the budget of a replica goes through the log', () => {
  const endless = ['EVAL_RO', 'while true do end', '0']
  for (const [version, outcome] of [
    [8, { needsLog: true }],
    [7, exceeded('work units')],
  ] as const) {
    const { run, read } = residentScene(new World(), version)
    run(['SCRIPT', 'LOAD', endless[1]!])
    expect(read(endless)).toMatchObject(outcome)
  }
})

it('After a long attempt, a read goes through the log if the time since the last entry may include the stall', () => {
  const { world, machine, client, run } = residentScene(new World())
  const readLater = (ms: number) => machine.redis.read(client.session, [multi('PTTL lock')], machine.wallMs + ms)!
  run('SET lock 1 PX 600000')
  expect(readLater(5_000).needsLog).toBeFalsy()
  run(rounds(1))
  expect([readLater(50).needsLog, readLater(5_000).needsLog].map(Boolean)).toEqual([false, true])
  world.advance(60_000)
  expect(readLater(5_000).needsLog).toBeFalsy()
})

it('An operator can lower the limit, and each changed key counts toward it', () => {
  const { attempt, setLimit } = residentScene(new World())
  setLimit('redisScriptUnits', 2_000_000)
  const writes = (key: string) => script(`for i = 1, 1500 do redis.call('SET', ${key}, 1) end`)
  expect(attempt('long', writes("'same'"))).toEqual([null])
  expect(attempt('long', writes('i'))).toMatchObject(exceeded('meshmq limit set redisScriptUnits'))
  expect(attempt('short', script('for i = 1, 3000000 do end'))).toEqual({ long: true })
})

it('The smallest heap decides on the memory of a long attempt, in the heap and in Lua', () => {
  const { world, machine, attempt, setAlarm } = residentScene(new World())
  const report = (node: string, heapBytes: number, bootId = 1) => {
    world.node({ type: 'nodeStarted', node, bootId })
    world.node({ type: 'memoryMeasured', node, bootId, level: 'none', heapBytes })
  }
  const allowance = () => machine.redis.longAttemptLimits.bytes / MIB
  const values = script(
    `for i = 1, 80 do redis.call('SETRANGE', 'big', 0, i) ${call('DEL big')} redis.call('SETRANGE', i, 1000000, 'x') end`,
  )
  const strings = script(
    "local all, text = {}, string.rep('x', 1000000)",
    `for i = 1, 80 do all[i] = text .. i ${call('GET a')} end`,
    'return #all',
  )
  expect([attempt('long', values), attempt('long', strings)]).toMatchObject([
    exceeded('larger heaps'),
    exceeded('64 MiB'),
  ])
  report('n1', 8_000 * MIB)
  expect(allowance()).toBe(1_024)
  report('n2', 500 * MIB)
  world.node({ type: 'nodeStarted', node: 'n2', bootId: 2 })
  expect([allowance(), attempt('long', strings)]).toEqual([100, [80]])
  setAlarm('high')
  expect(attempt('long', strings)).toMatchObject(exceeded('end the memory alarm'))
  setAlarm('none')
  expect(attempt('long', values)).toEqual([null])
  report('n2', 0, 2)
  expect(allowance()).toBe(1_024)
})

it('One step cannot build a reply that is larger than the memory of a long attempt', () => {
  const { attempt } = residentScene(new World())
  const repeated = script(
    "local all, text = {}, string.rep('x', 1000000)",
    'for i = 1, 1000 do all[i] = text end',
    'return all',
  )
  expect(attempt('long', repeated)).toMatchObject(exceeded('20000000 work units'))
})

it('Deleting keys that do not exist takes no memory', () => {
  const { attempt } = residentScene(new World())
  const each = (command: string) =>
    script("local prefix = string.rep('k', 4000)", `for i = 1, 20000 do redis.call('${command}', prefix .. i) end`)
  expect(attempt('long', each('EXISTS'))).toMatchObject(exceeded('bytes of new values'))
  expect(
    attempt('long', script(call('SET a 1'), call('DEL a a'), call('SET b 1'), `return ${call('DBSIZE')}`)),
  ).toEqual([1])
  const missing = script(
    "local prefix = string.rep('k', 200)",
    `for i = 1, 200000 do redis.call('DEL', prefix .. i) end`,
  )
  expect(attempt('long', missing)).toEqual([null])
})

it('A long attempt is refused while the disks are full, unless it drains', () => {
  const { world, frameOf } = residentScene(new World())
  const frame = frameOf(multi(rounds(1)))
  frame.pipeline![FLAGS_AT] = 0x10 | DISK_FULL
  expect(outcomeOf(pipelineResultOf(world.apply(frame))!)).toMatchObject({ code: 'DiskFull' })
})

it('A script is listed as failing from its second failure on, until it passes or is no longer run', () => {
  const { world, machine, login } = residentScene(new World())
  const { attempt, run } = login('ann')
  const failing = (laterMs = 0) => machine.redis.failingScripts(world.timeMs + WALL_AHEAD_MS + laterMs)
  const spin = ['EVAL', "if redis.call('EXISTS', KEYS[1]) == 0 then while true do end end", '1', 'own.jobs']
  attempt('long', spin)
  expect(failing()).toEqual([])
  attempt('reduced', spin)
  const row = { user: 'ann', key: 'own.jobs', failures: 2, script: expect.stringMatching(/^[\da-f]{40}$/) }
  expect([failing(), failing(5 * 60_000)]).toEqual([[{ ...row, message: expect.stringContaining('larger heaps') }], []])
  run('SET own.jobs 1')
  attempt('reduced', spin)
  expect(failing()).toEqual([])
})
