/** Queries that wait in the client, because too many are in flight. */
import { unpack } from 'msgpackr'
import { expect, it } from 'vitest'
import { Queries } from '../../../client/connection/queries.ts'
import { ManualClock } from '../support/manual-clock.ts'

it('Of a burst of queries, those that fit in the time succeed, and the rest fail long before it ends', async () => {
  const clock = new ManualClock()
  const now = () => clock.now()
  const problem = () => ({ code: 'Connection', message: '' }) as const
  const queries = new Queries({ clock, scheduleFlush: now, scheduleCall: now, problem }, 2_050)
  const startMs = now()
  // Queries that were aborted take nobody's turn.
  const given = new AbortController()
  const outcomes = Array.from({ length: 11_000 }, (_, i) => {
    if (i > 8_000) queries.ask('overrides', {}, { signal: given.signal }).catch(() => {})
    return queries.ask('overrides', {}).then(
      () => 'answered',
      ({ code, outcome }) => `${code} ${outcome} after ${now() - startMs} ms`,
    )
  })
  // The node answers all open queries every 100 ms.
  const open: number[] = []
  while (queries.pending > 0) {
    queries.flush((frame) => open.push(unpack(frame.subarray(1)).id))
    given.abort()
    expect(open.length).toBeLessThanOrEqual(512)
    await clock.advance(100)
    for (const id of open.splice(0)) queries.answered({ id, value: null })
  }
  const counts = Map.groupBy(await Promise.all(outcomes), (outcome) => outcome)
  expect(Array.from(counts, ([outcome, { length }]) => [outcome, length])).toEqual([
    ['answered', 20 * 512],
    ['Overloaded not-applied after 700 ms', 11_000 - 20 * 512],
  ])
})
