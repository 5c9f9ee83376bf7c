import { describe, expect, it } from 'vitest'
import { PublishSchedule } from '../../bench/roles/publish-schedule.ts'
import { countOf, subtract, Tally } from '../../bench/stats/tally.ts'
import { trendOf } from '../../bench/stats/trend.ts'
import { backgroundWorkOf } from '../../bench/workloads/background-work.ts'
import { checkCapacity } from '../../bench/workloads/load.ts'
import { explainStalls } from '../../bench/workloads/stalls.ts'

describe('Pace', () => {
  it('gives each message a fixed due time', () => {
    const schedule = new PublishSchedule(2_000, 100)
    expect([99, 100, 100.4, 100.5, 101, 1100].map((now) => schedule.dueBy(now))).toEqual([0, 1, 1, 2, 3, 2001])
    expect([0, 1, 2000].map((id) => schedule.dueAt(id))).toEqual([100, 100.5, 1100])
  })
})

describe('the trend of a figure', () => {
  const noisy = (value: (i: number) => number) =>
    Array.from({ length: 200 }, (_, i) => value(i) + [0, 3, -2, 4, -5][i % 5]!)

  it('is flat when the figure rises at first and then only fluctuates', () => {
    expect(trendOf(noisy((i) => Math.min(100, i)))).toMatchObject({ grows: false })
  })

  it('is growth when the second half rises by more than its noise', () => {
    const trend = trendOf(noisy((i) => 100 + i / 2))!
    expect(trend.grows).toBe(true)
    expect(trend.growth).toBeCloseTo(49.5, 0)
    expect(trend.noise).toBeCloseTo(3.3, 0)
  })

  it('is flat when the growth is less than a tenth of the level', () => {
    expect(trendOf(noisy((i) => 10_000 + i))).toMatchObject({ grows: false })
  })

  it('is flat when the growth is less than twice the noise', () => {
    expect(trendOf(noisy((i) => 10 + i / 20))).toMatchObject({ grows: false })
  })

  it('is missing when there are too few values', () => {
    expect(trendOf([1, 2, 3])).toBeUndefined()
  })
})

describe('Tally', () => {
  it('tracks the numbers seen, with gaps and duplicates', () => {
    const tally = new Tally()
    for (let id = 0; id < 200_000; id++) if (id !== 70_000 && id !== 150_000) tally.add(id)
    expect([tally.add(5), tally.add(199_999), tally.add(150_000)]).toEqual([false, false, true])
    expect(tally.ranges()).toEqual([
      [0, 70_000],
      [70_001, 200_000],
    ])
  })

  it('names the messages that were confirmed, but not consumed', () => {
    const confirmed = [
      [0, 10],
      [20, 30],
    ] as const
    const consumed = [
      [0, 5],
      [6, 12],
      [15, 22],
      [29, 40],
    ] as const
    const lost = subtract(confirmed, consumed)
    expect(lost).toEqual([
      [5, 6],
      [22, 29],
    ])
    expect(countOf(lost)).toBe(8)
    expect(subtract(confirmed, [])).toEqual(confirmed)
  })
})

