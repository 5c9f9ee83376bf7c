import { describe, expect, it } from 'vitest'
import { warmRate } from '../../bench/workloads/consume.ts'

describe('the warm-up of a run with a fixed number of messages', () => {
  it('continues until a run takes about the planned time, so that the rate is not that of cold processes', async () => {
    // Each run loses a second to cold code, and is fast after that.
    const rate = await warmRate(async (messages) => messages / (1 + messages / 100_000), 5)
    expect(rate).toBeGreaterThan(70_000)
  })

  it('takes a single run after the first one if the rate is steady', async () => {
    const runs: number[] = []
    await warmRate(async (messages) => runs.push(messages) && 20_000, 2)
    expect(runs).toEqual([10_000, 40_000])
  })

  it('limits the runs of large messages in bytes, and ends with a run at the limit', async () => {
    const runs: number[] = []
    await warmRate(async (messages) => runs.push(messages) && 1_000, 2, 2 ** 20, 500)
    expect(runs).toEqual([128, 500])
  })
})
