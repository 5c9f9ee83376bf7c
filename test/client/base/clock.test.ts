import { MessageChannel } from 'node:worker_threads'
import { expect, it } from 'vitest'
import { systemClock } from '../../../client/base/clock.ts'

it('after a block, a message that has arrived can still cancel a timer that is due', async () => {
  const { port1, port2 } = new MessageChannel()
  const fired: string[] = []
  await new Promise(setImmediate)
  port2.once(
    'message',
    systemClock.setTimer(1, () => fired.push('cancelled')),
  )
  const later = new Promise((resolve) => systemClock.setTimer(2, () => resolve(fired.push('later'))))
  port1.postMessage('answer')
  for (const untilMs = performance.now() + 5; performance.now() < untilMs;);
  await later
  port1.close()
  expect(fired).toEqual(['later'])
})
