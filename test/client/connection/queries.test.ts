/** Queries that wait in the client, because too many are in flight. */
import { expect, it } from 'vitest'
import { Queries } from '../../../client/connection/queries.ts'
import { ManualClock } from '../support/manual-clock.ts'

it('Of a burst of queries, those that fit in the time succeed, and the rest fail long before it ends', async () => {
  const clock = new ManualClock()
  const now = () => clock.now()
  const problem = () => ({ code: 'Connection', message: '' }) as const
  const queries = new Queries({ clock, scheduleFlush: now, scheduleCall: now, problem }, 2_050)
  const startMs = now()
  const outcomes = Array.from({ length: 11_000 }, () =>
    queries.ask('overrides', {}).then(
      () => 'answered',
      ({ code, outcome }) => `${code} ${outcome} after ${now() - startMs} ms`,
    ),
  )
  // The node answers all open queries every 100 ms.
  let [sent, answered] = [0, 0]
  while (queries.pending > 0) {
    queries.flush(() => sent++)
    expect(sent - answered).toBeLessThanOrEqual(512)
    await clock.advance(100)
    while (answered < sent) queries.answered({ id: ++answered, value: null })
  }
  const counts = Map.groupBy(await Promise.all(outcomes), (outcome) => outcome)
  expect(Array.from(counts, ([outcome, { length }]) => [outcome, length])).toEqual([
    ['answered', 20 * 512],
    ['Overloaded not-applied after 900 ms', 11_000 - 20 * 512],
  ])
})
