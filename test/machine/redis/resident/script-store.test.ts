/** Stored scripts are replicated state, and are evicted only after an hour without use. */
import { expect, it } from 'vitest'
import { SCRIPT_KEPT_MS } from '../../../../node/machine/redis/resident/script-store.ts'
import { residentOf } from '../../../../node/machine/redis/resident/state.ts'
import { World } from '../../support/world.ts'
import { script } from './commands.ts'
import { residentScene } from './scene.ts'

const full = [expect.stringMatching(/^OOM/)]
const loaded = [expect.stringMatching(/^[\da-f]{40}$/)]

/** The store has scripts named `0`, `1` and so on. They are added directly, since compiling them takes seconds. */
function withScripts(count: number, source = '', user = '') {
  const scene = residentScene(new World())
  const { bySha } = scene.machine.inspect(residentOf).scripts
  for (let i = 0; i < count; i++)
    bySha.set(`${i}`, { sha: `${i}`, source, user, usedMs: scene.world.timeMs, calls: 0, units: 0 })
  return { ...scene, bySha }
}

it('A script that one node has loaded runs at all nodes, until a manager flushes it', () => {
  const { world, machine, run, connect, login } = residentScene()
  const [sha] = run('SCRIPT LOAD return(7)') as [string]
  expect(login('ann').run('SCRIPT FLUSH')).toMatchObject({ code: 'Forbidden' })
  expect(connect(world.open({ node: 'n2', user: 'ann', isLocal: true })).run(`EVALSHA ${sha} 0`)).toEqual([7])
  expect(machine.redis.scriptCosts()).toMatchObject([{ sha, calls: 1 }])
  expect(run('SCRIPT FLUSH', `EVALSHA ${sha} 0`)).toEqual(['OK', expect.stringMatching(/^NOSCRIPT/)])
})

it.for([
  [2_000, 0],
  [16, 1024 * 1024],
] as const)('A store with %i scripts of %i bytes evicts only those unused for an hour', ([count, bytes]) => {
  const { world, connect, bySha } = withScripts(count, ' '.repeat(bytes))
  world.advance(SCRIPT_KEPT_MS - 1)
  const { run } = connect(world.open())
  expect(run('SCRIPT LOAD return(1)')).toEqual(full)
  expect([run(script('return 1'), 'SCRIPT EXISTS 0'), bySha.size]).toEqual([[1, [1]], count])
  world.advance(1)
  expect(run('SCRIPT LOAD return(1)')).toEqual(loaded)
  expect(run('SCRIPT EXISTS 0 1 2')).toEqual([[1, 0, 1]])
})

it('EVAL leaves room for SCRIPT LOAD, and one user leaves room for the others', () => {
  const { run, login, bySha } = withScripts(1_500, '', 'ann')
  expect([run(script('return 1')), bySha.size]).toEqual([[1], 1_500])
  expect(login('ann').run('SCRIPT LOAD return(1)')).toEqual(full)
  expect(login('bob').run('SCRIPT LOAD return(1)')).toEqual(loaded)
})

it('A script that only replicas run has its use recorded before it could be evicted', () => {
  const { world, connect } = withScripts(1, 'return 7')
  world.advance(SCRIPT_KEPT_MS / 2)
  const { run, read } = connect(world.open())
  expect([read, run, read].map((send) => send('EVALSHA_RO 0 0'))).toEqual([{ needsLog: true }, [7], [7]])
})

it('The principals of one user share its room', () => {
  const { login } = withScripts(1_500, '', 'ann sub=a')
  expect(login('ann').run('SCRIPT LOAD return(1)')).toEqual(full)
})
