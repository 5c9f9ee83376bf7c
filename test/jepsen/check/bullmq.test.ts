/** The checker of the workload `bullmq`, on histories of one job. */
import { expect, it } from 'vitest'
import { checkBullmq } from '../../../jepsen-lite/check/redis/bullmq.ts'
import type { Event } from '../../../jepsen-lite/history.ts'

it.each([
  ['ok', 'run a, run b, completed b, stored b', []],
  ['info', '', []],
  ['ok', '', ['lost']],
  ['ok', 'run a, completed a', ['lost']],
  ['ok', 'run a, completed a, run b, stored b', ['resurrected']],
  ['ok', 'run a, stored b', ['unexpected']],
])('An add that ends as %s, followed by "%s", has the anomalies %j', (outcome, steps, expected) => {
  const operation = (f: string, end: string) =>
    ['invoke', end].map((type) => ({ process: 0, type, f, value: { id: 1 } }))
  const reported = Array.from(steps.matchAll(/(\w+) (\w)/g), ([, f, result]) => {
    const row = { id: 1, result }
    return { process: 'worker', type: 'ok', f, value: f === 'stored' ? [row] : row }
  })
  const events = [...operation('add', outcome), ...reported, ...operation('drain', 'ok')]
  const history = events.map((event, index) => ({ ...event, index, time: index }) as Event)
  const { valid, anomalies } = checkBullmq(history, { concurrency: 1 })
  expect([valid, anomalies.map(({ type }) => type)]).toEqual([expected.length === 0, expected])
})
