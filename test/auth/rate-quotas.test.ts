import { expect, it } from 'vitest'
import { RateQuotas } from '../../node/auth/rate-quotas.ts'
import { HandClock } from '../checkpointing/support.ts'

function toldToWait(waitMs: number) {
  const clock = new HandClock()
  const quotas = new RateQuotas({ clock, quotasOf: () => ({ messagesPerSecond: 1 }), identityOf: ({ name }) => name })
  const throttle = quotas.throttleFor({ name: 'logs' })
  throttle.recordThrottled(waitMs)
  const pass = async (seconds: number) => {
    for (let n = 0; n < seconds; n++) await clock.advance(1_000)
    return [throttle.isThrottled, quotas.throttledSeconds.get('logs')]
  }
  return { throttle, pass }
}

it('A client that is told to wait counts as throttled for that time', async () => {
  const { pass } = toldToWait(8_000)
  expect([await pass(6), await pass(6)]).toEqual([
    [true, 7],
    [false, 8],
  ])
})

it('The wait of a closed connection is not counted', async () => {
  const { throttle, pass } = toldToWait(8_000)
  await pass(2)
  throttle.close()
  expect(await pass(10)).toEqual([false, 3])
})
