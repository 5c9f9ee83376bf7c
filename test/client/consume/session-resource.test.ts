import { expect, it } from 'vitest'
import { SessionResource } from '../../../client/consume/session-resource.ts'
import { thrownSettlement } from '../../../client/message/settlement.ts'
import { MeshError } from '../../../wire/errors.ts'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { HandClock, rest } from '../../checkpointing/support.ts'

it('A consumer that the memory alarm refuses after a lost session tries again once a second', async () => {
  const clock = Object.assign(new HandClock(), { wallMs: Date.now, random: Math.random })
  const failures: unknown[] = []
  let attempts = 0
  const create = async () => {
    if (++attempts < 3) throw new MeshError('DiskFull', 'the cluster is low on memory')
  }
  new SessionResource(clock, create, (error) => failures.push(error)).sessionLost()
  await rest()
  const counts: number[] = []
  for (const ms of [999, 1, 1_000, 1_000]) {
    await clock.advance(ms)
    counts.push(attempts)
  }
  expect([counts, failures]).toEqual([[1, 2, 3, 3], []])
})

it("A handler's publish that the alarm refuses does not use up the attempts of its message", () => {
  const retry = { retryInitialMs: 1_000, retryMaxMs: 1_000, isOwnRetry: false }
  const outcomeOf = (code: 'DiskFull' | 'Forbidden') => thrownSettlement(new MeshError(code, ''), 1, retry).outcome
  expect(outcomeOf('DiskFull')).toBe(SettleOutcome.postponed)
  expect(outcomeOf('Forbidden')).not.toBe(SettleOutcome.postponed)
})
