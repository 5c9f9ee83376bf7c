import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { Arrivals } from '../../bench/roles/arrivals.ts'
import { type PublishPlan, PublishRun } from '../../bench/roles/publish-run.ts'

describe('a run of publishes', () => {
  beforeEach(() => void vi.useFakeTimers())
  afterEach(() => void vi.useRealTimers())

  /** Each publish takes 100 ms. Those with the given numbers fail. */
  async function figuresOf(until: PublishPlan['until'], failing: readonly number[] = []) {
    let [inFlight, inFlightMost] = [0, 0]
    const run = new PublishRun({ window: 2, until }, async (id) => {
      inFlightMost = Math.max(inFlightMost, ++inFlight)
      await new Promise((resolve) => setTimeout(resolve, 100))
      inFlight -= 1
      if (failing.includes(id)) throw new Error(`refused ${id}`)
    })
    await vi.advanceTimersByTimeAsync(10_000)
    await run.finished
    expect(inFlightMost).toBe(2)
    return run.figures()
  }

  it('counts only the confirmations of the measured time', async () => {
    const { acked, rate, latency } = await figuresOf({ warmUpSeconds: 1, seconds: 2 })
    // Two messages each 100 ms, for three seconds.
    expect([acked, rate, latency.p50Ms]).toEqual([60, 20, 100])
  })

  it('extends a measured time without confirmations to the first one', async () => {
    const { rate, latency } = await figuresOf({ warmUpSeconds: 0, seconds: 0.05 })
    expect([rate, latency.p50Ms]).toEqual([10, 100])
  })

  it('ends after the given number of messages', async () => {
    const { acked, rate } = await figuresOf({ messages: 5 })
    expect([acked, rate]).toEqual([5, expect.closeTo(5 / 0.3)])
  })

  it('ends a timed run at its limit of messages, and its warm-up after a quarter of them', async () => {
    const { acked, rate } = await figuresOf({ warmUpSeconds: 5, seconds: 3, messagesMax: 40 })
    // The warm-up ends at 0.5 s, and the run at 2 s.
    expect([acked, rate]).toEqual([40, expect.closeTo(20)])
  })

  it('counts failed publishes separately', async () => {
    const { acked, errors, lastError } = await figuresOf({ messages: 5 }, [1, 3])
    expect([acked, errors, lastError]).toEqual([3, 2, 'Error: refused 3'])
  })
})

it('the deliveries of a queue are complete when each message has arrived, in any order', async () => {
  const arrivals = new Arrivals(4)
  let isComplete = false
  void arrivals.complete.then(() => {
    isComplete = true
  })
  for (const id of [0, 2, 1, 1, 2]) arrivals.add(id)
  await Promise.resolve()
  expect(isComplete).toBe(false)
  arrivals.add(3)
  await arrivals.complete
  expect([arrivals.duplicates, arrivals.outOfOrder]).toEqual([2, 1])
})
