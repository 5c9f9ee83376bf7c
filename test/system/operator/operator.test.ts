import { expect, it } from 'vitest'
import { describeFailure } from '../../simulation/report.ts'
import { runOperatorSeed } from './run.ts'

it('a run of the simulated operator is a function of its seed, although its restores use real files', async () => {
  const first = await runOperatorSeed(12)
  expect(describeFailure(first, 'system:operator')).toBe('seed 12 passes')
  expect(first.counts.restores).toBeGreaterThan(0)
  expect(await runOperatorSeed(12)).toEqual(first)
})