describe('the explanations of stalls', () => {
  type Samples = Parameters<typeof explainStalls>[0]
  const node = {
    ...{ node: 'n1', startedSeconds: 1, isLeader: true, loopStallMs: 5, waitedForCoreMs: 0 },
    ...{ slowSyncs: 0, elections: 0, checkpoints: 0, firstIndex: 1 },
  }
  const client = { stallMs: 4, loopStallMs: 3, waitedForCoreMs: 0 }

  it('name the blocked process, the longest stall first', () => {
    const samples = [
      { atSeconds: 1, nodes: [node], publisher: client },
      { atSeconds: 2, nodes: [{ ...node, loopStallMs: 150 }], publisher: { ...client, stallMs: 170 } },
      { atSeconds: 3, nodes: [node], publisher: { ...client, stallMs: 99 } },
      { atSeconds: 4, nodes: [node], publisher: { ...client, stallMs: 300, loopStallMs: 290, waitedForCoreMs: 280 } },
      { atSeconds: 5, nodes: [node], publisher: { ...client, stallMs: 101, loopStallMs: 90, waitedForCoreMs: 285 } },
    ]
    expect(explainStalls(samples as unknown as Samples)).toEqual([
      '3–4 s: nothing was confirmed for 300 ms: the publisher was blocked for 290 ms, and waited 280 ms for a core',
      '1–2 s: nothing was confirmed for 170 ms: n1 (leader) was blocked for 150 ms',
      '4–5 s: nothing was confirmed for 101 ms: the publisher was blocked for 90 ms',
    ])
  })

  it('say so if no cause is known', () => {
    const samples = [0, 150].map((stallMs, atSeconds) => ({
      atSeconds,
      nodes: [node],
      publisher: { ...client, stallMs },
    }))
    expect(explainStalls(samples as unknown as Samples)).toEqual([
      '0–1 s: nothing was confirmed for 150 ms: no cause is known',
    ])
  })

  it('name coinciding events, but only of nodes that did not restart', () => {
    const busy = { slowSyncs: 2, elections: 1, checkpoints: 1, firstIndex: 9 }
    const nodes = [node, { ...node, node: 'n2' }]
    const later = [
      { ...node, ...busy },
      { ...node, ...busy, node: 'n2', startedSeconds: 2 },
    ]
    const samples = [
      { atSeconds: 1, nodes, publisher: client },
      { atSeconds: 2, nodes: later, publisher: { ...client, stallMs: 200 } },
    ]
    expect(explainStalls(samples as unknown as Samples)).toEqual([
      '1–2 s: nothing was confirmed for 200 ms: n1 had 2 slow syncs; n1 started an election; n1 made a checkpoint; n1 compacted its log',
    ])
  })
})

it('a stall of several seconds is named once, so that it does not hide the others', () => {
  const samples = [0, 150, 600, 1_600, 2_600, 0].map((stallMs, atSeconds) => ({
    atSeconds,
    nodes: [],
    publisher: { stallMs, loopStallMs: 0 },
  }))
  expect(explainStalls(samples as unknown as Parameters<typeof explainStalls>[0])).toEqual([
    '3–4 s: nothing was confirmed for 2600 ms: no cause is known',
    '0–1 s: nothing was confirmed for 150 ms: no cause is known',
  ])
})

it('a run without a consumer is rejected if its messages do not fit into one queue', () => {
  expect(() => checkCapacity(36_000, 9)).not.toThrow()
  expect(() => checkCapacity(36_000, 10)).toThrow('the queue is full after 9.2 minutes')
})

describe('the background work of a run', () => {
  it('adds up the counters of the nodes, except across a restart', () => {
    const at = (atSeconds: number, ...nodes: object[]) => ({ atSeconds, nodes })
    const n1 = { node: 'n1', startedSeconds: 1, checkpoints: 10, firstIndex: 5, waitedForCoreMs: 100 }
    const n2 = { ...n1, node: 'n2' }
    const restarted = { ...n2, startedSeconds: 8, checkpoints: 0, firstIndex: 50, waitedForCoreMs: 0 }
    const samples = [
      at(0, n1, n2),
      at(5, { ...n1, checkpoints: 12, firstIndex: 7, waitedForCoreMs: 600 }),
      at(10, { ...n1, checkpoints: 13, firstIndex: 7, waitedForCoreMs: 2100 }, restarted),
      at(20, { ...n1, checkpoints: 13, firstIndex: 9, waitedForCoreMs: 2100 }, { ...restarted, checkpoints: 1 }),
    ]
    expect(backgroundWorkOf(samples as unknown as Parameters<typeof backgroundWorkOf>[0])).toEqual({
      checkpoints: 4,
      compactions: 2,
      waitedShare: 0.1,
    })
  })
})
