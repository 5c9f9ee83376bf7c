import { expect, it } from 'vitest'
import { firstRunWith } from '../../support/first-run-with.ts'
import { runProtocolSeed } from './run.ts'

it('a run with adapters is a function of its seed, and restores the timers of Node.js', async () => {
  const platform = () => [setTimeout, setImmediate, Date.now, performance.now, Math.random, process.nextTick]
  const before = platform()
  const first = await firstRunWith('protocols', 'kafkaBatches', 'redisPipelines', 'sqsSends')
  expect(await runProtocolSeed(first.seed)).toEqual(first)
  expect(platform()).toEqual(before)
})
