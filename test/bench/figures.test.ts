import { describe, expect, it } from 'vitest'
import { defaultWorkloads, parseBenchOptions } from '../../bench/options.ts'
import { formatFigure, formatRuns, Latencies, median } from '../../bench/stats/figures.ts'
import { backlogFor, messagesMaxFor, prefetchFor, windowFor } from '../../bench/workloads/byte-limits.ts'

describe('Latencies', () => {
  it('computes the percentiles from all values', () => {
    const latencies = new Latencies()
    const count = 200_000
    for (let i = count; i > 0; i--) latencies.add(i)
    expect(latencies.summary()).toEqual({ p50Ms: count / 2 + 1, p99Ms: count * 0.99 + 1, maxMs: count })
  })

  it('has no figure for a run without a message', () => {
    expect(new Latencies().summary()).toEqual({ p50Ms: Number.NaN, p99Ms: Number.NaN, maxMs: Number.NaN })
  })
})

it.each([
  [[3], 3],
  [[3, 1, 2], 2],
  [[4, 1, 3, 2], 2.5],
])('median of %j is %d', (values, expected) => {
  expect(median(values)).toBe(expected)
})

it.each([
  [123_456.7, '123,457'],
  [999.6, '1000'],
  [123.4, '123'],
  [12.34, '12.3'],
  [1.234, '1.23'],
  [0.1234, '0.123'],
  [0, '0'],
  [Number.NaN, '-'],
])('formats %d as %s', (value, text) => {
  expect(formatFigure(value)).toBe(text)
})

it('formats runs as median and range', () => {
  expect(formatRuns([3, 1, 2])).toBe('2.00 (1.00–3.00)')
  expect(formatRuns([2])).toBe('2.00')
})

describe('the options of the benchmark', () => {
  it('have defaults', () => {
    expect(parseBenchOptions([], '/data')).toMatchObject({
      workloads: defaultWorkloads,
      sizes: [128, 1024],
      reps: 3,
      seconds: 6,
      window: 1000,
      on: 'leader',
      directory: '/data',
    })
  })

  it('take lists', () => {
    const options = parseBenchOptions(['publish,fan-out', 'failover', '--size=64', '--profile=n1,publisher'], '/data')
    const workloads = ['publish', 'fan-out', 'failover']
    expect(options).toMatchObject({ workloads, sizes: [64], profile: ['n1', 'publisher'] })
  })

  it('accept the aliases of workloads, in upper or lower case', () => {
    expect(parseBenchOptions(['w1,W2,W3,W4,W5,W6', 'W7,W8,W9,W10,W12,W13,W14', '--like=W2,w1'], '/data')).toMatchObject(
      {
        workloads: [
          ...['publish', 'publish-consume', 'fan-out', 'request-reply', 'publish-latency', 'failover'],
          ...['long-backlog', 'catch-up', 'soak', 'under-load', 'retries', 'mixed-sizes', 'memory'],
        ],
        like: ['publish-consume', 'publish'],
      },
    )
  })

  it.each([
    ['W0'],
    ['W11'],
    ['--like=W3'],
    ['--reps=0'],
    ['--secs=1.5'],
    ['--on=n1'],
    ['--sise=3'],
    ['--size='],
    ['--large='],
    ['--idle=-1'],
    ['--window-mib=0'],
    ['--with=,'],
  ])('refuse %s', (argument) => {
    expect(() => parseBenchOptions([argument], '/data')).toThrow()
  })
})

it.each([
  [128, [], [1000, 2000, 12_582_912, 1_000_000]],
  [2 ** 20, [], [32, 64, 1536, 1536]],
  [2 ** 24, ['--window-mib=1', '--run-mib=64', '--backlog=9'], [1, 1, 4, 9]],
])('messages of %d B with %j have a window, prefetch, run and backlog of %j', (size, args, expected) => {
  const options = parseBenchOptions(args, '/data')!
  expect([windowFor, prefetchFor, messagesMaxFor, backlogFor].map((limit) => limit(options, size))).toEqual(expected)
})
