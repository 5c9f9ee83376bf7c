import { expect, it } from 'vitest'
import { describeFailure } from '../../simulation/report.ts'
import { runProtocolSeed } from './run.ts'

it('a run with adapters is a function of its seed, and restores the timers of Node.js', async () => {
  const platform = () => [setTimeout, setImmediate, Date.now, performance.now, Math.random, process.nextTick]
  const before = platform()
  const first = await runProtocolSeed(2)
  expect(describeFailure(first, 'system:protocols')).toBe('seed 2 passes')
  const { kafkaBatches, redisPipelines, sqsSends } = first.counts
  expect([kafkaBatches, redisPipelines, sqsSends]).not.toContain(0)
  expect(await runProtocolSeed(2)).toEqual(first)
  expect(platform()).toEqual(before)
})
