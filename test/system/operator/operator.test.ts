import { expect, it } from 'vitest'
import { firstRunWith } from '../../support/first-run-with.ts'
import { runOperatorSeed } from './run.ts'

it('a run of the simulated operator is a function of its seed, although its restores use real files', async () => {
  const first = await firstRunWith('operator', 'restores')
  expect(await runOperatorSeed(first.seed)).toEqual(first)
})
