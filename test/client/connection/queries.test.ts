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
    ['answered', 16 * 512],
    ['Overloaded not-applied after 700 ms', 11_000 - 16 * 512],
  ])
})

/**
 * Asks `count` queries with a timeout of 5 s. In each turn of the event loop, the node takes `roundMs` to answer all open
 * queries, and the application takes `refusalMs` for each refusal. Returns the times at which the calls end, by outcome.
 */
async function burst(count: number, roundMs: (nowMs: number) => number, refusalMs = 0) {
  const clock = new ManualClock()
  const startMs = clock.now()
  const now = () => clock.now()
  const problem = () => ({ code: 'Connection', message: '' }) as const
  const queries = new Queries({ clock, scheduleFlush: now, scheduleCall: now, problem }, 5_000)
  const ends: Record<string, number[]> = {}
  const end = (outcome: string) => {
    ends[outcome] ??= []
    ends[outcome].push(now() - startMs)
  }
  const calls = Array.from({ length: count }, () =>
    queries.ask('overrides', {}).then(
      () => end('answered'),
      ({ code }) => end(code),
    ),
  )
  const open: number[] = []
  while (queries.pending > 0) {
    const before = queries.pending
    queries.flush((frame) => open.push(unpack(frame.subarray(1)).id))
    await clock.advance((before - queries.pending) * refusalMs + (open.length > 0 ? roundMs(now() - startMs) : 0))
    for (const id of open.splice(0)) queries.answered({ id, value: null })
  }
  await Promise.all(calls)
  return ends
}

it('A node that slows down lets no query of a burst time out, and the refusals follow soon', async () => {
  const ends = await burst(20_000, (nowMs) => (nowMs < 10 ? 5 : 180))
  expect(Object.keys(ends)).toEqual(['answered', 'Overloaded'])
  expect(ends.answered).toHaveLength(23 * 512)
  expect(Math.max(...ends.Overloaded!)).toBeLessThan(2_500)
})

it('A query is not sent from the backlog when little of its time is left', async () => {
  const ends = await burst(20_000, (nowMs) => (nowMs < 3_000 ? 100 : 1_100))
  expect(Object.keys(ends)).toEqual(['answered', 'Overloaded'])
})

it('Only the queries that a silent node has received time out', async () => {
  const ends = await burst(2_000, () => 6_000)
  expect([ends.Timeout?.length, ends.Overloaded?.length]).toEqual([512, 2_000 - 512])
})

it('One stall of the node refuses no query that can still be answered', async () => {
  const ends = await burst(10_000, (nowMs) => (nowMs === 100 ? 1_500 : 50))
  expect(Object.keys(ends)).toEqual(['answered'])
})

it('The queries in flight are answered while the application handles the refusals', async () => {
  const ends = await burst(60_000, () => 100, 0.1)
  expect(Object.keys(ends)).toEqual(['answered', 'Overloaded'])
})

it('Each query of a burst has its own time, however long the application takes to make the calls', async () => {
  const clock = new ManualClock()
  // No timer fires while the application's loop runs.
  let blockedMs = 0
  const turnMs = clock.now()
  clock.now = () => turnMs + blockedMs
  const problem = () => ({ code: 'Connection', message: '' }) as const
  const queries = new Queries({ clock, scheduleFlush: () => turnMs, scheduleCall: () => turnMs, problem }, 5_000)
  const outcomes = Array.from({ length: 1_000 }, () => {
    const call = queries.ask('overrides', {})
    blockedMs += 5
    return call.then(
      () => 'answered',
      ({ code }) => code,
    )
  })
  const open: number[] = []
  while (queries.pending > 0) {
    queries.flush((frame) => open.push(unpack(frame.subarray(1)).id))
    for (const id of open.splice(0)) queries.answered({ id, value: null })
  }
  expect(await Promise.all(outcomes)).toEqual([...Array(250).fill('Overloaded'), ...Array(750).fill('answered')])
})
