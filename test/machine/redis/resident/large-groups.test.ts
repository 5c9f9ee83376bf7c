// @needs large-state
/** Large groups of streams in memory can be inspected and removed within the smallest budget of work. */
import { expect, it } from 'vitest'
import { Machine } from '../../../../node/machine/index.ts'
import { limits } from '../../../../wire/limits.ts'
import { World } from '../../support/world.ts'
import { script } from './commands.ts'
import { residentScene } from './scene.ts'

it('A group with 250,000 pending entries can be inspected, claimed from, trimmed and deleted', () => {
  const { run } = residentScene(new World(new Machine()))
  run('XGROUP CREATE s g 0 MKSTREAM')
  for (let i = 0; i < 25; i++) {
    run(script("for i = 1, 10000 do redis.call('XADD', 's', '1-*', 'f', 'v') end"))
    run('XREADGROUP GROUP g a STREAMS s >')
  }
  expect(run('XPENDING s g')).toEqual([[250_000, '1-0', '1-249999', [['a', '250000']]]])
  expect(run('XPENDING s g IDLE 999999 - + 1')).toEqual([[]])
  expect(run('XAUTOCLAIM s g b 999999 0 COUNT 999999')).toEqual([['1-100000', [], []]])
  expect(run('XAUTOCLAIM s g b 0 1-5 COUNT 999999')).toMatchObject([['1-10005', { length: 10_000 }, []]])
  expect(run('XTRIM s MAXLEN 0')).toEqual([250_000])
  expect(run('XGROUP DELCONSUMER s g a')).toEqual([240_000])
  expect(run('XPENDING s g')).toEqual([[10_000, '1-5', '1-10004', [['b', '10000']]]])
  expect(run('XGROUP DESTROY s g', 'DEL s')).toEqual([1, 1])
})

it('A group with the most consumers has a summary, and lists them', () => {
  const { run } = residentScene(new World(new Machine()))
  run('XGROUP CREATE s g 0 MKSTREAM', 'XADD s 1-1 f v', 'XREADGROUP GROUP g a STREAMS s >')
  const create = `for i = 2, ${limits.readerConsumersMax} do redis.call('XGROUP', 'CREATECONSUMER', 's', 'g', 'worker-' .. i) end`
  run(script(create))
  expect(run('XPENDING s g')).toEqual([[1, '1-1', '1-1', [['a', '1']]]])
  expect(run('XINFO CONSUMERS s g')).toMatchObject([{ length: limits.readerConsumersMax }])
})
